/**
 * The decision logic of a witness, which countersigns the checkpoints of another host's Merkle log
 * (C2SP tlog-witness; RFC 9162, section 2.1.4). A witness signs only a checkpoint that extends
 * every checkpoint that it has seen of that log, directly or through other witnesses. A log that
 * was truncated, rewritten or shown in two versions fails this test, and the two contradictory
 * signed checkpoints prove it. The outcomes are:
 *
 * - `continued`: the log has only grown. The witness countersigns, and keeps only this checkpoint.
 * - `late`: the checkpoint is outdated and is ignored.
 * - `unproven`: the witness asks for consistency proofs and signs nothing.
 * - `split`: the checkpoint contradicts a known one. The witness never signs for this log again.
 */
import { equalBytes, utf8 } from '../kernel/bytes.ts';
import { checkConsistency, merkleLeaf, MerkleRange } from '../structures/merkle.ts';
import { type Checkpoint, checkpointText } from './checkpoint.ts';
import type { Hash } from './ledger.ts';

/** A checkpoint with its signed text. The caller has verified the signature. */
export interface SeenCheckpoint {
  readonly checkpoint: Checkpoint;
  readonly note: string;
}

/**
 * A Merkle consistency proof that the log of the offered checkpoint extends the same log at an
 * earlier size of `before` entries.
 */
export interface Continuation {
  readonly before: number;
  readonly path: readonly Uint8Array[];
}

export type CheckpointVerdict =
  | { readonly kind: 'continued' }
  /**
   * The checkpoint is smaller than a known one, because it was delayed or came from a stale copy.
   */
  | { readonly kind: 'late' }
  /** `from` lists the sizes of the known checkpoints for which a consistency proof is missing. */
  | { readonly kind: 'unproven'; readonly from: readonly number[] }
  | { readonly kind: 'split'; readonly known: SeenCheckpoint; readonly detail: string };

/** Decides whether `offered` extends every checkpoint in `known`. All must be of the same log. */
export function judgeCheckpoint(
  known: readonly SeenCheckpoint[],
  offered: Checkpoint,
  proofs: readonly Continuation[],
  hash: Hash,
): CheckpointVerdict {
  const from: number[] = [];
  for (const seen of known) {
    const detail = findContradiction(seen.checkpoint, offered);
    if (detail !== null) return { kind: 'split', known: seen, detail };
  }
  if (known.some(({ checkpoint }) => checkpoint.size > offered.size)) return { kind: 'late' };
  for (const seen of known) {
    const { size, root } = seen.checkpoint;
    if (size === offered.size || size === 0) continue;
    const proof = proofs.find(({ before }) => before === size);
    if (proof === undefined) {
      from.push(size);
    } else {
      const continued = checkConsistency(
        {
          before: size,
          rootBefore: root,
          size: offered.size,
          root: offered.root,
          path: proof.path,
        },
        hash,
      );
      if (!continued.ok) {
        return {
          kind: 'split',
          known: seen,
          detail: `its ${offered.size} entries do not extend the earlier ${size}: ${continued.reason}`,
        };
      }
    }
  }
  return from.length > 0 ? { kind: 'unproven', from } : { kind: 'continued' };
}

/**
 * Explains why two checkpoints cannot both come from one append-only log: they have the same size
 * but different roots, or the shorter one is not the earlier one. Otherwise returns null. The order
 * of the arguments does not matter.
 */
function findContradiction(a: Checkpoint, b: Checkpoint): string | null {
  if (a.size === b.size) {
    return equalBytes(a.root, b.root) ? null : `two logs of ${a.size} entries have different roots`;
  }
  if (a.at === undefined || b.at === undefined) return null;
  const [shorter, longer] = a.size < b.size ? [a, b] : [b, a];
  if (shorter.at! < longer.at!) return null;
  return `it had ${longer.size} entries at ${longer.at} and ${shorter.size} at ${shorter.at}: it was truncated`;
}

/**
 * A Merkle root over the latest checkpoint of each log, sorted by the log's name (`origin`), so
 * that one hash commits to all logs of a fleet.
 */
export function fleetRoot(
  checkpoints: readonly Checkpoint[],
  hash: Hash,
): { readonly size: number; readonly root: Uint8Array } {
  const range = new MerkleRange(hash);
  for (const ledgerCheckpoint of checkpoints.toSorted((a, b) => (a.origin < b.origin ? -1 : 1))) {
    range.append(merkleLeaf(utf8(checkpointText(ledgerCheckpoint)), hash));
  }
  return { size: range.size, root: range.root() };
}
