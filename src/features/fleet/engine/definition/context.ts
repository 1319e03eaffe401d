/**
 * The public types of `ctx`, the second argument of an agent's handler: its durable operations and
 * their options.
 */
import type { memory } from '../../../../core/contracts/index.ts';
import type { Contract } from '../../../../core/protocol/index.ts';
import type { FlowMessage, Spend } from '../core/index.ts';
import type { CallEstimate } from '../core/limits/budgets.ts';
import type { AttributeChanges } from '../client/attributes.ts';
import type { Backoff } from './retry-options.ts';
import type { FeatureFlag, FlagValue, ReadFlagOptions } from './flag.ts';
import type { MessageId } from '../client/message-id.ts';
import type { DeliveryOptions, EmitOptions } from '../client/send-options.ts';
import type { PostgresClient, PostgresPool } from '../transactions/types.ts';
import type { Duration } from './duration.ts';
import type { GatherResult } from '../../../../platform/gather-types.ts';
import type {
  ActOptions,
  ActResult,
  CascadeOptions,
  CascadeResult,
  HandlerDelegateOptions,
  HandlerGatherOptions,
  MeshDelegateResult,
} from './mesh-types.ts';

export type { Duration };

/** What may be passed for a contract: its data, in which fields with a default may be missing. */
export type Sendable<C> = C extends Contract<infer T, unknown, infer I> ? T | I : never;

/** The types that are stored as they are. */
type Storable =
  | string
  | number
  | boolean
  | bigint
  | null
  | undefined
  | void
  | Date
  | Error
  | RegExp
  | URL
  | ArrayBuffer
  | ArrayBufferView;

/** Whether `T` has a function, and so a method, within a few levels. */
type HasFunction<T, Depth extends readonly unknown[] = []> = T extends Storable
  ? false
  : T extends Function
    ? true
    : Depth['length'] extends 6
      ? false
      : T extends ReadonlyMap<infer K, infer V>
        ? HasFunction<K | V, [...Depth, 0]>
        : T extends ReadonlySet<infer V> | readonly (infer V)[]
          ? HasFunction<V, [...Depth, 0]>
          : T extends object
            ? {
                [K in keyof T]-?: 0 extends 1 & T[K] ? false : HasFunction<T[K], [...Depth, 0]>;
              }[keyof T]
            : false;

/**
 * What a step resolves with if its function returns `T`. An instance of a class becomes the result
 * of its `toJSON`, or else a plain object without methods. Any other type stays as it is.
 */
export type StepResult<T> = unknown extends T ? T : true extends HasFunction<T> ? Converted<T> : T;

type Converted<T> = T extends Storable
  ? T
  : T extends Function
    ? null
    : T extends ReadonlyMap<infer K, infer V>
      ? Map<StepResult<K>, StepResult<V>>
      : T extends ReadonlySet<infer V>
        ? Set<StepResult<V>>
        : T extends readonly unknown[]
          ? { [K in keyof T]: StepResult<T[K]> }
          : T extends { toJSON(...parameters: never): infer J }
            ? StepResult<J>
            : {
                [
                  K in keyof T as 0 extends 1 & T[K]
                    ? K
                    : [T[K]] extends [Function | undefined]
                      ? never
                      : K
                ]: StepResult<T[K]>;
              };

/** The argument of a step's function. */
export interface Step {
  /**
   * The same whenever this step of this message runs. Pass it to external services so that they can
   * drop duplicates.
   */
  readonly idempotencyKey: string;
  /**
   * The number of this attempt of the step, starting at 1. Each stored failure of the step raises
   * it, also across restarts. An attempt that was interrupted keeps its number, and the retry of a
   * dead letter starts at 1 again.
   */
  readonly attempt: number;
  /** Aborted like the handler's signal, at the step's timeout, and if the step has lost a race. */
  readonly signal: AbortSignal;
}

