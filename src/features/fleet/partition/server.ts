/**
 * Answers the requests for one open partition of a clustered fleet. They come from any node's API
 * calls, and from other partitions that forward messages to this one (*transfers*). An answer is a
 * `value`, an `error`, `pending` (still running) or `again` (cannot be served now). After `pending`
 * or `again`, the sender repeats the request.
 */
import { flow as contracts } from '../../../core/contracts/index.ts';
import { OverloadedError, SkeinError, type Json } from '../../../core/kernel/index.ts';
import type { Contract } from '../../../core/protocol/index.ts';
import type { Blobs, ControlAnswer, ControlRequest } from '../../../runtime/embedded/index.ts';
import { type AsyncHandlers, dispatchRequest } from '../../../platform/ask.ts';
import type { FlowClient } from '../engine/client/client.ts';
import {
  AdvanceIntent,
  type FlowStatus,
  OUTPUT_PARTITION,
  statePrefix,
  type StreamTotals,
  type TransferReceipt,
} from '../engine/core/index.ts';
import type { Flow, Receipt } from '../engine/index.ts';
import { decodeValue } from '../engine/storage/values.ts';
import { localMessageAccess } from '../engine/open.ts';
import { askFlow } from '../engine/ask.ts';
import { SavePositions } from '../core/index.ts';
import { hostFlags } from '../flags/store.ts';
import { AccessServer } from '../client/remote-access.ts';
import { performAction } from '../schedules/actions.ts';
import type { ScheduleIndex } from '../schedules/schedule-index.ts';
import type { OutputLog } from '../subscriptions.ts';
import { Jobs } from '../users/jobs.ts';
import { askOpenPartition } from '../users/methods.ts';
import { decodeError, encodeError } from '../client/wire.ts';
import { receiveBlob } from './blob-transfer.ts';
import {
  takeBatch,
  isTransientPartitionError,
  type PartitionReply,
  type PartitionAnswer,
  type PartitionRequest,
  type PartitionRequests,
} from './requests.ts';
import { ResultWatch } from './result-watch.ts';

// A slower request is answered with `pending`, well before the sender times out.
const ANSWER_MS = 2_000;

export interface ServedPartition {
  readonly flow: Flow;
  readonly client: FlowClient;
  readonly log: OutputLog;
  readonly blobs: Blobs;
  readonly schedules: ScheduleIndex;
  /** The contracts that this node's version of the fleet accepts, by type. */
  readonly inputs: ReadonlyMap<string, Contract>;
}

export class PartitionServer {
  readonly #served: ServedPartition;
  readonly #results: ResultWatch;
  readonly #messages: AccessServer;
  readonly #jobs = new Jobs();
  /**
   * The requests in progress, by the token that the sender keeps across repeats. A repeat waits for
   * the running request instead of starting it again.
   */
  readonly #running = new Map<unknown, Promise<PartitionAnswer>>();

