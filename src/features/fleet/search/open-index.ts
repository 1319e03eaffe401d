/** Opens the message indexes of a fleet's partitions for one search, and brings them up to date. */
import { setImmediate as nextTurn } from 'node:timers/promises';
import { StoreError } from '../../../core/ports/store.ts';
import { searchInMemory } from '../../../runtime/embedded/store/search/search-file.ts';
import {
  type IndexQuery,
  OPEN_POSITION,
  type SearchTables,
} from '../../../runtime/embedded/store/search/search-tables.ts';
import type { PartitionReader } from '../inspect/source.ts';
import { type IndexedRow, parseRow } from './batch.ts';
import { hashTerm, TERMS } from './entry.ts';
import { type MessageFilter, storedForms } from './filter.ts';
import { catchUp, type IndexProgress } from './indexer.ts';
import { indexWithoutJournal } from './unjournaled.ts';

export interface OpenIndex extends IndexProgress {
  readonly ledger: string;
  readonly tables: SearchTables;
  /** Why the stored index could not be used, if a temporary one in memory replaces it. */
  readonly problem?: string;
}

export async function withIndexes<T>(
  partitions: readonly PartitionReader[],
  waitMs: number,
  use: (indexes: readonly OpenIndex[]) => Promise<T>,
): Promise<T> {
  const deadline = performance.now() + waitMs;
  const opened: SearchTables[] = [];
  const update = async (partition: PartitionReader, tables: SearchTables): Promise<OpenIndex> => {
    opened.push(tables);
    return { ...(await catchUp(partition, tables, deadline)), ledger: partition.ledger, tables };
  };
  const opening = partitions.map(async (partition) => {
    const stored = partition.openSearch();
    try {
      const hasCommits = (await partition.ledgerLength()) > 0;
      const index = await update(partition, stored);
      // An up-to-date index that has seen no commit, although the ledger has entries, means that
      // the flow keeps no journal. In every other case the stored index is used.
      if (!hasCommits || index.at > 0 || index.prunedBefore > 0 || !index.isCurrent) return index;
      const tables = searchInMemory(stored);
      opened.push(tables);
      const problem =
        'this flow keeps no journal, so finished messages have no keys, users or attributes';
      return (await indexWithoutJournal(partition, tables, index.secret))
        ? { ...index, tables, problem }
        : index;
    } catch (error) {
      if (!(error instanceof StoreError)) throw error;
      // Fall back to an index in memory, since this process may lack write permission or the disk
      // may be full. If the store itself has failed, this fails too.
      return { ...(await update(partition, searchInMemory(stored))), problem: error.message };
    }
  });
  try {
    return await use(await Promise.all(opening));
  } finally {
    await Promise.allSettled(opening);
    for (const tables of opened) tables.close();
  }
}

/**
 * Yields the rows in a range that have all of these terms, highest position first. `limit` is the
 * size of each read.
 */
export async function* rowsWith(
  { tables, secret }: OpenIndex,
  terms: readonly string[],
  { from, below, limit }: Omit<IndexQuery, 'terms'>,
): AsyncGenerator<IndexedRow> {
  const hashes = [...new Set(terms.map((term) => hashTerm(secret, term)))];
  for (let end = below; end > from;) {
    const rows = await tables.find({ terms: hashes, from, below: end, limit });
    yield* rows.map(parseRow);
    if (rows.length < limit) return;
    end = rows.at(-1)!.position;
    await nextTurn();
  }
}

/**
 * Finds the inputs that have the filter's idempotency key and were forwarded from one partition to
 * another. Only the first partition knows the key, so a search of the second would miss them.
 * Returns the keys by message id.
 */
export async function forwardedKeys(
  indexes: readonly OpenIndex[],
  { q, key }: MessageFilter,
): Promise<Map<string, string>> {
  const texts = indexes.length === 1 ? [] : [q ?? [], key ?? []].flat().flatMap(storedForms);
  const range = { from: 0, below: OPEN_POSITION, limit: 100 };
  const reads = indexes.flatMap((index) =>
    texts.map((text) => Array.fromAsync(rowsWith(index, [TERMS.forwarded(text)], range))),
  );
  return new Map(
    (await Promise.all(reads)).flat().map(({ id, entry }) => [id, entry.idempotencyKey!]),
  );
}
