/**
 * Answers the requests for one open partition of a clustered fleet. They come from any node's API calls, and from other
 * partitions that forward messages to this one (*transfers*). An answer is a `value`, an `error`, `pending` (still running) or
 * `again` (cannot be served now). After `pending` or `again`, the sender repeats the request.
 */
import { flow as contracts } from '../../../core/contracts/index.ts';
import { OverloadedError, SkeinError } from '../../../core/kernel/index.ts';
import type { Contract } from '../../../core/protocol/index.ts';
import type { Blobs, ControlAnswer, ControlRequest } from '../../../runtime/embedded/index.ts';
import type { FlowClient } from '../../flow/client/client.ts';
import {
  AdvanceIntent,
  FLOW_ACTOR,
  type FlowStatus,
  OUTPUT_PARTITION,
  STATE_TABLE,
  type StatePart,
  statePrefix,
  type StreamTotals,
} from '../../flow/core/index.ts';
import { PARTS_MAX } from '../../flow/core/state.ts';
import type { Flow, Receipt } from '../../flow/index.ts';
import { readState } from '../../flow/storage/state-text.ts';
import { decodeValue } from '../../flow/storage/values.ts';
import { localMessageAccess } from '../../flow/open.ts';
import { SavePositions } from '../core/index.ts';
import { hostFlags } from '../flags/store.ts';
import { AccessServer } from '../client/remote-access.ts';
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
} from './requests.ts';
import { ResultWatch } from './result-watch.ts';

const ANSWER_MS = 2_000; // a slower request is answered with `pending`, well before the sender times out

export interface ServedPartition {
  readonly flow: Flow;
  readonly client: FlowClient;
  readonly log: OutputLog;
  readonly blobs: Blobs;
  /** The contracts that this node's version of the fleet accepts, by type. */
  readonly inputs: ReadonlyMap<string, Contract>;
}

export class PartitionServer {
  readonly #served: ServedPartition;
  readonly #results: ResultWatch;
  readonly #messages: AccessServer;
  readonly #jobs = new Jobs();
  /**
   * The requests in progress, by the token that the sender keeps across repeats. A repeat waits for the running request instead
   * of starting it again.
   */
  readonly #running = new Map<unknown, Promise<PartitionAnswer>>();

  constructor(served: ServedPartition) {
    this.#served = served;
    this.#results = new ResultWatch(served.client);
    this.#messages = new AccessServer(localMessageAccess(served.client, () => served.flow.approvals()));
  }

  async answer({ token, request }: ControlRequest): Promise<ControlAnswer> {
    const running = this.#running.get(token) ?? this.#run(request as PartitionRequest).finally(() => this.#running.delete(token));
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
    const unacceptedInput = request.op === 'send' ? request.inputs.find(({ type }) => !this.#served.inputs.has(type)) : undefined;
    // Ask for a repeat instead of failing, because a later owner of the partition may run code that accepts the contract.
    if (unacceptedInput !== undefined) return { again: `the code of its node does not accept ${unacceptedInput.type}` };
    try {
      return { value: (await this.#perform(request)) ?? null };
    } catch (thrown) {
      const error = encodeError(thrown);
      const isBusy = thrown instanceof OverloadedError && (request.op === 'send' || request.op === 'transfer');
      return isBusy || isTransientPartitionError(error) ? { again: error.message } : { error };
    }
  }

  async #perform(request: PartitionRequest): Promise<unknown> {
    const { flow, client, log } = this.#served;
    switch (request.op) {
      case 'send':
        return this.#send(request);
      case 'message':
        return this.#messages.answer(request);
      case 'results':
        return this.#results.collect(request.ids);
      case 'transfer': {
        const { from, first } = request;
        const transfers = request.transfers as unknown as Record<string, unknown>[];
        return client.guard(() => flow.host.say(contracts.TransferIntent, { from, first, transfers }, { priority: 0 }));
      }
      case 'blob':
        return receiveBlob(this.#served.blobs, request.value);
      case 'signal':
        return client.signal(request.id, request.name, decodeValue(request.data), request.key, request);
      case 'cancel':
        return client.cancel(request.id, request.key, request.person);
      case 'advance-canary':
        return client.guard(() => flow.host.say(AdvanceIntent, request.advance, { priority: 0 }));
      case 'charge':
        return client.charge(request.charge, request.key);
      case 'retry':
        return client.retry(request.letter, request.options, request.key);
      case 'flag':
        return client.guard(() => hostFlags(Promise.resolve(flow)).change(request.change, request.token));
      case 'positions':
        return client.guard(() => flow.host.say(SavePositions, request.change));
      case 'ask':
        return client.guard(() => flow.host.ask(request.room, request.question));
      case 'state':
        return client.guard(() => this.#state(request.owner));
      case 'user':
        return client.guard(() => this.#jobs.answer(request, () => askOpenPartition(flow.host, request.task)));
      case 'status':
        return this.status();
      case 'settled':
        return this.#settled();
      case 'approvals':
        return flow.approvals();
      case 'dead-letters':
        return flow.deadLetters(request.after);
      case 'flush-outputs':
        // Waits until this partition's outputs have arrived in the partition that holds the output log.
        return client.transferred([OUTPUT_PARTITION]);
      case 'outputs':
        return takeBatch(await flow.outputs(request.after, request.limit));
      case 'start':
        return log.start(request.name, request.from);
      case 'read':
        return takeBatch(await log.read(request.after, request.wait));
      case 'acknowledge':
        return log.acknowledge(request.name, request.number);
      default:
        throw new SkeinError('unsupported', 'the partition runs a version of Skein that does not support this request');
    }
  }

  async #send({ inputs, via }: Extract<PartitionRequest, { op: 'send' }>): Promise<PartitionReply<Receipt>[]> {
    const { client } = this.#served;
    const outcomes = await Promise.all(
      inputs.map((input): Promise<PartitionReply<Receipt>> => {
        const sent = client.submit(input);
        // The partition may give an input with a chosen id another id, in the namespace of its user.
        if (input.isCall === true && input.options?.name === undefined) this.#results.expect(input.id, sent);
        return sent.then(
          (value) => ({ value }),
          (error: unknown) => ({ error: encodeError(error) }),
        );
      }),
    );
    // On a transient error the sender repeats the whole batch, and the inputs that were accepted are then deduplicated.
    for (const one of outcomes)
      if ('error' in one && (isTransientPartitionError(one.error) || one.error.code === 'overloaded'))
        throw decodeError(one.error);
    // `via` lists the partitions to which some inputs are forwarded. Answer only once they have arrived there.
    if (via.length > 0) await client.transferred(via);
    return outcomes;
  }

  /** Waits until the partition is idle, and returns the number of transfers that it had received by then. */
  async #settled(): Promise<number> {
    for (let { received } = await this.#totals(); ;) {
      await this.#served.flow.settled();
      const before = received;
      ({ received } = await this.#totals());
      if (received === before) return received;
    }
  }

  async #state(owner: string): Promise<unknown> {
    const { flow, blobs } = this.#served;
    const records = await flow.host.read(FLOW_ACTOR, { table: STATE_TABLE, prefix: statePrefix(owner), limit: PARTS_MAX });
    const { text } = await readState(
      blobs,
      records.map(({ value }) => value as StatePart),
      `the state of ${owner}`,
    );
    return JSON.parse(text ?? 'null');
  }

  #totals(): Promise<StreamTotals> {
    const { client, flow } = this.#served;
    return client.guard(() => flow.host.ask(FLOW_ACTOR, { ask: 'streams' }) as Promise<StreamTotals>);
  }
}
