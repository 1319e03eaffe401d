/**
 * An insertion-ordered map for short-lived entries, which avoids a garbage collection problem in
 * V8.
 *
 * After many deletions, V8 gives a `Map` a new hash table and links the old table to it. Once one
 * table reaches the old generation, it keeps all later tables and their former entries alive until
 * a full collection. On a busy host, that caused a third of all allocations to be copied twice.
 * This class periodically replaces the whole `Map`, which breaks the chain.
 */
const DELETIONS_MIN = 64; // the map is replaced after this many deletions plus twice its size

export class HighChurnMap<K, V> {
  #map = new Map<K, V>();
  #deletions = 0;

  get size(): number {
    return this.#map.size;
  }

  get(key: K): V | undefined {
    return this.#map.get(key);
  }

  has(key: K): boolean {
    return this.#map.has(key);
  }

  set(key: K, value: V): void {
    this.#map.set(key, value);
  }

  delete(key: K): boolean {
    if (!this.#map.delete(key)) return false;
    this.#deletions += 1;
    if (this.#deletions > DELETIONS_MIN + 2 * this.#map.size) {
      this.#map = new Map(this.#map);
      this.#deletions = 0;
    }
    return true;
  }

  clear(): void {
    this.#map = new Map();
    this.#deletions = 0;
  }

  keys(): Iterable<K> {
    return this.#map.keys();
  }

  values(): Iterable<V> {
    return this.#map.values();
  }

  [Symbol.iterator](): Iterator<[K, V]> {
    return this.#map.entries();
  }
}
