/**
 * The faults that a simulation injects, and their rates. The rates are themselves drawn from the
 * seed, because a fixed mild rate finds some bugs ten times more slowly than one that varies from
 * zero to extreme. No fault breaks the guarantees of the ports: an acknowledged commit is never
 * lost, and each activity start has one outcome.
 */
import type { Millis, Random } from '../../core/kernel/index.ts';

/** All probabilities are between 0 and 1. */
export interface Faults {
  /** Probability that a host crashes at each step it reaches. */
  readonly crash: number;
  /** The maximum number of crashes per host, so that even a high crash rate allows progress. */
  readonly crashesMax: number;
  /** Probability that a commit fails without crashing the host. */
  readonly commitFailed: number;
  /** Probability that an activity fails as retryable, before, during or after its effects. */
  readonly activityFailed: number;
  /** Probability that an activity orphaned by a crash takes each further step. */
  readonly orphanStep: number;
  /** Whether orphans may keep running after the host has restarted. */
  readonly orphansOutliveRestart: boolean;
  /** Probability that the bus delivers a message twice. */
  readonly duplicate: number;
  /** Probabilities that a message between hosts is lost, reordered or corrupted. */
  readonly drop: number;
  readonly reorder: number;
  readonly damage: number;
  /** Probability that a crash leaves a partly written commit after the last complete one. */
  readonly torn: number;
  /** Probability that a crash flips one bit of durable data. */
  readonly flip: number;
  readonly commitDelayMax: Millis;
  readonly messageDelayMax: Millis;
  readonly resultDelayMax: Millis;
  readonly restartDelayMax: Millis;
  readonly wakeDelayMax: Millis;
  /** The longest delay before the host's event loop runs a turn. */
  readonly turnDelayMax: Millis;
}

export const NO_FAULTS: Faults = {
  crash: 0,
  crashesMax: 0,
  commitFailed: 0,
  activityFailed: 0,
  orphanStep: 0,
  orphansOutliveRestart: false,
  duplicate: 0,
  drop: 0,
  reorder: 0,
  damage: 0,
  torn: 0,
  flip: 0,
  commitDelayMax: 1,
  messageDelayMax: 1,
  resultDelayMax: 1,
  restartDelayMax: 1000,
  wakeDelayMax: 0,
  turnDelayMax: 0,
};

const RATES = [0, 0, 0.001, 0.003, 0.01, 0.03, 0.1, 0.3] as const;

export function drawFaults(random: Random): Faults {
  const drawRate = (): number => RATES[random.below(RATES.length)]!;
  const pickOne = (...choices: readonly number[]): number => choices[random.below(choices.length)]!;
  return {
    crash: drawRate() / 3,
    crashesMax: pickOne(1, 3, 10, 30, 200),
    commitFailed: drawRate() / 3,
    activityFailed: drawRate(),
    orphanStep: pickOne(0, 0.5, 0.9),
    orphansOutliveRestart: random.chance(0.3),
    duplicate: drawRate(),
    // The single-host simulation has a reliable bus, and no way to restore a damaged disk.
    drop: 0,
    reorder: 0,
    damage: 0,
    torn: 0,
    flip: 0,
    commitDelayMax: pickOne(1, 5, 200, 3000),
    messageDelayMax: pickOne(1, 50, 2000),
    resultDelayMax: pickOne(1, 20, 3000),
    restartDelayMax: pickOne(1, 1000, 30_000),
    wakeDelayMax: pickOne(0, 5, 500, 60_000),
    turnDelayMax: pickOne(0, 1, 50, 500),
  };
}
