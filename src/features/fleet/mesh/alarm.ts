/**
 * The clock and the timer with which the mesh commits coordinated actions at a target time,
 * accurate to a fraction of a millisecond.
 */
import { TIMER_MS_MAX } from '../../../core/kernel/index.ts';

/** Returns fractional milliseconds since the epoch. It is monotonic. */
export type MeshClock = () => number;

/**
 * Node's timers fire up to a millisecond early or late, so for this last stretch the alarm polls
 * with `setImmediate`.
 */
const POLL_MS = 2;

/** `Date.now()` has a resolution of a millisecond, so a smaller difference from it is noise. */
const SKEW_MS_MIN = 2;

/**
 * A high-resolution wall clock. It follows the system clock when that steps forward, and continues
 * at the monotonic rate when it steps back.
 */
export function systemClock(): MeshClock {
  let offset = performance.timeOrigin;
  offset += wallSkew(() => performance.now() + offset);
  return () => {
    // Read first, so that a pause between the two readings cannot move the clock ahead.
    const wall = Date.now();
    const reading = performance.now();
    if (wall - reading > offset + SKEW_MS_MIN) offset = wall - reading;
    return reading + offset;
  };
}

/** How far the system's wall clock is ahead of `clock`, in milliseconds. */
export function wallSkew(clock: MeshClock): number {
  const before = clock();
  const wall = Date.now();
  const after = clock();
  return wall > after + SKEW_MS_MIN
    ? wall - after
    : wall < before - SKEW_MS_MIN
      ? wall - before
      : 0;
}

/**
 * A timer with at most one pending wake-up. It never fires early, and never synchronously during
 * `set`.
 */
export class Alarm {
  readonly #clock: MeshClock;
  readonly #onWake: () => void;
  readonly #pollMs: number;
  #at: number | null = null;
  #cancel: () => void = () => {};

  constructor(clock: MeshClock, onWake: () => void, precision: 'exact' | 'coarse') {
    this.#clock = clock;
    this.#onWake = onWake;
    this.#pollMs = precision === 'exact' ? POLL_MS : 0;
  }

  set(at: number | null): void {
    if (at === this.#at) return;
    this.#cancel();
    this.#at = at;
    if (at !== null) this.#arm(at);
  }

  #arm(at: number): void {
    const check = (): void => {
      if (this.#clock() < at) return this.#arm(at);
      this.#at = null;
      this.#onWake();
    };
    const sleepMs = at - this.#clock() - this.#pollMs;
    if (sleepMs > 0) {
      // The timer re-arms instead of firing directly, so that after a stall, input that has arrived
      // on sockets is read first.
      const timer = setTimeout(() => this.#arm(at), Math.min(sleepMs, TIMER_MS_MAX));
      this.#cancel = () => clearTimeout(timer);
    } else {
      const immediate = setImmediate(check);
      this.#cancel = () => clearImmediate(immediate);
    }
  }
}
