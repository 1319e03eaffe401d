/**
 * An append-only Merkle log with inclusion and consistency proofs (RFC 6962, section 2.1; RFC 9162,
 * sections 2.1.3 and 2.1.4). Only the *peaks*, the roots of the maximal complete subtrees, are kept
 * in memory. Appending returns each inner node once it is complete. The caller stores these nodes
 * and supplies a function to read them back. The caller's hash function must return a new array
 * each time. Sizes and indexes are safe integers.
 *
 *   level 2          n(2,0)                     With six leaves, the peaks are n(2,0) and n(1,2).
 *   level 1     n(1,0)    n(1,1)    n(1,2)      n(level, index) covers 2^level leaves from index * 2^level.
 *   leaves      0    1    2    3    4    5
 */
import { assert } from '../kernel/assert.ts';
import { concat, equalBytes } from '../kernel/bytes.ts';

export type MerkleHash = (bytes: Uint8Array) => Uint8Array;

const LEAF = new Uint8Array([0x00]);
const NODE = 0x01;

export function merkleLeaf(data: Uint8Array, hash: MerkleHash): Uint8Array {
  return hash(concat(LEAF, data));
}

/** Hashes each `width`-byte row of the input and returns the concatenated hashes. */
export type MerkleHashEach = (rows: Uint8Array, width: number) => Uint8Array;

// A prefix byte and two SHA-256 hashes; reused to avoid an allocation per node.
let scratch = new Uint8Array(65);

export function merkleNode(left: Uint8Array, right: Uint8Array, hash: MerkleHash): Uint8Array {
  const length = 1 + left.length + right.length;
  if (scratch.length !== length) scratch = new Uint8Array(length);
  scratch[0] = NODE;
  scratch.set(left, 1);
  scratch.set(right, 1 + left.length);
  return hash(scratch);
}

/** The root of a log without leaves. */
export function emptyMerkleRoot(hash: MerkleHash): Uint8Array {
  return hash(new Uint8Array(0));
}

/**
 * The state needed to append to a log. It uses O(log n) memory and computes one inner hash per leaf
 * on average.
 */
export class MerkleRange {
  readonly #hash: MerkleHash;
  #size: number;
  /** Roots of the complete subtrees that the log consists of, the largest first. */
  readonly #peaks: Uint8Array[];

  /** Resumes a log of `size` leaves from its peaks, as returned by `merklePeaks`. */
  constructor(hash: MerkleHash, size = 0, peaks: readonly Uint8Array[] = []) {
    assert(
      peaks.length === peakCount(size),
      `a log of ${size} leaves has ${peakCount(size)} peaks, not ${peaks.length}`,
    );
    this.#hash = hash;
    this.#size = size;
    this.#peaks = [...peaks];
  }

  get size(): number {
    return this.#size;
  }

