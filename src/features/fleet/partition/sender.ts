/**
 * Delivers inputs to their partitions in a cluster, in the order in which they were sent. Each
 * partition has one batch in flight, which is retried until it is acknowledged. The batch's ids and
 * idempotency keys make a retry harmless.
 *
 * A *lane* is a sequence of messages that one agent must handle in order: those with one ordering
 * key, or all of its messages if its `order` is `'all'`.
 *
 * A partition recognises only the duplicates of inputs that it has received itself. A *claim*
 * therefore records, for the whole cluster, the partition that an idempotency key was first sent
 * to. Users with the same key or chosen id share that partition, which tells their messages apart.
 */
import { boundedKey, type Id } from '../../../core/kernel/index.ts';
import { type Contract, scopeKey } from '../../../core/protocol/index.ts';
import {
  type FlowAgent,
  inPrivateThread,
  type Layout,
  readLane,
  owningPartition,
  placementAgent,
  receivedTypes,
  hashToPartition,
} from '../engine/core/index.ts';
import type { Receipt } from '../engine/index.ts';
import { type WaitingSend, WaitingSends } from '../engine/client/admission.ts';
import { idempotencyKeyForName } from '../engine/client/client.ts';
import { userOfInput } from '../engine/client/user-addresses.ts';
import { decodeError } from '../client/wire.ts';
import type { PartitionLink } from './link.ts';
import { takeBatch, type SentInput } from './requests.ts';

const BATCH_MAX = 512;

export interface KeyClaim {
  readonly type: string;
  readonly key: string;
  readonly partition: number;
}

/**
 * Claims idempotency keys. Returns for each key the partition of its first claim. A duplicate input
 * is sent to that partition, which recognises it.
 */
export type ClaimKeys = (claims: readonly KeyClaim[]) => Promise<readonly number[]>;

interface PendingInput extends PromiseWithResolvers<Receipt> {
  input: SentInput;
  readonly waiting: WaitingSend;
  partition: number;
  readonly chars: number;
  /**
   * Whether the input's idempotency key must be claimed. That is so when the ordering key chooses
   * the partition, because a duplicate with a different ordering key would otherwise go to a
   * different partition.
   */
  readonly needsClaim: boolean;
  readonly claimKey: string;
  /**
   * For each receiving agent that keeps an order: the lane's name, and the partition that owns the
   * lane.
   */
  readonly lanes: readonly (readonly [lane: string, owner: number])[];
  /**
   * Set while the input waits for an earlier one in its lane. Resolves when the input has been
   * queued.
   */
  queued: Promise<void> | null;
}

/** The partition of an input, from the last two hexadecimal digits of its id. */
export function partitionOfInput(id: string): number {
  return Number.parseInt(id.slice(-2), 16);
}

export class Sender {
  readonly #link: PartitionLink;
  readonly #layout: Layout;
  readonly #claim: ClaimKeys;
  /**
   * The receiving agents, by contract type. The first agent in each list determines the partition
   * to which an input is sent. Each list is sorted: first the agents that are restricted to certain
   * nodes (`layout.placed`), then those with the `order` `'all'`, then the rest.
   */
  readonly #receivers = new Map<string, FlowAgent[]>();
  readonly #unclaimed: PendingInput[] = [];
  /** The inputs to send, by partition. A batch stays in its queue until it is acknowledged. */
  readonly #queues: PendingInput[][] = [];
  /** The last unacknowledged input of each lane. */
  readonly #last = new Map<string, PendingInput>();
  readonly #waiting = new WaitingSends();
  /** The batches in flight, each with the controller that ends its retries. */
  readonly #inFlight = new Map<readonly PendingInput[], AbortController>();

