/** What the processes of the `members` benchmark share. */
import type * as Skein from '../../src/entry/index.ts';

export const skein = (await import(
  new URL('../../dist/entry/index.js', import.meta.url).href
)) as typeof Skein;
const { defineContract, Type } = skein;

/**
 * The actions of members that are prepared at once, that take from 20 ms to 3 s, and that take as
 * long as their class.
 */
export const ACTIONS = {
  instant: defineContract('instant', Type.Object({})),
  mixed: defineContract('mixed', Type.Object({})),
  classes: defineContract('classes', Type.Object({})),
};
export type Workload = keyof typeof ACTIONS;

/** Of every 20 members. */
const PREPARE_MS = [
  ...Array<number>(10).fill(20),
  ...Array<number>(6).fill(300),
  1000,
  1000,
  1000,
  3000,
];
const NOISE = 0.1;
/** The typical latencies of MESH-30K's classes A to D, and their numbers of agents in thousands. */
const CLASSES = [
  { fromMs: 5, toMs: 20, count: 10 },
  { fromMs: 50, toMs: 150, count: 8 },
  { fromMs: 100, toMs: 300, count: 5 },
  { fromMs: 200, toMs: 500, count: 2 },
];
/** Each member has a latency of its own, and those of a class are spread evenly over its range. */
const CLASS_MS = CLASSES.flatMap(({ fromMs, toMs, count }) =>
  Array.from({ length: 4 * count }, (_, i) => fromMs + ((toMs - fromMs) * (i + 0.5)) / (4 * count)),
);
export const PREPARE_MS_MAX = {
  instant: 0,
  mixed: Math.max(...PREPARE_MS) * (1 + NOISE),
  classes: Math.max(...CLASS_MS) * (1 + NOISE),
};

export function prepareMs(workload: Exclude<Workload, 'instant'>, member: number): number {
  const typical = workload === 'mixed' ? PREPARE_MS : CLASS_MS;
  return typical[member % typical.length]! * (1 + NOISE * (2 * Math.random() - 1));
}

/** The machine's monotonic clock, which all processes share. */
export function machineMs(): number {
  return Number(process.hrtime.bigint() / 1000n) / 1000;
}

export interface NodeSettings {
  readonly name: string;
  readonly home: string;
  readonly store: string;
  readonly nats: string;
  readonly members: number;
  /** Its clock is `machineMs()` plus this. */
  readonly clockMs: number;
}

/**
 * A baseline's message. Members prepare on receipt, and act at `at` on the machine's clock, or at
 * once without it.
 */
export interface Broadcast {
  readonly workload: Workload;
  readonly at: number | null;
}
export const BROADCAST_SUBJECT = 'baseline';

/** By member, on the machine's clock. NaN if it did not happen. */
export interface MemberLog {
  /** When the node's first `prepare` began. */
  startedAt?: number;
  readonly preparedAt: Float64Array;
  readonly actedAt: Float64Array;
}
