/**
 * A Map for what comes and goes all the time. An engine gives a Map a new table when enough of the old one was deleted, and V8 lets the
 * old table point to the new one. Once one of them is in the old generation it keeps every later one alive, dead as they are, with all
 * that ever lay in them: a third of what a busy host allocates was copied twice for that. So the Map itself is replaced in time, and
 * nothing points from one to the next. In order of insertion, as a Map is.
 */
const DELETIONS_MIN = 64; // a small one is copied for nothing; a large one when twice its size has gone

export class PassingMap<K, V> {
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
