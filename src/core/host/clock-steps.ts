/**
 * Detects that the wall clock was stepped instead of slewed, by comparing it with the monotonic
 * clock. Deadlines are not moved.
 */
import type { Millis, MonotonicMillis } from '../kernel/index.ts';

const STEERED_PPM = 500; // the fastest rate at which a time daemon slews the clock
const DRIFT_PPM = 100; // the additional drift of an ordinary oscillator
const ROUNDING: Millis = 2; // both clocks are read in whole milliseconds, one after the other

export class ClockSteps {
  #now: Millis | null = null;
  #monotonic = 0;

  /** The size of the step since the last call, or 0 if slewing explains the difference. */
  measure(now: Millis, monotonic: MonotonicMillis): Millis {
    const passed = monotonic - this.#monotonic;
    const by = this.#now === null ? 0 : Math.round(now - this.#now - passed);
    this.#now = now;
    this.#monotonic = monotonic;
    return Math.abs(by) > ROUNDING + (passed * (STEERED_PPM + DRIFT_PPM)) / 1_000_000 ? by : 0;
  }
}
