/** The port that gives a host the time and one alarm. Simulations implement it in virtual time. */
import type { Millis, MonotonicMillis } from '../kernel/index.ts';

/** Time for one host. */
export interface Clock {
  /** Host time in ms since the Unix epoch. It never decreases. */
  now(): Millis;
  monotonic(): MonotonicMillis;
  /**
   * Schedules one call of the `onWake` callback, at or after `at`. A new call replaces the previous
   * alarm, and null cancels it.
   */
  wakeAt(at: Millis | null): void;
  onWake(wake: () => void): void;
}