  /**
   * Appends a leaf hash. Returns the inner nodes that it completes, from level 1 upwards: n(level,
   * floor(leaf index / 2^level)).
   *
   * With `leaves`, the hash is the root of a complete subtree of that many leaves, and only the
   * nodes above it are returned.
   */
  append(leaf: Uint8Array, leaves = 1): readonly Uint8Array[] {
    assert(this.#size % leaves === 0, 'a subtree starts at a multiple of its size');
    const completed: Uint8Array[] = [];
    let node = leaf;
    for (let rest = this.#size / leaves; rest % 2 === 1; rest = Math.floor(rest / 2)) {
      node = merkleNode(this.#peaks.pop()!, node, this.#hash);
      completed.push(node);
    }
    this.#peaks.push(node);
    this.#size += leaves;
    return completed;
  }

  /**
   * Appends many concatenated leaf hashes of `width` bytes each. It works level by level so that
   * each level is hashed in one batch. At each level, a first node without a left sibling is paired
   * with the existing peak, and a last node without a right sibling becomes a new peak. Returns the
   * concatenation of the nodes that `append` would have returned.
   */
  appendAll(leaves: Uint8Array, width: number, hashEach: MerkleHashEach): Uint8Array {
    const before = this.#size;
    const after = before + leaves.length / width;
    const completed = new Uint8Array((merkleNodesIn(after) - merkleNodesIn(before)) * width);
    const peaks: Uint8Array[] = [];
    let row = leaves; // the current level's new nodes, with the indexes from `first` to `end`
    let first = before;
    let end = after;
    for (let level = 1, leavesPerNode = 2; first < end; level++, leavesPerNode *= 2) {
      if (first % 2 === 1) {
        row = concat(this.#peaks.pop()!, row);
        first -= 1;
      }
      if (end % 2 === 1) {
        end -= 1;
        peaks.unshift(row.slice((end - first) * width, (end - first + 1) * width));
      }
      const pairs = new Uint8Array(((end - first) / 2) * (1 + 2 * width));
      for (let from = 0, to = 0; to < pairs.length; from += 2 * width, to += 2 * width) {
        pairs[to++] = NODE;
        pairs.set(row.subarray(from, from + 2 * width), to);
      }
      row = hashEach(pairs, 1 + 2 * width);
      first = first / 2;
      end = end / 2;
      for (let node = first; node < end; node++) {
        const last = (node + 1) * leavesPerNode - 1; // the leaf that completes it
        const at = merkleNodesIn(last) - merkleNodesIn(before) + level - 1;
        completed.set(row.subarray((node - first) * width, (node - first + 1) * width), at * width);
      }
    }
    this.#peaks.push(...peaks);
    this.#size = after;
    return completed;
  }

  root(): Uint8Array {
    return this.#size === 0 ? emptyMerkleRoot(this.#hash) : foldPeaks(this.#peaks, this.#hash);
  }
}

/** Reads the hash of a complete node. Level 0 contains the leaves. */
export type ReadMerkleNode = (level: number, index: number) => Uint8Array;

/**
 * The number of complete inner nodes in a log of `size` leaves. If nodes are stored in order of
 * completion, this is also the position of the next one.
 */
export function merkleNodesIn(size: number): number {
  return size - peakCount(size);
}

/** The peaks of the log when it had `size` leaves. */
export function merklePeaks(size: number, read: ReadMerkleNode): readonly Uint8Array[] {
  return readPeaks(0, size, read);
}

/** The root of the log when it had `size` leaves, in O(log n) reads. */
export function merkleRoot(size: number, read: ReadMerkleNode, hash: MerkleHash): Uint8Array {
  return size === 0 ? emptyMerkleRoot(hash) : foldPeaks(readPeaks(0, size, read), hash);
}

/**
 * The inclusion proof for a leaf in the first `size` leaves, starting with its sibling. Takes at
 * most 2 log2(n) reads.
 */
export function inclusionPath(
  index: number,
  size: number,
  read: ReadMerkleNode,
  hash: MerkleHash,
): readonly Uint8Array[] {
  assert(
    isCount(size) && isCount(index) && index < size,
    `there is no leaf ${index} in a log of ${size} entries`,
  );
  const path: Uint8Array[] = [];
  let from = 0;
  let to = size;
  while (to - from > 1) {
    const middle = from + splitPoint(to - from);
    if (index < middle) {
      path.push(foldPeaks(readPeaks(middle, to, read), hash));
      to = middle;
    } else {
      path.push(foldPeaks(readPeaks(from, middle, read), hash));
      from = middle;
    }
  }
  return path.toReversed();
}

/**
 * The proof that the log of `size` leaves extends the log of `before` leaves. `before` must be at
 * least 1. The proof is empty if the sizes are equal.
 */
export function consistencyPath(
  before: number,
  size: number,
  read: ReadMerkleNode,
  hash: MerkleHash,
): readonly Uint8Array[] {
  assert(
    isCount(size) && isCount(before) && before >= 1 && before <= size,
    `a log of ${size} entries cannot extend one of ${before}`,
  );
  const path: Uint8Array[] = [];
  let from = 0;
  let to = size;
  while (to !== before) {
    const middle = from + splitPoint(to - from);
    if (before <= middle) {
      path.push(foldPeaks(readPeaks(middle, to, read), hash));
      to = middle;
    } else {
      path.push(foldPeaks(readPeaks(from, middle, read), hash));
      from = middle;
    }
  }
  // If `from` is 0, this node is the root of the earlier log, which the verifier already has, so it
  // is left out.
  if (from > 0) path.push(foldPeaks(readPeaks(from, to, read), hash));
  return path.toReversed();
}

export type MerkleCheck = { readonly ok: true } | { readonly ok: false; readonly reason: string };

export interface Inclusion {
  readonly index: number;
  readonly size: number;
  readonly leaf: Uint8Array;
  readonly root: Uint8Array;
  readonly path: readonly Uint8Array[];
}

/**
 * Verifies that the leaf is at `index` in the log with this root (RFC 9162, section 2.1.3.2). Never
 * throws.
 */
export function checkInclusion(
  { index, size, leaf, root, path }: Inclusion,
  hash: MerkleHash,
): MerkleCheck {
  if (!isCount(size) || !isCount(index) || index >= size) {
    return invalid(`there is no leaf ${index} in a log of ${size} entries`);
  }
  if (leaf.length === 0 || leaf.length !== root.length) {
    return invalid('the leaf and root hashes differ in length');
  }
  // While walking up the tree, `at` is the node's index in its level, and `last` is the index of
  // that level's last node.
  let at = index;
  let last = size - 1;
  let node = leaf;
  for (const step of path) {
    if (last === 0) return invalid('the proof is too long for the size of the log');
    if (step.length !== root.length) return invalid('a proof element is not a hash');
    // The sibling is on the left. A last node without a right sibling moves up unchanged until it
    // has a left one.
    if (at % 2 === 1 || at === last) {
      node = merkleNode(step, node, hash);
      while (at % 2 === 0 && at !== 0) {
        last = half(last);
        at = at / 2;
      }
    } else {
      node = merkleNode(node, step, hash);
    }
    at = half(at);
    last = half(last);
  }
  if (last !== 0) return invalid('the proof is too short for the size of the log');
  return equalBytes(node, root) ? VALID : invalid('the proof leads to a different root');
}

/**
 * The size (`before`) and root of the earlier log, those of the later log, and the proof (`path`).
 */
export interface Consistency {
  readonly before: number;
  readonly rootBefore: Uint8Array;
  readonly size: number;
  readonly root: Uint8Array;
  readonly path: readonly Uint8Array[];
}

/**
 * Verifies that the later log only appends to the earlier one (RFC 9162, section 2.1.4.2). A proof
 * from an empty log is rejected, because every log extends it. Never throws.
 */
export function checkConsistency(
  { before, rootBefore, size, root, path }: Consistency,
  hash: MerkleHash,
): MerkleCheck {
  if (!isCount(size) || !isCount(before) || before > size) {
    return invalid(`a log of ${size} entries cannot extend one of ${before}`);
  }
  if (before === 0) return invalid('a proof from an empty log proves nothing');
  if (rootBefore.length === 0 || rootBefore.length !== root.length) {
    return invalid('the root hashes are empty or differ in length');
  }
  if (path.some((step) => step.length !== root.length)) {
    return invalid('a proof element is not a hash');
  }
  if (before === size) {
    if (path.length > 0) return invalid('the proof must be empty for two logs of the same size');
    return equalBytes(rootBefore, root)
      ? VALID
      : invalid('two logs of the same size have different roots');
  }
  // As in `checkInclusion`, starting from the last peak of the earlier log.
  let at = before - 1;
  let last = size - 1;
  while (at % 2 === 1) {
    at = half(at);
    last = half(last);
  }
  // If the earlier size is a power of two, the earlier root is itself a node of the later log.
  const start = at === 0 ? rootBefore : path[0];
  if (start === undefined) return invalid('the proof is empty');
  let nodeBefore = start;
  let node = start;
  for (const step of at === 0 ? path : path.slice(1)) {
    if (last === 0) return invalid('the proof is too long for the size of the log');
    if (at % 2 === 1 || at === last) {
      nodeBefore = merkleNode(step, nodeBefore, hash);
      node = merkleNode(step, node, hash);
      while (at % 2 === 0 && at !== 0) {
        last = half(last);
        at = at / 2;
      }
    } else {
      node = merkleNode(node, step, hash);
    }
    at = half(at);
    last = half(last);
  }
  if (last !== 0) return invalid('the proof is too short for the size of the log');
  if (!equalBytes(nodeBefore, rootBefore)) {
    return invalid('the proof leads to a different earlier root');
  }
  return equalBytes(node, root) ? VALID : invalid('the proof leads to a different root');
}

const VALID: MerkleCheck = { ok: true };

function invalid(reason: string): MerkleCheck {
  return { ok: false, reason };
}

function half(n: number): number {
  return Math.floor(n / 2);
}

function isCount(n: number): boolean {
  return Number.isSafeInteger(n) && n >= 0;
}

/** The largest power of two below `n`, for n > 1. */
function splitPoint(n: number): number {
  let power = 1;
  while (power * 2 < n) power *= 2;
  return power;
}

/**
 * Reads the maximal complete subtrees that cover the leaves `from` to `to` (exclusive), left to
 * right. `from` must be a multiple of a power of two that is at least `to - from`.
 */
function readPeaks(from: number, to: number, read: ReadMerkleNode): readonly Uint8Array[] {
  // The binary decomposition of the length, such as 13 = 8 + 4 + 1.
  const widths: { readonly level: number; readonly leaves: number }[] = [];
  for (
    let level = 0, leaves = 1, rest = to - from;
    rest > 0;
    level++, leaves *= 2, rest = half(rest)
  ) {
    if (rest % 2 === 1) widths.unshift({ level, leaves });
  }
  let at = from;
  return widths.map(({ level, leaves }) => {
    const node = read(level, at / leaves);
    at += leaves;
    return node;
  });
}

/** The number of peaks, which is the number of one bits in `size`. */
function peakCount(size: number): number {
  let count = 0;
  for (let low = size >>> 0; low !== 0; low &= low - 1) count += 1;
  for (let high = Math.floor(size / 2 ** 32); high !== 0; high &= high - 1) count += 1;
  return count;
}

function foldPeaks(peaks: readonly Uint8Array[], hash: MerkleHash): Uint8Array {
  return peaks.reduceRight((right, left) => merkleNode(left, right, hash));
}
