/**
 * Uses a seed to choose the size, workload and faults of one simulation of the reference fleet, a
 * sample application on which the simulation tests the runtime.
 *
 * Fault rates vary with the seed too, and each class of fault is often absent. (With one fixed,
 * mild rate, some bugs take ten times longer to find.) Incidents (a partition, a crash, a clock
 * change) are drawn up front as a list, so that one can be left out without changing the others. No
 * fault breaks the guarantees of the ports: clocks stay within the accepted skew, and every
 * partition ends.
 */
import { type Millis, type Random, seededRandom } from '../../../core/kernel/index.ts';
import { type Faults, NO_FAULTS } from '../faults.ts';

/** The classes of faults that can be disabled by name. */
export const FAULT_CLASSES = [
  'crash',
  'disk',
  'network',
  'partition',
  'clog',
  'clock',
  'halt',
  'activity',
  'delay',
] as const;
export type FaultClass = (typeof FAULT_CLASSES)[number];

/**
 * A fault at the virtual time `at`, which is -1 if the incident is left out. `lasts` is its
 * duration. `power` makes a crash a power failure instead of a killed process, and `by` is how far
 * a clock is moved.
 */
export type Incident = { readonly at: Millis } & (
  | {
      readonly kind: 'partition';
      readonly hosts: readonly number[];
      readonly oneWay: boolean;
      readonly lasts: Millis;
    }
  /** Links stall one after another and recover in a different order. */
  | {
      readonly kind: 'clog';
      readonly links: readonly (readonly [number, number])[];
      readonly lasts: Millis;
    }
  | { readonly kind: 'crash'; readonly host: number; readonly power: boolean }
  | { readonly kind: 'clock'; readonly host: number; readonly by: Millis }
  /** Halts that host, or all hosts if `host` is -1, and later resumes. */
  | { readonly kind: 'halt'; readonly host: number; readonly lasts: Millis }
);

/**
 * The parameters that a caller can set. The rest are drawn from the seed. `storm` is how long
 * faults are injected.
 */
export interface FleetRequest {
  readonly seed: string;
  readonly hosts?: number;
  readonly agents?: number;
  readonly storm?: Millis;
  readonly without?: readonly FaultClass[];
  /** Indexes of the incidents to inject. Default: all. */
  readonly only?: readonly number[];
  /**
   * Whether messages use the real wire codec with signed frames. Default: for one seed in a
   * hundred.
   */
  readonly codec?: boolean;
}

export interface FleetOptions {
  readonly seed: string;
  readonly hosts: number;
  readonly agents: number;
  readonly storm: Millis;
  readonly without: readonly FaultClass[];
  readonly only: readonly number[] | null;
  readonly codec: boolean;
  readonly tasks: number;
  /** The number of counter increments. */
  readonly adds: number;
  /**
   * The number of operations per client on registers, which are numbers with read, write and
   * compare-and-set.
   */
  readonly operations: number;
  /** The number of writes to each cell of the board, a map that all hosts replicate. */
  readonly writes: number;
  /** The length of the ordered stream that each host sends to the next. */
  readonly entries: number;
  /** The duration of a task's lease. */
  readonly lease: Millis;
  /** The interval between heartbeats. */
  readonly beatEvery: Millis;
  /** The longest time that a task takes, which sometimes exceeds its lease. */
  readonly workMax: Millis;
  /** The fraction of tasks that are marked risky, which the policy may deny. */
  readonly riskyShare: number;
  /** The start and end of the window in which the policy denies risky work. */
  readonly denied: readonly [Millis, Millis];
  /** Each host's initial clock error, and its drift in parts per million. */
  readonly clocks: readonly { readonly offset: Millis; readonly ppm: number }[];
  readonly faults: Faults;
  readonly incidents: readonly Incident[];
}

export const HOSTS_MAX = 32;
// With more agents, a heartbeat would exceed the time limit of one input.
export const AGENTS_MAX = 100_000;
// With the settling time, a run lasts 40 s of virtual time on average.
const DEFAULT_STORM_MS: Millis = 36_000;
// The largest initial clock error. Even if two clocks are off by twice this in opposite directions,
// they stay within the accepted skew of 2 s.
const CLOCK_OFFSET_MAX: Millis = 450;

