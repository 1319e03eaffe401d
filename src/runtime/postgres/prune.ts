/**
 * Prunes the history of a host in PostgreSQL. A pruning deletes the journal rows from before the
 * time `before`, and reduces old ledger entries to their hashes. It keeps the history of unfinished
 * work.
 *
 * A pruning is planned (`planPrune`), recorded in the ledger by the caller, and then applied in
 * idempotent steps (`applyPrunings`). Its ledger entry has the kind `erasure`, which prunings share
 * with erasures of user data.
 */
import type { PrunePlan, PruneRecord } from '../../core/ports/history.ts';
import { LEDGER_KINDS } from '../../core/protocol/ledger.ts';
import type { JournalRow } from '../embedded/store/history/journal-rows.ts';
import { findEntryDefect } from '../embedded/store/ledger/ledger-check.ts';
import { LedgerPruning } from '../embedded/store/pruning/prune-ledger.ts';
import {
  addKeptCommits,
  addOpenKeys,
  keptRows,
  OPEN_TABLES,
  parsePruneRecord,
  journalRowTime,
} from '../embedded/store/pruning/prune-record.ts';
import type { Database, Queryable } from './database.ts';
import { journalRowBytes, JOURNAL, LEDGER } from './history-index.ts';
import {
  ENTRIES,
  entriesIn,
  type EntryRow,
  inSnapshot,
  journalIn,
  OF_FLEET,
  readableEntry,
  streamRows,
  storedEntry,
  type StoredHost,
  WHOLE_LOG,
} from './history-rows.ts';
import { IS_ERASURE } from './history-tables.ts';
import { wholeValueSql } from './large-value-tables.ts';
import { collapseLedger } from './prune-collapse.ts';
import { postgresSearch } from './search-tables.ts';

const STATEMENT_ROWS = 2000;
/** Commits wait while the large values of deleted journal rows are released. */
const STATEMENT_BYTES = 16 * 2 ** 20;
/**
 * The kinds of ledger entries that do not hold back `settled`. The index of `IS_ERASURE` finds the
 * entries of old prunings.
 */
const KEPT_KINDS = [LEDGER_KINDS.erasure, LEDGER_KINDS.membership].join(', ');

interface PruningState {
  /** The ledger index of the last pruning that was applied. */
  readonly entry: number;
  /** The time before which history has been pruned. */
  readonly cutoff: number;
  /** Nothing remains to be pruned below this ledger index. */
  readonly settled: number;
}

export async function readPruningState(from: Queryable, { id }: StoredHost): Promise<PruningState> {
  const query =
    'SELECT entry::float8, cutoff::float8, settled::float8 FROM skein.history_pruning WHERE host = $1';
  return (await from.query<PruningState>(query, [id]))[0] ?? { entry: -1, cutoff: 0, settled: 0 };
}

/**
 * Computes what pruning the history before the time `before` would remove, without changing
 * anything.
 */
export async function planPrune(
  snapshot: Queryable,
  host: StoredHost,
  before: number,
  collapse = false,
): Promise<PrunePlan> {
  const open = await openKeys(snapshot, host);
  const { entry: newest, settled } = await readPruningState(snapshot, host);
  // Identifies what keeps its ledger entries: unfinished work, and the old commits whose journal
  // rows are kept.
  const kept = new Set(open);
  const onKept = (row: JournalRow): void => addKeptCommits([row], host.host, before, kept);
  const journal = { commits: 0, bytes: 0 };
  for await (const row of expiredRows(snapshot, host, before, open, onKept)) {
    journal.commits += 1;
    journal.bytes += journalRowBytes(row);
  }
  const pruning = new LedgerPruning(
    before,
    kept,
    {
      freedBytes: ({ header, bodyHash, body }) => header.length + bodyHash.length + body!.length,
      decrypt: (entry) => readableEntry(host, entry),
    },
    collapse,
  );
  const erasures = `${ENTRIES} AND ${IS_ERASURE} AND (e.index < $2 OR e.index = $3) ORDER BY e.index`;
  for await (const row of collapse
    ? streamRows<EntryRow>(snapshot, erasures, [host.id, settled, newest])
    : []) {
    const entry = storedEntry(host, row);
    const isDamaged = findEntryDefect(entry) !== null;
    if (entry.index < settled) pruning.next(entry, isDamaged);
    if (entry.index === newest && !isDamaged) pruning.inherit(entry);
  }
  // The scan starts at the ledger index `settled`.
  for await (const entry of entriesIn(snapshot, host, { ...WHOLE_LOG, after: [0, settled - 1] })) {
    if (!entry.pruned && !pruning.next(entry, findEntryDefect(entry) !== null)) break;
  }
  return pruning.finish(journal);
}

