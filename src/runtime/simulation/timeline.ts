/**
 * The event queue for virtual time. Events are kept in one-millisecond FIFO buckets, so they run in
 * order of time and then of insertion, without a comparator that could break ties wrongly.
 *
 * The near future is a ring of 8,192 buckets, with a bitmap for finding the next non-empty one.
 * Buckets further ahead wait in `#later`. Each moves into the ring as soon as its time is within
 * range, before newer events can be added, which keeps the order.
 *
 * An event is a *slot*: an index into parallel arrays. Slots are reused through a free list, so
 * posting an event allocates nothing. A bucket is a linked list of slots.
 */
import { assert, type Millis } from '../../core/kernel/index.ts';

/** A scheduled event that can still be cancelled. */
export interface Scheduled {
  cancel(): void;
}

type Callback = (argument: never) => void;

interface OverflowBucket {
  head: number;
  tail: number;
}

// About eight seconds, which covers a fleet's heartbeats, retries and leases.
const RING_SIZE = 8192;
const MASK = RING_SIZE - 1;
const INITIAL_SLOTS = 256;

export class Timeline {
  #now: Millis = 0;
  #pending = 0;
  /**
   * The first and last slot of each bucket in the ring. A head of -1 means that the bucket is
   * empty.
   */
  readonly #heads = new Int32Array(RING_SIZE).fill(-1);
  readonly #tails = new Int32Array(RING_SIZE);
  /** One bit for each non-empty bucket. */
  readonly #nonEmptyBuckets = new Int32Array(RING_SIZE / 32);
  /** For each slot, the next slot in its bucket or in the free list, or -1 at the end. */
  #next = new Int32Array(INITIAL_SLOTS);
  /**
   * Each slot's generation, incremented when it is freed, so that a late `cancel` cannot affect the
   * slot's next event.
   */
  #generations = new Int32Array(INITIAL_SLOTS);
  readonly #callbacks: (Callback | null)[] = [];
  readonly #arguments: unknown[] = [];
  #slots = 0;
  #firstFreeSlot = -1;
  readonly #later = new Map<Millis, OverflowBucket>();
  /** A binary heap of the times in `#later`. They are distinct, so ties cannot occur. */
  readonly #laterTimes: Millis[] = [];

  get now(): Millis {
    return this.#now;
  }

  /** The number of events still to run. */
  get pending(): number {
    return this.#pending;
  }

