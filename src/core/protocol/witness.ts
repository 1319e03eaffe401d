/**
 * What a witness does with the checkpoints of a log that is not its own: it countersigns only what continues everything it has seen
 * of that log, from the log itself or from other witnesses. Pure: it keeps what it is handed and sends nothing.
 * A log that was cut, rewritten or shown differently to different witnesses cannot continue both; the two signed texts that
 * contradict each other are the evidence, for everybody who knows the log's key.
 *
 *   log ── checkpoint, a proof from each size asked for ──▶ witness        continued: countersigned, and the only one kept
 *                                                            │  ▲          unproven: asked for proofs, nothing is signed
 *                 checkpoints other witnesses were shown ────┘  └── split: never signed again
 *
 * Source: C2SP tlog-witness; RFC 9162, 2.1.4.
 */
import { equalBytes, utf8 } from '../kernel/index.ts';
import { checkConsistency, merkleLeaf, MerkleRange } from '../structures/merkle.ts';
import { type Checkpoint, checkpointText } from './checkpoint.ts';
import type { Hash } from './ledger.ts';

/** A checkpoint of a log with its signed text: opened by whoever hands it in. */
export interface Sighting {
  readonly checkpoint: Checkpoint;
  readonly note: string;
}

/** That the offered log continues the one of `before` entries. */
export interface Continuation {
  readonly before: number;
  readonly path: readonly Uint8Array[];
}

export type Judged =
  | { readonly kind: 'continued' }
  /** Older than what is known: late, or a log that answers from a copy. Nothing is learnt from it. */
  | { readonly kind: 'late' }
  /** Sizes from which a proof is missing. */
  | { readonly kind: 'unproven'; readonly from: readonly number[] }
  | { readonly kind: 'split'; readonly known: Sighting; readonly detail: string };

/** Whether the log that `offered` signs continues every one of `known`, all of the same log. */
export function judgeCheckpoint(
  known: readonly Sighting[],
  offered: Checkpoint,
  proofs: readonly Continuation[],
  hash: Hash,
): Judged {
  const from: number[] = [];
  for (const one of known) {
    const detail = contradiction(one.checkpoint, offered);
    if (detail !== null) return { kind: 'split', known: one, detail };
  }
  if (known.some(({ checkpoint }) => checkpoint.size > offered.size)) return { kind: 'late' };
  for (const one of known) {
    const { size, root } = one.checkpoint;
    if (size === offered.size || size === 0) continue;
    const proof = proofs.find(({ before }) => before === size);
    if (proof === undefined) from.push(size);
    else {
      const continued = checkConsistency(
        { before: size, rootBefore: root, size: offered.size, root: offered.root, path: proof.path },
        hash,
      );
      if (!continued.ok)
        return {
          kind: 'split',
          known: one,
          detail: `its ${offered.size} entries do not extend the earlier ${size}: ${continued.reason}`,
        };
    }
  }
  return from.length > 0 ? { kind: 'unproven', from } : { kind: 'continued' };
}

/** Why no honest log signs both, as far as the two texts show it; null: they may belong together. Symmetric. */
function contradiction(a: Checkpoint, b: Checkpoint): string | null {
  if (a.size === b.size) return equalBytes(a.root, b.root) ? null : `two logs of ${a.size} entries have different roots`;
  if (a.at === undefined || b.at === undefined) return null;
  const [shorter, longer] = a.size < b.size ? [a, b] : [b, a];
  if (shorter.at! < longer.at!) return null;
  return `it had ${longer.size} entries at ${longer.at} and ${shorter.size} at ${shorter.at}: it was truncated`;
}

/** The root over what each log of a fleet was last, in the order of their origins: one short text for all of them. */
export function fleetRoot(checkpoints: readonly Checkpoint[], hash: Hash): { readonly size: number; readonly root: Uint8Array } {
  const range = new MerkleRange(hash);
  for (const one of checkpoints.toSorted((a, b) => (a.origin < b.origin ? -1 : 1)))
    range.append(merkleLeaf(utf8(checkpointText(one)), hash));
  return { size: range.size, root: range.root() };
}
