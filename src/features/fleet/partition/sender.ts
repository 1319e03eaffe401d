/**
 * Delivers inputs to their partitions in a cluster, in the order in which they were sent. Each partition has one batch in flight,
 * which is retried until it is acknowledged; the ids and idempotency keys in it make a retry harmless. A lane is a sequence of
 * messages that one agent must handle in order.
 */
import { boundedKey, type Id } from '../../../core/kernel/index.ts';
import type { Contract } from '../../../core/protocol/index.ts';
import {
  type FlowAgent,
  type Layout,
  readOrderingKey,
  owningPartition,
  placementAgent,
  receivedTypes,
  hashToPartition,
} from '../../flow/core/index.ts';
import type { Receipt } from '../../flow/index.ts';
import { idempotencyKeyForName } from '../../flow/client.ts';
import { decodeError } from '../client/wire.ts';
import type { PartitionLink } from './link.ts';
import { takeBatch, type Outcome, type SentInput } from './requests.ts';

const BATCH_MAX = 512;

export interface KeyClaim {
  readonly type: string;
  readonly key: string;
  readonly partition: number;
}

/**
 * Records the partition of each idempotency key, and returns the one that the key was first claimed for. A duplicate is sent
 * there, where it is recognised.
 */
export type ClaimKeys = (claims: readonly KeyClaim[]) => Promise<readonly number[]>;

interface Send extends PromiseWithResolvers<Receipt> {
  input: SentInput;
  partition: number;
  readonly chars: number;
  /**
   * Whether its idempotency key must be claimed. Its partition depends on its ordering key, so a message with the same
   * idempotency key may have gone to another.
   */
  readonly needsClaim: boolean;
  /** For each receiving agent that keeps an order: the lane's name, and the partition that owns the lane. */
  readonly lanes: readonly (readonly [lane: string, owner: number])[];
  /** Set while it waits for an earlier input. */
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
  /** The receiving agents, by contract type. An input enters at the partition of the first. */
  readonly #receivers = new Map<string, FlowAgent[]>();
  readonly #unclaimed: Send[] = [];
  /** The inputs to send, by partition. A batch stays in its queue until it is acknowledged. */
  readonly #queues: Send[][] = [];
  /** By lane: the last input that is not acknowledged. */
  readonly #last = new Map<string, Send>();

  constructor(link: PartitionLink, layout: Layout, agents: readonly FlowAgent[], claim: ClaimKeys) {
    this.#link = link;
    this.#layout = layout;
    this.#claim = claim;
    const rank = ({ name, order }: FlowAgent): number => (layout.placed.has(name) ? 0 : order === 'all' ? 1 : 2);
    for (const agent of agents.toSorted((a, b) => rank(a) - rank(b)))
      for (const { type } of agent.takes) this.#receivers.set(type, [...(this.#receivers.get(type) ?? []), agent]);
  }

  send(contract: Contract, input: SentInput): Promise<Receipt> {
    const layout = this.#layout;
    const receivers = this.#receivers
      .get(input.type)!
      .filter((agent) =>
        input.to === undefined ? agent.isShard !== true || receivedTypes(agent).has(input.type) : agent.name === input.to,
      )
      .map((agent) => ({ name: placementAgent(agent, input.type, input.value) ?? agent.name, order: agent.order }));
    const key = readOrderingKey(contract, input.value);
    // A message must be findable by its sender-chosen id alone, so that id determines its partition, which also recognises a
    // duplicate.
    const name =
      input.options?.name === undefined || input.idempotencyKey !== boundedKey(idempotencyKeyForName(input.options.name)!)
        ? undefined
        : input.options.name;
    const owner = name === undefined ? owningPartition(layout, receivers[0]!, key) : undefined;
    const send: Send = {
      ...Promise.withResolvers<Receipt>(),
      input,
      partition: owner ?? hashToPartition(layout, receivers[0]!, name ?? input.idempotencyKey),
      chars: JSON.stringify(input).length,
      needsClaim: name === undefined && layout.count > 1 && contract.orderingKey !== null && input.idempotencyKey !== input.id,
      lanes: receivers.flatMap((agent) => {
        const laneOwner = owningPartition(layout, agent, key);
        return laneOwner === undefined ? [] : [[agent.order === 'all' ? agent.name : `${agent.name}/${key}`, laneOwner] as const];
      }),
      queued: null,
    };
    if (!send.needsClaim && this.#unclaimed.length === 0) this.#enqueueInOrder(send);
    else if (this.#unclaimed.push(send) === 1) queueMicrotask(() => void this.#claimAll());
    return send.promise;
  }

  async #claimAll(): Promise<void> {
    while (this.#unclaimed.length > 0) {
      const batch = this.#unclaimed.slice(0, 4 * BATCH_MAX);
      const claiming = batch.filter(({ needsClaim }) => needsClaim);
      const claims = claiming.map(({ input, partition }) => ({ type: input.type, key: input.idempotencyKey, partition }));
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

  /** Queues an input. If its predecessor in a lane goes to another partition, it first waits until that has arrived. */
  #enqueueInOrder(send: Send): void {
    const { input, partition } = send;
    const id = (input.id.slice(0, -2) + partition.toString(16).padStart(2, '0')) as Id;
    send.input = { ...input, id, idempotencyKey: input.idempotencyKey === input.id ? id : input.idempotencyKey };
    const waits: Promise<unknown>[] = [];
    for (const [lane] of send.lanes) {
      const before = this.#last.get(lane);
      const wait = before === undefined ? null : before.partition === partition ? before.queued : before.promise;
      if (wait !== null) waits.push(wait);
      this.#last.set(lane, send);
    }
    if (waits.length === 0) return this.#enqueue(send);
    send.queued = Promise.allSettled(waits).then(() => this.#enqueue(send));
  }

  #enqueue(send: Send): void {
    send.queued = null;
    if ((this.#queues[send.partition] ??= []).push(send) === 1) setImmediate(() => void this.#sendAll(send.partition));
  }

  async #sendAll(partition: number): Promise<void> {
    const queue = this.#queues[partition]!;
    while (queue.length > 0) {
      const batch = takeBatch(queue.slice(0, BATCH_MAX), ({ chars }) => chars);
      const owners = new Set(batch.flatMap(({ lanes }) => lanes.map(([, owner]) => owner)));
      const request = {
        op: 'send',
        inputs: batch.map(({ input }) => input),
        via: [...owners].filter((one) => one !== partition),
      } as const;
      try {
        for (const [i, outcome] of (await this.#link.requestUntilAnswered<Outcome<Receipt>[]>(partition, request)).entries())
          if ('error' in outcome) batch[i]!.reject(decodeError(outcome.error));
          else batch[i]!.resolve(outcome.value);
      } catch (error) {
        for (const { reject } of batch) reject(error);
      }
      for (const send of queue.splice(0, batch.length))
        for (const [lane] of send.lanes) if (this.#last.get(lane) === send) this.#last.delete(lane);
    }
  }
}
