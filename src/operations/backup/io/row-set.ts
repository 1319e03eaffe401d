/**
 * A set of table rows, identified by their hashes. It is a hash table outside the JavaScript heap,
 * so it can hold many millions.
 */
import { hash } from 'node:crypto';

export const ROW_HASH_BYTES = 20;
const FREE = 0;
const ABSENT = 1;
const PRESENT = 2;

export function hashRow(row: Uint8Array): Buffer {
  return hash('sha256', row, 'buffer').subarray(0, ROW_HASH_BYTES);
}

export class RowSet {
  readonly #hashes: Buffer;
  readonly #states: Uint8Array;

  /**
   * Each list has concatenated hashes. A hash adds its row to the set, or removes it if the set has
   * it already.
   */
  constructor(lists: readonly Buffer[]) {
    const count = lists.reduce((sum, list) => sum + list.length / ROW_HASH_BYTES, 0);
    this.#states = new Uint8Array(Math.ceil(count * 1.5) + 1);
    this.#hashes = Buffer.alloc(this.#states.length * ROW_HASH_BYTES);
    for (const list of lists) {
      for (let at = 0; at + ROW_HASH_BYTES <= list.length; at += ROW_HASH_BYTES) {
        const slot = this.#slotOf(list, at);
        this.#states[slot] = this.#states[slot] === PRESENT ? ABSENT : PRESENT;
        for (let i = 0; i < ROW_HASH_BYTES; i += 4) {
          this.#hashes.writeInt32LE(list.readInt32LE(at + i), slot * ROW_HASH_BYTES + i);
        }
      }
    }
  }

  /** Removes a row, and returns whether the set had it. */
  take(rowHash: Buffer): boolean {
    const slot = this.#slotOf(rowHash, 0);
    if (this.#states[slot] !== PRESENT) return false;
    this.#states[slot] = ABSENT;
    return true;
  }

  *remaining(): Generator<Buffer> {
    for (
      let slot = this.#states.indexOf(PRESENT);
      slot >= 0;
      slot = this.#states.indexOf(PRESENT, slot + 1)
    ) {
      yield this.#hashes.subarray(slot * ROW_HASH_BYTES, (slot + 1) * ROW_HASH_BYTES);
    }
  }

  /** The slot that has the hash at this offset, or else a free one for it. */
  #slotOf(list: Buffer, at: number): number {
    for (
      let slot = list.readUInt32LE(at) % this.#states.length;
      ;
      slot = (slot + 1) % this.#states.length
    ) {
      if (this.#states[slot] === FREE) return slot;
      let same = 0;
      while (
        same < ROW_HASH_BYTES &&
        this.#hashes[slot * ROW_HASH_BYTES + same] === list[at + same]
      ) {
        same += 1;
      }
      if (same === ROW_HASH_BYTES) return slot;
    }
  }
}
