/** A client for a fleet that runs in another process. */
import { randomUUID } from 'node:crypto';
import {
  checkArgument,
  checkOptions,
  is,
  TimeoutError,
  TIMER_MS_MAX,
} from '../../../core/kernel/index.ts';
import { type Contract, isContract } from '../../../core/protocol/index.ts';
import type { AsyncHandlers } from '../../../platform/ask.ts';
import { type FlowStatus, namedUser } from '../engine/core/index.ts';
import type { ApprovalRequest } from '../engine/approvals/approval-store.ts';
import type {
  Flow,
  MessageId,
  Receipt,
  ResultOptions,
  RetryOptions,
  UserMethodName,
} from '../engine/flow.ts';
import { type MessageMethods, messageMethods } from '../engine/client/message-methods.ts';
import {
  aMessageId,
  type OnBehalf,
  type SendOptions,
  refuseConflict,
} from '../engine/client/send-options.ts';
import { userView } from '../engine/client/user-view.ts';
import { encodeValue } from '../engine/storage/values.ts';
import type { QueueingConnection } from '../backlog/client.ts';
import {
  hasTransaction,
  type QueueInCluster,
  sendInTransaction,
} from '../backlog/queued-message.ts';
import type { FleetConnection } from './connection.ts';
import { type FlagControl, flagControl } from '../flags/control.ts';
import { type MeshClient, meshFromTransport } from '../mesh/api.ts';
import { gatherThrough } from '../mesh/gather/gather-client.ts';
import type { ChoosingGather } from '../mesh/gather/gather-method.ts';
import type { FleetMesh } from '../mesh/types.ts';
import {
  type ScheduleControl,
  scheduleControl,
  type ScheduleRequests,
} from '../schedules/control.ts';
import type { ClientMemory } from './remote-memory.ts';
import { runJob } from '../users/jobs.ts';
import { remoteAccess } from './remote-access.ts';
import {
  subscribe,
  type SubscribeOptions,
  type Subscriber,
  unsubscribe,
} from '../subscriptions.ts';
import { remoteUsers, tokenMethods } from '../users/methods.ts';
import type { UserTokenMethods } from '../users/token-types.ts';
import type { UserMethods } from '../users/types.ts';
import { buildSendRequest, readKeyFields } from './send-request.ts';

/**
 * Talks to a running fleet. It holds no connection while it is idle, so it needs no closing and
 * outlives a restart of the fleet.
 */
