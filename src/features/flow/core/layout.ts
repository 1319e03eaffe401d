/** Which partition of a fleet handles which message. It decides where state is stored, so it is part of the stored format. */
import { canonicalJson, getField, type Json } from '../../../core/kernel/index.ts';
import type { Contract } from '../../../core/protocol/index.ts';
import { hashKey } from '../../../core/structures/index.ts';
import type { FlowAgent } from './plan.ts';

/** The partition that holds the output log. */
export const OUTPUT_PARTITION = 0;

export interface Layout {
  readonly count: number;
  /** The partitions for the ordering keys of agents without a placement. */
  readonly common: readonly number[];
  /** By agent: the only partitions in which it runs. */
  readonly placed: ReadonlyMap<string, readonly number[]>;
}

type Receiver = Pick<FlowAgent, 'name' | 'order'>;

const hash = new Int32Array(2);

/** The canonical JSON of a message's ordering key. `id` stands in for a missing field of that name. */
export function orderingKeyOf(
  { orderingKey: field }: Pick<Contract, 'orderingKey'>,
  data: Json,
  id?: string,
): string | undefined {
  const given = field === null ? undefined : getField(data, field);
  const key = given === undefined && field === 'id' ? id : given;
  return key === undefined ? undefined : canonicalJson(key);
}

/** The partition that keeps the order and the state of this key for the agent. Undefined if the message has no order to keep. */
export function ownerOf(layout: Layout, agent: Receiver, orderingKey: string | undefined): number | undefined {
  const key = agent.order === 'all' ? agent.name : orderingKey;
  return key === undefined ? undefined : spread(layout, agent, key);
}

/** The agent in whose partitions the broker of the shards handles a request, so that it stays in its region. */
export function placedWith({ regions }: FlowAgent, type: string, data: Json): string | undefined {
  const known = regions?.[type];
  return known?.find(([region]) => known.length === 1 || region === labelOf(data, 'region'))?.[1];
}

/** The field of a request as a label, if it has one. */
export function labelOf(data: Json, name: string): string | undefined {
  const value = getField(data, name);
  return typeof value === 'string' || typeof value === 'number' || typeof value === 'boolean' ? String(value) : undefined;
}

/** One of the agent's partitions, evenly by `text`. */
export function spread({ common, placed }: Layout, { name }: Receiver, text: string): number {
  const partitions = placed.get(name) ?? common;
  hashKey([0x7061, 0x7274], text, hash);
  return partitions[(hash[0]! >>> 0) % partitions.length]!;
}

/** Where the agent handles a message that is now in the partition `here`. It stays there unless it has to move. */
export function destinationOf(
  layout: Layout,
  agent: Receiver,
  orderingKey: string | undefined,
  id: string,
  here: number,
): number {
  const mayStay = layout.placed.get(agent.name)?.includes(here) ?? true;
  return ownerOf(layout, agent, orderingKey) ?? (mayStay ? here : spread(layout, agent, id));
}
