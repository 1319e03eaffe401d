/**
 * Adds what a sub-agent writes to the stream of the message at the top of its calls. A *sub-agent*
 * is a callee whose message has a `relay`. Its run builds the copy of each batch (see
 * `streams/relayed-batch.ts`), which is stored with the batch itself.
 */
import type { Json } from '../../../../../core/kernel/index.ts';
import type { Item } from '../items.ts';
import type { Lifecycle } from '../lifecycle.ts';
import { addRelayedBatch } from '../reports/views.ts';
import type { Effects } from '../tables.ts';
import type { Relay, RelayRequest } from './steps.ts';

type RelayHost = Pick<Lifecycle, 'partition' | 'items'>;

/**
 * The part of the caller's stream that has the copies. No operation has this position, so no retry
 * discards it.
 */
const RELAYED_PART = -2;

/** Names a sub-agent before it writes anything, so that a reader can ask what it waits for. */
const STARTED = { type: 'start' };

/**
 * The field `subAgent` of a chunk in the caller's stream. It has no `type`, so a reader that does
 * not know it shows nothing.
 */
export interface SubAgentEvent {
  /** The id of the caller's tool call. */
  readonly call: string;
  readonly agent: string;
  /** The id of the sub-agent's message. */
  readonly id: string;
  /** The part of the sub-agent's own stream. */
  readonly part: number | null;
  /** What it has written, or `STARTED`. Absent if the part is discarded. */
  readonly data?: Json;
}

export function encodeSubAgentEvents(events: readonly SubAgentEvent[]): string {
  return JSON.stringify(events.map((subAgent) => [RELAYED_PART, { subAgent }]));
}

/**
 * The field for a callee's message. A request names a stream only if the caller is itself a
 * sub-agent.
 */
export function relayTo(
  caller: Item,
  request: RelayRequest | undefined,
  work: RelayHost,
): { relay?: Relay } {
  return request === undefined
    ? {}
    : { relay: { key: caller.key, partition: work.partition?.number ?? 0, ...request } };
}

export function announceSubAgent(
  work: RelayHost,
  { id, record }: Item,
  relay: Relay,
  out: Effects,
): void {
  const event = { call: relay.call, agent: record.agent, id, part: null, data: STARTED };
  relayBatch(work, relay, encodeSubAgentEvents([event]), out);
}

/** A batch for a message that has ended is dropped: nobody follows that stream any longer. */
export function relayBatch(
  work: RelayHost,
  to: Pick<Relay, 'key' | 'partition'>,
  batch: Json,
  out: Effects,
): void {
  const { partition, items } = work;
  if (partition !== undefined && partition.number !== to.partition) {
    return partition.streams.send(to.partition, { is: 'relayed', key: to.key, batch }, out);
  }
  const item = items.get(to.key);
  if (item !== undefined) addRelayedBatch(item, batch, items, out);
}