/**
 * Applies the recorded prunings that are not done yet. Returns the ledger index of the last one, or
 * -1.
 */
export async function applyPrunings(
  database: Database,
  host: StoredHost,
  signal?: AbortSignal,
): Promise<number> {
  let { entry: lastApplied } = await readPruningState(database, host);
  for (const row of await database.query<EntryRow>(
    `${ENTRIES} AND e.index > $2 AND ${IS_ERASURE} ORDER BY e.index`,
    [host.id, lastApplied],
  )) {
    const isSound = row.body !== null && findEntryDefect(storedEntry(host, row)) === null;
    const record = isSound ? parsePruneRecord(row.body, row.index) : null;
    // The entry is damaged, or does not record a pruning.
    if (record === null) continue;
    // The search index is pruned first, or its indexer could skip over the pruned commits.
    await postgresSearch(database, host).prune(record.before);
    await pruneLedger(database, host, record, signal);
    await pruneJournal(database, host, record, signal);
    if (record.collapse) await collapseLedger(database, host, record, signal);
    await recordPruningDone(database, host, (lastApplied = row.index), record);
  }
  return lastApplied;
}

/**
 * Returns the keys of unfinished work in all partitions of the fleet, because a message's history
 * can span several.
 */
export async function openKeys(
  snapshot: Queryable,
  { realm, name, cipher }: StoredHost,
): Promise<ReadonlySet<string>> {
  const keys = new Set<string>();
  const query = `SELECT key, ${wholeValueSql('r')} AS value FROM skein.record r
    WHERE host = ANY (ARRAY(SELECT id FROM skein.host WHERE ${OF_FLEET})) AND room = $3 AND "table" = $4`;
  for (const [actor, table] of OPEN_TABLES) {
    for await (const { key, value } of streamRows<{ key: Buffer; value: string }>(snapshot, query, [
      realm,
      name.split('/')[0],
      actor,
      table,
    ])) {
      addOpenKeys(table, key.toString(), cipher?.decrypt(value) ?? value, keys);
    }
  }
  return keys;
}

/**
 * Yields the journal rows that a pruning removes: those older than `before`, unless they mention
 * one of the `open` keys of unfinished work. `onKept` is called with the old rows that stay.
 *
 * Some rows have no time. Such a row takes the time of the previous row. At the start of the
 * journal, it waits for the first row that has a time, and takes that.
 */
export async function* expiredRows(
  snapshot: Queryable,
  host: StoredHost,
  before: number,
  open: ReadonlySet<string>,
  onKept?: (row: JournalRow) => void,
): AsyncGenerator<JournalRow> {
  const waiting: JournalRow[] = [];
  let time: number | undefined;
  for await (const row of journalIn(snapshot, host, WHOLE_LOG)) {
    time = journalRowTime(row) ?? time;
    waiting.push(row);
    if (time === undefined) continue;
    if (time >= before) return;
    for (const one of waiting.splice(0)) {
      if (keptRows([one], time, before, open).removed > 0) yield one;
      else onKept?.(one);
    }
  }
}

/**
 * The ranges may repeat those of earlier prunings, so the work follows the rows that exist and not
 * the length of the ranges.
 */