  constructor(served: ServedPartition) {
    this.#served = served;
    this.#results = new ResultWatch(served.client);
    this.#messages = new AccessServer(
      localMessageAccess(served.client, () => served.flow.approvals()),
    );
  }

  async answer({ token, request }: ControlRequest): Promise<ControlAnswer> {
    const running =
      this.#running.get(token) ??
      this.#run(request as PartitionRequest).finally(() => this.#running.delete(token));
    this.#running.set(token, running);
    const late = Promise.withResolvers<PartitionAnswer>();
    const timer = setTimeout(late.resolve, ANSWER_MS, { pending: true });
    const answer = await Promise.race([running, late.promise]);
    clearTimeout(timer);
    return { ok: true, ...answer };
  }

  /** The partition's status. Messages in transit to another partition count as open. */
  async status(): Promise<FlowStatus> {
    const [status, { inTransit }] = await Promise.all([this.#served.flow.status(), this.#totals()]);
    return { ...status, open: status.open + inTransit };
  }

  /** Withdraws the inputs of the user with this hash that wait for capacity here. */
  withdraw(user: string): Promise<void> {
    return this.#served.client.waitingSends.withdraw(user);
  }

  collectForErasure(user: string): Promise<string[]> {
    return this.#served.client.userBlobs.collectForErasure(user);
  }

  close(): void {
    this.#results.close();
  }

  async #run(request: PartitionRequest): Promise<PartitionAnswer> {
    const unacceptedInput =
      request.op === 'send'
        ? request.inputs.find(({ type }) => !this.#served.inputs.has(type))
        : undefined;
    // Ask for a repeat instead of failing, because a later owner of the partition may run code that
    // accepts the contract.
    if (unacceptedInput !== undefined) {
      return { again: `the code of its node does not accept ${unacceptedInput.type}` };
    }
    try {
      return { value: (await this.#perform(request)) ?? null };
    } catch (thrown) {
      const error = encodeError(thrown);
      const isBusy =
        thrown instanceof OverloadedError && (request.op === 'send' || request.op === 'transfer');
      return isBusy || isTransientPartitionError(error) ? { again: error.message } : { error };
    }
  }

  #perform(asked: PartitionRequest): Promise<unknown> {
    const { flow, client, log } = this.#served;
    const handlers: AsyncHandlers<PartitionRequests> = {
      send: (request) => this.#send(request),
      message: (request) => this.#messages.answer(request),
      results: ({ ids }) => this.#results.collect(ids),
      transfer: (request) => {
        const { from, first } = request;
        const transfers = request.transfers as unknown as Record<string, unknown>[];
        return client.guard(() =>
          flow.host.say(contracts.TransferIntent, { from, first, transfers }, { priority: 0 }),
        ) as Promise<Json & TransferReceipt>;
      },
      blob: ({ value }) => receiveBlob(this.#served.blobs, value),
      signal: (request) =>
        client.signal(request.id, request.name, decodeValue(request.data), request.key, request),
      cancel: ({ id, key, person }) => client.cancel(id, key, person),
      'advance-canary': ({ advance }) =>
        client.guard(() => flow.host.say(AdvanceIntent, advance, { priority: 0 })),
      charge: ({ charge, key }) => client.charge(charge, key),
      retry: ({ letter, options, key }) => client.retry(letter, options, key),
      flag: ({ change, token }) =>
        client.guard(() => hostFlags(Promise.resolve(flow)).change(change, token)),
      positions: ({ change }) => client.guard(() => flow.host.say(SavePositions, change)),
      ask: ({ room: actor, question }) => client.guard(() => flow.host.ask(actor, question)),
      state: async ({ owner }) => (await client.readStates(statePrefix(owner))).get(owner) ?? null,
      schedules: (query) => this.#served.schedules.list(query),
      'schedule-action': ({ action }) => performAction(client.states, action),
      user: (request) =>
        client.guard(() =>
          this.#jobs.answer(request, () => askOpenPartition(flow.host, request.task)),
        ),
      status: () => this.status(),
      settled: () => this.#settled(),
      approvals: () => flow.approvals(),
      'dead-letters': ({ after }) => flow.deadLetters(after),
      // Waits until this partition's outputs have arrived in the partition that holds the output
      // log.
      'flush-outputs': () => client.transferred([OUTPUT_PARTITION]),
      outputs: async ({ after, limit }) => takeBatch(await flow.outputs(after, limit)),
      start: ({ name, from }) => log.start(name, from),
      read: async ({ after, wait }) => takeBatch(await log.read(after, wait)),
      acknowledge: ({ name, number }) => log.acknowledge(name, number),
      unsubscribe: ({ name }) => log.unsubscribe(name),
    };

    return dispatchRequest<PartitionRequests, typeof asked.op>(asked.op, asked, handlers, () => {
      throw new SkeinError(
        'unsupported',
        'the partition runs a version of Skein that does not support this request',
      );
    });
  }

  async #send({
    inputs,
    via,
  }: Omit<PartitionRequest<'send'>, 'op'>): Promise<PartitionReply<Receipt>[]> {
    const { client } = this.#served;
    const outcomes = await Promise.all(
      inputs.map((input): Promise<PartitionReply<Receipt>> => {
        const sent = client.submit(input);
        // The partition may give an input with a chosen id another id, in the namespace of its
        // user.
        if (input.isCall === true && input.options?.name === undefined) {
          this.#results.expect(input.id, sent);
        }
        return sent.then(
          (value) => ({ value }),
          (error: unknown) => ({ error: encodeError(error) }),
        );
      }),
    );
    // On a transient error the sender repeats the whole batch, and the inputs that were accepted
    // are then deduplicated.
    for (const one of outcomes) {
      if (
        'error' in one &&
        (isTransientPartitionError(one.error) || one.error.code === 'overloaded')
      ) {
        throw decodeError(one.error);
      }
    }
    // `via` lists the partitions to which some inputs are forwarded. Answer only once they have
    // arrived there.
    if (via.length > 0) await client.transferred(via);
    return outcomes;
  }

  /**
   * Waits until the partition is idle, and returns the number of transfers that it had received by
   * then.
   */
  async #settled(): Promise<number> {
    for (let { received } = await this.#totals(); ;) {
      await this.#served.flow.settled();
      const before = received;
      ({ received } = await this.#totals());
      if (received === before) return received;
    }
  }

  #totals(): Promise<StreamTotals> {
    const { client, flow } = this.#served;
    return client.guard(() => askFlow(flow.host, { ask: 'streams' }));
  }
}
