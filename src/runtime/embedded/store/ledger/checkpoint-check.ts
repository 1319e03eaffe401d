/**
 * Verifies signed checkpoints (a ledger's size and Merkle root) as the ledger's entries are read in
 * order, from any storage.
 */
import { equalBytes } from '../../../../core/kernel/index.ts';
import type { MerkleRange } from '../../../../core/structures/merkle.ts';

/**
 * A checkpoint whose signature is valid, and whose root has yet to be compared with the ledger.
 * `note` is its signed text.
 */
export interface DueCheckpoint {
  readonly size: number;
  readonly root: Uint8Array;
  readonly note: string;
  /** How problem reports refer to the checkpoint, such as `the saved checkpoint`. */
  readonly what: string;
  /**
   * The public key that signed it. If set, it must be the signing key that the ledger's entries
   * declare.
   */
  readonly key?: string;
}

type Report = (
  index: number,
  problem: 'checkpoint' | 'truncated' | 'pruned',
  detail: string,
) => void;

/** The ending of a finding about a saved checkpoint whose size is inside a collapsed subtree. */
export const UNCOMPARABLE_TEXT: string =
  'cannot be compared, because the retention has deleted the hashes at that size. That is no sign of tampering, unless ' +
  'Skein printed it from this store, without a warning';

export class CheckpointCheck {
  readonly #due: readonly DueCheckpoint[];
  readonly #report: Report;
  /**
   * The key of the first checkpoint. It is the expected signing key until an entry declares
   * another.
   */
  #firstKey: string | undefined;
  #next = 0;
  /** The newest checkpoint that matches, and the number of entries that it signs. */
  checkpoint: string | null = null;
  signed = 0;

  constructor(due: readonly DueCheckpoint[], report: Report) {
    this.#due = due.filter(({ size }) => size > 0).toSorted((a, b) => a.size - b.size);
    this.#report = report;
  }

  /**
   * Checks the checkpoints that end at the entry just read. Call it after each entry. `range` is
   * the Merkle tree of the entries so far, and `namedKey` is the signing key that they declare, or
   * null if they declare none.
   */
  reached(range: MerkleRange, namedKey: string | null): void {
    while ((this.#due[this.#next]?.size ?? Infinity) <= range.size) {
      const { size, root, note, what, key } = this.#due[this.#next++]!;
      if (size < range.size) {
        // A retention keeps the hashes for a ledger's own checkpoints and for those of its
        // witnesses.
        if (what === 'the saved checkpoint') {
          this.#report(size - 1, 'pruned', `${what} ${UNCOMPARABLE_TEXT}`);
        } else {
          this.#report(
            size - 1,
            'checkpoint',
            `${what} cannot be compared: the hashes that were kept for it are gone`,
          );
        }
        continue;
      }
      const report = (detail: string): void =>
        this.#report(size - 1, 'checkpoint', `${what} ${detail}`);
      this.#firstKey ??= key;
      if (key !== undefined && key !== (namedKey ?? this.#firstKey)) {
        report('is signed with a key that no entry names');
      }
      if (equalBytes(root, range.root())) {
        this.checkpoint = note;
        this.signed = size;
      } else {
        report('signs a different root: the entries up to here are not those that were signed');
      }
    }
  }

  /** Reports checkpoints that cover more entries than the ledger contains. */
  finish(length: number): void {
    for (const { size, what } of this.#due.slice(this.#next)) {
      this.#report(
        length,
        'truncated',
        `${what} signs ${size} entries, the log ends after ${length}`,
      );
    }
  }
}