async function pruneLedger(
  database: Database,
  host: StoredHost,
  { pruned }: PruneRecord,
  signal?: AbortSignal,
): Promise<void> {
  const { settled } = await readPruningState(database, host);
  const reduce = (condition: string): string => `
    WITH page AS (
      SELECT index FROM skein.ledger_entry WHERE host = $1 AND index >= $2 AND index < $3 AND ${condition}
      ORDER BY index LIMIT ${STATEMENT_ROWS}
    ), reduced AS (
      UPDATE skein.ledger_entry SET header = '', body_hash = '', body = NULL
      WHERE host = $1 AND index = ANY (ARRAY(SELECT index FROM page))
    ) SELECT CASE WHEN count(*) < ${STATEMENT_ROWS} THEN $3 ELSE max(index) + 1 END::float8 AS next FROM page`;
  const reduceRange = async (from: number, to: number, condition: string): Promise<void> => {
    for (let next = from; next < to;) {
      signal?.throwIfAborted();
      next = (await database.query<{ next: number }>(reduce(condition), [host.id, next, to]))[0]!
        .next;
    }
  };
  for (const [from, to] of pruned) {
    await reduceRange(from, Math.min(to, settled), IS_ERASURE);
    await reduceRange(Math.max(from, settled), to, "header <> ''");
  }
}

function pruneJournal(
  database: Database,
  host: StoredHost,
  { before }: PruneRecord,
  signal?: AbortSignal,
): Promise<void> {
  const batch: (readonly [incarnation: number, sequence: number, kind: number])[] = [];
  let bytes = 0;
  const flush = async (): Promise<void> => {
    bytes = 0;
    const rows = batch.splice(0);
    await database.query(
      `DELETE FROM skein.journal j USING unnest($2::bigint[], $3::bigint[], $4::smallint[]) AS old (incarnation, sequence, class)
       WHERE j.host = $1 AND (j.incarnation, j.sequence, j.class) = (old.incarnation, old.sequence, old.class)`,
      [host.id, ...[0, 1, 2].map((column) => rows.map((row) => row[column]))],
    );
  };
  return inSnapshot(database, async (snapshot) => {
    for await (const row of expiredRows(snapshot, host, before, await openKeys(snapshot, host))) {
      signal?.throwIfAborted();
      bytes += journalRowBytes(row);
      if (
        batch.push([row.incarnation, row.sequence, row.class]) === STATEMENT_ROWS ||
        bytes >= STATEMENT_BYTES
      ) {
        await flush();
      }
    }
    await flush();
  });
}

/**
 * Records that the pruning at ledger index `entry` is done. The statement has three parts:
 * - `next` finds the new value of `settled`: the first entry that could still be pruned. A header's
 *   second byte is the entry's kind. An entry whose body was erased can be pruned only when hashes
 *   are collapsed.
 * - `emptied` cleans up `history_block`, an index over ranges of ledger or journal rows. It deletes
 *   the blocks whose rows are gone, except the last block of each log, which marks how far the
 *   index reaches.
 * - The INSERT stores the new `PruningState`.
 */
async function recordPruningDone(
  database: Database,
  host: StoredHost,
  entry: number,
  { before, collapse }: PruneRecord,
): Promise<void> {
  const { settled } = await readPruningState(database, host);
  await database.query(
    `WITH next AS (
       SELECT coalesce((
         SELECT index FROM skein.ledger_entry WHERE host = $1 AND index >= $4 AND index < $2
           AND CASE WHEN (body IS NULL AND NOT $5) OR length(header) < 2 THEN false ELSE get_byte(header, 1) NOT IN (${KEPT_KINDS}) END
         ORDER BY index LIMIT 1), $2) AS settled
     ), emptied AS (
       DELETE FROM skein.history_block b USING next WHERE host = $1
         AND EXISTS (SELECT 1 FROM skein.history_block later WHERE later.host = $1 AND later.log = b.log AND later.last > b.last)
         AND (log = ${LEDGER} AND (last[2] < next.settled OR last[2] < $2 AND NOT EXISTS (
           SELECT 1 FROM skein.ledger_entry e WHERE e.host = $1 AND index > after[2] AND index <= last[2] AND header <> ''))
         OR log = ${JOURNAL} AND coalesce(first_at, 0) < $3 AND NOT EXISTS (
           SELECT 1 FROM skein.journal j WHERE j.host = $1
             AND (incarnation, sequence) > (after[1], after[2]) AND (incarnation, sequence) <= (last[1], last[2])))
     )
     INSERT INTO skein.history_pruning AS old SELECT $1, $2, $3, settled FROM next ON CONFLICT (host) DO UPDATE
     SET entry = greatest(old.entry, excluded.entry), cutoff = greatest(old.cutoff, excluded.cutoff), settled = excluded.settled`,
    [host.id, entry, before, settled, collapse === true],
  );
}
