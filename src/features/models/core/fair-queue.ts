/**
 * A bounded fair queue. Callers are served by the amount of work that they request, not by their
 * number of requests, so a caller that floods the queue only delays itself.
 *
 * Order is by "virtual time", which counts work instead of seconds. Serving an entry moves its
 * caller's `start` forward by the entry's work divided by the caller's share, and the caller with
 * the lowest `start` goes next. An idle caller is remembered only until the queue's virtual time
 * has caught up with its `start`.
 * Source: Goyal, Vin and Cheng, Start-time Fair Queueing, 1996.
 */
interface CallerQueue<T> {
  /** The virtual start time of this caller's next entry. The lowest goes first. */
  start: number;
  readonly waiting: { readonly one: T; readonly work: number }[];
}

export class FairQueue<T> {
  readonly #capacity: number;
  readonly #queues = new Map<string, CallerQueue<T>>();
  /**
   * The `start` of each caller whose queue is empty, for as long as that value is ahead of
   * `#virtualTime`.
   */
  readonly #idleStarts = new Map<string, number>();
  #size = 0;
  #virtualTime = 0;

  constructor(capacity: number) {
    this.#capacity = capacity;
  }

  get size(): number {
    return this.#size;
  }

  /**
   * Enqueues an entry. If that exceeds the bound, evicts and returns the newest entry of the caller
   * with the most entries.
   */
  add(caller: string, entry: T, work: number): T | null {
    let queue = this.#queues.get(caller);
    if (queue === undefined) {
      this.#queues.set(
        caller,
        (queue = {
          start: Math.max(this.#virtualTime, this.#idleStarts.get(caller) ?? 0),
          waiting: [],
        }),
      );
    }
    queue.waiting.push({ one: entry, work });
    this.#size += 1;
    if (this.#size <= this.#capacity) return null;
    const longest = [...this.#queues].reduce((a, b) =>
      b[1].waiting.length > a[1].waiting.length ? b : a,
    );
    const last = longest[1].waiting.at(-1)!.one;
    this.remove(longest[0], last);
    return last;
  }

  /** The first entry of each caller. */
  heads(): T[] {
    return [...this.#queues.values()].map(({ waiting }) => waiting[0]!.one);
  }

  /**
   * Dequeues the first entry in fair order that `fits` accepts. `callerShare` returns the fraction
   * of all work to which an entry's caller is entitled. By default the shares are equal.
   */
  take(
    fits: (entry: T) => boolean,
    callerShare: (entry: T) => number = () => 1 / this.#queues.size,
  ): T | null {
    const order = [...this.#queues].toSorted((a, b) => a[1].start - b[1].start);
    for (const [caller, queue] of order) {
      const { one: entry, work } = queue.waiting[0]!;
      if (!fits(entry)) continue;
      // Virtual time advances with every entry, as in the WF2Q+ scheduling algorithm. Otherwise
      // newly arriving callers could keep overtaking a caller that is already waiting.
      const finishTime = Math.max(this.#virtualTime, queue.start) + work;
      queue.start += work / callerShare(entry);
      this.#virtualTime = Math.max(
        this.#virtualTime,
        Math.min(finishTime, Math.max(queue.start, order.at(-1)![1].start)),
      );
      this.remove(caller, entry);
      if (queue.waiting.length === 0) this.#rememberIdleCaller(caller, queue.start);
      return entry;
    }
    return null;
  }

  /** Removes an entry. Returns false if it was not queued. */
  remove(caller: string, entry: T): boolean {
    const queue = this.#queues.get(caller);
    const at = queue?.waiting.findIndex((each) => each.one === entry) ?? -1;
    if (queue === undefined || at < 0) return false;
    queue.waiting.splice(at, 1);
    this.#size -= 1;
    if (queue.waiting.length === 0) this.#queues.delete(caller);
    return true;
  }

  #rememberIdleCaller(caller: string, start: number): void {
    this.#idleStarts.delete(caller);
    this.#idleStarts.set(caller, start);
    for (const [oldest, at] of this.#idleStarts) {
      if (at > this.#virtualTime && this.#idleStarts.size <= this.#capacity) break;
      this.#idleStarts.delete(oldest);
    }
  }
}
