/**
 * Skein 0.3.0 did not store which item had started a message with `ctx.start`. Only the parent's
 * step log says so, which the actor does not read, so the link is added when the parent begins to
 * wait for the result.
 */
import type { Item, Items } from '../../../../../features/fleet/engine/core/items.ts';

export function linkToParent(child: Item, parent: Item, items: Items): void {
  child.record.parent = parent.key;
  items.save(child);
}
