/**
 * Decides which partition of a clustered fleet handles which message. This also decides where state
 * is stored, so the hashing is part of the stored format. An agent's placement is a set of node
 * labels, such as a region. An agent with a placement runs only in the partitions of nodes that
 * have those labels.
 */
import { canonicalJson, getField, type Json } from '../../../../../core/kernel/index.ts';
import type { Contract } from '../../../../../core/protocol/index.ts';
import { userHash } from '../../../../../core/protocol/user-key.ts';
import { hashKey } from '../../../../../core/structures/key-table.ts';
import type { FlowAgent } from '../plan.ts';

/** The partition that holds the output log. */
export const OUTPUT_PARTITION = 0;

export interface Layout {
  readonly count: number;
  /** The partitions over which agents without a placement spread their ordering keys. */
  readonly common: readonly number[];
  /** For each agent with a placement: the only partitions in which it runs. */
  readonly placed: ReadonlyMap<string, readonly number[]>;
}

type Receiver = Pick<FlowAgent, 'name' | 'order'>;

const hash = new Int32Array(2);

/**
 * The canonical JSON of a message's ordering key, or undefined if it has none. If the key is the
 * field `id` and the data lacks it, the message id is used.
 */
export function readOrderingKey(
  { orderingKey: field }: Pick<Contract, 'orderingKey'>,
  data: Json,
  id?: string,
): string | undefined {
  const given = field === null ? undefined : getField(data, field);
  const key = given === undefined && field === 'id' ? id : given;
  return key === undefined ? undefined : canonicalJson(key);
}

/**
 * The key under which a message is ordered and its state is stored: its ordering key and, with
 * `statePerUser`, the hash of its user. The latter form is JSON too, but its space keeps it apart
 * from every ordering key, because canonical JSON has none there.
 */
export function readLane(
  contract: Pick<Contract, 'orderingKey' | 'statePerUser'>,
  data: Json,
  user: string | undefined,
  id?: string,
): string | undefined {
  const key = readOrderingKey(contract, data, id);
  return contract.statePerUser === true && user !== undefined
    ? `[ "${userHash(user)}"${key === undefined ? '' : `,${key}`}]`
    : key;
}

/** The ordering key in a result of `readLane`. */
export function orderingKeyOfLane(lane: string | undefined): string | undefined {
  return lane?.startsWith('[ ') === true ? /,(.*)\]$/s.exec(lane)?.[1] : lane;
}

/**
 * The partition that keeps the order and the state of this key for the agent. Returns undefined if
 * the message has no ordering key.
 */
export function owningPartition(
  layout: Layout,
  agent: Receiver,
  orderingKey: string | undefined,
): number | undefined {
  const key = agent.order === 'all' ? agent.name : orderingKey;
  return key === undefined ? undefined : hashToPartition(layout, agent, key);
}

/**
 * Returns the name of the agent whose placement a request for a shard must follow, so that the
 * request stays in its region. Only the system agents that serve shards have `regions`. For any
 * other agent the result is undefined.
 */
export function placementAgent(
  { regions }: FlowAgent,
  type: string,
  data: Json,
): string | undefined {
  const regionAgents = regions?.[type];
  return regionAgents?.find(
    ([region]) => regionAgents.length === 1 || region === readLabel(data, 'region'),
  )?.[1];
}

/**
 * A field of a message's data as a string, or undefined if it is missing or not a string, number or
 * boolean.
 */
export function readLabel(data: Json, name: string): string | undefined {
  const value = getField(data, name);
  return typeof value === 'string' || typeof value === 'number' || typeof value === 'boolean'
    ? String(value)
    : undefined;
}

/** Chooses one of the agent's partitions by a hash of `text`. */
export function hashToPartition(
  { common, placed }: Layout,
  { name }: Pick<Receiver, 'name'>,
  text: string,
): number {
  const partitions = placed.get(name) ?? common;
  hashKey([0x7061, 0x7274], text, hash);
  return partitions[(hash[0]! >>> 0) % partitions.length]!;
}

/**
 * The partition in which the agent handles a message that is now in the partition `here`. The
 * message stays there unless its ordering key or the agent's placement requires another.
 */
export function destinationPartition(
  layout: Layout,
  agent: Receiver,
  orderingKey: string | undefined,
  id: string,
  here: number,
): number {
  const mayStay = layout.placed.get(agent.name)?.includes(here) ?? true;
  return (
    owningPartition(layout, agent, orderingKey) ??
    (mayStay ? here : hashToPartition(layout, agent, id))
  );
}
