/**
 * The timers with which a run waits for parallel branches that it cannot see, because they do I/O
 * outside steps.
 */
import type { ExecutionOptions } from './execution-types.ts';
import { NAMESAKE_WAIT_MS } from './namesakes.ts';

const ITEM_WAIT_MS = 5_000;
const IO_WAIT_MS_MAX = 600_000;

/**
 * - `forEarlierResult`: a stored result waits, because an earlier one belongs to an operation that
 *   has not started yet.
 * - `forNamesake`: a stored result waits, because it could belong to a second operation with the
 *   same name.
 * - `forItem`: the run is not suspended, because an item of `ctx.map` has no open operation.
 * - `forLateOperation`: the run is not suspended, because the last run continued after its
 *   suspension.
 */
type Reason = 'forEarlierResult' | 'forNamesake' | 'forItem' | 'forLateOperation';

export class HoldBackTimers {
  readonly #options: ExecutionOptions;
  readonly #onExpired: () => void;
  /** For each reason: a function that cancels its timer, or null once the timer has expired. */
  readonly #timers = new Map<Reason, (() => void) | null>();

  constructor(options: ExecutionOptions, onExpired: () => void) {
    this.#options = options;
    this.#onExpired = onExpired;
  }

  /** Starts the timer for `reason` if there is none, and returns whether it is still running. */
  isStillWaiting(reason: Reason): boolean {
    const giveUp = (): void => {
      this.#timers.set(reason, null);
      this.#onExpired();
    };
    if (!this.#timers.has(reason)) {
      this.#timers.set(reason, this.#options.pause(this.#waitMs(reason), giveUp));
    }
    return this.#timers.get(reason) !== null;
  }

  /** Lets the wait for `reason` start again, even if it has expired. */
  reset(reason: Reason): void {
    this.#timers.get(reason)?.();
    this.#timers.delete(reason);
  }

  /** Lets the wait for `reason` start again, unless it has expired. */
  extend(reason: Reason): void {
    if (this.#timers.get(reason) != null) this.reset(reason);
  }

  clear(): void {
    for (const cancel of this.#timers.values()) cancel?.();
    this.#timers.clear();
  }

  /** I/O outside steps may take as long as the handler's time limit. */
  #waitMs(reason: Reason): number {
    if (reason === 'forNamesake') return NAMESAKE_WAIT_MS;
    return reason === 'forItem' ? ITEM_WAIT_MS : Math.min(this.#options.timeoutMs, IO_WAIT_MS_MAX);
  }
}