/** The argument of `spend`. The fields beyond `tokens` and `usd` appear in traces. */
export interface SpendReport extends Spend {
  /** The tokens of the prompt. They count against budgets if `tokens` is not given. */
  readonly inputTokens?: number | undefined;
  /** The tokens of the response. They count against budgets if `tokens` is not given. */
  readonly outputTokens?: number | undefined;
  /** The name of the model. */
  readonly model?: string | undefined;
  /** Its provider, such as `anthropic` or `openai`. */
  readonly provider?: string | undefined;
}

/** The options of `step`. */
export interface StepOptions {
  /**
   * Tells the step from others of its name, such as by an order's id. Its stored result and its
   * idempotency key then belong to this key. Parallel steps need one if they follow I/O outside a
   * step. Default: none.
   */
  readonly key?: string | number;
  /**
   * How many times to try the function before the step throws. May be `Infinity`. If the handler
   * does not catch that error, the message becomes a dead letter. Default: that of the agent.
   */
  readonly maxAttempts?: number;
  /**
   * The durable pauses between the step's attempts. An error's `retry-after` is added. Default:
   * that of the agent.
   */
  readonly backoff?: Backoff;
  /**
   * Decides whether an error is retried. It receives what the function threw, or the
   * `TimeoutError`. If it returns false, the error counts as a `NonRetryableError`. Default: if
   * neither the step nor its agent has a retry option, an HTTP status from 400 to 499 is final,
   * except 408, 409, 425 and 429. Every other error is retried.
   */
  readonly shouldRetry?: (error: unknown) => boolean | PromiseLike<boolean>;
  /**
   * The time limit of one attempt, in milliseconds, which then fails with a `TimeoutError`. It may
   * exceed the agent's. Default: 600,000, unless the agent has a `timeoutMs`.
   */
  readonly timeoutMs?: number;
  /**
   * The most that the step is expected to spend. The step starts only when its budgets cover that
   * and all other reservations. If it is interrupted before it reports a cost, it is charged this
   * amount.
   */
  readonly reserve?: Spend;
  /**
   * @internal Returns a text that covers all that the step does. It replaces `key`, but changes no
   *   idempotency key.
   */
  readonly identify?: () => string;
  /** @internal With `identify`: the step has no effect, so adding it needs no patch. */
  readonly isReadOnly?: boolean;
  /**
   * @internal Whether a further attempt only reports on the one before it, and so need not wait
   *   until that has stopped.
   */
  readonly onlyReports?: (idempotencyKey: string) => boolean;
  /** @internal Set for a step that is one model call. */
  readonly estimate?: () => CallEstimate;
  /**
   * @internal The step does not wait for an exhausted budget. With `estimate`, it fails instead.
   */
  readonly isOptional?: boolean;
  /**
   * Records the result in the ledger, where it cannot be erased. A result over 4,096 characters is
   * left out. Default: false.
   */
  readonly ledger?: boolean;
}

/** The options of `waitForSignal`. */
export interface SignalOptions {
  /** How long to wait, in milliseconds. Default: no limit. */
  readonly timeoutMs?: number;
}

/** The options of `call` in a handler. */
export interface CallOptions {
  /**
   * The call's urgency, as an integer. It starts before queued messages with a lower priority,
   * except those with the same ordering key, and so do the messages that it causes. Default: the
   * priority of the caller's message.
   */
  readonly priority?: number | undefined;
}

/** The options of `callAll`. */
export interface CallAllOptions extends CallOptions {
  /** The maximum number of these calls that are queued or running. Default: 256. */
  readonly concurrency?: number;
}

/** The options of `map`. */
export interface MapOptions<T> {
  /**
   * Returns what identifies an item in every run, such as its id. Two items must not have the same
   * key.
   */
  readonly key: (item: T) => string | number;
  /**
   * The maximum number of items that have started and not ended, including those that wait.
   * Default: no limit.
   */
  readonly concurrency?: number;
}

/**
 * What `race` resolves with: the name and the result of the winner. Comparing `name` narrows
 * `value`.
 */
export type RaceResult<T> = {
  [K in keyof T & (string | number)]: { readonly name: `${K}`; readonly value: Awaited<T[K]> };
}[keyof T & (string | number)];

