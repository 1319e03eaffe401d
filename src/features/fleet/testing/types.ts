/** The options and the handle of a simulated fleet. */
import type { UserMethodName } from '../engine/flow.ts';
import type { FlagValue, Flow } from '../engine/index.ts';

/** Which faults a simulation injects. */
export interface FaultOptions {
  /** The most times that the process is killed, at random points. Default: 3. */
  readonly crashes?: number;
  /** Whether inputs and signals are sometimes sent twice with the same key. Default: true. */
  readonly duplicates?: boolean;
  /**
   * Whether commits, timers and restarts are delayed, which changes the order of concurrent work.
   * Default: true.
   */
  readonly delays?: boolean;
  /** The most commits that fail, at random points. Default: 0. */
  readonly storageErrors?: number;
}

/** The options of `simulateFleet`. */
export interface SimulateOptions {
  /** The first seed. A seed gives the same faults and the same order every time. Default: 1. */
  readonly seed?: number;
  /** How many consecutive seeds to run, each on an empty fleet. Default: 1. */
  readonly seeds?: number;
  /** `false` injects none. Default: all, with their defaults. */
  readonly faults?: FaultOptions | false;
  /** The virtual time at the start. Default: 2027-01-15T08:00:00Z. */
  readonly startAt?: Date;
  /** Values of feature flags, by name. Default: each flag's default. */
  readonly flags?: Readonly<Record<string, FlagValue>>;
  /**
   * Answers `ctx.call` for contracts that no agent of the fleet offers. Default: such a call fails.
   */
  readonly onCall?: (type: string, data: unknown) => unknown;
  /**
   * Returns the result of `ctx.act`, `cascade`, `gather` or `delegate`, because a simulation has no
   * members. Default: they fail.
   */
  readonly onMesh?: (
    kind: 'act' | 'cascade' | 'gather' | 'delegate',
    type: string,
    data: unknown,
  ) => unknown;
}

/** What happened in one simulated run. */
export interface SimulatedRun<T = unknown> {
  /** Its seed. */
  readonly seed: number;
  /** What the scenario returned. */
  readonly value: T;
  /** How often the process was killed. */
  readonly crashes: number;
  /** How many inputs and signals were sent twice. */
  readonly duplicates: number;
  /** The virtual time that passed, in milliseconds. */
  readonly elapsedMs: number;
  /**
   * How replays of handlers differed from their earlier runs, each with its file and line. Absent
   * if none did.
   */
  readonly replayDifferences?: readonly string[];
}

type Shared =
  | 'send'
  | 'call'
  | 'signal'
  | 'cancel'
  | 'settled'
  | 'status'
  | 'outputs'
  | 'approvals'
  | 'deadLetters'
  | 'retry'
  | 'describe'
  | 'find'
  | 'stream'
  | 'callback';

/**
 * A fleet in virtual time, with the methods of a running fleet. Time passes only while you await
 * one of them. A call that is cut off by a crash is repeated with the same key, as a real caller
 * would.
 */
export interface SimulatedFleet extends Pick<Flow, Shared> {
  /** The virtual time, in milliseconds since the epoch. */
  readonly now: number;
  /** The result of an input, as `Flow.result` but without a timeout. */
  result<R = unknown>(id: string): Promise<R>;
  /** The methods for the messages of one end user. */
  forUser(id: string): Pick<SimulatedFleet, UserMethodName>;
  /** Whether an input is still open, so that `result` would wait. */
  isPending(id: string): Promise<boolean>;
  /** Lets this many virtual milliseconds pass. */
  advance(ms: number): Promise<void>;
  /**
   * Runs until nothing is due within 15 virtual seconds, so that only long sleeps, signals and
   * approvals are still awaited.
   */
  idle(): Promise<void>;
  /** Kills the process now. It restarts by itself. */
  crash(): void;
  /** Approves a request from `approvals()` as an operator. */
  approve(id: string): Promise<void>;
  /** Rejects a request from `approvals()`, which makes its message a dead letter. */
  reject(id: string, comment: string): Promise<void>;
}
