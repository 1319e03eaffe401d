/**
 * A host's simulated clock. *Virtual time* is the simulation's true time, and *host time* is what
 * the clock shows.
 *
 * The `Oscillator` models the machine's clock, which outlives its processes. It has a constant
 * offset, drifts by some parts per million (ppm), and is sometimes set. A clock that is set forward
 * jumps. A clock that is set back is *slewed* instead, so that readings never go backwards: it runs
 * 500 ppm slower until it has lost the difference.
 *
 * `SimClock` is the `Clock` port of one process. Its timer may fire late, but never early.
 */
import type { Millis, MonotonicMillis, Random } from '../../core/kernel/index.ts';
import type { Clock } from '../../core/ports/index.ts';
import type { Scheduled, Timeline } from './timeline.ts';

/**
 * Host time at virtual time 0. It is a realistic date, so that no code can rely on small
 * timestamps.
 */
export const EPOCH: Millis = 1_800_000_000_000;

// The maximum slew rate of a time daemon; correcting one second takes 33 minutes.
const SLEW_PPM = 500;

export class Oscillator {
  readonly #timeline: Timeline;
  readonly #ppm: number;
  /**
   * Host time was `#baseHostTime` at virtual time `#baseVirtualTime`, and has drifted by `#rate`
   * parts per million since.
   */
  #baseHostTime: Millis;
  #baseVirtualTime: Millis = 0;
  /** The current drift: `#ppm`, less `SLEW_PPM` while the clock is slewing. */
  #rate: number;
  /** The virtual time at which slewing ends, or 0 if the clock is not slewing. */
  #slewUntil: Millis = 0;
  readonly #stepListeners = new Set<() => void>();

  /** `offset` is the clock's initial error in milliseconds, and `ppm` its drift. */
  constructor(timeline: Timeline, offset: Millis = 0, ppm = 0) {
    this.#timeline = timeline;
    this.#ppm = ppm;
    this.#rate = ppm;
    this.#baseHostTime = EPOCH + offset;
  }

  now(): Millis {
    const { now } = this.#timeline;
    if (this.#slewUntil !== 0 && now >= this.#slewUntil) {
      this.#rebase(this.#slewUntil);
      this.#slewUntil = 0;
      this.#rate = this.#ppm;
    }
    return Math.floor(this.#hostTimeAt(now));
  }

  /**
   * Returns the virtual time, rounded up, at which this clock will show the given host time if its
   * rate stays the same.
   */
  reaches(host: Millis): Millis {
    // The distance in host time, which is converted to virtual time below.
    const ahead = host - this.now();
    if (ahead <= 0) return this.#timeline.now;
    return this.#timeline.now + Math.ceil((ahead * 1_000_000) / (1_000_000 + this.#rate));
  }

  /** Simulates setting the clock forward by `delta` ms, or back if `delta` is negative. */
  step(delta: Millis): void {
    this.now();
    // `now` was called above for its side effect: it ends a slew that is over.
    this.#rebase(this.#timeline.now);
    if (delta >= 0) {
      this.#baseHostTime += delta;
    } else {
      this.#rate = this.#ppm - SLEW_PPM;
      const from = Math.max(this.#slewUntil, this.#timeline.now);
      this.#slewUntil = from + Math.ceil((-delta * 1_000_000) / SLEW_PPM);
    }
    for (const listener of this.#stepListeners) listener();
  }

  onStep(listener: () => void): void {
    this.#stepListeners.add(listener);
  }

  offStep(listener: () => void): void {
    this.#stepListeners.delete(listener);
  }

  #hostTimeAt(virtual: Millis): number {
    const passed = virtual - this.#baseVirtualTime;
    return this.#baseHostTime + passed + (passed * this.#rate) / 1_000_000;
  }

  #rebase(virtual: Millis): void {
    this.#baseHostTime = this.#hostTimeAt(virtual);
    this.#baseVirtualTime = virtual;
  }
}

export interface SimClockOptions {
  readonly timeline: Timeline;
  readonly random: Random;
  /** The machine's clock. Default: one without drift. */
  readonly oscillator?: Oscillator;
  /** The initial error of the default oscillator, in milliseconds. */
  readonly offset?: Millis;
  /** The longest time by which a timer fires late. */
  readonly wakeDelayMax?: () => Millis;
}

export class SimClock implements Clock {
  readonly #timeline: Timeline;
  readonly #random: Random;
  readonly #oscillator: Oscillator;
  readonly #wakeDelayMax: () => Millis;
  readonly #startedAt: Millis;
  readonly #onClockStep = (): void => {
    if (this.#wakeTime !== null) this.wakeAt(this.#wakeTime);
  };
  readonly #fire = (): void => {
    const at = this.#wakeTime!;
    // The clock was slowed in the meantime, so the timer is not due yet.
    if (this.#oscillator.now() < at) return this.wakeAt(at);
    this.#armed = null;
    this.#wakeTime = null;
    this.#oscillator.offStep(this.#onClockStep);
    this.#wake();
  };
  #wake: () => void = () => {};
  #wakeTime: Millis | null = null;
  #armed: Scheduled | null = null;

  constructor(options: SimClockOptions) {
    this.#timeline = options.timeline;
    this.#random = options.random;
    this.#oscillator = options.oscillator ?? new Oscillator(options.timeline, options.offset);
    this.#wakeDelayMax = options.wakeDelayMax ?? (() => 0);
    this.#startedAt = options.timeline.now;
  }

  now(): Millis {
    return this.#oscillator.now();
  }

  monotonic(): MonotonicMillis {
    return this.#timeline.now - this.#startedAt;
  }

  wakeAt(at: Millis | null): void {
    this.#armed?.cancel();
    this.#armed = null;
    // Listens for clock changes only while a timer is set, because a change moves the timer's
    // virtual time.
    if ((at === null) !== (this.#wakeTime === null)) {
      if (at === null) this.#oscillator.offStep(this.#onClockStep);
      else this.#oscillator.onStep(this.#onClockStep);
    }
    this.#wakeTime = at;
    if (at === null) return;
    const late = this.#random.below(this.#wakeDelayMax() + 1);
    this.#armed = this.#timeline.at(this.#oscillator.reaches(at) + late, this.#fire);
  }

  onWake(wake: () => void): void {
    this.#wake = wake;
  }
}
