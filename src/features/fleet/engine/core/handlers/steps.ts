/**
 * The protocol between a running handler and the flow actor. The handler sends requests
 * (`StepRequest`), and the actor appends entries (`StepEntry`) to the message's *step log*. A
 * handler numbers its operations in the order in which it starts them, and the log has the order in
 * which they ended.
 *
 * - A *run* is one call of the handler.
 * - A *callee* is the message that a `call` creates at another agent.
 * - A *compensation* is an undo function from `ctx.onAbort`.
 * - A *timeline* shows a message's history, as in `skein explain`. It is built from the journal.
 */
import type { Rejection } from '../rejections.ts';
import type { EventSubject } from '../reports/events.ts';
import type { ErrorInfo, Id, Json, Millis } from '../../../../../core/kernel/index.ts';
import type { TableOf } from '../../../../../core/ports/index.ts';
import type { Spend, SpendDetails } from '../limits/budgets.ts';
import type { PendingCost } from '../limits/reservations.ts';
import type { ErasureRequest } from '../retention/erasure-request.ts';
import type { StateReplacement } from '../state.ts';
import type { ExpiryRequest } from '../retention/expiry-request.ts';
import type { Attributes, InputOptions } from '../input-options.ts';
import type { StateChange } from '../state.ts';

export type OperationKind = 'step' | 'sleep' | 'signal' | 'call' | 'callAll' | 'map' | 'race';

/** Identifies an operation of a handler. `at` is its position, from 0. */
export interface Operation {
  readonly at: number;
  readonly kind: OperationKind;
  /** The name of the step or signal, or the type of the called contract. Empty for a sleep. */
  readonly name: string;
  /**
   * The label of its parallel branch: its `Promise.all` indexes such as `2.0`, or a number such as
   * `?3` or `+3`. See `operation-order.ts`.
   */
  readonly branch?: string;
  /**
   * Tells it from other operations of its name, in whichever order they start. See
   * `branch-guard.ts`.
   */
  readonly tag?: string;
  /** The hash of its data, for an operation that has some. See `data-hash.ts`. */
  readonly dataHash?: string;
  readonly item?: ItemPosition;
  /**
   * The tool call that started it. The scope of a nested call begins with that of the outer one.
   */
  readonly scope?: string;
}

/**
 * The item of a `ctx.map` that an operation belongs to, and the operation's position within it. See
 * `map-items.ts`.
 */
export interface ItemPosition {
  readonly path: string;
  readonly index: number;
}

export interface StoredError {
  /** A `step` error was thrown by the step's function. The other kinds end a call or a message. */
  readonly kind: 'step' | 'failed' | 'cancelled' | 'deadlock';
  readonly message: string;
  readonly reason?: string;
  /**
   * For a step's error: its name, and its other fields that are numbers, booleans or short strings.
   */
  readonly fields?: Readonly<Record<string, Json>>;
  /** Set if a step threw an error that forbids a retry. */
  readonly isFinal?: true;
  /** Set if a step has ended with this error, and is not tried again. */
  readonly isExhausted?: true;
  /**
   * Set if it shows that a service did nothing, and the step has neither retry options nor a model
   * call.
   */
  readonly isOutage?: true;
  /** The name of its class, if that is not its `name`. */
  readonly className?: string;
  /**
   * The names of the listed and built-in error classes of which it was an instance, the most
   * specific first.
   */
  readonly classes?: readonly string[];
  readonly stack?: string;
  readonly cause?: StoredError;
  readonly retryAfterMs?: number;
  /** JSON text that the step's function attached to the error. */
  readonly detail?: string;
  /** On the way from a callee to its caller: the rejections that it knew of. */
  readonly earlierRejections?: readonly Rejection[];
}

/** What a failed run reports in addition to its error message. */
export interface Failure {
  readonly error: ErrorInfo;
  readonly retryAfterMs?: number;
  /** The step or call whose failure has ended the attempt. */
  readonly step?: string;
  /**
   * Set if the handler threw that failure again after further operations. See `from` in
   * `Diagnosis`.
   */
  readonly from?: string;
  /** Set if the run is not retried only because a step has used up its attempts. */
  readonly isExhausted?: true;
  readonly isOutage?: true;
  /** Set if the handler does not match the step log. */
  readonly isMismatch?: true;
}

