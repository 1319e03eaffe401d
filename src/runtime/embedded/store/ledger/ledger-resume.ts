/**
 * Finds the point from which a verification can continue after a checkpoint that the caller trusts,
 * in O(log n) reads and in any storage. Nothing in the store is trusted for this: the stored Merkle
 * nodes count only if they lead to the checkpoint's root. Appending the later entries to those
 * nodes then proves that the ledger extends the checkpoint.
 */
import { equalBytes, InvariantError } from '../../../../core/kernel/index.ts';
import type { Checkpoint } from '../../../../core/protocol/index.ts';
import { decodeLedgerHeader } from '../../../../core/protocol/ledger.ts';
import type { ReadMerkleNode } from '../../../../core/structures/index.ts';
import {
  checkConsistency,
  consistencyPath,
  merklePeaks,
  MerkleRange,
} from '../../../../core/structures/merkle.ts';
import { sha256 } from '../../crypto/sha256.ts';
import type { Position } from '../history/journal-rows.ts';
import type { StoredEntry } from './segment.ts';

/** The size of a ledger and its Merkle root at that size. */
export type TreeHead = Pick<Checkpoint, 'size' | 'root'>;

export interface ResumePoint {
  /**
   * The Merkle tree of the entries that are skipped. Those are all but the checkpoint's last entry,
   * which is read again because it says where the journal continues.
   */
  readonly range: MerkleRange;
  /** The journal continues after this position. */
  readonly journalAfter: Position;
}

/**
 * Returns null unless the stored tree contains `trusted`, and `trusted` extends each of the
 * `earlier` checkpoints. `last` is the last entry that `trusted` covers. The nodes that are read do
 * not depend on their values.
 */
export function findResumePoint(
  trusted: TreeHead,
  last: StoredEntry,
  earlier: readonly TreeHead[],
  nodes: ReadMerkleNode,
): ResumePoint | null {
  const header = last.pruned ? null : decodeLedgerHeader(last.header);
  if (header === null) return null;
  try {
    const { size, root } = trusted;
    const peaks = merklePeaks(size - 1, nodes);
    const claims = earlier
      .filter((one) => one.size > 0)
      .map((one) => ({
        before: one.size,
        rootBefore: one.root,
        size,
        root,
        path: consistencyPath(one.size, size, nodes, sha256),
      }));
    const whole = new MerkleRange(sha256, size - 1, peaks);
    whole.append(last.leaf);
    if (
      !equalBytes(whole.root(), root) ||
      !claims.every((claim) => checkConsistency(claim, sha256).ok)
    ) {
      return null;
    }
    return {
      range: new MerkleRange(sha256, size - 1, peaks),
      journalAfter: { incarnation: header.incarnation, sequence: header.commit - 1 },
    };
  } catch (error) {
    if (error instanceof InvariantError) return null; // a node is missing
    throw error;
  }
}