  at(time: Millis, run: () => void): Scheduled {
    const slot = this.#post(time, run, undefined);
    return new Handle(this, slot, this.#generations[slot]!);
  }

  after(delay: Millis, run: () => void): Scheduled {
    return this.at(this.#now + delay, run);
  }

  /** Schedules an event that cannot be cancelled, which saves a closure and a handle. */
  post<T>(time: Millis, run: (argument: T) => void, argument: T): void {
    this.#post(time, run, argument);
  }

  /** Cancels an event. Only for use by `Handle`. */
  callOff(slot: number, generation: number): void {
    if (this.#generations[slot] !== generation || this.#callbacks[slot] === null) return;
    this.#callbacks[slot] = null;
    this.#arguments[slot] = undefined;
    this.#pending -= 1;
  }

  /** Runs the next event unless it is due after `until`. Returns whether one ran. */
  step(until: Millis): boolean {
    for (;;) {
      const time = this.#nextTime();
      if (time < 0 || time > until) return false;
      if (time > this.#now) this.#advanceTo(time);
      const bucket = time & MASK;
      const slot = this.#heads[bucket]!;
      const next = this.#next[slot]!;
      this.#heads[bucket] = next;
      if (next < 0) this.#nonEmptyBuckets[bucket >> 5]! &= ~(1 << (bucket & 31));
      const run = this.#callbacks[slot]!;
      const argument = this.#arguments[slot] as never;
      this.#arguments[slot] = undefined;
      this.#callbacks[slot] = null;
      this.#generations[slot]! += 1;
      this.#next[slot] = this.#firstFreeSlot;
      this.#firstFreeSlot = slot;
      // The event was cancelled.
      if (run === null) continue;
      this.#pending -= 1;
      run(argument);
      return true;
    }
  }

  /** Advances the clock to `time`. No event may be due before it. */
  idleUntil(time: Millis): void {
    const next = this.#nextTime();
    assert(next < 0 || next >= time, `events lie before ${time} ms`);
    if (time > this.#now) this.#advanceTo(time);
  }

  #post(time: Millis, run: Callback, argument: unknown): number {
    if (!Number.isSafeInteger(time) || time < this.#now) {
      assert(false, `an event cannot happen at ${time} ms, it is ${this.#now} ms`);
    }
    let slot = this.#firstFreeSlot;
    if (slot >= 0) {
      this.#firstFreeSlot = this.#next[slot]!;
    } else {
      slot = this.#slots;
      this.#slots += 1;
      if (slot === this.#next.length) this.#grow();
    }
    this.#callbacks[slot] = run;
    this.#arguments[slot] = argument;
    this.#next[slot] = -1;
    this.#pending += 1;
    if (time - this.#now < RING_SIZE) {
      this.#link(time, slot, slot);
    } else {
      const later = this.#later.get(time);
      if (later === undefined) {
        this.#later.set(time, { head: slot, tail: slot });
        this.#pushTime(time);
      } else {
        this.#next[later.tail] = slot;
        later.tail = slot;
      }
    }
    return slot;
  }

  /** Appends the list of slots from `head` to `tail` to the ring's bucket for `time`. */
  #link(time: Millis, head: number, tail: number): void {
    const bucket = time & MASK;
    if (this.#heads[bucket]! < 0) {
      this.#heads[bucket] = head;
      this.#nonEmptyBuckets[bucket >> 5]! |= 1 << (bucket & 31);
    } else {
      this.#next[this.#tails[bucket]!] = head;
    }
    this.#tails[bucket] = tail;
  }

  /**
   * Returns the time of the next event, or -1. It scans the bitmap 32 buckets at a time, starting
   * at the current time. `word & -word` isolates the lowest set bit.
   */
  #nextTime(): Millis {
    const start = this.#now & MASK;
    const first = start >> 5;
    let word = this.#nonEmptyBuckets[first]! & (-1 << (start & 31));
    for (let step = 0; step <= RING_SIZE / 32; step++) {
      if (word !== 0) {
        const bucket =
          (((first + step) & (RING_SIZE / 32 - 1)) << 5) | (31 - Math.clz32(word & -word));
        return this.#now + ((bucket - start) & MASK);
      }
      word = this.#nonEmptyBuckets[(first + step + 1) & (RING_SIZE / 32 - 1)]!;
    }
    return this.#laterTimes[0] ?? -1;
  }

  /** Advances the clock, and moves events that are now within range from the heap into the ring. */
  #advanceTo(time: Millis): void {
    this.#now = time;
    const heap = this.#laterTimes;
    while (heap.length > 0 && heap[0]! - time < RING_SIZE) {
      const at = heap[0]!;
      const { head, tail } = this.#later.get(at)!;
      this.#later.delete(at);
      this.#popTime();
      this.#link(at, head, tail);
    }
  }

  #grow(): void {
    const next = new Int32Array(this.#next.length * 2);
    const generations = new Int32Array(next.length);
    next.set(this.#next);
    generations.set(this.#generations);
    this.#next = next;
    this.#generations = generations;
  }

  #pushTime(time: Millis): void {
    const heap = this.#laterTimes;
    let at = heap.push(time) - 1;
    while (at > 0) {
      const up = (at - 1) >> 1;
      if (heap[up]! <= time) break;
      heap[at] = heap[up]!;
      at = up;
    }
    heap[at] = time;
  }

  #popTime(): void {
    const heap = this.#laterTimes;
    const last = heap.pop()!;
    if (heap.length === 0) return;
    let at = 0;
    for (;;) {
      let down = at * 2 + 1;
      if (down >= heap.length) break;
      if (down + 1 < heap.length && heap[down + 1]! < heap[down]!) down += 1;
      if (heap[down]! >= last) break;
      heap[at] = heap[down]!;
      at = down;
    }
    heap[at] = last;
  }
}

class Handle implements Scheduled {
  readonly #timeline: Timeline;
  readonly #slot: number;
  readonly #generation: number;

  constructor(timeline: Timeline, slot: number, generation: number) {
    this.#timeline = timeline;
    this.#slot = slot;
    this.#generation = generation;
  }

  cancel(): void {
    this.#timeline.callOff(this.#slot, this.#generation);
  }
}
