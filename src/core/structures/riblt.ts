/**
 * Set reconciliation with a rateless invertible Bloom lookup table (Yang, Gilad and Alizadeh,
 * Practical Rateless Set Reconciliation, 2024). Two peers find the difference between their sets of
 * 64-bit digests by exchanging about 1.4 cells per differing item, regardless of the size of the
 * sets. The sketch is updated incrementally, and any prefix of it can be sent to any peer.
 *
 * The caller must salt the digests and verify the result by other means, because an attacker who
 * can choose digests can make them cancel out.
 *
 *   cells    0   1   2   3   4   5   6 ...
 *   item a   x   x       x               x
 *   item b   x       x           x
 *
 * Every item is in cell 0, and in cell i with a probability of about 1 / (1 + i/2). A cell stores
 * the XOR of its items. Decoding subtracts the two sketches, recovers the item of any cell that has
 * only one left, removes it from its other cells, and repeats.
 */
import { assert } from '../kernel/index.ts';

// 8 for the XOR of the digests, 4 for the checksum and 1 for the count.
export const RIBLT_CELL_BYTES = 13;
// 852 kB, enough for 47,000 differences; beyond that a full copy is cheaper.
export const RIBLT_CELLS_MAX = 65_536;

/** Digests as parallel arrays of their low and high halves, which are signed 32-bit integers. */
export interface RibltItems {
  readonly low: readonly number[];
  readonly high: readonly number[];
}

export type RibltDecoded =
  | { readonly ok: true; readonly mine: RibltItems; readonly theirs: RibltItems }
  /** `more` means that the prefix has too few cells to decode the difference. */
  | { readonly ok: false; readonly reason: 'more' | 'not-cells' | 'too-many-cells' };

export class RibltSketch {
  readonly cells: number;
  /** Four words per cell: digest low, digest high, checksum and count. */
  readonly #words: Int32Array;
  #size = 0;

  constructor(cells: number) {
    assert(
      cells >= 1 && cells <= RIBLT_CELLS_MAX,
      `a sketch has 1..${RIBLT_CELLS_MAX} cells, not ${cells}`,
    );
    this.cells = cells;
    this.#words = new Int32Array(cells * 4);
  }

  get size(): number {
    return this.#size;
  }

  /** Adds an item that is not in the set yet. O(log cells). */
  add(low: number, high: number): void {
    this.#size += 1;
    updateCells(this.#words, this.cells, low, high, 1);
  }

  /** Removes an item that is in the set. */
  remove(low: number, high: number): void {
    this.#size -= 1;
    updateCells(this.#words, this.cells, low, high, -1);
  }

  /**
   * Serializes the cells from `from` to `to` (exclusive). A non-zero `from` extends a prefix that
   * was sent earlier.
   */
  encode(to: number, from = 0): Uint8Array {
    assert(
      from >= 0 && from <= to && to <= this.cells,
      `there are no cells ${from}..${to} in a sketch of ${this.cells}`,
    );
    const out = new Uint8Array((to - from) * RIBLT_CELL_BYTES);
    const view = new DataView(out.buffer);
    for (let cell = from, at = 0; cell < to; cell++, at += RIBLT_CELL_BYTES) {
      view.setInt32(at, this.#words[cell * 4]!);
      view.setInt32(at + 4, this.#words[cell * 4 + 1]!);
      view.setInt32(at + 8, this.#words[cell * 4 + 2]!);
      // Modulo 256, which is enough to detect a difference of +1 or -1.
      out[at + 12] = this.#words[cell * 4 + 3]!;
    }
    return out;
  }

  /**
   * Computes the set difference from a prefix of the peer's sketch. Never throws, and recovers at
   * most one item per cell.
   */
  decode(theirs: Uint8Array): RibltDecoded {
    const cells = theirs.length / RIBLT_CELL_BYTES;
    if (!Number.isInteger(cells) || cells === 0) return { ok: false, reason: 'not-cells' };
    if (cells > this.cells) return { ok: false, reason: 'too-many-cells' };
    const view = new DataView(theirs.buffer, theirs.byteOffset, theirs.length);
    const difference = this.#words.slice(0, cells * 4);
    for (let cell = 0, at = 0; cell < cells; cell++, at += RIBLT_CELL_BYTES) {
      difference[cell * 4]! ^= view.getInt32(at);
      difference[cell * 4 + 1]! ^= view.getInt32(at + 4);
      difference[cell * 4 + 2]! ^= view.getInt32(at + 8);
      difference[cell * 4 + 3]! -= theirs[at + 12]!;
    }
    const sides = {
      mine: { low: [] as number[], high: [] as number[] },
      theirs: { low: [] as number[], high: [] as number[] },
    };
    const worklist: number[] = [];
    for (let cell = cells - 1; cell >= 0; cell--) worklist.push(cell);
    let found = 0;
    while (worklist.length > 0) {
      const cell = worklist.pop()! * 4;
      const low = difference[cell]!;
      const high = difference[cell + 1]!;
      // A cell holds a single item if its checksum matches and its count is +1 or -1. With +1, only
      // this side has the item. With -1, which is 255 here, only the peer has it.
      const count = difference[cell + 3]! & 255;
      if ((count !== 1 && count !== 255) || difference[cell + 2] !== itemChecksum(low, high)) {
        continue;
      }
      // Valid cells cannot yield this many items.
      if (++found > cells) return { ok: false, reason: 'more' };
      const side = count === 1 ? sides.mine : sides.theirs;
      side.low.push(low);
      side.high.push(high);
      updateCells(difference, cells, low, high, count === 1 ? -1 : 1, worklist);
    }
    for (let at = 0; at < difference.length; at += 4) {
      if (
        (difference[at]! |
          difference[at + 1]! |
          difference[at + 2]! |
          (difference[at + 3]! & 255)) !==
        0
      ) {
        return { ok: false, reason: 'more' };
      }
    }
    return { ok: true, ...sides };
  }
}

/**
 * Adds an item to its cells (`by` = 1) or removes it (`by` = -1), and appends the indexes of those
 * cells to `touched`.
 */
function updateCells(
  words: Int32Array,
  cells: number,
  low: number,
  high: number,
  by: number,
  touched?: number[],
): void {
  const check = itemChecksum(low, high);
  let state = mixWords(low ^ 0x3c6ef372, high);
  let cell = 0;
  while (true) {
    const at = cell * 4;
    words[at]! ^= low;
    words[at + 1]! ^= high;
    words[at + 2]! ^= check;
    words[at + 3]! += by;
    touched?.push(cell);
    state = (state + 0x6d2b79f5) | 0;
    // Draw the gap to the next cell so that cell i contains the item with probability 1 / (1 +
    // i/2).
    const next =
      cell +
      Math.ceil((cell + 1.5) * (65_536 / Math.sqrt((mixWords(state, 0x1b873593) >>> 0) + 1) - 1));
    if (next >= cells) return;
    cell = next | 0; // keeps it a small integer; otherwise V8 repeatedly deoptimizes the loop
  }
}

function itemChecksum(low: number, high: number): number {
  return mixWords(high ^ 0x510e527f, low);
}

/** The finalizer of MurmurHash3 over two words. */
function mixWords(a: number, b: number): number {
  let h = Math.imul(a ^ (a >>> 16), 0x85ebca6b) ^ b;
  h = Math.imul(h ^ (h >>> 16), 0x85ebca6b);
  h = Math.imul(h ^ (h >>> 13), 0xc2b2ae35);
  return h ^ (h >>> 16);
}
