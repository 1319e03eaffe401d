/**
 * The types that `Execution` (`execution.ts`), which replays one run of a handler against its step
 * log, shares with the code that implements the handler's operations: steps, sleeps, signal waits
 * and calls.
 */
import type { Json } from '../../../../core/kernel/index.ts';
import type {
  Ending,
  LoggedOperation,
  Operation,
  EndedEntry,
  StepEntry,
  StepLog,
  StepRequest,
  Suspended,
} from '../core/index.ts';
import type { MapItem, MapItems } from '../operations/map-items.ts';
import type { OperationOrder } from './operation-order.ts';
import type { OperationPromise } from './operation-promise.ts';

/**
 * Starts a timer that does not count against the handler's time limit, and returns a function that
 * cancels it.
 */
export type Pause = (ms: number, callback: () => void) => () => void;

/** The connection between a run and the flow actor. */
export interface StepLink {
  /**
   * Resolves once the request is durable, and the log entries that it caused have been received.
   * `chars` is its approximate size.
   */
  request(request: StepRequest, chars: number): Promise<void>;
  /** Returns false once the actor has been reloaded, or another process may have taken it over. */
  readonly isHeld?: (() => boolean) | undefined;
  /** Calls back once the pending microtasks have run. */
  defer(callback: () => void): void;
  /**
   * Passes each entry of the log to `receive`, in order. Resolves when the stored ones have been
   * passed.
   */
  follow(receive: (entry: StepEntry) => void): Promise<void> | null;
}

/** How a run ended. `lost` means that its requests could not be stored. */
export type RunEnd =
  | { readonly is: 'returned'; readonly value: unknown }
  /**
   * `failed` is the step or call that a retry of the dead letter runs again. `isMismatch`: the
   * handler does not match the step log.
   */
  | {
      readonly is: 'threw';
      readonly error: unknown;
      readonly failed?: EndedEntry | undefined;
      readonly isMismatch?: true;
    }
  | { readonly is: 'lost'; readonly error: unknown }
  | { readonly is: 'suspended'; readonly outcome: Omit<Suspended, 'spends'> };

/** The members of `Execution` that its helpers use. They are described there. */
export interface ActiveRun {
  readonly log: StepLog;
  readonly order: OperationOrder;
  readonly items: MapItems;
  readonly started: ReadonlyMap<number, StartedOperation>;
  readonly created: readonly StartedOperation[];
  readonly lastStarted: StartedOperation | undefined;
  readonly scope: string | undefined;
  readonly unawaited: {
    noteRejection(promise: Promise<unknown>, error: unknown, entry?: EndedEntry): void;
  };
  readonly lostBranches: { noteEnd(started: StartedOperation): void };
  readonly isOver: boolean;
  readonly isRelayed: boolean;
  readonly isBehindLog: boolean;
  readonly isReplaying: boolean;
  readonly hasSettled: boolean;
  readonly hasReturned: boolean;
  readonly hasOpenUnordered: boolean;
  deliveries: number;
  lastEnded: number;
  mayBeginInReplay(started: StartedOperation): boolean;
  begin(started: StartedOperation): void;
  noteAwaited(started: StartedOperation): void;
  cancel(started: StartedOperation): void;
  close(started: StartedOperation, state: 'ended'): void;
  send(request: StepRequest, chars?: number): Promise<boolean>;
  scheduleTick(): void;
  fail(error: unknown, failed?: Operation): void;
  failUnhandled(error: unknown): void;
  stop(end: RunEnd): void;
}

export interface ExecutionOptions {
  /** Identifies the handler: the same object for all runs of an agent. */
  readonly handler: object;
  readonly canSuspend: boolean;
  /** The handler's time limit. */
  readonly timeoutMs: number;
  /** Whether the last run continued after it was suspended. */
  readonly isWoken: boolean;
  /** Whether the run only checks that the handler matches its stored steps. */
  readonly isCheck: boolean;
  readonly idempotencyKey: string;
  readonly pause: Pause;
  /** Compares an operation with its stored form. See `replay-check.ts`. */
  readonly replayCheck: {
    check(
      started: StartedOperation,
      logged: LoggedOperation | undefined,
      subject: unknown,
    ): Error | null;
  };
  /** Called when a result or a pause has arrived, and when a stored result is replayed. */
  readonly onProgress: () => void;
  /**
   * Called with an operation that starts after the message is complete, and therefore cannot run.
   */
  readonly onLateWork: (what: string) => void;
}

/**
 * Converts the stored ending (result or error) of an operation into the value that the handler
 * receives. `parts` are the results of a `callAll`. The function may throw, or return a promise.
 * What it throws reaches the handler only if the ending itself is an error.
 */
export type DecodeEnding = (ending: Ending, parts: readonly Json[]) => unknown;

/** Starts an operation. `logged` is what the step log has from an earlier start of it. */
export type BeginOperation = (
  operation: Operation,
  logged: LoggedOperation | undefined,
) => Promise<void>;

/** What tells an operation from others of its name. See `branch-guard.ts`. */
export interface OperationIdentity {
  /** The option `key` of a step. */
  readonly key?: string | undefined;
  /** Returns a text that covers all that the operation does. */
  readonly derive?: (() => string) | undefined;
  /** With `derive`: it has no effect, so newer code may add it before stored operations. */
  readonly isReadOnly?: boolean | undefined;
}

export interface StartOptions {
  /** The function of a step or the data of a call, which a replay compares. */
  readonly subject?: unknown;
  /** Default: the caller's branch, from `currentBranch`. */
  readonly branch?: string | null | undefined;
  /** Set only for a compensation or a race, whose position in the log is fixed. */
  readonly position?: Pick<Operation, 'at' | 'item'> | undefined;
  readonly identity?: OperationIdentity | undefined;
}

/** An operation that the handler has started in this run. */
export interface StartedOperation extends Operation {
  readonly begin: BeginOperation;
  readonly decode: DecodeEnding;
  resolve: (value: unknown) => void;
  reject: (error: unknown) => void;
  /** Whether the handler has awaited the async function that awaits it. See `lost-branches.ts`. */
  wasAwaitedByHandler?: boolean;
  /**
   * A `dormant` signal wait has lost a `Promise.race` and given its signal back. It starts again if
   * it is awaited again.
   */
  state: 'open' | 'dormant' | 'ended' | 'abandoned';
  /** The item of a `ctx.map` that has started it. */
  readonly owner: MapItem | undefined;
  /** How it ended, and the number of results that the handler had received before. */
  ending?: Ending;
  deliveredAt?: number;
  /** Set once it has been passed to `ctx.race`. */
  isRaced?: true;
  /** For a race: set once one of its operations has ended. */
  isDeciding?: boolean;
  /** The promise that the handler got, if that wraps `promise`. */
  wrapper?: Promise<unknown>;
  /** Aborts a step that has lost a race. It exists only if the step has read its signal. */
  controller?: AbortController;
  /**
   * Whether an earlier run has started it, and this run has not checked yet for a parallel
   * operation of its name.
   */
  wasStarted: boolean;
  /** The number of results that the handler had received when it first awaited this operation. */
  awaitedAt?: number;
  readonly promise: OperationPromise<unknown>;
  /** Whether the step log has to show that it starts before it may. */
  needsAnnouncing?: boolean;
  dataHash?: string;
  /** Whether only its name distinguishes it from parallel operations. See `namesakes.ts`. */
  isUncertain?: boolean;
  isReadOnly?: true;
  /** Whether an earlier run has stored its result. */
  readonly isStored: boolean;
  /** The stretch of handler code that started it. See `OperationOrder`. */
  readonly turn: number;
}
