/**
 * Decides from the samples of a soak test (a long load test) whether the fleet's memory, handles or
 * backlog keep growing. Only the samples after warm-up are *judged*. Does no I/O.
 */

export interface Sample {
  /** The time since the test began. */
  readonly seconds: number;
  /** How often the test had killed and restarted the fleet's process before this sample. */
  readonly restarts: number;
  /** The number of inputs sent so far. */
  readonly inputs: number;
  readonly heapBytes: number;
  readonly rssBytes: number;
  readonly handles: number;
  /** Messages in queues, and inputs that wait to be accepted. */
  readonly backlog: number;
  readonly running: number;
  readonly suspended: number;
  readonly deadLetters: number;
  /**
   * The latency of the inputs that completed since the previous sample, or null if there were none.
   */
  readonly latencyMsP50: number | null;
  readonly latencyMsP95: number | null;
}

export interface Trend {
  readonly measure: 'memory' | 'handles' | 'backlog';
  /** The lowest value in each quarter of the judged samples. */
  readonly floors: readonly number[];
  /** A total rise of up to this much does not count as growth. */
  readonly tolerance: number;
  readonly growing: boolean;
}

export interface Growth {
  /** The duration of the judged part of the test, and the number of inputs in it. */
  readonly seconds: number;
  readonly inputs: number;
  readonly trends: readonly Trend[];
}

/** The minimum duration and number of inputs that the judged part needs for a verdict. */
export interface Minimum {
  readonly seconds: number;
  readonly inputs: number;
}

export const MINIMUM: Minimum = { seconds: 20, inputs: 100 };
const SAMPLES_MIN = 12;
const HEAP_TOLERANCE = 2_000_000; // bytes; allows for compiled code and buffer pools
// Allows for the host's cache of idempotency keys.
const KEY_CACHE = { bytesPerInput: 250, bytesMax: 3_000_000 } as const;
const HANDLES_TOLERANCE = 8;
const BACKLOG_TOLERANCE = 10;
// The memory that Skein and the test hold for each unfinished message.
const BYTES_PER_OPEN_MESSAGE = 8_000;
/**
 * Growth counts as steady if each step from one quarter to the next makes up at least this share of
 * the total rise.
 */
const STEP_SHARE_MIN = 0.1;

/**
 * Judges the samples since the last restart. Their first third is warm-up, and is ignored. The rest
 * are split into four quarters, and a measure's *floor* is its lowest value in a quarter.
 *
 * A measure grows if its floor rises from each quarter to the next, and in total by more than its
 * tolerance. That excludes a sawtooth, a single step and a cache that has filled. Returns null if
 * the test was too short.
 */
export function judgeGrowth(samples: readonly Sample[], minimum: Minimum = MINIMUM): Growth | null {
  const sinceRestart = samples.filter(({ restarts }) => restarts === samples.at(-1)!.restarts);
  const judged = sinceRestart.slice(Math.floor(sinceRestart.length / 3));
  if (judged.length < SAMPLES_MIN) return null;
  const seconds = judged.at(-1)!.seconds - judged[0]!.seconds;
  const inputs = judged.at(-1)!.inputs - judged[0]!.inputs;
  if (seconds < minimum.seconds || inputs < minimum.inputs) return null;
  const quarterFloors = (value: (sample: Sample) => number): number[] =>
    [0, 1, 2, 3].map((quarter) =>
      Math.min(
        ...judged
          .slice((quarter * judged.length) >> 2, ((quarter + 1) * judged.length) >> 2)
          .map(value),
      ),
    );
  const trend = (
    measure: Trend['measure'],
    floors: readonly number[],
    tolerance: number,
  ): Trend => {
    const isSteady = floors
      .slice(1)
      .every((floor, i) => floor - floors[i]! >= STEP_SHARE_MIN * totalRise(floors));
    return { measure, floors, tolerance, growing: isSteady && totalRise(floors) > tolerance };
  };
  // Open messages hold memory and running handlers hold handles, so a rise in their numbers widens
  // those tolerances.
  const moreOpen = Math.max(
    0,
    totalRise(quarterFloors(({ backlog, running, suspended }) => backlog + running + suspended)),
  );
  const moreRunning = Math.max(0, totalRise(quarterFloors(({ running }) => running)));
  const trends = [
    trend(
      'memory',
      quarterFloors(({ heapBytes }) => heapBytes),
      HEAP_TOLERANCE +
        Math.min(KEY_CACHE.bytesMax, KEY_CACHE.bytesPerInput * inputs) +
        BYTES_PER_OPEN_MESSAGE * moreOpen,
    ),
    trend(
      'handles',
      quarterFloors(({ handles }) => handles),
      HANDLES_TOLERANCE + 2 * moreRunning,
    ),
    trend(
      'backlog',
      quarterFloors(({ backlog }) => backlog),
      // The backlog may rise by one second's worth of inputs.
      Math.max(BACKLOG_TOLERANCE, Math.ceil(inputs / seconds)),
    ),
  ];
  return { seconds, inputs, trends };
}

export function totalRise(floors: readonly number[]): number {
  return floors.at(-1)! - floors[0]!;
}
