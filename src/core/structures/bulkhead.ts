/**
 * A bulkhead (Nygard, Release It!, 2007): a concurrency limit with a bounded FIFO queue for one kind of work, so that a hang or a
 * flood cannot use up the capacity of other work. It only tracks slots, and the caller starts the work. The limit may change at
 * any time, and lowering it does not evict running work.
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

  /** Queues an item. Returns false if the queue is full. */
  wait(one: T): boolean {
    if (this.#waiting.length >= this.#waitingMax) return false;
    this.#waiting.push(one);
    return true;
  }

  /**
   * Dequeues the oldest item if a slot is free, and otherwise returns null. The item occupies the slot until `leave` is called.
   */
  enter(): T | null {
    if (this.#inside >= this.#places() || this.#waiting.length === 0) return null;
    this.#inside += 1;
    return this.#waiting.shift()!;
  }

  leave(): void {
    this.#inside -= 1;
  }

  /** Removes an item from the queue. Returns false if it was not queued. */
  giveUp(one: T): boolean {
    const at = this.#waiting.indexOf(one);
    if (at >= 0) this.#waiting.splice(at, 1);
    return at >= 0;
  }
}
