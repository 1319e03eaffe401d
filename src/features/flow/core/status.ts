/**
 * How a flow does, in numbers: the same from the room that works and from the records that it left, so that anybody can look at it while its
 * program runs and after it. Counts messages and times; decides nothing.
 */
import type { Json, Millis } from '../../../kernel/index.ts';
import type { StoredRecord } from '../../../ports/index.ts';
import { QuantileSketch } from '../../../structures/quantile.ts';
import type { Release } from './canary.ts';
import { type FlowPlan, WHOLE } from './plan.ts';

/** Of one agent, since its flow was first opened. */
export interface Counts {
  readonly done: number;
  /** Tries. */
  readonly failed: number;
  readonly given_up: number;
  /** ms from when a message came to it until it was done, since the flow was last opened; null = none was yet. */
  readonly p50: number | null;
  readonly p95: number | null;
}
const LOOK_EVERY = 16; // messages: a quantile of many hardly moves with one

const NONE: Counts = { done: 0, failed: 0, given_up: 0, p50: null, p95: null };

export interface AgentStatus extends Counts {
  readonly name: string;
  readonly waiting: number;
  readonly running: number;
  /** Its target for p95. */
  readonly slo: number | null;
  /** Its next edition, where the program has one. */
  readonly release: Release | null;
}
export interface FlowStatus {
  /** Messages that some agent has not finished. */
  readonly open: number;
  /** A queue is three quarters full: nothing new should come in from outside. */
  readonly pressed: boolean;
  readonly agents: readonly AgentStatus[];
  /** From an observation outside to the contract that is called its actuation. */
  readonly whole: Pick<AgentStatus, 'p50' | 'p95' | 'done' | 'slo'>;
}

/** What a flow is, for those who have its records only. */
export interface Outline {
  /** What its program calls it. */
  readonly name: string;
  readonly agents: readonly { readonly name: string; readonly waitingMax: number; readonly slo: number | null }[];
  readonly slo: number | null;
}

export function outlineOf(title: string, { agents }: FlowPlan, slo: number | null): Outline {
  return { name: title, agents: agents.map(({ name, waitingMax, slo: own = null }) => ({ name, waitingMax, slo: own })), slo };
}

export interface Queue {
  readonly size: number;
  readonly running: number;
}

/** For messages from outside: the last quarter of a queue is for what agents say to each other. */
export function placesLeft(size: number, waitingMax: number): number {
  return Math.ceil((waitingMax * 3) / 4) - size;
}

export function statusOf(
  { agents, slo }: Outline,
  queues: ReadonlyMap<string, Queue>,
  counts: ReadonlyMap<string, Counts>,
  releases: ReadonlyMap<string, Release>,
): FlowStatus {
  const sizeOf = (name: string): Queue => queues.get(name) ?? { size: 0, running: 0 };
  const { done, p50, p95 } = counts.get(WHOLE) ?? NONE;
  return {
    open: agents.reduce((sum, { name }) => sum + sizeOf(name).size, 0),
    pressed: agents.some(({ name, waitingMax }) => placesLeft(sizeOf(name).size, waitingMax) <= 0),
    agents: agents.map(({ name, slo: own }) => {
      const { size, running } = sizeOf(name);
      const numbers = counts.get(name) ?? NONE;
      return { name, waiting: size - running, running, ...numbers, slo: own, release: releases.get(name) ?? null };
    }),
    whole: { done, p50, p95, slo },
  };
}

/** By the name of the flow. Null where none was ever opened. */
export function readStatus(records: Iterable<StoredRecord>): { readonly name: string; readonly status: FlowStatus } | null {
  const queues = new Map<string, Queue>();
  const counts = new Map<string, Counts>();
  const releases = new Map<string, Release>();
  let outline: Outline | null = null;
  for (const { table, key, value } of records)
    if (table === 'outline') outline = value as unknown as Outline;
    else if (table === 'count') counts.set(key, value as unknown as Counts);
    else if (table === 'release') releases.set(key, value as unknown as Release);
    else if (table === 'item') {
      const { agent, running } = value as unknown as { readonly agent: string; readonly running: boolean };
      const { size, running: before } = queues.get(agent) ?? { size: 0, running: 0 };
      queues.set(agent, { size: size + 1, running: before + Number(running) });
    }
  return outline === null ? null : { name: outline.name, status: statusOf(outline, queues, counts, releases) };
}

/** Counts for the room; each change is the record to keep. */
export class Counters {
  readonly counts: Map<string, Counts> = new Map();
  readonly #times = new Map<string, QuantileSketch>();

  load(who: string, value: Json): void {
    this.counts.set(who, value as unknown as Counts);
  }

  done(who: string, ms: Millis): Counts {
    let times = this.#times.get(who);
    if (times === undefined) this.#times.set(who, (times = new QuantileSketch(5, 32)));
    times.add(ms);
    const before = this.counts.get(who) ?? NONE;
    const done = before.done + 1;
    if (times.count > LOOK_EVERY && done % LOOK_EVERY !== 0) return this.#set(who, { ...before, done });
    return this.#set(who, { ...before, done, p50: times.quantile(500_000), p95: times.quantile(950_000) });
  }

  add(who: string, what: 'failed' | 'given_up'): Counts {
    const before = this.counts.get(who) ?? NONE;
    return this.#set(who, { ...before, [what]: before[what] + 1 });
  }

  #set(who: string, counts: Counts): Counts {
    this.counts.set(who, counts);
    return counts;
  }
}
