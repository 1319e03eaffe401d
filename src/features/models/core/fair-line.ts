/**
 * A bounded line in which callers take turns by the work that they ask for, not by how many requests they send: whoever floods it waits
 * behind himself. Keeps nothing of a caller who has nothing waiting.
 * Source: Goyal, Vin and Cheng, Start-time Fair Queueing, 1996.
 */
interface Turn<T> {
  /** Work that was taken before it is this caller's turn. */
  start: number;
  readonly waiting: { readonly one: T; readonly work: number }[];
}

export class FairLine<T> {
  readonly #most: number;
  readonly #turns = new Map<string, Turn<T>>();
  #size = 0;
  #taken = 0;

  constructor(most: number) {
    this.#most = most;
  }

  get size(): number {
    return this.#size;
  }

  /** Gives back who has to go because the line is full: the last one of whoever has most in it. */
  add(caller: string, one: T, work: number): T | null {
    let turn = this.#turns.get(caller);
    if (turn === undefined) this.#turns.set(caller, (turn = { start: this.#taken, waiting: [] }));
    turn.waiting.push({ one, work });
    this.#size += 1;
    if (this.#size <= this.#most) return null;
    const longest = [...this.#turns].reduce((a, b) => (b[1].waiting.length > a[1].waiting.length ? b : a));
    const last = longest[1].waiting.at(-1)!.one;
    this.remove(longest[0], last);
    return last;
  }

  /** The first, in the order of turns, whom `fits` lets go. */
  take(fits: (one: T) => boolean): T | null {
    for (const [caller, turn] of [...this.#turns].toSorted((a, b) => a[1].start - b[1].start)) {
      const { one, work } = turn.waiting[0]!;
      if (!fits(one)) continue;
      this.#taken = Math.max(this.#taken, turn.start);
      turn.start += work;
      this.remove(caller, one);
      return one;
    }
    return null;
  }

  /** False: it did not wait. */
  remove(caller: string, one: T): boolean {
    const turn = this.#turns.get(caller);
    const at = turn?.waiting.findIndex((each) => each.one === one) ?? -1;
    if (turn === undefined || at < 0) return false;
    turn.waiting.splice(at, 1);
    this.#size -= 1;
    if (turn.waiting.length === 0) this.#turns.delete(caller);
    return true;
  }
}
