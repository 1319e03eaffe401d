/**
 * Stores ledger segments (rows of consecutive entries) in compressed archive blocks.
 *
 * An ordinary row has its entries, their Merkle leaves, and the inner tree nodes that those entries
 * complete. A pruned row keeps the leaves, from which the root at any size can still be computed.
 * Of its inner nodes it keeps only the spanning nodes: those whose subtree starts before the row,
 * and which therefore cannot be recomputed from the row's own leaves.
 *
 * A collapsed row stands for one complete subtree of pruned entries. It keeps that subtree's root,
 * and the nodes above the root that its last entry completes.
 */
import type { DatabaseSync } from 'node:sqlite';
import { concat } from '../../../../core/kernel/bytes.ts';
import type { LedgerProofData } from '../../../../core/protocol/index.ts';
import { collapsedLevel, LEDGER_HASH_BYTES } from '../../../../core/protocol/ledger.ts';
import { merkleNodesIn, MerkleRange } from '../../../../core/structures/merkle.ts';
import { sha256Each } from '../../crypto/sha256-many.ts';
import { sha256 } from '../../crypto/sha256.ts';
import {
  DamagedBlockError,
  LEDGER_BLOCK,
  type BlockRow,
  packBlock,
  type PackedBlock,
  readBlock,
} from '../history/history-blocks.ts';

/**
 * A row of the `segment` table, with `count` entries starting at index `first`. Each binary column
 * concatenates one field of all entries, and `ends` has the offset at which each body ends.
 * `segment.ts` has the details.
 */
export interface SegmentRow {
  readonly first: number;
  readonly count: number;
  readonly leaves: Uint8Array;
  readonly nodes: Uint8Array;
  readonly headers: Uint8Array;
  readonly body_hashes: Uint8Array;
  readonly ends: Uint8Array;
  readonly bodies: Uint8Array;
  readonly pruned?: true;
  /** Set beside `pruned` if `leaves` is the root of all `count` entries. */
  readonly collapsed?: true;
}

/** The third number of a row in a block. */
const FORMS = { whole: 0, pruned: 1, collapsed: 2 } as const;

const EMPTY_BYTES = new Uint8Array(0);
const EMPTY = {
  headers: EMPTY_BYTES,
  body_hashes: EMPTY_BYTES,
  ends: EMPTY_BYTES,
  bodies: EMPTY_BYTES,
};

export function packSegments(rows: readonly SegmentRow[]): PackedBlock {
  return packBlock(
    rows.map((row): BlockRow => {
      const { first, count, leaves, nodes } = row;
      if (row.collapsed) {
        return { numbers: [first, count, FORMS.collapsed], cells: [leaves, nodes] };
      }
      if (!row.pruned) {
        return {
          numbers: [first, count, FORMS.whole],
          cells: [leaves, nodes, row.headers, row.body_hashes, row.ends, row.bodies],
        };
      }
      const spanning = spanningNodes(row).map((at) => nodes.subarray(at, at + LEDGER_HASH_BYTES));
      return { numbers: [first, count, FORMS.pruned], cells: [leaves, concat(...spanning)] };
    }),
  );
}

/** Reads the rows of a block. Throws `DamagedBlockError`. */
export function readSegments(database: DatabaseSync, block: number): readonly SegmentRow[] {
  return readBlock(database, block).map(({ numbers: [first, count, form], cells }): SegmentRow => {
    const [
      leaves = EMPTY_BYTES,
      nodes = EMPTY_BYTES,
      headers = EMPTY_BYTES,
      hashes = EMPTY_BYTES,
      ends = EMPTY_BYTES,
      bodies = EMPTY_BYTES,
    ] = cells;
    if (form === FORMS.whole) {
      return { first, count, leaves, nodes, headers, body_hashes: hashes, ends, bodies };
    }
    const fits =
      form === FORMS.collapsed
        ? leaves.length === LEDGER_HASH_BYTES &&
          count === 2 ** collapsedLevel(first + count - 1, nodes)
        : leaves.length === count * LEDGER_HASH_BYTES;
    if (!Number.isSafeInteger(first) || first < 0 || !fits) {
      throw new DamagedBlockError(block, 'a pruned row has the wrong size');
    }
    if (form === FORMS.collapsed) return collapsedRow(first, count, { leaf: leaves, nodes });
    let all: Uint8Array | null = null;
    return {
      ...EMPTY,
      first,
      count,
      leaves,
      pruned: true,
      get nodes(): Uint8Array {
        return (all ??= recomputeNodes({ first, count, leaves }, nodes));
      },
    };
  });
}

