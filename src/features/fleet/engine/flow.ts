/**
 * The options of a flow, and the `Flow` handle through which a program sends messages and reads
 * results. A flow is the part of a fleet that runs its agents on durable queues. An input is a
 * message that the program sends, and an output is a message that an agent emits to the program. An
 * agent *offers* a contract if it can be called with it and returns a result.
 */
import type { host as own } from '../../../core/contracts/index.ts';
import type { HostOptions, OpenHost } from '../../../platform/open-host.ts';
import type { Contract, DataOf } from '../../../core/protocol/index.ts';
import type { ErrorClass } from './failures.ts';
import type { Agent } from './definition/agent.ts';
import type { ApprovalRequest } from './approvals/approval-setup.ts';
import type { Budget, FlowMessage, FlowStatus } from './core/index.ts';
import type { MessageId } from './client/message-id.ts';
import type { MessageMethods } from './client/message-methods.ts';
import type { SendOptions } from './client/send-options.ts';
import type { Accepted } from './definition/type-checks.ts';

export type { MessageId };

/** An output of a fleet, with the data of one of the contracts `O`. */
export interface FlowOutput<O extends Contract = Contract> {
  /** Its position in the output log, from 1 and without gaps. */
  readonly number: number;
  /** The message that an agent emitted. */
  readonly message: FlowMessage & { readonly data: DataOf<O> };
}

/** What `send` resolves with. */
export interface Receipt<R = unknown> {
  /**
   * The id for `result`, `signal`, `cancel` and `skein explain`. A repeated idempotency key gives
   * the id of the first message.
   */
  readonly id: MessageId<R>;
  /**
   * With `onConflict: 'first'`: present if the idempotency key belongs to an earlier message with
   * different data. The new data was not sent.
   */
  readonly conflict?: true;
  /**
   * Present if the id or key belongs to an earlier message that has failed. Sending does not retry
   * it.
   */
  readonly state?: 'failed';
  /**
   * Present if the message is in the backlog, from which the fleet takes it later. `id` is then its
   * chosen id.
   */
  readonly queued?: true;
}

/** The options of `result`. Neither stops the message itself. */
export interface ResultOptions {
  /** Rejects with a `TimeoutError` after this many milliseconds. Default: no limit. */
  readonly timeoutMs?: number;
  /** Rejects with the signal's reason when it is aborted. */
  readonly signal?: AbortSignal;
}

/**
 * The options of `retry`. Either option makes finished steps run again, under new idempotency keys.
 */
export interface RetryOptions {
  /** Starts the message again from the top. Default: false. */
  readonly restart?: boolean;
  /**
   * The name of the step, or the type of the call, to start from. Everything that was stored after
   * it is repeated too.
   */
  readonly from?: string;
}

/** The options of `drain`. */
export interface DrainOptions {
  /** How long running handlers may take, in milliseconds, or `Infinity`. Default: 30,000. */
  readonly timeoutMs?: number;
}

/** What `drain` resolves with. */
export interface Drained {
  /** The number of handlers that were still running at the deadline, and were aborted. */
  readonly unfinished: number;
}

/** The options that `fleet` passes on to its flow. */
export interface SharedFlowOptions extends Pick<HostOptions, 'rules' | 'onAlert'> {
  /**
   * The end-to-end p95 latency target in milliseconds, from an input until it causes a message of
   * the contract `until`.
   */
  readonly slo?: { readonly p95: number; readonly until: Contract };
  /**
   * Pauses all agents once they have together reported this much with `spend`. Default: no limit.
   */
  readonly budget?: Budget;
  /**
   * The number of outputs that `outputs()` can still return, or `Infinity`. Default: 100,000, and
   * with `retention` only those of its period, as well as those that a subscription has not read.
   */
  readonly keepOutputs?: number;
  /**
   * How long `result` can return the result of a finished input, in milliseconds, or `Infinity`.
   * Default: one day.
   */
  readonly keepResultsMs?: number;
  /**
   * By default, a message becomes a dead letter if its handler replays a call with other data than
   * it was stored with. With `false`, the handler gets the stored result, with a warning. With
   * `true`, `simulateFleet` also fails on any other difference between a run and its replay.
   */
  readonly strictReplay?: boolean;
  /**
   * The error classes for which `instanceof` works on the error of a step. An error is stored with
   * the name of its class, and is rebuilt without calling the constructor. Default: only built-in
   * classes, such as `TypeError`.
   */
  readonly errors?: readonly ErrorClass[];
  /**
   * Called for each output once it is durable, in order and at least once. A returned promise is
   * awaited. A call that throws is retried while later outputs wait, and one that a crash has
   * interrupted is repeated.
   */
  readonly onOutput?: (output: FlowOutput) => unknown;
  /** Called once for each message that a policy holds for approval. */
  readonly onApproval?: (request: ApprovalRequest) => void;
}

/**
 * The part of a flow's options that does not depend on where it runs. `fleet` has validated them.
 */
export interface FlowDefinition extends SharedFlowOptions, Pick<HostOptions, 'retention'> {
  /** The name of the flow's host. */
  readonly name: string;
  readonly agents: readonly Agent[];
  /** The contracts that `send` accepts besides those that agents offer. */
  readonly inputs: readonly Contract[];
  /** The contracts that are delivered to `onOutput` and `outputs()`. */
  readonly outputs: readonly Contract[];
}