/** What `callback` resolves with. Anyone with its URL or token can complete it, once. */
export interface Callback {
  /**
   * The address to which a service posts. It starts with `SKEIN_PUBLIC_URL`, or with the address of
   * `skein up --listen`, so one of those must be set.
   */
  readonly url: string;
  /**
   * The token to pass to `app.callback`, if the application receives the webhook on its own route.
   */
  readonly token: string;
  /** Waits durably for the data, or resolves with null once `timeoutMs` has passed. */
  readonly result: Promise<unknown>;
}

/** The options of `authorize`. */
export interface AuthorizeOptions {
  /** Asks a person even if no policy does, with this reason of at most 500 characters. */
  readonly approval?: string | undefined;
}

/** What `authorize` resolves with. `reason` names the rule, or the person and their comment. */
export type Authorization =
  | { readonly allowed: true }
  | { readonly allowed: false; readonly reason: string };

/** The agent within one opened flow, for handlers that keep a process or a connection. */
export interface AgentRuntime {
  /** The agent's name. */
  readonly name: string;
  /** The contracts that it may emit. */
  readonly outputs: readonly Contract[];
  /** The contracts that it can be called with. */
  readonly offers: readonly Contract[];
  /**
   * Whether a budget in dollars covers the agent, so that tokens which it reports without a cost
   * are estimated.
   */
  readonly hasDollarBudget: boolean;
  /** Registers a function that closing the flow calls and awaits. */
  onClose(close: () => Promise<void>): void;
}

/**
 * The context of one run of a handler. `M` is the type of its state, `O` its output contracts and
 * `G` its message.
 *
 * After a wait, a failure or a crash, the handler runs again from the top. The steps, waits and
 * calls that have ended then return their stored results.
 */
export interface AgentContext<
  M = unknown,
  O extends Contract = Contract,
  G extends FlowMessage = FlowMessage,
