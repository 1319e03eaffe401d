/**
 * A map that grows a little at a time. One of the engine copies all of its entries when it is full, and whoever adds that one entry waits:
 * 2 ms at 16,384 entries, 20 ms at 131,072. Here the entries are in many small maps, of which one is split whenever some dozens came.
 * Source: Litwin, Linear Hashing: A New Tool for File and Table Addressing, 1980.
 *
 *   buckets   0 1 2 3 4 5        Bucket 0 and 1 were split into 0, 4 and 1, 5; next is 2. When 3 was split there are eight, and 0 is next.
 */
const ENTRIES = 64; // of a bucket on average: split in less than 0.1 ms, whatever the keys

export class LargeMap<K extends string | number, V> {
  readonly #buckets: Map<K, V>[] = [new Map()];
  /** Buckets when this round of splits began: a power of two. */
  #round = 1;
  #size = 0;
  #turn = 0;

  get size(): number {
    return this.#size;
  }

  has(key: K): boolean {
    return this.#bucketOf(key).has(key);
  }

  get(key: K): V | undefined {
    return this.#bucketOf(key).get(key);
  }

  set(key: K, value: V): void {
    const bucket = this.#bucketOf(key);
    const before = bucket.size;
    bucket.set(key, value);
    this.#size += bucket.size - before;
    if (this.#size > this.#buckets.length * ENTRIES) this.#split();
  }

  delete(key: K): boolean {
    const had = this.#bucketOf(key).delete(key);
    if (had) this.#size -= 1;
    return had;
  }

  /** Takes out an entry, any of them; none waits for ever, whatever is added meanwhile. */
  take(): readonly [K, V] | undefined {
    if (this.#size === 0) return undefined;
    for (; ; this.#turn += 1) {
      const bucket = this.#buckets[this.#turn % this.#buckets.length]!;
      for (const entry of bucket) {
        this.delete(entry[0]);
        return entry;
      }
    }
  }

  /** In no order; what is added meanwhile may come too, and some may come twice. */
  *keys(): Generator<K, void> {
    for (const bucket of this.#buckets) yield* bucket.keys();
  }

  #bucketOf(key: K): Map<K, V> {
    const { length } = this.#buckets;
    if (length === 1) return this.#buckets[0]!;
    const at = hashOf(key) & (this.#round * 2 - 1);
    return this.#buckets[at < length ? at : at - this.#round]!;
  }

  #split(): void {
    const from = this.#buckets.length - this.#round;
    const [stay, move] = [new Map<K, V>(), new Map<K, V>()];
    for (const [key, value] of this.#buckets[from]!) {
      (hashOf(key) & this.#round ? move : stay).set(key, value);
    }
    this.#buckets[from] = stay;
    this.#buckets.push(move);
    if (this.#buckets.length === this.#round * 2) this.#round *= 2;
  }
}

/** FNV-1a, or of a number the finalizer of MurmurHash3 over both halves. */
function hashOf(key: string | number): number {
  let hash = 0x811c9dc5;
  if (typeof key === 'string') {
    for (let i = 0; i < key.length; i++) hash = Math.imul(hash ^ key.charCodeAt(i), 0x01000193);
  } else hash = (key | 0) ^ Math.imul(Math.floor(key / 4_294_967_296), 0x9e3779b1);
  hash = Math.imul(hash ^ (hash >>> 16), 0x85ebca6b);
  hash = Math.imul(hash ^ (hash >>> 13), 0xc2b2ae35);
  return hash ^ (hash >>> 16);
}
