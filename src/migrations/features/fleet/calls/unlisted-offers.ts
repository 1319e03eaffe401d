/**
 * Up to 0.7.0, an embedded fleet wrote no list of its offers. They are in the outline in its store.
 */
import { existsSync } from 'node:fs';
import { StoreError } from '../../../../core/ports/store.ts';
import { FLOW_ACTOR } from '../../../../features/fleet/engine/core/index.ts';
import type { StoredOutline } from '../../../../features/fleet/inspect/source.ts';
import { EmptyStoreError, queryStore } from '../../../../runtime/embedded/store/reading.ts';

/**
 * Null if the store is not a fleet's, or if `skipsUnreadable` is set and this process cannot read
 * it.
 */
export function readStoredOffers(
  path: string,
  skipsUnreadable: boolean,
): { name: string; offers: string[] } | null {
  try {
    const [record] = existsSync(path)
      ? queryStore(path, [{ actor: FLOW_ACTOR, table: 'outline', keys: [FLOW_ACTOR] }])[0]!
      : [];
    const outline = record && (JSON.parse(record.value) as StoredOutline);
    return outline?.isFleet === true
      ? { name: outline.name, offers: outline.agents.flatMap(({ offers = [] }) => offers) }
      : null;
  } catch (error) {
    if (error instanceof (skipsUnreadable ? StoreError : EmptyStoreError)) return null;
    throw error;
  }
}
