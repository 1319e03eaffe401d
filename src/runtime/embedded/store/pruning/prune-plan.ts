/**
 * Plans which old ledger entries and journal rows a pruning removes. It reads one snapshot of the
 * store and changes nothing.
 *
 * Recent history is in ordinary tables. Older history is in compressed blocks in the `archive`
 * table, of `kind` 0 for the ledger and above 0 for the journal.
 */
import type { DatabaseSync } from 'node:sqlite';
import type { PrunePlan } from '../../../../core/ports/history.ts';
import { LEDGER_HASH_BYTES } from '../../../../core/protocol/ledger.ts';
import { StoreError } from '../../../../core/ports/store.ts';
import { hasArchive } from '../../../../migrations/runtime/embedded/store-layouts.ts';
import type { HostRow } from '../database.ts';
import { JOURNAL_BYTES_MAX, rowWeight } from '../history/history-archive.ts';
import { type JournalRow, readJournalBlock, recentRows, START } from '../history/journal-rows.ts';
import { findEntryDefect } from '../ledger/ledger-check.ts';
import { LedgerPruning } from './prune-ledger.ts';
import { addKeptCommits, keptRows, openKeys, journalRowTime } from './prune-record.ts';
import { withSnapshot } from '../reading.ts';
import { segmentEntries, Segments } from '../ledger/segment.ts';

const MEMORY_SCOPE = `SELECT 1 FROM record WHERE realm = ? AND host = ? AND room = 'memory' AND "table" = 'scope' LIMIT 1`;

/**
 * Plans the removal of history older than `before`. `collapse` is as in `PruneRecord`. Throws
 * `StoreError`.
 */
export function planPrune(path: string, before: number, collapse = false): PrunePlan {
  return withSnapshot(path, (database) => {
    const owner = database.prepare('SELECT * FROM host').get() as unknown as HostRow | undefined;
    if (owner === undefined) {
      throw new StoreError(
        'failed',
        `${path} must be opened by its host once before it can be pruned`,
      );
    }
    // History that mentions an unfinished message or a dead letter is kept. If that keeps an old
    // journal row, the ledger entry with the row's digest must be kept too, so `addKeptCommits`
    // adds that entry's id.
    const unfinishedKeys = openKeys(database, owner);
    const keptKeys = new Set(unfinishedKeys);
    const journal = planJournal(database, before, unfinishedKeys, (rows) =>
      addKeptCommits(rows, owner.host, before, keptKeys),
    );
    return planLedger(database, owner, before, keptKeys, collapse).finish(journal);
  });
}

/**
 * Selects the ledger entries to prune, and estimates the space that each frees. For an archived
 * entry, that is the average compressed size.
 */
function planLedger(
  database: DatabaseSync,
  owner: HostRow,
  before: number,
  unfinishedKeys: ReadonlySet<string>,
  collapse: boolean,
): LedgerPruning {
  const stored = hasArchive(database) ? database.prepare(LEDGER_SIZE).get()! : null;
  const archivedEntries = Number(stored?.['entries'] ?? 0);
  const blockBytesEach =
    Number(stored?.['bytes'] ?? 0) / Math.max(1, Number(stored?.['live']) || 0);
  const pruning = new LedgerPruning(
    before,
    unfinishedKeys,
    {
      freedBytes: ({ index, header, body }) =>
        index < archivedEntries
          ? blockBytesEach
          : header.length + body!.length + 2 * LEDGER_HASH_BYTES,
      isMemory: database.prepare(MEMORY_SCOPE).get(owner.realm, owner.host) !== undefined,
    },
    collapse,
  );
  const segments = new Segments(database, owner);
  const newest =
    collapse && stored !== null ? database.prepare('SELECT entry FROM pruning').get() : undefined;
  for (const found of newest === undefined ? [] : segments.entries(Number(newest['entry']), 1)) {
    const entry = { ...found, realm: owner.realm, host: owner.host, misfit: null };
    if (findEntryDefect(entry) === null) pruning.inherit(entry);
  }
  for (const row of segments.rows(0)) {
    if (row.pruned) continue;
    const entries = [...segmentEntries(row, owner)];
    const isDamaged = entries.some((entry) => findEntryDefect(entry) !== null);
    if (!entries.every((entry) => pruning.next(entry, isDamaged))) break;
  }
  return pruning;
}

/**
 * The number of archived entries, how many of them are not pruned, and their stored size without
 * the hashes that pruning keeps.
 */
const LEDGER_SIZE = `SELECT max(first + count) AS entries, sum(live) AS live, sum(length(data) - count * ${LEDGER_HASH_BYTES}) AS bytes FROM archive WHERE kind = 0`;

/**
 * Counts the journal rows that would be removed, and estimates their size on disk. `onKept`
 * receives the rows that remain.
 */
function planJournal(
  database: DatabaseSync,
  before: number,
  unfinishedKeys: ReadonlySet<string>,
  onKept: (rows: readonly JournalRow[]) => void,
): Pick<PrunePlan, 'commits' | 'bytes'> {
  const plan = { commits: 0, bytes: 0 };
  // `since` is the time at which the batch starts, and `ratio` is its compressed size divided by
  // its original size.
  const countBatch = (rows: readonly JournalRow[], since: number, ratio: number): void => {
    const { kept, removed, removedBytes } = keptRows(rows, since, before, unfinishedKeys);
    if (unfinishedKeys.size > 0) onKept(kept);
    plan.commits += removed;
    plan.bytes += removedBytes * ratio;
  };
  const sql =
    'SELECT id, first_at AS since, length(data) * 1.0 / bytes AS ratio FROM archive WHERE kind > 0 AND first_at < ?';
  for (const { id, since, ratio } of hasArchive(database)
    ? database.prepare(sql).all(before)
    : []) {
    countBatch(readJournalBlock(database, Number(id)), Number(since), Number(ratio));
  }
  // Count the rows that are not archived yet in the same batches in which they will be archived.
  let rows: JournalRow[] = [];
  let bytes = 0;
  const flush = (): void => {
    countBatch(rows, rows.map(journalRowTime).find((time) => time !== undefined) ?? before, 1);
    rows = [];
    bytes = 0;
  };
  for (const row of recentRows(database, START)) {
    rows.push(row);
    bytes += rowWeight(row);
    if (bytes >= JOURNAL_BYTES_MAX) flush();
  }
  flush();
  return plan;
}
