/**
 * Builds a temporary search index for a flow that keeps no journal, from its ledger and its
 * unfinished messages. The ledger has no ordering keys, idempotency keys or attributes, so finished
 * messages lack them. In a ledger entry, the field `said` marks a completed handler, `gave_up`
 * marks a failed one, and `took` is the input's type.
 */
import { decisionsAmong } from '../../../platform/host-decisions.ts';
import type { SearchTables } from '../../../runtime/embedded/store/search/search-tables.ts';
import { recordValue } from '../../../core/ports/tables.ts';
import { FLOW_ACTOR, ITEM_TABLE } from '../engine/core/index.ts';
import type { PartitionReader } from '../inspect/source.ts';
import { IndexBatch } from './batch.ts';
import { itemEntry } from './commits.ts';
import type { Entry, Secret } from './entry.ts';

const PAGE = 2000;

/** Fills the empty `tables`, and returns whether there is any message. */
export async function indexWithoutJournal(
  partition: PartitionReader,
  tables: SearchTables,
  secret: Secret,
): Promise<boolean> {
  const found: { readonly at: number; readonly id: string; readonly entry: Entry }[] = [];
  const items = await partition.records({
    actor: FLOW_ACTOR,
    table: ITEM_TABLE,
    prefix: '',
    limit: Number.MAX_SAFE_INTEGER,
  });
  for (let from = 0, length = await partition.ledgerLength(); from < length; from += PAGE) {
    const entries = await partition.entries(from, PAGE);
    for (const { at, body } of decisionsAmong(entries)) {
      const {
        message: id,
        agent = '',
        took: type = '',
        detail: error,
      } = body as Readonly<Record<string, string | undefined>>;
      const state =
        'said' in body
          ? 'completed'
          : 'gave_up' in body
            ? 'failed'
            : 'cancelled' in body
              ? 'cancelled'
              : null;
      if (id !== undefined && state !== null) {
        found.push({ at, id, entry: { agent, type, state, error } });
      }
    }
  }
  for (const { key, value } of items) {
    found.push({
      at: recordValue(ITEM_TABLE, value).at,
      id: key.slice(-32),
      entry: itemEntry(key, value, new Map()),
    });
  }
  const batch = new IndexBatch([], 0);
  for (const { at, id, entry } of found.toSorted((a, b) => a.at - b.at)) batch.put(at, id, entry);
  await tables.write({ revision: 0, at: 0, state: '', ...batch.changes(secret, 0) });
  return found.length > 0;
}
