/** What the parts of one run of a handler share. */
import type { Json } from '../../core/kernel/index.ts';
import type { Ending, Logged, Operation } from './core/index.ts';

/** Starts a timer that does not count against the handler's time limit, and returns a function that cancels it. */
export type Pause = (ms: number, callback: () => void) => () => void;

export interface ExecutionOptions {
  /** The same object for all runs of an agent. */
  readonly handler: object;
  readonly canSuspend: boolean;
  /** The message first ran under record version 3 or later. */
  readonly isNamed: boolean;
  readonly idempotencyKey: string;
  readonly pause: Pause;
  /** Called when a result or a pause has arrived. */
  readonly onProgress: () => void;
}

/** Turns how an operation ended into what the handler gets. May throw, or return a promise. Only a stored error reaches the handler. */
export type Decode = (ending: Ending, parts: readonly Json[]) => unknown;

/** `logged`: what the log has from an earlier start of the operation. */
export type Begin = (operation: Operation, logged: Logged | undefined) => Promise<void>;

export interface Started extends Operation {
  readonly begin: Begin;
  readonly decode: Decode;
  readonly resolve: (value: unknown) => void;
  readonly reject: (error: unknown) => void;
  /** `dormant`: a wait that gave its signal back, and starts again if it is awaited again. */
  state: 'open' | 'dormant' | 'ended';
  /** The number of results that the handler had received when it first awaited this. */
  awaitedAt?: number;
  readonly promise: Promise<unknown>;
  /** The hashes of the values that it uses, if they are to be stored before it starts. */
  inputs?: readonly string[] | undefined;
  isUncertain: boolean;
  /** An earlier run has stored its result. */
  readonly isStored: boolean;
}