export interface FleetClient
  extends FlagControl, MessageMethods, ScheduleControl, UserMethods, UserTokenMethods {
  /** The fleet's name. */
  readonly name: string;
  /** Runs coordinated actions and scatter-gather on the fleet's members. */
  readonly mesh: FleetMesh;
  /**
   * Sends a message and resolves once it is durable. Repeating an idempotency `key` returns the id
   * of the first message.
   *
   * @throws SkeinError with the code `idempotency-conflict` if an earlier message has its id or
   *   key, but different data.
   */
  send<T, R, I = never>(
    contract: Contract<T, R, I>,
    data: NoInfer<T | I>,
    key?: string | SendOptions,
  ): Promise<Receipt<R>>;
  /**
   * Sends a request to the agent that offers the contract, and resolves with its result. While the
   * fleet is down it waits, even with `queueWhenDown`.
   */
  call<T, R, I = never>(
    contract: Contract<T, R, I>,
    data: NoInfer<T | I>,
    key?: string | SendOptions,
  ): Promise<R>;
  /**
   * Waits for the result of a message. Rejects with `MessageFailedError`, `CancelledError` or
   * `TimeoutError`.
   */
  result<R = unknown>(id: MessageId<R> | string, options?: ResultOptions): Promise<R>;
  /**
   * Delivers a signal to the handler of a message. False if the message has ended or is unknown. A
   * repeated idempotency `key` is ignored.
   */
  signal<T, I = never>(
    id: string,
    signal: Contract<T, unknown, I> | string,
    data: NoInfer<T | I>,
    key?: string,
  ): Promise<boolean>;
  /** Delivers a signal that has a name but no contract. */
  signal(id: string, signal: string, data?: unknown, key?: string): Promise<boolean>;
  /** Cancels a message. False if it has ended or is unknown. */
  cancel(id: string): Promise<boolean>;
  /** The methods for the messages, schedules and tasks of one end user. */
  forUser(
    id: string,
  ): Pick<FleetClient, UserMethodName> & ScheduleControl & Pick<FleetMesh, 'delegate'>;
  /** The messages that wait for approval. */
  approvals(): Promise<readonly ApprovalRequest[]>;
  /**
   * One page of 100 dead letters, in the order of their keys. For the next page, pass the last
   * `key` as `after`.
   */
  deadLetters(after?: string): ReturnType<Flow['deadLetters']>;
  /** Retries the dead letter with this key, like `retry` of an open fleet. */
  retry(letter: string, options?: RetryOptions): Promise<void>;
  /**
   * The memory behind `ctx.recall` and `ctx.learn`. Its calls run in the fleet's process, and it
   * needs no closing.
   */
  memory(): Promise<ClientMemory>;
  /** Queue lengths, counts and latencies for each agent. */
  status(): Promise<FlowStatus>;
  /**
   * Calls `subscriber` for each output of the fleet, in order and at least once. The fleet stores
   * the subscription's position (its cursor), and delivery continues from there. Resolves when
   * `options.signal` is aborted. If `subscriber` throws, rejects with its error and leaves the
   * cursor before that output.
   */
  subscribe<C extends Contract>(
    options: SubscribeOptions<C>,
    subscriber: Subscriber<C>,
  ): Promise<void>;
  /**
   * Deletes a subscription, so that the fleet no longer keeps its unread outputs. False if there is
   * none with this name.
   */
  unsubscribe(name: string): Promise<boolean>;
}

export function createMeshClient(
  connection: FleetConnection,
  gather: ChoosingGather = gatherThrough(connection),
): MeshClient {
  return meshFromTransport((request, signal) => connection.request(request, signal), gather);
}

/**
 * Builds the client API on a connection. Approvals are signed with the key in the state directory
 * `home`. `queueing` is given for `queueWhenDown`. Sends then go through it, so that it can store a
 * message while the fleet is down. `queue` is given for a cluster.
 */