/** Joins consecutive rows into one pruned row. */
export function prunedRow(
  rows: readonly Pick<SegmentRow, 'first' | 'count' | 'leaves' | 'nodes'>[],
): SegmentRow {
  return {
    ...EMPTY,
    first: rows[0]!.first,
    count: rows.reduce((sum, { count }) => sum + count, 0),
    leaves: Buffer.concat(rows.map(({ leaves }) => leaves)),
    nodes: Buffer.concat(rows.map(({ nodes }) => nodes)),
    pruned: true,
  };
}

export function collapsedRow(
  first: number,
  count: number,
  { leaf, nodes }: LedgerProofData,
): SegmentRow {
  return { ...EMPTY, first, count, leaves: leaf, nodes, pruned: true, collapsed: true };
}

/** Returns the id of the last ledger block that starts at or before an entry, or null. */
export function blockAt(database: DatabaseSync, index: number): number | null {
  const sql = 'SELECT id FROM archive WHERE kind = ? AND first <= ? ORDER BY first DESC LIMIT 1';
  const found = database.prepare(sql).get(LEDGER_BLOCK, index);
  return found === undefined ? null : Number(found['id']);
}

/**
 * Returns the ledger's block ids in order, from the block that contains `index`. If `live` is true,
 * fully pruned blocks are skipped.
 */
export function ledgerBlocks(
  database: DatabaseSync,
  index: number,
  live: boolean,
): readonly number[] {
  const start =
    '(SELECT coalesce(max(first), 0) FROM archive WHERE kind = :kind AND first <= :index)';
  return database
    .prepare(
      `SELECT id FROM archive WHERE kind = :kind AND first >= ${start} ${live ? 'AND live > 0' : ''} ORDER BY first`,
    )
    .all({ kind: LEDGER_BLOCK, index })
    .map(({ id }) => Number(id));
}

/**
 * Returns the byte offsets of the row's spanning nodes within its `nodes`.
 *
 * Each tree level has one subtree that contains the row's first leaf. It has `width` leaves and
 * ends at the leaf `last`. Its root is a spanning node if the subtree starts before the row and
 * ends inside it. Nodes are stored in the order in which they are completed, and the first `n`
 * leaves complete `merkleNodesIn(n)` nodes.
 */
function spanningNodes({ first, count }: Pick<SegmentRow, 'first' | 'count'>): readonly number[] {
  const offsets: number[] = [];
  for (let level = 1, width = 2; width <= first + count; level++, width *= 2) {
    const last = first - (first % width) + width - 1;
    if (first % width !== 0 && last < first + count) {
      offsets.push((merkleNodesIn(last) - merkleNodesIn(first) + level - 1) * LEDGER_HASH_BYTES);
    }
  }
  return offsets;
}

/**
 * Recomputes all inner nodes of a pruned row. That needs `peaks`, the roots of the subtrees before
 * the row, which are not available here, so zeros are used instead. They affect only the spanning
 * nodes, which are then replaced by the stored ones.
 */
function recomputeNodes(
  row: Pick<SegmentRow, 'first' | 'count' | 'leaves'>,
  spanning: Uint8Array,
): Uint8Array {
  const peaks = Array.from(
    { length: row.first - merkleNodesIn(row.first) },
    () => new Uint8Array(LEDGER_HASH_BYTES),
  );
  const nodes = new MerkleRange(sha256, row.first, peaks).appendAll(
    row.leaves,
    LEDGER_HASH_BYTES,
    sha256Each,
  );
  for (const [i, at] of spanningNodes(row).entries()) {
    nodes.set(spanning.subarray(i * LEDGER_HASH_BYTES, (i + 1) * LEDGER_HASH_BYTES), at);
  }
  return nodes;
}
