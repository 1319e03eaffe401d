/**
 * A clock and timers that stand still while the machine sleeps, for the time limits of programs.
 * Node's own clock and timers count a sleep on macOS. This clock is read twice a second, and takes
 * a much longer gap between two readings for a sleep.
 */
const TICK_MS = 500;
/**
 * Far above the delay of a timer on a busy machine. Mistaking such a delay for a sleep only
 * lengthens a limit.
 */
const SLEEP_MS_MIN = 2000;
const TIMER_MS_MAX = 2 ** 31 - 1;

/** Measures the sleeps between the readings of a clock, which must be read every tick. */
export class SleepDetector {
  #last: number;

  constructor(now: number) {
    this.#last = now;
  }

  /** Returns how long the machine slept since the last reading, or 0. */
  read(now: number): number {
    const gap = now - this.#last;
    this.#last = now;
    return gap < SLEEP_MS_MIN ? 0 : gap - TICK_MS;
  }

  /** Calls `read` on every tick, without keeping the process alive. */
  static everyTick(read: () => void): NodeJS.Timeout {
    return setInterval(read, TICK_MS).unref();
  }
}

let detector: SleepDetector | undefined;
let sleptMs = 0;
let suspendedAt: number | null = null;

/** Milliseconds on a monotonic clock that leaves out sleep. */
export function awakeNow(): number {
  const now = performance.now();
  if (detector === undefined) {
    detector = new SleepDetector(now);
    SleepDetector.everyTick(awakeNow);
  }
  sleptMs += detector.read(now);
  if (suspendedAt !== null) sleptMs = now - suspendedAt;
  return now - sleptMs;
}

/** Stops this process's clock as a sleep would, or lets it continue. */
export function suspendAwakeClock(isSuspended: boolean): void {
  const now = awakeNow();
  suspendedAt = isSuspended ? now : null;
}

/**
 * Calls `onTimeout` once the machine has been awake for `ms`. Returns a function that cancels the
 * call.
 */
export function afterAwake(
  ms: number,
  onTimeout: () => void,
  { ref = true }: { readonly ref?: boolean } = {},
): () => void {
  const due = awakeNow() + ms;
  let timer: NodeJS.Timeout;
  const wait = (leftMs: number): void => {
    timer = setTimeout(check, Math.min(Math.max(1, Math.ceil(leftMs)), TIMER_MS_MAX));
    if (!ref) timer.unref();
  };
  const check = (): void => {
    const leftMs = due - awakeNow();
    if (leftMs > 0) wait(suspendedAt === null ? leftMs : Math.max(leftMs, TICK_MS));
    else onTimeout();
  };
  wait(ms);
  return () => clearTimeout(timer);
}

/** Like `AbortSignal.timeout`, for the time that the machine is awake. */
export function awakeTimeout(ms: number): AbortSignal {
  const timeout = new AbortController();
  afterAwake(
    ms,
    () => timeout.abort(new DOMException('the time limit was reached', 'TimeoutError')),
    { ref: false },
  );
  return timeout.signal;
}