/**
 * How an operation or a message ended. Both fields are absent if there is no result, as for a sleep
 * or a signal wait that timed out.
 */
export interface Ending {
  readonly value?: Json;
  readonly error?: StoredError;
}

export type StepEntry =
  /**
   * The operation has started. `until` is the deadline of a wait for a duration. A race has the
   * positions of its `contestants`.
   */
  | (Operation & {
      readonly is: 'begun';
      readonly until?: Millis;
      readonly contestants?: readonly number[];
    })
  /** The operation has lost a `ctx.race`, and does not start again. */
  | (Operation & { readonly is: 'abandoned' })
  /**
   * The operation has ended. A wait that received a signal keeps its deadline, and `isDirect` says
   * that the signal was addressed to this message instead of the input that caused it. `child` is
   * the id of a started message whose final result this is.
   */
  | (Operation &
      Ending & {
        readonly is: 'ended';
        readonly until?: Millis;
        readonly isDirect?: true;
        readonly child?: Id;
      })
  /** One result of a `callAll`. */
  | { readonly is: 'part'; readonly at: number; readonly index: number; readonly value: Json }
  /**
   * A failed step that the next attempt runs again, or a wait that starts again because its signal
   * was invalid.
   */
  | { readonly is: 'forgotten'; readonly at: number }
  /** A step waits for its next attempt or, without `error`, an operation waits for a budget. */
  | (Operation & { readonly is: 'paused'; readonly error?: StoredError; readonly until?: Millis })
  /** The operation's pause is over. */
  | { readonly is: 'due'; readonly at: number }
  /**
   * A wait that had lost a `Promise.race` gave its signal back, or was withdrawn. It starts again
   * if it is awaited again.
   */
  | { readonly is: 'returned'; readonly at: number }
  /**
   * The operation is about to start after I/O outside steps, so its idempotency key is in use. See
   * `branch-guard.ts`.
   */
  | (Operation & { readonly is: 'announced' })
  /**
   * A callee has failed or was cancelled. If the call is made again, the message `id` continues
   * from its stored steps.
   */
  | { readonly is: 'left'; readonly at: number; readonly index: number; readonly id: Id }
  /**
   * The failed operations that ended an attempt. Their failures stay stored until the dead letter
   * is retried.
   */
  | { readonly is: 'blamed'; readonly positions: readonly number[] }
  /**
   * A dead letter was retried, so unfinished and `blamed` operations start again. `from` also
   * discards that step and what follows it (see `rewind.ts`). `earlierSalt` is the item's `repeat`
   * before this retry, which the other operations keep.
   */
  | { readonly is: 'resumed'; readonly from?: string; readonly earlierSalt?: string | null }
  /**
   * The handler has written to the message's output stream. The stream is divided into parts, one
   * per operation. The part `at` has the chunks that the step `at` wrote, followed by those that
   * the handler wrote after that operation, outside any step. `count` is the number of these later
   * writes, or null once the part is discarded.
   */
  | { readonly is: 'wrote'; readonly at: number; readonly count: number | null }
  /** The marker of `ctx.patched`. */
  | { readonly is: 'patched'; readonly name: string };

/**
 * Where a sub-agent's text and approval requests go: to the stream of the item `key`, under its
 * tool call `call`.
 */
export interface Relay {
  readonly key: string;
  readonly partition: number;
  readonly call: string;
  /** Set if a caller must not show text, as when a guardrail has yet to judge it. */
  readonly hidesText?: true;
}

/** Without `key` and `partition`, it means the caller's own stream. */
export type RelayRequest = Relay | Pick<Relay, 'call' | 'hidesText'>;

/** One callee of a `call` or `callAll` that is made again, or that has a work id. */
export interface RepeatedCall {
  readonly index: number;
  readonly data: Json;
  readonly id?: Id;
  readonly workId?: string;
}

/**
 * The chunks, status and attributes that a handler has published since its last write. It is
 * applied even if the run has ended.
 */
