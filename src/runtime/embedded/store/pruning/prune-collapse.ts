/**
 * The phase of a pruning that collapses the hashes in a store's old ledger blocks into subtree
 * roots (see `subtree-roots.ts`). It merges blocks that have only hashes left into their
 * neighbours, and deletes the checkpoints inside the subtrees.
 */
import type { DatabaseSync } from 'node:sqlite';
import { encryptForStore } from '../encryption.ts';
import type { Owner } from '../history/history-archive.ts';
import { DamagedBlockError, LEDGER_BLOCK } from '../history/history-blocks.ts';
import type { Ranges } from './prune-record.ts';
import {
  collapsedRow,
  packSegments,
  prunedRow,
  readSegments,
  type SegmentRow,
} from '../ledger/segment-blocks.ts';
import { segmentEntries } from '../ledger/segment.ts';
import { collapseSubtrees, type KeptSizes, subtreeSize } from '../ledger/subtree-roots.ts';

/**
 * A block of this uncompressed size takes in no neighbour, because a proof decompresses whole
 * blocks.
 */
const MERGED_BYTES_MAX = 1024 * 1024;
const BLOCKS = `SELECT id, first, count, live, first_at, last_at, bytes FROM archive WHERE kind = ${LEDGER_BLOCK}`;

type Block = Readonly<
  Record<'id' | 'first' | 'count' | 'live' | 'first_at' | 'last_at' | 'bytes', number>
>;

export interface Collapse {
  readonly owner: Owner;
  readonly ranges: Ranges;
  /** Only blocks that begin before this time are visited. */
  readonly cutoff: number;
  readonly kept: KeptSizes;
}

/**
 * Collapses the first old block that starts at or after the entry `from`. Call it inside a
 * transaction. Returns where the next block starts, or null if there was none.
 */
export function collapseBlock(
  database: DatabaseSync,
  from: number,
  collapse: Collapse,
): number | null {
  const select = (condition: string, ...values: number[]): Block | undefined =>
    database.prepare(`${BLOCKS} AND ${condition} LIMIT 1`).get(...values) as Block | undefined;
  const { cutoff, kept } = collapse;
  const block = select(
    'first >= ? AND first_at < ? AND first + count > ? ORDER BY first',
    from,
    cutoff,
    kept.upTo,
  );
  if (block === undefined) return null;
  const previous = select('first < ? ORDER BY first DESC', block.first);
  // The index refers to a block's entries by its id, so at most one of two merged blocks may have
  // any. The id of the newest block is never given up, since journal blocks are numbered after it.
  const mayMerge =
    previous !== undefined &&
    previous.first + previous.count === block.first &&
    previous.bytes < MERGED_BYTES_MAX &&
    (previous.live === 0 || (block.live === 0 && select('first > ?', block.first) !== undefined));
  try {
    rewrite(database, mayMerge ? [previous, block] : [block], collapse);
  } catch (error) {
    if (!(error instanceof DamagedBlockError)) throw error; // a damaged block is kept as evidence
  }
  return block.first + Math.max(1, block.count);
}

/** Replaces consecutive blocks with one. */
function rewrite(database: DatabaseSync, blocks: readonly Block[], collapse: Collapse): void {
  const stored = blocks.flatMap(({ id }) => readSegments(database, id));
  const rows = splitRuns(stored, (row) => row.pruned === true).flatMap((run) =>
    run[0]!.pruned ? collapseRun(run, collapse) : run,
  );
  const hashes = (all: readonly SegmentRow[]): number =>
    all.reduce((sum, { leaves }) => sum + leaves.length, 0);
  if (blocks.length === 1 && hashes(rows) === hashes(stored)) return;
  const head = blocks[0]!;
  const tail = blocks.at(-1)!;
  const { id, live } = head.live > 0 ? head : tail;
  const { data, bytes } = packSegments(rows);
  const from = Math.min(head.first_at, tail.first_at);
  const to = Math.max(head.last_at, tail.last_at);
  database.prepare('DELETE FROM archive WHERE id IN (?, ?)').run(head.id, tail.id);
  database
    .prepare('INSERT INTO archive VALUES (?, ?, ?, ?, ?, ?, ?, ?, ?)')
    .run(
      id,
      LEDGER_BLOCK,
      head.first,
      tail.first + tail.count - head.first,
      live,
      from,
      to,
      bytes,
      encryptForStore(database, data),
    );
  const forget = database.prepare(
    'DELETE FROM checkpoint WHERE realm = ? AND host = ? AND size > ? AND size < ?',
  );
  const { realm, host } = collapse.owner;
  for (const { first, count, collapsed } of rows) {
    if (collapsed) forget.run(realm, host, first, first + count);
  }
}

/** Collapses pruned rows. Entries that stay apart are joined into ordinary pruned rows again. */
function collapseRun(
  run: readonly SegmentRow[],
  { owner, ranges, kept }: Collapse,
): readonly SegmentRow[] {
  const entries = run.flatMap((row) => [...segmentEntries(row, owner)]);
  const subtrees = collapseSubtrees(entries, kept, (index) => ranges.has(index));
  if (subtrees.length === entries.length) return run;
  const rows = subtrees.map((one) =>
    collapsedRow(one.index + 1 - subtreeSize(one), subtreeSize(one), one),
  );
  return splitRuns(rows, ({ count }) => count === 1).flatMap((part) =>
    part[0]!.count === 1 ? [prunedRow(part)] : part,
  );
}

/** Splits rows wherever `isOfKind` changes, or entries are missing between two rows. */
function splitRuns(
  rows: readonly SegmentRow[],
  isOfKind: (row: SegmentRow) => boolean,
): readonly (readonly SegmentRow[])[] {
  const runs: SegmentRow[][] = [];
  for (const row of rows) {
    const last = runs.at(-1)?.at(-1);
    if (
      last !== undefined &&
      isOfKind(last) === isOfKind(row) &&
      last.first + last.count === row.first
    ) {
      runs.at(-1)!.push(row);
    } else {
      runs.push([row]);
    }
  }
  return runs;
}
