/** The clock of a mesh, and a timer that is accurate to a fraction of a millisecond. */
import { TIMER_MS_MAX } from '../../../core/kernel/index.ts';

/** Milliseconds with a fraction. It never goes back. */
export type MeshClock = () => number;

/** Node's timers are up to a millisecond early or late, so the last stretch polls between the turns of the event loop. */
const POLL_MS = 2;

/** `Date.now()` has no fraction, so a smaller difference from it means nothing. */
const SKEW_MS_MIN = 2;

/** The wall clock, with a fraction. It follows a step forward, and goes on at the monotonic rate after a step back. */
export function systemClock(): MeshClock {
  let offset = performance.timeOrigin;
  offset += wallSkew(() => performance.now() + offset);
  return () => {
    const wall = Date.now(); // first, so that a pause between the two readings cannot move the clock ahead
    const reading = performance.now();
    if (wall - reading > offset + SKEW_MS_MIN) offset = wall - reading;
    return reading + offset;
  };
}

/** How far the wall clock is ahead of this one. */
export function wallSkew(clock: MeshClock): number {
  const [before, wall, after] = [clock(), Date.now(), clock()];
  return wall > after + SKEW_MS_MIN ? wall - after : wall < before - SKEW_MS_MIN ? wall - before : 0;
}

/** One pending wake-up. It never fires before its time, and never during `set`. */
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
      // Never straight from a timer: after a stall, what has arrived on sockets is read first.
      const timer = setTimeout(() => this.#arm(at), Math.min(sleepMs, TIMER_MS_MAX));
      this.#cancel = () => clearTimeout(timer);
    } else {
      const immediate = setImmediate(check);
      this.#cancel = () => clearImmediate(immediate);
    }
  }
}