export interface StreamWrite {
  readonly do: 'write';
  /** Identifies the write, so that a repeat is ignored. */
  readonly token: string;
  readonly batch?: Json;
  /** A sub-agent's copy of the batch, for its caller's stream. */
  readonly relayed?: Pick<Relay, 'key' | 'partition'> & { readonly batch: Json };
  readonly status?: string;
  readonly attributes?: Attributes;
  /** The `wrote` entries to append. */
  readonly parts: readonly (readonly [at: number, count: number | null])[];
}

/** What the journal keeps of a model call, besides the prompt messages that are new in it. */
export interface ModelNote {
  readonly name: string;
  /** Identifies the conversation: it is the same for all calls of one tool loop of a handler. */
  readonly thread: number;
  /** How many prompt messages precede the new ones. They end with the model's last answer. */
  readonly earlier: number;
  /**
   * Places the recorded messages in the prompt. The history is the prompt without its context: the
   * instructions and the recalled memories.
   */
  readonly link?: {
    /**
     * The record has the history from the index `from` on. `count` is the length of the whole
     * history.
     */
    readonly from: number;
    readonly count: number;
    /** The hashes of the history before `from`, and of all of it. */
    readonly before: string;
    readonly after: string;
    /**
     * The hash of the context, if there is one. It is recorded only if the thread's last call had
     * another.
     */
    readonly context?: string;
  };
}

/**
 * Reports that a step has been running for `tookMs`. It changes no record, and timelines read it
 * from the journal.
 */
export interface StepNote {
  readonly do: 'note';
  readonly at: number;
  readonly name: string;
  readonly tookMs: number;
  /** The step's input, as JSON text. */
  readonly input?: string;
  readonly model?: ModelNote;
}

/** The signals that a handler had not read when it returned. `unread` comes from `listNames`. */
export interface Leftovers {
  readonly unread: string;
  /**
   * Its open signal waits, which may yet receive a signal before the actor learns of the return.
   */
  readonly waits: readonly {
    readonly at: number;
    readonly name: string;
    readonly until: Millis | null;
  }[];
}

/**
 * A message that a handler addresses: by its own `id`, or by the `stem` of the id that is derived
 * from a chosen one.
 */
export interface MessageTarget {
  readonly id?: Id;
  readonly stem?: string;
  /**
   * The stem of that id in the namespace of the handler's user, which takes precedence over `stem`.
   */
  readonly userStem?: string;
}

/**
 * What a handler asks of another message. `barred` are the agents that the policies do not let
 * receive the signal.
 */
export type MessageRequest =
  | { readonly is: 'result'; readonly id: Id }
  | { readonly is: 'cancel'; readonly target: MessageTarget }
  | {
      readonly is: 'signal';
      readonly target: MessageTarget;
      readonly name: string;
      readonly data: Json;
      readonly barred: readonly string[];
      /** The field that names the user in the signal's contract. */
      readonly userField?: string;
    };

/**
 * The SDK calls that were counted in a handler's finished steps. A later `ctx.spend` outside a step
 * does not count them again.
 */
export interface UnreportedCalls {
  readonly observed: Required<Spend>;
  readonly unpriced?: { readonly tokens: number; readonly model?: string };
}

/**
 * What an operation reserves: the amount of its option `reserve`, or else the ceiling of its model
 * call, or else the most that its call sites have cost. `sites` are their hashes, the most specific
 * first.
 */
export interface BudgetRequest {
  readonly reserve?: Spend;
  readonly ceiling?: Spend;
  readonly sites?: readonly string[];
  readonly pending?: PendingCost;
}

/**
 * A request to the actor. `tookMs`, and the `at` and `outputTokens` of a `spend`, are only used by
 * timelines.
 */
