/**
 * Measures how well a mesh coordinator predicts the time that its agents need to prepare for an operation: the prediction error,
 * the warm-up of a new agent, and the recovery after a change in latency. Each `Dispatch` adds its observations when its
 * operation ends. The counts start at zero when the coordinator starts.
 */

import { SETTLED_AFTER } from './registry.ts';

/** Accuracy metrics. Each is null until there are enough samples. */
export interface Accuracy {
  /** The share of class A (edge) agents that were ready within 50 ms of the predicted time. */
  readonly near: number | null;
  /** How many observations of an agent are needed before 95 % of its predictions hold. */
  readonly coldStart: number | null;
  /**
   * The longest run of consecutive rounds in which the share of late agents exceeded the plan by more than one percentage point.
   */
  readonly recovery: number | null;
}

export const NEAR_MS = 50;
const NEAR_KEPT = 100_000;
const COLD_COUNTS = 10;
const COLD_SHARE = 0.95;
/** The minimum sample size. With fewer, single agents would dominate a metric. */
const SAMPLES_MIN = 200;

/** Of `of` predictions, `held` were met. */
interface Count {
  held: number;
  of: number;
}

function add(count: Count, held: boolean): void {
  count.of += 1;
  if (held) count.held += 1;
}

export class AccuracyCounts {
  readonly #near: Count = { held: 0, of: 0 };
  /** Indexed by the number of earlier observations of the agent. */
  readonly #cold: readonly Count[] = Array.from({ length: COLD_COUNTS }, () => ({ held: 0, of: 0 }));
  readonly #round = { held: 0, of: 0, tau: 0 };
  #rounds = 0;
  #missedRounds = 0;
  #longestMissedRun = 0;

  // The per-agent methods take no floating-point arguments, because each would be boxed and add garbage collection.

  /** Records whether a class A agent was ready within `NEAR_MS` of the predicted time. */
  recordPrecision(wasNear: boolean): void {
    const near = this.#near;
    add(near, wasNear);
    if (near.of < NEAR_KEPT) return;
    // Halve the counts, so that recent samples weigh more.
    near.of /= 2;
    near.held /= 2;
  }

  /**
   * Records whether an agent was ready in time. `seen` is its number of earlier observations, and `tau` is the planned
   * probability of being ready, in thousandths.
   */
  recordPrediction(seen: number, tau: number, wasReady: boolean): void {
    const [cold, round] = [this.#cold[seen], this.#round];
    if (cold !== undefined) add(cold, wasReady);
    if (seen < SETTLED_AFTER) return; // a new agent's misses do not indicate a change in latency
    add(round, wasReady);
    round.tau += tau;
  }

  /** Called when an operation ends. Small operations accumulate into one round until it has a sample for every two agents. */
  endOperation(agents: number): void {
    const { held, of, tau: thousandths } = this.#round;
    const tau = thousandths / 1_000;
    if (of < SAMPLES_MIN || of < agents / 2) return;
    // Allow three standard deviations of binomial noise.
    const noise = 3 * Math.sqrt((tau / of) * (1 - tau / of) * of);
    const isMissed = held < tau - 0.01 * of - noise;
    this.#missedRounds = isMissed ? this.#missedRounds + 1 : 0;
    this.#longestMissedRun = Math.max(this.#longestMissedRun, this.#missedRounds);
    this.#rounds += 1;
    Object.assign(this.#round, { held: 0, of: 0, tau: 0 });
  }

  read(): Accuracy {
    // Find the smallest observation count from which 95 % of the predictions held.
    let coldStart = this.#cold.findLastIndex(({ of }) => of >= SAMPLES_MIN) + 1;
    const isKnown = coldStart > 0;
    for (let from = coldStart - 1, held = 0, of = 0; from >= 0; from--) {
      held += this.#cold[from]!.held;
      of += this.#cold[from]!.of;
      if (held >= COLD_SHARE * of) coldStart = from;
    }
    return {
      near: this.#near.of < SAMPLES_MIN ? null : this.#near.held / this.#near.of,
      coldStart: isKnown ? coldStart : null,
      recovery: this.#rounds === 0 ? null : this.#longestMissedRun,
    };
  }
}