export function createFleetClient(
  connection: FleetConnection,
  home: string | null = null,
  queueing?: QueueingConnection,
  queue?: QueueInCluster,
): FleetClient {
  const access = remoteAccess((request) => connection.request(request));
  const send = async (
    contract: Contract,
    given: unknown,
    callOptions: string | SendOptions | undefined,
    mayQueue: boolean,
  ): Promise<Receipt> => {
    const request = buildSendRequest(contract, given, callOptions);
    const receipt = await (queueing?.send(request, {
      ...readKeyFields(contract, request),
      mayQueue,
    }) ?? connection.request(request));
    return refuseConflict(contract.type, receipt, callOptions);
  };
  const schedules: AsyncHandlers<ScheduleRequests> = {
    schedules: (query) => connection.request({ op: 'schedules', ...query }),
    schedule: (fields) => connection.request({ op: 'schedule', ...fields }),
  };
  const mesh = createMeshClient(connection);
  const client: FleetClient = {
    name: connection.fleet.name,
    mesh,
    ...flagControl({
      flags: () => connection.request({ op: 'flags' }),
      flag: (fields) => connection.request({ op: 'flag', ...fields }),
    }),
    ...messageMethods(access, async (file) =>
      (await import('../engine/approvals/signer.ts')).openSigner(file, home),
    ),
    ...remoteUsers((request) => connection.request(request)),
    ...tokenMethods((request) => connection.request(request)),
    approvals: () => access.approvals(null),
    send: (contract, data, callOptions) =>
      (queue !== undefined && hasTransaction(callOptions)
        ? sendInTransaction(contract, data, callOptions, queue)
        : send(contract, data, callOptions, true)) as never,
    // A call is never queued (`mayQueue` is false), because its caller waits for the result anyway.
    call: async (contract, data, callOptions) => {
      const receipt = await send(contract, data, callOptions, false);
      return client.result<never>(receipt.id);
    },
    ...scheduleControl(schedules),
    forUser: (id) => ({
      ...userView(client, id),
      ...scheduleControl(schedules, id),
      delegate: (task, options) => mesh.delegateFor(id, task, options),
    }),
    async result(id, callOptions = {}) {
      checkArgument('result', 'id', id, aMessageId);
      const aSignal = is.rule('an AbortSignal', (value) => value instanceof AbortSignal);
      checkOptions('result', callOptions, {
        timeoutMs: is.integer(0, TIMER_MS_MAX),
        signal: aSignal,
      });
      const deadline =
        callOptions.timeoutMs === undefined
          ? undefined
          : AbortSignal.timeout(callOptions.timeoutMs);
      const signal = AbortSignal.any(
        [callOptions.signal, deadline].filter((one) => one !== undefined),
      );
      return (connection.request({ op: 'result', id }, signal) as Promise<never>).catch(
        (error: unknown) => {
          throw error === deadline?.reason
            ? new TimeoutError(`message ${id} has not ended within ${callOptions.timeoutMs} ms`)
            : error;
        },
      );
    },
    async signal(
      id: string,
      signal: Contract | string,
      data?: unknown,
      key: string = randomUUID(),
      by: OnBehalf = {},
    ) {
      checkArgument('signal', 'key', key, is.string);
      checkArgument('signal', 'id', id, aMessageId);
      checkArgument(
        'signal',
        'signal',
        signal,
        is.rule('a name or a contract', (one) => typeof one === 'string' || isContract(one)),
      );
      const sent =
        typeof signal === 'string'
          ? {
              name: signal,
              data: encodeValue(data ?? null, `the signal ${signal}`),
              isEncoded: true as const,
            }
          : {
              name: signal.type,
              data: signal.parse(data),
              ...(signal.user !== undefined && { userField: signal.user }),
            };
      const user =
        by.user ?? (typeof signal === 'string' ? undefined : namedUser(signal, sent.data));
      const encrypted = typeof signal === 'string' ? undefined : signal.encrypted;
      return connection.request({
        op: 'signal',
        id,
        ...sent,
        token: key,
        user,
        isUserFixed: by.isUserFixed,
        encrypted,
      });
    },
    async cancel(id) {
      checkArgument('cancel', 'id', id, aMessageId);
      return connection.request({ op: 'cancel', id });
    },
    async deadLetters(after) {
      checkArgument('deadLetters', 'after', after, is.optional(is.text));
      return runJob((job) => connection.request({ op: 'dead-letters', after, ...job }));
    },
    async retry(letter, given = {}) {
      checkArgument('retry', 'letter', letter, is.text);
      // `keys.map(client.retry)` passes an index in place of the options.
      const options = typeof given === 'number' ? {} : given;
      checkOptions<RetryOptions>('retry', options, { restart: is.boolean, from: is.text });
      await connection.request({ op: 'retry', letter, options, token: randomUUID() });
    },
    async memory(options: object = {}) {
      checkOptions('memory', options, {});
      return (await import('./remote-memory.ts')).connectFleetMemory(connection);
    },
    status: () => connection.request({ op: 'status' }),
    unsubscribe: (name) => unsubscribe(connection.outputLog(), name),
    async subscribe(callOptions, subscriber) {
      const given: unknown = callOptions?.contracts; // `subscribe` validates the options
      const wanted = Array.isArray(given) ? given.filter(isContract) : [];
      const { outputs } = await connection.summary((summary) =>
        wanted.every(({ type }) => summary.outputs.includes(type)),
      );
      return subscribe(connection.outputLog(outputs), callOptions, subscriber);
    },
  };
  return client;
}