export type StepRequest =
  | StepNote
  | StreamWrite
  /** Sent by the code that erases an end user's data, not by a run. */
  | ErasureRequest
  /** Sent by a fleet's retention, not by a run. */
  | ExpiryRequest
  /** Sent by `updateState`, not by a run. */
  | StateReplacement
  /**
   * `start` sends a new, independent input to the flow (`ctx.start`). The operation's result is the
   * id of that input.
   */
  | (Operation & {
      readonly do: 'start';
      readonly type: string;
      readonly data: Json;
      readonly options: InputOptions;
    })
  | (Operation & { readonly do: 'address'; readonly request: MessageRequest })
  | (Operation & Ending & { readonly do: 'store'; readonly tookMs?: number })
  /**
   * Waits for a duration (`ms`), for the deadline that an earlier run stored (`until`), or for a
   * wall-clock time (`date`). If several waits match a signal, the one with the highest `rank`
   * receives it.
   */
  | (Operation & {
      readonly do: 'wait';
      readonly ms: number | null;
      readonly until?: Millis;
      readonly date?: number;
      readonly rank?: number;
      /** For a signal with a contract: the field that names its user, or empty if it has none. */
      readonly userField?: string;
    })
  /**
   * Starts a call. Its arguments were sent before in `stage` requests. If `isRepeated` is set, each
   * argument is a `RepeatedCall`. `type` is the called contract, if that differs from the
   * operation's `name`, and `to` selects one agent that offers it.
   */
  | (Operation & {
      readonly do: 'call';
      readonly concurrency: number;
      readonly priority?: number;
      readonly isRepeated?: true;
      readonly type?: string;
      readonly to?: string;
      readonly relay?: RelayRequest;
      readonly reserve?: Spend;
    })
  /** Asks whether the budgets allow the operation. If not, it is paused.  */
  | (Operation & BudgetRequest & { readonly do: 'admit' })
  /**
   * Reserves for a model call inside a running step, if the budgets have room or the cost is
   * already incurred.
   */
  | {
      readonly do: 'reserve';
      readonly ceiling: Spend;
      readonly pending: PendingCost;
      readonly isIncurred?: true;
    }
  | { readonly do: 'settle'; readonly id: string; readonly isInterrupted?: true }
  | (Operation & {
      readonly do: 'pause';
      readonly ms: number;
      readonly error?: StoredError;
      readonly attempt?: number;
      /** Set if the step has no retry options, so that its failure counts as one of the agent. */
      readonly hasAgentPolicy?: true;
      readonly tookMs?: number;
    })
  /**
   * One part of a list that may be too long for one request. The actor keeps it in memory until the
   * list is used.
   */
  | { readonly do: 'stage'; readonly at: number; readonly list: readonly Json[] }
  /**
   * Makes an operation start again. `discarded` says why the signal that ended this wait is
   * invalid.
   */
  | { readonly do: 'forget'; readonly at: number; readonly discarded?: string }
  /**
   * Gives back a signal that a wait received after it had lost a race. `lost` are the positions of
   * other waits that have lost too. They are withdrawn first, so that they do not receive the
   * signal in turn.
   */
  | (Operation & {
      readonly do: 'return';
      readonly value: Json;
      readonly isDirect: boolean;
      readonly lost?: readonly number[];
    })
  | (Operation & { readonly do: 'announce' })
  | (Operation & { readonly do: 'race'; readonly contestants: readonly number[] })
  /**
   * Ends an operation's wait or cancels its callees. With `mayRepeat`, the handler's next run waits
   * until they have stopped.
   */
  | (Operation & { readonly do: 'abandon'; readonly mayRepeat?: true })
  | { readonly do: 'blame'; readonly positions: readonly number[] }
  | { readonly do: 'patch'; readonly name: string }
  | { readonly do: 'end-lease'; readonly token: string }
  /** Begins or ends work that the stop of a chat lets finish. */
  | { readonly do: 'shield'; readonly name: string; readonly isOver: boolean }
  | {
      readonly do: 'spend';
      readonly spend: Spend;
      readonly details?: SpendDetails;
      readonly at?: number;
      readonly outputTokens?: number;
      /** Under a budget: the `PendingCost.id` of the step's attempt. */
      readonly attemptId?: string;
    }
  /**
   * Commits state and spending while the handler is still running, for agents that use a meter (see
   * `meter.ts`). `parts` is the number of records in which the state is currently stored.
   */
  | {
      readonly do: 'checkpoint';
      readonly state: StateChange;
      readonly parts: number;
      readonly spend: Spend;
      readonly details?: SpendDetails;
      readonly notes: readonly Readonly<Record<string, Json>>[];
    }
  /** The handler has continued after it was suspended, and has to run again. */
  | { readonly do: 'wake' }
  /** Code that the handler did not await has tried to do `what` after the message was complete. */
  | { readonly do: 'too-late'; readonly subject: EventSubject; readonly what: string }
  /**
   * The next attempt of `step` waits for an earlier one that has not stopped. Without `step`, that
   * wait is over.
   */
  | { readonly do: 'overrun'; readonly step?: string }
  /** The handler has called `onAbort`. */
  | { readonly do: 'compensates' }
  /** A `ctx.transaction` is about to store a row for the message's user. */
  | { readonly do: 'uses-database'; readonly database: string }
  /** Reports that a dead letter no longer exists. Not sent by a run. */
  | { readonly do: 'discard'; readonly letter: string }
  /** Moves the retained records of old dead letters out of memory. */
  | { readonly do: 'offload' }
  /** Only delivers `Report.trace`. */
  | { readonly do: 'trace' };

