/**
 * Collapses the hashes of pruned ledger entries into the roots of complete subtrees, independent of
 * where they are stored. A run of n pruned entries then takes at most 2 log2(n) hashes.
 *
 * The ledger's root at a size can be recomputed, and proved consistent with every later root, as
 * long as no collapsed subtree spans that size. So subtrees are never joined across the size of a
 * checkpoint that is still needed.
 */
import { equalBytes } from '../../../../core/kernel/bytes.ts';
import type { LedgerProofData } from '../../../../core/protocol/index.ts';
import { collapsedLevel, LEDGER_HASH_BYTES } from '../../../../core/protocol/ledger.ts';
import { merkleNode } from '../../../../core/structures/merkle.ts';
import { sha256 } from '../../crypto/sha256.ts';

/** A pruned entry, or a collapsed subtree whose last entry is at `index`. */
export interface Subtree extends LedgerProofData {
  readonly index: number;
}

/** The ledger sizes whose checkpoints must stay verifiable. */
export interface KeptSizes {
  /** All sizes up to this one. */
  readonly upTo: number;
  readonly sizes: ReadonlySet<number>;
}

/** The number of entries that a subtree stands for. */
export function subtreeSize({ index, nodes }: Subtree): number {
  return 2 ** collapsedLevel(index, nodes);
}

/**
 * Joins neighbouring subtrees, which are given in order. `isRecorded` tells whether the ledger
 * records that an entry may be collapsed. Two subtrees whose hashes do not give their stored parent
 * stay apart, as evidence.
 */
export function collapseSubtrees(
  subtrees: Iterable<Subtree>,
  kept: KeptSizes,
  isRecorded: (index: number) => boolean,
): readonly Subtree[] {
  const mayJoin = (left: Subtree, right: Subtree): boolean => {
    const size = subtreeSize(right);
    const boundary = left.index + 1;
    return (
      right.nodes.length > 0 &&
      subtreeSize(left) === size &&
      boundary + size === right.index + 1 &&
      boundary > kept.upTo &&
      !kept.sizes.has(boundary) &&
      (size > 1 || (isRecorded(left.index) && isRecorded(right.index))) &&
      equalBytes(
        merkleNode(left.leaf, right.leaf, sha256),
        right.nodes.subarray(0, LEDGER_HASH_BYTES),
      )
    );
  };
  const joined: Subtree[] = [];
  for (let right of subtrees) {
    for (; joined.length > 0 && mayJoin(joined.at(-1)!, right); joined.pop()) {
      const { index, nodes } = right;
      right = {
        index,
        leaf: nodes.subarray(0, LEDGER_HASH_BYTES),
        nodes: nodes.subarray(LEDGER_HASH_BYTES),
      };
    }
    joined.push(right);
  }
  return joined;
}
