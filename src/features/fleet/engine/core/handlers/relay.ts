/**
 * Adds what a sub-agent writes to the stream of the message at the top of its calls. A *sub-agent* is a callee whose message has
 * a `relay`. Its run builds the copy of each batch (see `streams/relayed-batch.ts`), which is stored with the batch itself.
 */
import type { Json } from '../../../../../core/kernel/index.ts';
import type { Item } from '../items.ts';
import type { Lifecycle } from '../lifecycle.ts';
import { addRelayedBatch } from '../reports/views.ts';
import type { Effects } from '../tables.ts';
import type { Relay, RelayRequest } from './run-payload.ts';

/** The field for a callee's message. A request names a stream only if the caller is itself a sub-agent. */
export function relayTo(caller: Item, request: RelayRequest | undefined, work: Pick<Lifecycle, 'partition'>): { relay?: Relay } {
  return request === undefined ? {} : { relay: { key: caller.key, partition: work.partition?.number ?? 0, ...request } };
}

/** A batch for a message that has ended is dropped: nobody follows that stream any longer. */
export function relayBatch(work: Lifecycle, to: Pick<Relay, 'key' | 'partition'>, batch: Json, out: Effects): void {
  const { partition, items } = work;
  if (partition !== undefined && partition.number !== to.partition) {
    return partition.streams.send(to.partition, { is: 'relayed', key: to.key, batch }, out);
  }
  const item = items.get(to.key);
  if (item !== undefined) addRelayedBatch(item, batch, items, out);
}