/** The names of the signals of one message. */
export interface SignalState {
  /** The signals that were sent, and that no handler has received yet. */
  readonly kept: readonly string[];
  readonly awaited: readonly string[];
}

/**
 * A request with the item key (`<agent>/<message id>`) and the run that it comes from. `trace` is
 * stored as `ItemRecord.trace`.
 */
export type Report = StepRequest & {
  readonly key: string;
  readonly run: number;
  readonly trace?: string;
};

/** The value of `at` in the `stage` requests that carry a handler's emitted messages. */
export const EMITTED = -1;

/** The position of the first operation in an item of `ctx.map`. */
export const ITEMS = 10_000_000;

/** The position of a `ctx.race`, less that of its first contestant. */
export const RACES = 25_000_000;

/** The position of a handler's first compensation. */
export const COMPENSATIONS = 50_000_000;

/** The position of the first compensation that an item of `ctx.map` has registered. */
export const ITEM_COMPENSATIONS = 75_000_000;

/** The marker in the step log that says that a shield has begun, or ended. */
export function shieldMarker(name: string, isOver: boolean): string {
  return `skein: shield ${name} ${isOver ? 'ended' : 'began'}`;
}

/** The same for the operations of one kind, name and tag in one item, or in the handler itself. */
export function namesakeKey({ kind, name, tag, item }: Operation): string {
  return `${item?.path ?? ''} ${tag ?? ''} ${kind} ${name}`;
}

/**
 * The path of a map: that of the item in which it runs, followed by its place among the operations
 * there.
 */
export function pathOfMap({ at, item }: Operation): string {
  return item === undefined ? `${at}.` : `${item.path}/${item.index}.`;
}

/**
 * Whether the operation's branch label is a number, such as `?3`, instead of `Promise.all` indexes.
 */
export function isNumbered({ branch = '' }: Operation): boolean {
  return branch[0] === '?' || branch[0] === '+';
}

/** Copies only the fields that identify an operation. */
export function operationIdentity({
  at,
  kind,
  name,
  branch,
  tag,
  dataHash,
  item,
  scope,
}: Operation): Operation {
  const identity = branch === undefined ? { at, kind, name } : { at, kind, name, branch };
  const placed = item === undefined ? identity : { ...identity, item };
  const scoped = scope === undefined ? placed : { ...placed, scope };
  const tagged = tag === undefined ? scoped : { ...scoped, tag };
  return dataHash === undefined ? tagged : { ...tagged, dataHash };
}

/** How a step's error is shown to people. */
export function errorInfo({ message, fields, className, stack, cause }: StoredError): ErrorInfo {
  const name = className ?? (typeof fields?.['name'] === 'string' ? fields['name'] : 'Error');
  return {
    name,
    message,
    ...(stack === undefined ? {} : { stack }),
    ...(cause === undefined ? {} : { cause: errorInfo(cause) }),
  };
}

export const STEP_TABLE: TableOf<'step', StepEntry> = 'step';

export function stepKey(itemKey: string, index: number): string {
  return `${itemKey}/${String(index).padStart(8, '0')}`;
}

/** Splits a key of `STEP_TABLE`. */
export function parseStepKey(key: string): readonly [itemKey: string, index: number] {
  return [key.slice(0, -9), Number(key.slice(-8))];
}
