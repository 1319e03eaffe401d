/**
 * A bulkhead (Nygard, Release It!, 2007): a concurrency limit with a bounded FIFO queue for one
 * kind of work, so that a hang or a flood cannot use up the capacity of other work. It only tracks
 * slots, and the caller starts the work. The limit may change at any time, and lowering it does not
 * evict running work.
 */
export class Bulkhead<T> {
  readonly #slotLimit: () => number;
  readonly #waitingMax: number;
  readonly #waiting: T[] = [];
  #running = 0;

  constructor(slotLimit: () => number, waitingMax: number) {
    this.#slotLimit = slotLimit;
    this.#waitingMax = waitingMax;
  }

  get isEmpty(): boolean {
    return this.#running === 0 && this.#waiting.length === 0;
  }

  /** Queues an item, last unless it is urgent. Returns false if the queue is full. */
  enqueue(item: T, isUrgent = false): boolean {
    if (this.#waiting.length >= this.#waitingMax) return false;
    if (isUrgent) this.#waiting.unshift(item);
    else this.#waiting.push(item);
    return true;
  }

  /**
   * Dequeues the first item if a slot is free, and otherwise returns null. The item occupies the
   * slot until `leave` is called.
   */
  enter(): T | null {
    if (this.#running >= this.#slotLimit() || this.#waiting.length === 0) return null;
    this.#running += 1;
    return this.#waiting.shift()!;
  }

  leave(): void {
    this.#running -= 1;
  }

  /** Removes an item from the queue. Returns false if it was not queued. */
  removeWaiting(item: T): boolean {
    const at = this.#waiting.indexOf(item);
    if (at >= 0) this.#waiting.splice(at, 1);
    return at >= 0;
  }
}
