/**
 * Answers whether an item still holds an entity's lease. The entity asks that instead of being
 * told, so a lease ends in the commit that ends its item, whatever the budgets and halts. A lease
 * is named by its `token`.
 */
import type { Item } from './items.ts';
import type { Lifecycle } from './lifecycle.ts';

/** `failed` means that the item is a dead letter, whose retry would continue the work. */
export type HolderState = 'holding' | 'failed' | 'ended';

/** Beyond this many, the oldest of an item's ended leases last until its next run, or its end. */
const ENDED_LEASES_MAX = 1_024;

export function readHolderState(
  { items, recovery }: Lifecycle,
  key: string,
  token: string,
): HolderState {
  const item = items.get(key);
  if (item !== undefined) {
    return item.record.endedLeases?.includes(token) === true ? 'ended' : 'holding';
  }
  return recovery.retained.get(key)?.letter === undefined ? 'ended' : 'failed';
}

/** Call when a handler has continued after the work under a lease has failed. */
export function endLease({ items }: Lifecycle, item: Item, token: string): void {
  const { endedLeases = [] } = item.record;
  if (endedLeases.includes(token)) return;
  item.record.endedLeases = [...endedLeases, token].slice(-ENDED_LEASES_MAX);
  items.save(item);
}
