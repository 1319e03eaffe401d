/**
 * The armed timers of one host, in a binary heap with lazy deletion. Timers with equal deadlines
 * fire in the order in which they were armed.
 */
import { type Millis, HighChurnMap } from '../kernel/index.ts';

// The heap is compacted when stale entries outnumber armed timers by this much; otherwise a timer
// that is moved with each message would fill the memory.
const STALE_MAX = 1024;

interface Entry {
  readonly at: Millis;
  readonly order: number;
  readonly key: string;
  /**
   * Fired, disarmed or moved. It stays in the heap until it reaches the top or the heap is
   * compacted.
   */
  stale: boolean;
}

/** A timer's name is its actor's name, a NUL character, and the actor's key. */
export function splitTimer(timer: string): readonly [actor: string, key: string] {
  const zero = timer.indexOf('\u0000');
  return [timer.slice(0, zero), timer.slice(zero + 1)];
}

export class Timers {
  readonly #armed = new HighChurnMap<string, Entry>();
  #heap: Entry[] = [];
  #order = 0;

  /** The number of heap entries, including stale ones. */
  get kept(): number {
    return this.#heap.length;
  }

  arm(key: string, at: Millis | null): void {
    const present = this.#armed.get(key);
    if (present?.at === at) return;
    if (present !== undefined) present.stale = true;
    if (at === null) {
      if (present !== undefined) this.#armed.delete(key);
      return;
    }
    const entry = { at, order: (this.#order += 1), key, stale: false };
    this.#armed.set(key, entry);
    this.#heap.push(entry);
    this.#siftUp(this.#heap.length - 1);
    if (this.#heap.length > 2 * this.#armed.size + STALE_MAX) this.#compact();
  }

  /** The earliest deadline, or null. */
  next(): Millis | null {
    this.#dropStale();
    return this.#heap[0]?.at ?? null;
  }

  /** Takes the earliest timer that is due, or null. */
  due(now: Millis): string | null {
    this.#dropStale();
    const first = this.#heap[0];
    if (first === undefined || first.at > now) return null;
    this.#pop();
    this.#armed.delete(first.key);
    return first.key;
  }

  #compact(): void {
    this.#heap = this.#heap.filter(({ stale }) => !stale);
    for (let at = 1; at < this.#heap.length; at++) this.#siftUp(at);
  }

  #dropStale(): void {
    while (this.#heap.length > 0 && this.#heap[0]!.stale) this.#pop();
  }

  #isEarlier(a: number, b: number): boolean {
    const left = this.#heap[a]!;
    const right = this.#heap[b]!;
    return left.at < right.at || (left.at === right.at && left.order < right.order);
  }

  #swap(a: number, b: number): void {
    const entry = this.#heap[a]!;
    this.#heap[a] = this.#heap[b]!;
    this.#heap[b] = entry;
  }

  #siftUp(start: number): void {
    for (let at = start; at > 0;) {
      const parent = (at - 1) >> 1;
      if (!this.#isEarlier(at, parent)) return;
      this.#swap(at, parent);
      at = parent;
    }
  }

  #pop(): void {
    const last = this.#heap.pop()!;
    if (this.#heap.length === 0) return;
    this.#heap[0] = last;
    for (let at = 0; ;) {
      let least = at;
      if (2 * at + 1 < this.#heap.length && this.#isEarlier(2 * at + 1, least)) least = 2 * at + 1;
      if (2 * at + 2 < this.#heap.length && this.#isEarlier(2 * at + 2, least)) least = 2 * at + 2;
      if (least === at) return;
      this.#swap(at, least);
      at = least;
    }
  }
}