> {
  /**
   * Emits a copy of the data. All messages are committed together when the handler returns, and
   * none if it throws.
   */
  readonly emit: <C extends O>(
    contract: C,
    data: NoInfer<Sendable<C>>,
    options?: EmitOptions,
  ) => void;
  /**
   * The state stored for this message's ordering key when the handler started, or the agent's
   * initial state.
   */
  readonly state: M;
  /**
   * Sets the state for the next message with the same key; null deletes it. It is committed when
   * the handler returns.
   */
  readonly setState: (state: M | null) => void;
  /**
   * Runs a function once and stores its result: JSON, `Date`, `Map`, `Set`, `bigint`, bytes or
   * `Error`. Resolves when the result is durable. An instance of a class is converted to data, in
   * the first run too: see `StepResult`.
   *
   * If the function throws, it is retried under the agent's policy or `options`. The step throws
   * only its final error.
   *
   * @example
   * const draft = await ctx.step('draft', ({ signal }) => askModel(ticket.text, { signal }));
   */
  readonly step: <T>(
    name: string,
    run: (step: Step) => T | PromiseLike<T>,
    options?: StepOptions,
  ) => Promise<StepResult<T>>;
  /**
   * A step that commits exactly once with the application's tables. `run` gets a client of the pool
   * inside a transaction, which also stores the step's result. If `run` throws, the transaction is
   * rolled back. After a serialization failure or a deadlock, `run` is called again within the same
   * attempt. A nested transaction becomes a savepoint.
   *
   * @example
   * await ctx.transaction(pool, 'reserve', async (client) => {
   *   await client.query('UPDATE stock SET count = count - 1 WHERE item = $1', [order.item]);
   * });
   */
  readonly transaction: <C extends PostgresClient, T>(
    pool: PostgresPool<C>,
    name: string,
    run: (client: C, step: Step) => T | PromiseLike<T>,
    options?: StepOptions,
  ) => Promise<StepResult<T>>;
  /**
   * Registers a compensation, which undoes earlier work. If the message is cancelled, its
   * compensations run as steps, in reverse order, after the calls that it made have stopped.
   *
   * @example
   * const charge = await ctx.step('charge', pay);
   * ctx.onAbort('refund', ({ idempotencyKey }) => refund(charge, idempotencyKey));
   */
  readonly onAbort: (name: string, run: (step: Step) => unknown, options?: StepOptions) => void;
  /**
   * Registers clean-up for this run of the handler. Unlike a `finally` block, it also runs when the
   * handler is suspended, times out or is cancelled, and when the fleet closes. The functions run
   * in reverse order, and each is awaited for up to 5 s. They cannot use steps or other operations,
   * and their errors become process warnings.
   *
   * @example
   * const client = await connect(url);
   * ctx.onExit(() => client.close());
   */
  readonly onExit: (cleanup: () => unknown) => void;
  /**
   * Guards a change to the handler's code, so that messages in progress keep the old behaviour.
   * Returns false for a message that passed this point under the earlier code, and true for all
   * others.
   *
   * @example
   * if (ctx.patched('fraud-check')) await ctx.step('fraud-check', check);
   */
  readonly patched: (name: string) => boolean;
  /**
   * The current time in milliseconds since the epoch. It is stored like a step's result, so every
   * run gets the same.
   */
  readonly currentTime: () => Promise<number>;
  /**
   * Waits for milliseconds, for a duration such as `'2d'` or until a date, across restarts and
   * without holding a concurrency slot.
   */
  readonly sleep: (duration: number | Duration | Date) => Promise<void>;
  /**
   * Waits for a signal that is sent to this message, or to the input that led to it. A signal that
   * arrived before the wait counts too. Resolves with its data, or with null once `timeoutMs` has
   * passed.
   */
  readonly waitForSignal: {
    <T>(signal: Contract<T>): Promise<T>;
    <T>(signal: Contract<T>, options: SignalOptions): Promise<T | null>;
    (signal: string, options?: SignalOptions): Promise<unknown>;
  };
  /**
   * Calls the agent that offers the contract, and waits durably for its result.
   *
   * @throws MessageFailedError, CancelledError or DeadlockError.
   */
  readonly call: <T, R, I = never>(
    contract: Contract<T, R, I>,
    data: NoInfer<T | I>,
    options?: CallOptions,
  ) => Promise<R>;
  /**
   * Makes one call for each element and returns the results in the same order. The first failure
   * cancels the other calls.
   */
  readonly callAll: <T, R, I = never>(
    contract: Contract<T, R, I>,
    list: readonly NoInfer<T | I>[],
    options?: CallAllOptions,
  ) => Promise<R[]>;
  /**
   * Runs a function for each item in parallel, and resolves with the results in the order of the
   * items. The function gets a context of its own, whose stored results, idempotency keys and
   * random values belong to the item's key.
   *
   * After an item has thrown, no further item starts. Those that have started run to their end, and
   * the map then rejects with the error of the first failed item in the list.
   *
   * @throws InvalidOptionError if two items have the same key, or an item starts an operation on
   *   the outer context.
   * @example
   * const receipts = await ctx.map(orders, { key: (order) => order.id, concurrency: 8 }, (order, ctx) =>
   *   ctx.step('charge', ({ idempotencyKey }) => charge(order, idempotencyKey)),
   * );
   */
  readonly map: <T, R>(
    items: Iterable<T>,
    options: MapOptions<T>,
    run: (item: T, ctx: AgentContext<M, O, G>) => R | PromiseLike<R>,
  ) => Promise<R[]>;
  /**
   * Waits for the first of several operations to end, and stores which one did. It rejects if that
   * one failed. The others end: a signal wait leaves its signal to the next wait, a call is
   * cancelled, and a step's `signal` is aborted.
   *
   * @throws InvalidOptionError if a promise is not that of an operation, or has been in another
   *   race.
   * @example
   * const first = await ctx.race({ approved: ctx.waitForSignal(Approved), late: ctx.sleep('2d') });
   * if (first.name === 'approved') console.log(first.value.by);
   */
  readonly race: <T extends Readonly<Record<string, Promise<unknown>>>>(
    operations: T,
  ) => Promise<RaceResult<T>>;
  /**
   * Starts an independent request without waiting for its result. The request is sent exactly once,
   * without waiting for the handler to return, and continues if this message ends or is cancelled.
   *
   * @example
   * const { id } = await ctx.start(Remind, { order }, { delayMs: 86_400_000 });
   */
  readonly start: <T, R, I = never>(
    contract: Contract<T, R, I>,
    data: NoInfer<T | I>,
    options?: DeliveryOptions,
  ) => Promise<{ readonly id: MessageId<R> }>;
  /**
   * Waits durably for the result of a message that this one has started. That message continues if
   * this one ends meanwhile.
   *
   * @throws MessageFailedError, CancelledError or DeadlockError.
   * @example
   * const { id } = await ctx.start(Export, { account });
   * const file = await ctx.result(id);
   */
  readonly result: <R>(id: MessageId<R>) => Promise<R>;
  /**
   * Cancels a message that this one has started, like `app.cancel`. Resolves with false if it has
   * already ended.
   */
  readonly cancel: (id: MessageId) => Promise<boolean>;
  /**
   * Sends a signal to another message exactly once, like `app.signal`. `id` is that message's own
   * id, or the one that its sender chose. In a message with a user, it is that user's id. Resolves
   * with false if no such message is open.
   *
   * @throws MessageFailedError if a policy objects, or if this message has a user and the other one
   *   has not the same. Also if this message has no user, and messages of several users have the
   *   id, unless the signal's contract names one of them.
   * @example
   * await ctx.sendSignal(`order-${order}`, Paid, { amount });
   */
  readonly sendSignal: {
    <T, I = never>(
      id: string,
      signal: Contract<T, unknown, I>,
      data: NoInfer<T | I>,
    ): Promise<boolean>;
    (id: string, signal: string, data?: unknown): Promise<boolean>;
  };
  /**
   * Makes a single-use URL for a webhook, and begins to wait for it.
   *
   * @example
   * const { url, result } = await ctx.callback({ timeoutMs: 3_600_000 });
   * await ctx.step('submit', () => submitJob({ notify: url }));
   * const outcome = await result;
   */
  readonly callback: (options?: SignalOptions) => Promise<Callback>;
  /**
   * Runs a coordinated action of the fleet's mesh once, and waits durably for its result, which may
   * be an abort. Needs `fleet()`.
   *
   * @example
   * const { decision, counts } = await ctx.act(Switch, { version: 2 }, { quorum: 0.95 });
   */
  readonly act: <T, I = never>(
    contract: Contract<T, unknown, I>,
    payload: NoInfer<T | I>,
    options?: Omit<ActOptions, 'idempotencyKey' | 'signal' | 'local'> &
      Pick<StepOptions, 'reserve'>,
  ) => Promise<ActResult>;
  /** Like `act`, in phases. Needs `fleet()`. */
  readonly cascade: <T, I = never>(
    contract: Contract<T, unknown, I>,
    payload: NoInfer<T | I>,
    options?: Omit<CascadeOptions, 'idempotencyKey' | 'signal'> & Pick<StepOptions, 'reserve'>,
  ) => Promise<CascadeResult>;
  /**
   * Asks every member of the mesh that offers the contract, and waits durably for a quorum of
   * answers. Missing the quorum is reported in the result, and does not throw. Needs `fleet()`.
   *
   * @throws MessageFailedError if no member matches.
   */
  readonly gather: <T, R, I = never>(
    contract: Contract<T, R, I>,
    payload: NoInfer<T | I>,
    options?: HandlerGatherOptions & Pick<StepOptions, 'reserve'>,
  ) => Promise<GatherResult<R>>;
  /**
   * Gives a task to one member that offers `Delegate`, like `mesh.delegate`, and waits durably for
   * the outcome. The task belongs to this message's user, and is cancelled with the message. Needs
   * `fleet()`.
   *
   * @throws MessageFailedError if no member can take it.
   * @example
   * const { outcome, value } = await ctx.delegate('Summarize the open invoices', { capability: 'billing' });
   */
  readonly delegate: (
    task: string,
    options?: HandlerDelegateOptions & Pick<StepOptions, 'reserve'>,
  ) => Promise<MeshDelegateResult>;
  /**
   * Checks a tool call against the fleet's policy, and waits durably if it needs a person's
   * approval. Needs `fleet()`.
   */
  readonly authorize: (
    tool: string,
    input: unknown,
    options?: AuthorizeOptions,
  ) => Promise<Authorization>;
  /**
   * Appends JSON to the message's stream, which `app.stream` reads live. If a step fails or is
   * repeated, its chunks are discarded. The promise is pending only while the buffer is full.
   *
   * @example
   * await ctx.step('answer', async () => {
   *   for await (const token of askModel(question)) await ctx.write(token);
   * });
   */
  readonly write: (chunk: unknown) => Promise<void>;
  /**
   * Publishes up to 64 KiB of JSON, which `app.describe` returns while the handler runs or waits.
   */
  readonly setStatus: (status: unknown) => void;
  /** Adds or changes attributes for `app.find`; null removes one. */
  readonly setAttributes: (attributes: AttributeChanges) => void;
  /**
   * Counts tokens and cost against the budgets, even if the attempt then fails. Call it in the step
   * that incurs them.
   */
  readonly spend: (spend: SpendReport) => void;
  /**
   * Searches the fleet's memory. Each `confidence` is weighted by this agent's trust in the author.
   * Needs `fleet()`.
   */
  readonly recall: (
    query: string | memory.RecallRequest,
  ) => Promise<readonly memory.EngramRecord[]>;
  /** Adds to the fleet's memory when the handler returns. Needs `fleet()`. */
  readonly learn: (fact: string | memory.LearnRequest) => void;
  /**
   * Replaces fields of a recalled memory, as a step. A user's message can change only that user's
   * memories. Needs `fleet()`.
   */
  readonly revise: (id: string, change: string | memory.Revision) => Promise<void>;
  /**
   * Erases a recalled memory, as a step. A user's message can erase only that user's memories.
   * Resolves with false if there is no such memory, and rejects if some copy of its text could not
   * be erased. Needs `fleet()`.
   */
  readonly forget: (id: string) => Promise<boolean>;
  /**
   * Confirms or refutes another agent's memory, as a step, which changes the trust in its author.
   * `check` says how it was checked. A user's message can verify only that user's memories. Needs
   * `fleet()`.
   */
  readonly verify: (id: string, holds: boolean, check: string) => Promise<void>;
  /**
   * Reads a feature flag of the fleet. The value is stored like a step's, so every run and replay
   * gets the same. Needs `fleet()`.
   */
  readonly flag: <T extends FlagValue = FlagValue>(
    flag: FeatureFlag<T> | string,
    options?: ReadFlagOptions,
  ) => Promise<T>;
  /**
   * A number from 0 up to 1. The sequence is the same in every run for this message, so it is not
   * for secrets.
   */
  readonly random: () => number;
  /** A version 4 UUID from the same sequence as `random`. */
  readonly uuid: () => string;
  /**
   * Keeps the handler running until the promise settles. Otherwise a handler that also awaits a
   * sleep, signal or call may be suspended and run again later. Use it for I/O that is safe to
   * repeat and is not in a step.
   */
  readonly busy: <T>(promise: Promise<T>) => Promise<T>;
  /** The same object for all messages of this agent, until the flow closes. */
  readonly runtime: AgentRuntime;
  /**
   * The message with its id, type and correlation id. Comparing its `type` with that of a contract
   * narrows its `data`.
   */
  readonly message: G;
  /**
   * When this attempt started, in milliseconds since the epoch. Once a step or wait is stored,
   * later runs see the same value. Use `currentTime` for the present time.
   */
  readonly now: number;
  /**
   * The number of this attempt, starting at 1. Continuing after a wait is not a new attempt. Inside
   * a step, that step's failed attempts count too.
   */
  readonly attempt: number;
  /**
   * The same for every attempt at one message, or at one item of `map`. Pass it to external
   * services so that they can drop duplicates.
   */
  readonly idempotencyKey: string;
  /**
   * Aborted on a halt, on timeout, on suspension, when the flow closes, and with a `CancelledError`
   * on cancellation.
   */
  readonly signal: AbortSignal;
}
