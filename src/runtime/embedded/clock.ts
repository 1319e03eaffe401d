/**
 * Host time, derived from the machine's clocks. It follows the wall clock forward, including after
 * a suspension, and continues at the monotonic rate if the wall clock is set back, so deadlines
 * neither fire early nor stall. Timers re-check the time when they fire, because Node's timers can
 * be a millisecond early and do not advance while the machine is suspended.
 */
import type { Millis, MonotonicMillis } from '../../core/kernel/index.ts';
import type { Clock } from '../../core/ports/index.ts';

// The longest single timer, so a deadline that passes during a suspension is at most this late.
const DELAY_MS_MAX = 5000;

export interface ClockOptions {
  /**
   * Lower bound on host time. Set it to the time of the last commit, so that time does not go back
   * across a restart.
   */
  readonly floor?: Millis;
  /** The machine's clocks; replaced in tests. */
  readonly wall?: () => number;
  readonly monotonic?: () => number;
}

export function embeddedClock(options: ClockOptions = {}): Clock {
  const wall = options.wall ?? Date.now;
  const monotonic = options.monotonic ?? ((): number => performance.now());
  // Host time minus monotonic time; never decreases.
  let offset = (options.floor ?? 0) - monotonic();
  const now = (): Millis => {
    // Read first, or a pause between the two readings would advance host time permanently.
    const wallTime = wall();
    const reading = monotonic();
    offset = Math.max(offset, wallTime - reading);
    return Math.floor(reading + offset);
  };
  let wake = noop;
  let disarm = noop;
  return {
    now,
    monotonic: (): MonotonicMillis => monotonic(),
    wakeAt(at) {
      disarm();
      disarm = at === null ? noop : callAt(now, at, () => wake());
    },
    onWake(listener) {
      wake = listener;
    },
  };
}

function noop(): void {}

/**
 * Calls `wake` once, asynchronously and never before `at`. Returns a function that cancels the
 * call.
 */
export function callAt(now: () => Millis, at: Millis, wake: () => void): () => void {
  let timer: NodeJS.Timeout;
  const arm = (): void => {
    timer = setTimeout(check, Math.min(Math.max(0, at - now()), DELAY_MS_MAX));
  };
  const check = (): void => {
    if (now() < at) arm();
    else wake();
  };
  arm();
  return () => clearTimeout(timer);
}