export interface FlowOptions extends FlowDefinition, Pick<HostOptions, 'halts'> {
  /** The state directory. */
  readonly home: string;
  /** Called if the flow stops for good, after which pending and later calls reject. */
  readonly onFailed: (error: Error) => void;
}

/**
 * The methods of a running fleet that concern messages. `O` are its output contracts, and `Types`
 * are the type names of the contracts that it accepts. Once it is closed, pending and later calls
 * reject with a `ClosedError`.
 */
export interface Flow<
  O extends Contract = Contract,
  Types extends string = string,
> extends MessageMethods {
  /** The host that its agents run on. */
  readonly host: OpenHost;
  /**
   * Sends a copy of the data, and resolves once the message is durable. Waits while a queue is
   * three quarters full.
   *
   * `key` is the idempotency key. It defaults to the contract's `idempotency` field, or else is
   * random. A message with a repeated key is ignored. Pass `SendOptions` in place of the key to
   * also choose the message's id, attributes, delay and priority.
   *
   * @throws InvalidDataError if the data violates the contract, or the contract is neither an input
   *   nor offered.
   * @throws SkeinError with the code `idempotency-conflict` if an earlier message has its id or
   *   key, but different data.
   */
  send<T, R, I = never, N extends string = string>(
    contract: Contract<T, R, I, N> & Accepted<N, Types>,
    data: NoInfer<T | I>,
    key?: string | SendOptions,
  ): Promise<Receipt<R>>;
  /**
   * Waits until the agents that received an input have finished it, and returns what the handler
   * returned. Also works after a restart.
   *
   * @throws MessageFailedError if the message became a dead letter, and CancelledError if it was
   *   cancelled.
   * @throws SkeinError with the code `not-found` if the id is unknown or its result has expired.
   */
  result<R = unknown>(id: MessageId<R> | string, options?: ResultOptions): Promise<R>;
  /**
   * `send` followed by `result`.
   *
   * @throws SkeinError with the code `idempotency-conflict` if an earlier message has its id or
   *   key, but different data.
   */
  call<T, R, I = never, N extends string = string>(
    contract: Contract<T, R, I, N> & Accepted<N, Types>,
    data: NoInfer<T | I>,
    key?: string | SendOptions,
  ): Promise<R>;
  /**
   * Sends a signal to the handlers of an input and of the messages that it caused. One
   * `waitForSignal` receives it, now or later. Resolves once it is durable, with false if none of
   * those messages is open. A repeated idempotency `key` is ignored.
   *
   * @throws SkeinError with the code `idempotency-conflict` if a different signal has its key.
   */
  signal<T, I = never>(
    id: string,
    signal: Contract<T, unknown, I>,
    data: NoInfer<T | I>,
    key?: string,
  ): Promise<boolean>;
  /**
   * The same for a signal that has only a name. `data` is any value that a step can return;
   * default: true.
   */
  signal(id: string, signal: string, data?: unknown, key?: string): Promise<boolean>;
  /**
   * Cancels an input and the unfinished messages and calls that it caused. Resolves with false if
   * none was open.
   */
  cancel(id: string): Promise<boolean>;
  /**
   * The methods for the messages of one end user.
   *
   * @example
   * const order = await app.forUser(session.userId).describe('order-17');
   */
  forUser(id: string): UserView<Types>;
  /**
   * Resolves when every message is done or has become a dead letter. A sleeping or waiting message
   * is not done.
   */
  settled(): Promise<void>;
  /** Queue lengths, counts, latencies, budgets and canary state for each agent. */
  status(): Promise<FlowStatus>;
  /**
   * Up to `limit` (1 to 1,000; default: 100) stored outputs with a number greater than `after`
   * (default: 0).
   */
  outputs(after?: number, limit?: number): Promise<readonly FlowOutput<O>[]>;
  /** The messages that wait for approval. */
  approvals(): Promise<readonly ApprovalRequest[]>;
  /**
   * One page of 100 dead letters, in the order of their keys. For the next page, pass the last
   * `key` as `after`. A shorter page is the last one.
   */
  deadLetters(after?: string): Promise<readonly own.DeadLetter[]>;
  /**
   * Retries the dead letter with this key, only for the agent that failed on it. The handler
   * continues at the failed step, with the same idempotency keys. It starts from the top instead if
   * the dead letter has no stored steps, or if the message failed because the handler did not match
   * them and the handler still does not.
   */
  retry(letter: string, options?: RetryOptions): Promise<void>;
  /**
   * Rejects new inputs, starts no more handlers, lets the running ones finish, and closes the
   * fleet.
   */
  drain(options?: DrainOptions): Promise<Drained>;
  /**
   * Aborts the running handlers and stops the fleet. Unfinished messages resume when it is opened
   * again.
   */
  close(): Promise<void>;
}

/** The methods that `forUser` returns. */
export type UserMethodName =
  | 'send'
  | 'call'
  | 'result'
  | 'describe'
  | 'find'
  | 'stream'
  | 'signal'
  | 'cancel'
  | 'approvals';

/**
 * One end user's view of a fleet. It sends only as that user, and refuses data that names another.
 * Ids and keys are the user's own, and any other message counts as unknown.
 */
export type UserView<Types extends string = string> = Pick<Flow<Contract, Types>, UserMethodName>;
