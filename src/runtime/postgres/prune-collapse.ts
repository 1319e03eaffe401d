/**
 * Collapses the hashes of pruned ledger entries in PostgreSQL into subtree roots, and records the
 * checkpoints that must stay verifiable. A subtree keeps the row of its last entry, and its other
 * rows are deleted.
 */
import type { PruneRecord } from '../../core/ports/history.ts';
import { StoreError } from '../../core/ports/index.ts';
import { Ranges } from '../embedded/store/pruning/prune-record.ts';
import {
  collapseSubtrees,
  type KeptSizes,
  type Subtree,
  subtreeSize,
} from '../embedded/store/ledger/subtree-roots.ts';
import { byteaArray } from './array-parameter.ts';
import type { Database, Queryable } from './database.ts';
import { ledgerName, type StoredHost } from './history-rows.ts';

const PAGE_ROWS = 4096;
/** The subtrees at the end of a page that are read again with the next. No tree has more levels. */
const OVERLAP = 64;
/**
 * A witness that is away for longer than this may find that its last checkpoint can no longer be
 * compared.
 */
export const WITNESS_AWAY_DAYS_MAX = 30;

/** It is idempotent, and safe to run in several processes at once. */
export async function collapseLedger(
  database: Database,
  host: StoredHost,
  { pruned }: PruneRecord,
  signal?: AbortSignal,
): Promise<void> {
  const ranges = new Ranges(pruned);
  const end = pruned.at(-1)?.[1] ?? 0;
  const collapsePage = async (transaction: Queryable, from: number): Promise<number | null> => {
    await lockHashes(transaction, host);
    const kept = await readKeptSizes(transaction, host);
    const page = await transaction.query<Subtree>(
      `SELECT e.index::float8 AS index, leaf, nodes FROM skein.ledger_entry e
       WHERE host = $1 AND e.index >= $2 AND e.index < $3 AND header = '' AND body IS NULL ORDER BY e.index LIMIT ${PAGE_ROWS}`,
      [host.id, Math.max(from, kept.upTo), end],
    );
    const subtrees = collapseSubtrees(page, kept, (index) => ranges.has(index));
    const unchanged = new Set(page);
    const joined = subtrees.filter((one) => !unchanged.has(one));
    if (joined.length > 0) await storeSubtrees(transaction, host, joined);
    return page.length < PAGE_ROWS ? null : subtrees[Math.max(0, subtrees.length - OVERLAP)]!.index;
  };
  for (let next: number | null = 0; next !== null;) {
    signal?.throwIfAborted();
    const from: number = next;
    next = await database.transaction((transaction) => collapsePage(transaction, from));
  }
}

/** Records that a user is saving the checkpoint of this size. */
export async function keepCheckpoint(
  database: Database,
  host: StoredHost,
  size: number,
): Promise<void> {
  const saved = `SELECT 1 FROM skein.ledger_saved WHERE host = $1 AND saved_by = 'user' AND size = $2`;
  if ((await database.query(saved, [host.id, size])).length > 0) return;
  await database.transaction(async (transaction) => {
    await lockHashes(transaction, host);
    if (await isCollapsed(transaction, host, size)) {
      throw new StoreError(
        'busy',
        `${ledgerName(host)} was pruned past its checkpoint during the verification: try again`,
      );
    }
    await transaction.query(
      `INSERT INTO skein.ledger_saved VALUES ($1, 'user', $2) ON CONFLICT DO NOTHING`,
      [host.id, size],
    );
  });
}

/**
 * Records that a witness is about to go from the checkpoint of size `known` to the one of size
 * `next`, and needs no earlier one. It also forgets the witnesses that have been away for too long.
 */
export async function keepWitnessed(
  from: Queryable,
  { id }: StoredHost,
  witness: string,
  known: number,
  next: number,
): Promise<void> {
  await from.query(
    `WITH forgotten AS (
       DELETE FROM skein.ledger_saved WHERE host = $1 AND starts_with(saved_by, 'witness ') AND CASE WHEN saved_by = $2
         THEN size NOT IN ($3, $4) ELSE at < now() - interval '${WITNESS_AWAY_DAYS_MAX} days' END
     ) INSERT INTO skein.ledger_saved VALUES ($1, $2, $3), ($1, $2, $4) ON CONFLICT DO NOTHING`,
    [id, `witness ${witness}`, known, next],
  );
}

/** Whether this ledger size is inside a collapsed subtree. */
export async function isCollapsed(
  from: Queryable,
  { id }: StoredHost,
  size: number,
): Promise<boolean> {
  const [next] = await from.query<Subtree & { isPruned: boolean }>(
    `SELECT e.index::float8 AS index, leaf, nodes, header = '' AS "isPruned" FROM skein.ledger_entry e
     WHERE host = $1 AND e.index >= $2 ORDER BY e.index LIMIT 1`,
    [id, size],
  );
  return next?.isPruned === true && next.index + 1 - subtreeSize(next) < size;
}

/** The lock is held until the transaction ends, and does not block commits. */
async function lockHashes(transaction: Queryable, { id }: StoredHost): Promise<void> {
  await transaction.query(`SELECT pg_advisory_xact_lock(hashtext('skein.ledger_saved'), $1)`, [id]);
}

/** The newest checkpoint is kept too, because the next one is proved from it. */
async function readKeptSizes(from: Queryable, { id }: StoredHost): Promise<KeptSizes> {
  const rows = await from.query<{ size: number; isUpgrade: boolean }>(
    `SELECT size::float8, saved_by = 'upgrade' AS "isUpgrade" FROM skein.ledger_saved WHERE host = $1
     UNION ALL SELECT coalesce(max(size), 0)::float8, false FROM skein.ledger_checkpoint WHERE host = $1`,
    [id],
  );
  return {
    upTo: rows.reduce((max, { size, isUpgrade }) => (isUpgrade ? Math.max(max, size) : max), 0),
    sizes: new Set(rows.map(({ size }) => size)),
  };
}

async function storeSubtrees(
  transaction: Queryable,
  { id }: StoredHost,
  subtrees: readonly Subtree[],
): Promise<void> {
  await transaction.query(
    `WITH subtree AS (
       SELECT * FROM unnest($2::bigint[], $3::bigint[], $4::bytea[], $5::bytea[]) AS given (first, last, leaf, nodes)
     ), entries AS (
       DELETE FROM skein.ledger_entry e USING subtree s WHERE e.host = $1 AND e.index >= s.first AND e.index < s.last
     ), checkpoints AS (
       DELETE FROM skein.ledger_checkpoint c USING subtree s WHERE c.host = $1 AND c.size > s.first AND c.size <= s.last
     )
     UPDATE skein.ledger_entry e SET leaf = s.leaf, nodes = s.nodes FROM subtree s WHERE e.host = $1 AND e.index = s.last`,
    [
      id,
      subtrees.map((one) => one.index + 1 - subtreeSize(one)),
      subtrees.map(({ index }) => index),
      byteaArray(subtrees.map(({ leaf }) => leaf)),
      byteaArray(subtrees.map(({ nodes }) => nodes)),
    ],
  );
}