export function drawFleet(request: FleetRequest): FleetOptions {
  const random = seededRandom(request.seed).stream('fleet');
  const size = random.stream('size');
  const hosts = request.hosts ?? 3 + size.below(6);
  const agents = request.agents ?? 300;
  const storm = request.storm ?? DEFAULT_STORM_MS;
  const without = request.without ?? [];
  const work = random.stream('work');
  const pickFrom = <T>(from: Random, ...choices: readonly T[]): T =>
    choices[from.below(choices.length)]!;
  // Scale the workload with the fault phase and the fleet size, so that shrinking either gives a
  // smaller run.
  const scale = (storm / DEFAULT_STORM_MS) * Math.min(1, agents / 300);
  const count = (least: number, most: number): number =>
    Math.max(1, Math.round((least + work.below(most - least + 1)) * scale));
  const denyFrom = work.below(storm * 2);
  return {
    seed: request.seed,
    hosts,
    agents,
    storm,
    without,
    only: request.only ?? null,
    codec: request.codec ?? random.stream('codec').below(100) === 0,
    tasks: count(8, 30),
    adds: count(6, 14),
    operations: count(4, 12),
    writes: count(3, 10),
    entries: count(4, 12),
    lease: pickFrom(work, 2000, 3000, 6000),
    beatEvery: pickFrom(work, 3000, 5000, 5000),
    workMax: pickFrom(work, 300, 1500, 1500, 5000),
    riskyShare: pickFrom(work, 0, 0.1, 0.5),
    denied: [denyFrom, denyFrom + work.below(storm * 2)],
    clocks: drawClocks(random.stream('clocks'), hosts, without),
    faults: drawRates(random.stream('rates'), without),
    incidents: drawIncidents(random.stream('incidents'), hosts, storm).map((incident, index) =>
      without.includes(incident.kind) || request.only?.includes(index) === false
        ? { ...incident, at: -1 }
        : incident,
    ),
  };
}

function drawClocks(
  random: Random,
  hosts: number,
  without: readonly FaultClass[],
): FleetOptions['clocks'] {
  const spread = [0, 50, CLOCK_OFFSET_MAX, CLOCK_OFFSET_MAX][random.below(4)]!;
  return Array.from({ length: hosts }, () => {
    const offset = random.below(2 * spread + 1) - spread;
    const ppm = random.below(201) - 100;
    return without.includes('clock') ? { offset: 0, ppm: 0 } : { offset, ppm };
  });
}

function drawRates(random: Random, without: readonly FaultClass[]): Faults {
  const pickOne = (...choices: readonly number[]): number => choices[random.below(choices.length)]!;
  const drawRate = (): number => pickOne(0, 0, 0.001, 0.01, 0.03, 0.1);
  const drawn: Readonly<Record<string, Partial<Faults>>> = {
    crash: { crash: pickOne(0, 0, 0.0001, 0.0003, 0.001, 0.003), crashesMax: pickOne(3, 10, 30) },
    disk: {
      commitFailed: pickOne(0, 0, 0.001, 0.003),
      torn: pickOne(0, 0.5, 1),
      flip: pickOne(0, 0, 0.1, 0.5),
    },
    network: {
      drop: drawRate(),
      duplicate: drawRate(),
      reorder: drawRate(),
      damage: drawRate() / 3,
    },
    activity: {
      activityFailed: drawRate(),
      orphanStep: pickOne(0, 0.5, 0.9),
      orphansOutliveRestart: random.chance(0.3),
    },
    delay: {
      commitDelayMax: pickOne(1, 5, 20, 100),
      messageDelayMax: pickOne(1, 5, 50, 300),
      resultDelayMax: pickOne(1, 20, 1000),
      restartDelayMax: pickOne(100, 1000, 5000),
      wakeDelayMax: pickOne(0, 5, 50),
      turnDelayMax: pickOne(0, 0, 1, 10),
    },
  };
  const faults = { ...NO_FAULTS };
  for (const [name, rates] of Object.entries(drawn)) {
    if (!without.includes(name as FaultClass)) Object.assign(faults, rates);
  }
  return faults;
}

function drawIncidents(random: Random, hosts: number, storm: Millis): readonly Incident[] {
  const count = [0, 3, 8, 20][random.below(4)]!;
  return Array.from({ length: count }, (): Incident => {
    const at = random.below(storm);
    const host = random.below(hosts);
    const lasts = 100 + random.below(5000);
    switch (random.below(5)) {
      case 0: {
        const side = Array.from({ length: hosts }, (_, index) => index).filter(
          (index) => index === host || random.chance(0.3),
        );
        return { at, kind: 'partition', hosts: side, oneWay: random.chance(0.3), lasts };
      }
      case 1: {
        const links = Array.from(
          { length: 1 + random.below(6) },
          () => [random.below(hosts), random.below(hosts)] as const,
        );
        return { at, kind: 'clog', links, lasts };
      }
      case 2:
        return { at, kind: 'crash', host, power: random.chance(0.5) };
      case 3:
        return { at, kind: 'halt', host: random.chance(0.5) ? -1 : host, lasts };
      default:
        return {
          at,
          kind: 'clock',
          host,
          by: random.below(CLOCK_OFFSET_MAX) - CLOCK_OFFSET_MAX / 2,
        };
    }
  });
}
