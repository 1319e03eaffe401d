/**
 * A bulkhead: places of its own for one kind of work, and a bounded line before them, so that what hangs or comes in masses takes nobody
 * else's. Owns who is in and who waits; starts nothing. How many places there are may change at any time: whoever is in stays.
 * Source: Nygard, Release It!, 2007.
 */
export class Bulkhead<T> {
  readonly #places: () => number;
  readonly #waitingMax: number;
  readonly #waiting: T[] = [];
  #inside = 0;

  constructor(places: () => number, waitingMax: number) {
    this.#places = places;
    this.#waitingMax = waitingMax;
  }

  get isEmpty(): boolean {
    return this.#inside === 0 && this.#waiting.length === 0;
  }

  /** False: the line is full. */
  wait(one: T): boolean {
    if (this.#waiting.length >= this.#waitingMax) return false;
    this.#waiting.push(one);
    return true;
  }

  /** Whoever waits longest, if there is a place: it is in until `leave`. */
  enter(): T | null {
    if (this.#inside >= this.#places() || this.#waiting.length === 0) return null;
    this.#inside += 1;
    return this.#waiting.shift()!;
  }

  leave(): void {
    this.#inside -= 1;
  }

  /** False: it did not wait. */
  giveUp(one: T): boolean {
    const at = this.#waiting.indexOf(one);
    if (at >= 0) this.#waiting.splice(at, 1);
    return at >= 0;
  }
}
