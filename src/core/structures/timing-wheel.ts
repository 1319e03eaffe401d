/**
 * A hierarchical timing wheel (Varghese and Lauck, Hashed and Hierarchical Timing Wheels, 1987) for hundreds of thousands of
 * timers, which are identified by dense integers. Arming and cancelling are O(1), and idle time is skipped. It has no clock: the
 * caller passes the time to `advance` and sets one real timer for `nextAt`.
 *
 * There are five wheels of 256 slots, and a tick is 1 ms. A timer is stored in the wheel for the highest byte in which its due
 * time differs from the current tick, and cascades to a lower wheel when that byte matches. Timers due in the same tick therefore
 * share a slot and fire in the order in which they were armed. No timer fires early.
 */
import { assert } from '../kernel/index.ts';

const LEVELS = 5; // covers 2^40 ms, or 34 years, from the origin
const SLOTS = 256;
const TICKS_MAX = 1099511627776;
const TWO_32 = 4294967296;
const NONE = -1;
const FIRING = LEVELS * SLOTS; // the index of an extra list, for the timers that are being fired

export class TimingWheel {
  readonly #origin: number;
  readonly #at: Float64Array; // each timer's due time, in ms since the origin
  readonly #next: Int32Array;
  readonly #previous: Int32Array;
  readonly #list: Int16Array; // the list that each timer is in, or NONE if it is not armed
  readonly #first: Int32Array = new Int32Array(FIRING + 1).fill(NONE);
  readonly #last: Int32Array = new Int32Array(FIRING + 1).fill(NONE);
  readonly #occupied: Int32Array = new Int32Array(((FIRING + 1) >> 5) + 1); // one bit for each non-empty list
  #current = 0; // all earlier ticks have been fired
  #armed = 0;

  /** Creates a wheel for the timers 0 to `timers - 1`. No timer can be due before `origin`. */
  constructor(timers: number, origin: number) {
    this.#origin = origin;
    this.#at = new Float64Array(timers);
    this.#next = new Int32Array(timers);
    this.#previous = new Int32Array(timers);
    this.#list = new Int16Array(timers).fill(NONE);
  }

  get armed(): number {
    return this.#armed;
  }

  /**
   * Arms or re-arms a timer. One that is already due fires on the next tick, so a timer that re-arms itself cannot keep `advance`
   * on the same tick.
   */
  arm(timer: number, at: number): void {
    if (!(timer >= 0 && timer < this.#at.length)) assert(false, `timer ${timer} of ${this.#at.length}`);
    const tick = Math.max(this.#current, Math.ceil(at - this.#origin));
    if (!(tick < TICKS_MAX)) assert(false, `a timer at ${at} is more than 34 years away`);
    this.cancel(timer);
    this.#at[timer] = tick;
    this.#armed += 1;
    this.#append(timer, this.#listFor(tick));
  }

  cancel(timer: number): boolean {
    if (this.#list[timer] === NONE) return false;
    this.#unlink(timer);
    this.#armed -= 1;
    return true;
  }

  /**
   * When to call `advance` next, or null if no timer is armed. This is never later than the earliest timer. It is exact for
   * timers in the lowest wheel, and may cause an extra wake-up for later ones.
   */
  nextAt(): number | null {
    const tick = this.#earliest();
    return tick === NONE ? null : this.#origin + tick;
  }

  /** Fires all timers that are due at `now`, ordered by due time and then by arming order. `fire` may arm and cancel timers. */
  advance(now: number, fire: (timer: number, at: number) => void): void {
    const until = Math.floor(now - this.#origin);
    for (let tick = this.#earliest(); tick !== NONE && tick <= until; tick = this.#earliest()) {
      this.#moveTo(tick);
      const slot = tick % SLOTS;
      if (!this.#isOccupied(slot)) continue; // timers only cascaded, and none is due at this tick
      for (let timer = this.#first[slot]!; timer !== NONE; timer = this.#first[slot]!) {
        this.#unlink(timer);
        this.#append(timer, FIRING);
      }
      this.#moveTo(tick + 1);
      for (let timer = this.#first[FIRING]!; timer !== NONE; timer = this.#first[FIRING]!) {
        this.#unlink(timer);
        this.#armed -= 1;
        fire(timer, this.#origin + tick);
      }
    }
    if (until >= this.#current) this.#moveTo(until + 1);
  }

  /** The first tick of the next occupied slot, or NONE. Lower wheels are due before higher ones. */
  #earliest(): number {
    for (let level = 0; level < LEVELS; level++) {
      const slot = this.#firstOccupied(level, slotIndex(this.#current, level));
      if (slot === NONE) continue;
      const width = ticksPerSlot(level);
      return Math.max(this.#current, Math.floor(this.#current / (width * SLOTS)) * width * SLOTS + slot * width);
    }
    return NONE;
  }

  #firstOccupied(level: number, from: number): number {
    for (let word = from >> 5; word < SLOTS / 32; word++) {
      let bits = this.#occupied[level * (SLOTS / 32) + word]!;
      if (word === from >> 5) bits &= -1 << (from & 31);
      if (bits !== 0) return word * 32 + 31 - Math.clz32(bits & -bits);
    }
    return NONE;
  }

  /**
   * Sets the current tick and cascades the timers of the slots that it enters, highest wheel first. All skipped slots must be
   * empty.
   */
  #moveTo(tick: number): void {
    this.#current = tick;
    for (let level = LEVELS - 1; level > 0; level--) {
      const list = level * SLOTS + slotIndex(tick, level);
      for (let timer = this.#first[list]!; timer !== NONE; timer = this.#first[list]!) {
        this.#unlink(timer);
        this.#append(timer, this.#listFor(this.#at[timer]!));
      }
    }
  }

  #listFor(tick: number): number {
    const isFar = Math.floor(tick / TWO_32) !== Math.floor(this.#current / TWO_32);
    const differing = (tick ^ this.#current) >>> 0;
    const level = isFar ? LEVELS - 1 : differing === 0 ? 0 : (31 - Math.clz32(differing)) >> 3;
    return level * SLOTS + slotIndex(tick, level);
  }

  #append(timer: number, list: number): void {
    const last = this.#last[list]!;
    this.#previous[timer] = last;
    this.#next[timer] = NONE;
    if (last === NONE) {
      this.#first[list] = timer;
      this.#occupied[list >> 5]! |= 1 << (list & 31);
    } else {
      this.#next[last] = timer;
    }
    this.#last[list] = timer;
    this.#list[timer] = list;
  }

  #unlink(timer: number): void {
    const list = this.#list[timer]!;
    const next = this.#next[timer]!;
    const previous = this.#previous[timer]!;
    if (previous === NONE) this.#first[list] = next;
    else this.#next[previous] = next;
    if (next === NONE) this.#last[list] = previous;
    else this.#previous[next] = previous;
    if (this.#first[list] === NONE) this.#occupied[list >> 5]! &= ~(1 << (list & 31));
    this.#list[timer] = NONE;
  }

  #isOccupied(list: number): boolean {
    return this.#first[list] !== NONE;
  }
}

function ticksPerSlot(level: number): number {
  return level < 4 ? (1 << (8 * level)) >>> 0 : TWO_32;
}

function slotIndex(tick: number, level: number): number {
  return level < 4 ? (tick >>> (8 * level)) & 255 : Math.floor(tick / TWO_32) & 255;
}
