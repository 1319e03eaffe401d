/**
 * A bounded fair queue. Callers are served by the amount of work that they request, not by their number of requests, so a caller
 * that floods the queue only delays itself. An idle caller is remembered only until virtual time has caught up with it.
 * Source: Goyal, Vin and Cheng, Start-time Fair Queueing, 1996.
 */
interface Turn<T> {
  /** The virtual start time of this caller's next entry. The lowest goes first. */
  start: number;
  readonly waiting: { readonly one: T; readonly work: number }[];
}

export class FairLine<T> {
  readonly #most: number;
  readonly #turns = new Map<string, Turn<T>>();
  /** The next start time of callers with an empty queue, while it is ahead of the virtual time `#taken`. */
  readonly #ahead = new Map<string, number>();
  #size = 0;
  #taken = 0;

  constructor(most: number) {
    this.#most = most;
  }

  get size(): number {
    return this.#size;
  }

  /** Enqueues an entry. If that exceeds the bound, evicts and returns the newest entry of the caller with the most entries. */
  add(caller: string, one: T, work: number): T | null {
    let turn = this.#turns.get(caller);
    if (turn === undefined)
      this.#turns.set(caller, (turn = { start: Math.max(this.#taken, this.#ahead.get(caller) ?? 0), waiting: [] }));
    turn.waiting.push({ one, work });
    this.#size += 1;
    if (this.#size <= this.#most) return null;
    const longest = [...this.#turns].reduce((a, b) => (b[1].waiting.length > a[1].waiting.length ? b : a));
    const last = longest[1].waiting.at(-1)!.one;
    this.remove(longest[0], last);
    return last;
  }

  /** The first entry of each caller. */
  heads(): T[] {
    return [...this.#turns.values()].map(({ waiting }) => waiting[0]!.one);
  }

  /**
   * Dequeues the first entry in fair order that `fits` accepts. `shareOf` gives its caller's fraction of all work; by default the
   * shares are equal.
   */
  take(fits: (one: T) => boolean, shareOf: (one: T) => number = () => 1 / this.#turns.size): T | null {
    const order = [...this.#turns].toSorted((a, b) => a[1].start - b[1].start);
    for (const [caller, turn] of order) {
      const { one, work } = turn.waiting[0]!;
      if (!fits(one)) continue;
      // Virtual time advances with every entry, as in WF2Q+. Otherwise new callers could keep overtaking a waiting one.
      const taken = Math.max(this.#taken, turn.start) + work;
      turn.start += work / shareOf(one);
      this.#taken = Math.max(this.#taken, Math.min(taken, Math.max(turn.start, order.at(-1)![1].start)));
      this.remove(caller, one);
      if (turn.waiting.length === 0) this.#remember(caller, turn.start);
      return one;
    }
    return null;
  }

  /** Removes an entry. Returns false if it was not queued. */
  remove(caller: string, one: T): boolean {
    const turn = this.#turns.get(caller);
    const at = turn?.waiting.findIndex((each) => each.one === one) ?? -1;
    if (turn === undefined || at < 0) return false;
    turn.waiting.splice(at, 1);
    this.#size -= 1;
    if (turn.waiting.length === 0) this.#turns.delete(caller);
    return true;
  }

  #remember(caller: string, start: number): void {
    this.#ahead.delete(caller);
    this.#ahead.set(caller, start);
    for (const [oldest, at] of this.#ahead) {
      if (at > this.#taken && this.#ahead.size <= this.#most) break;
      this.#ahead.delete(oldest);
    }
  }
}