  constructor(link: PartitionLink, layout: Layout, agents: readonly FlowAgent[], claim: ClaimKeys) {
    this.#link = link;
    this.#layout = layout;
    this.#claim = claim;
    const rank = ({ name, order }: FlowAgent): number =>
      layout.placed.has(name) ? 0 : order === 'all' ? 1 : 2;
    for (const agent of agents.toSorted((a, b) => rank(a) - rank(b))) {
      for (const { type } of agent.inputs) {
        this.#receivers.set(type, [...(this.#receivers.get(type) ?? []), agent]);
      }
    }
  }

  /**
   * Chooses the input's partition and queues the input. Resolves when the partition has
   * acknowledged it.
   */
  send(contract: Contract, input: SentInput): Promise<Receipt> {
    const user = userOfInput(contract, input);
    return this.#waiting.track(user, (waiting) => this.#send(contract, input, user, waiting));
  }

  /**
   * Withdraws the inputs of the user with this hash. A batch that has one of them is sent again
   * without it.
   */
  withdraw(user: string): Promise<void> {
    const withdrawn = this.#waiting.withdraw(user);
    for (const [batch, retries] of this.#inFlight) if (batch.some(isWithdrawn)) retries.abort();
    return withdrawn;
  }

  #send(
    contract: Contract,
    input: SentInput,
    user: string | undefined,
    waiting: WaitingSend,
  ): Promise<Receipt> {
    const layout = this.#layout;
    // An input that names an agent (`to`) goes only to that agent. Otherwise it skips the shard
    // agents that only offer its contract, because those get requests through the broker, a system
    // agent. `placementAgent` routes an input for the broker to the region of the shard that will
    // handle it.
    const receivers = this.#receivers
      .get(input.type)!
      .filter((agent) =>
        input.to === undefined
          ? agent.isShard !== true || receivedTypes(agent).has(input.type)
          : agent.name === input.to,
      )
      .map((agent) => ({
        name: placementAgent(agent, input.type, input.value) ?? agent.name,
        order: agent.order,
      }));
    const { data } = inPrivateThread(
      { type: input.type, data: input.value, user, correlation: input.id },
      contract,
    );
    const key = readLane(contract, data, user);
    // If the data chooses the region, another user's claim must not draw the input into a different
    // one.
    const isRegional = this.#receivers
      .get(input.type)!
      .some(({ regions }) => regions?.[input.type] !== undefined);
    // If the sender chose the message's id and that id also serves as the idempotency key, `name`
    // is that id. The partition is then derived from the name. So the message can be found by its
    // name alone, and a duplicate goes to the same partition.
    const name =
      input.options?.name === undefined ||
      input.idempotencyKey !== boundedKey(idempotencyKeyForName(input.options.name)!)
        ? undefined
        : input.options.name;
    const owner = name === undefined ? owningPartition(layout, receivers[0]!, key) : undefined;
    const send: PendingInput = {
      ...Promise.withResolvers<Receipt>(),
      input,
      waiting,
      partition: owner ?? hashToPartition(layout, receivers[0]!, name ?? input.idempotencyKey),
      chars: JSON.stringify(input).length,
      needsClaim:
        name === undefined &&
        layout.count > 1 &&
        contract.orderingKey !== null &&
        input.idempotencyKey !== input.id,
      claimKey: isRegional ? scopeKey(input.idempotencyKey, user) : input.idempotencyKey,
      lanes: receivers.flatMap((agent) => {
        const laneOwner = owningPartition(layout, agent, key);
        return laneOwner === undefined
          ? []
          : [[agent.order === 'all' ? agent.name : `${agent.name}/${key}`, laneOwner] as const];
      }),
      queued: null,
    };
    // While any claim is pending, later inputs wait behind it, so that their order is kept.
    if (!send.needsClaim && this.#unclaimed.length === 0) this.#enqueueInOrder(send);
    else if (this.#unclaimed.push(send) === 1) queueMicrotask(() => void this.#claimAll());
    return send.promise;
  }

  async #claimAll(): Promise<void> {
    while (this.#unclaimed.length > 0) {
      const batch = this.#unclaimed.slice(0, 4 * BATCH_MAX);
      const claiming = batch.filter(({ needsClaim }) => needsClaim);
      const claims = claiming.map(({ input, claimKey, partition }) => ({
        type: input.type,
        key: claimKey,
        partition,
      }));
      try {
        const partitions = claims.length === 0 ? [] : await this.#claim(claims);
        for (const [i, send] of claiming.entries()) send.partition = partitions[i]!;
        for (const send of batch) this.#enqueueInOrder(send);
      } catch (error) {
        for (const { reject } of batch) reject(this.#link.closed.reason ?? error);
      }
      this.#unclaimed.splice(0, batch.length);
    }
  }

  /**
   * Queues an input, after writing its partition into the last two digits of its id. To keep each
   * lane's order, it may wait for the lane's previous input:
   * - If that input goes to the same partition, until it has been queued.
   * - If it goes to a different partition, until it has been acknowledged.
   */
  #enqueueInOrder(send: PendingInput): void {
    const { input, partition } = send;
    const id = (input.id.slice(0, -2) + partition.toString(16).padStart(2, '0')) as Id;
    send.input = {
      ...input,
      id,
      idempotencyKey: input.idempotencyKey === input.id ? id : input.idempotencyKey,
    };
    const waits: Promise<unknown>[] = [];
    for (const [lane] of send.lanes) {
      const previous = this.#last.get(lane);
      const wait =
        previous === undefined
          ? null
          : previous.partition === partition
            ? previous.queued
            : previous.promise;
      if (wait !== null) waits.push(wait);
      this.#last.set(lane, send);
    }
    if (waits.length === 0) return this.#enqueue(send);
    send.queued = Promise.allSettled(waits).then(() => this.#enqueue(send));
  }

  #enqueue(send: PendingInput): void {
    send.queued = null;
    if ((this.#queues[send.partition] ??= []).push(send) === 1) {
      setImmediate(() => void this.#sendAll(send.partition));
    }
  }

  async #sendAll(partition: number): Promise<void> {
    const queue = this.#queues[partition]!;
    while (queue.length > 0) {
      // A withdrawn input keeps its place until its turn, because later inputs of its lanes wait
      // for it.
      const taken = takeBatch(queue.slice(0, BATCH_MAX), ({ chars }) => chars);
      const batch = taken.filter((send) => !isWithdrawn(send));
      if (batch.length > 0 && !(await this.#sendBatch(partition, batch))) continue;
      for (const send of queue.splice(0, taken.length)) {
        if (isWithdrawn(send)) send.reject(send.waiting.withdrawal);
        for (const [lane] of send.lanes) if (this.#last.get(lane) === send) this.#last.delete(lane);
      }
    }
  }

  /**
   * Settles the inputs. Resolves with false instead if a withdrawal has interrupted the request.
   */
  async #sendBatch(partition: number, batch: readonly PendingInput[]): Promise<boolean> {
    const owners = new Set(batch.flatMap(({ lanes }) => lanes.map(([, owner]) => owner)));
    const request = {
      op: 'send',
      inputs: batch.map(({ input }) => input),
      via: [...owners].filter((one) => one !== partition),
    } as const;
    const { closed } = this.#link;
    const retries = new AbortController();
    const onClosed = (): void => retries.abort(closed.reason);
    if (closed.aborted) onClosed();
    closed.addEventListener('abort', onClosed);
    this.#inFlight.set(batch, retries);
    try {
      const outcomes = await this.#link.requestUntilAnswered(partition, request, retries.signal);
      for (const [i, outcome] of outcomes.entries()) {
        if ('error' in outcome) batch[i]!.reject(decodeError(outcome.error));
        else batch[i]!.resolve(outcome.value);
      }
    } catch (error) {
      if (retries.signal.aborted && !closed.aborted) return false;
      for (const { reject } of batch) reject(error);
    } finally {
      closed.removeEventListener('abort', onClosed);
      this.#inFlight.delete(batch);
    }
    return true;
  }
}

function isWithdrawn({ waiting }: PendingInput): boolean {
  return waiting.withdrawal !== null;
}
