/**
 * A map that grows incrementally to avoid latency spikes. A built-in `Map` rehashes all entries
 * when it is full, which blocks one insertion for 2 ms at 16,384 entries and for 20 ms at 131,072.
 * This map spreads its entries over many small `Map`s, and splits one of them after every few dozen
 * insertions (Litwin, Linear Hashing: A New Tool for File and Table Addressing, 1980).
 *
 * For example, with six buckets, bucket 0 has been split into 0 and 4, and bucket 1 into 1 and 5.
 * Bucket 2 is next. After bucket 3 there are eight, and the next round of splits starts at
 * bucket 0.
 */
const ENTRIES_PER_BUCKET = 64; // the average bucket size; splitting a bucket takes under 0.1 ms

export class LargeMap<K extends string | number, V> {
  readonly #buckets: Map<K, V>[] = [new Map()];
  /** The number of buckets at the start of the current round of splits. Always a power of two. */
  #round = 1;
  #size = 0;
  #takeCursor = 0;

  get size(): number {
    return this.#size;
  }

  has(key: K): boolean {
    return this.#bucketFor(key).has(key);
  }

  get(key: K): V | undefined {
    return this.#bucketFor(key).get(key);
  }

  set(key: K, value: V): void {
    const bucket = this.#bucketFor(key);
    const before = bucket.size;
    bucket.set(key, value);
    this.#size += bucket.size - before;
    if (this.#size > this.#buckets.length * ENTRIES_PER_BUCKET) this.#split();
  }

  delete(key: K): boolean {
    const had = this.#bucketFor(key).delete(key);
    if (had) this.#size -= 1;
    return had;
  }

  /**
   * Removes and returns an arbitrary entry. Every entry is eventually returned, even if others are
   * added in the meantime.
   */
  take(): readonly [K, V] | undefined {
    if (this.#size === 0) return undefined;
    for (; ; this.#takeCursor += 1) {
      const bucket = this.#buckets[this.#takeCursor % this.#buckets.length]!;
      for (const entry of bucket) {
        this.delete(entry[0]);
        return entry;
      }
    }
  }

  /**
   * Iterates in no particular order. If entries are added during the iteration, they may be
   * included, and some keys may repeat.
   */
  *keys(): Generator<K, void> {
    for (const bucket of this.#buckets) yield* bucket.keys();
  }

  #bucketFor(key: K): Map<K, V> {
    const { length } = this.#buckets;
    if (length === 1) return this.#buckets[0]!;
    const at = hashMapKey(key) & (this.#round * 2 - 1);
    return this.#buckets[at < length ? at : at - this.#round]!;
  }

  #split(): void {
    const from = this.#buckets.length - this.#round;
    const stay = new Map<K, V>();
    const move = new Map<K, V>();
    for (const [key, value] of this.#buckets[from]!) {
      (hashMapKey(key) & this.#round ? move : stay).set(key, value);
    }
    this.#buckets[from] = stay;
    this.#buckets.push(move);
    if (this.#buckets.length === this.#round * 2) this.#round *= 2;
  }
}

/**
 * Hashes a string with FNV-1a, or combines both halves of a number, and then applies the
 * MurmurHash3 finalizer.
 */
function hashMapKey(key: string | number): number {
  let hash = 0x811c9dc5;
  if (typeof key === 'string') {
    for (let i = 0; i < key.length; i++) hash = Math.imul(hash ^ key.charCodeAt(i), 0x01000193);
  } else {
    hash = (key | 0) ^ Math.imul(Math.floor(key / 4_294_967_296), 0x9e3779b1);
  }
  hash = Math.imul(hash ^ (hash >>> 16), 0x85ebca6b);
  hash = Math.imul(hash ^ (hash >>> 13), 0xc2b2ae35);
  return hash ^ (hash >>> 16);
}
