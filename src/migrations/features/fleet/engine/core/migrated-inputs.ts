/**
 * The open requests and conflicting values of the standalone shards of 0.7.0 enter a fleet as
 * inputs that have already expired. An attribute has the reason that their dead letters give.
 */
import type { ItemRecord } from '../../../../../features/fleet/engine/core/items.ts';

export const MIGRATED_ATTRIBUTE = 'skein.migrated';

export function migrationNote({ view }: ItemRecord): string | undefined {
  return view?.attributes?.[MIGRATED_ATTRIBUTE]?.toString();
}
