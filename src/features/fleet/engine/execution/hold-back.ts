/** The timers with which a run waits for parallel branches that it cannot see, because they do I/O outside steps. */
import type { Pause } from './execution-types.ts';

/**
 * How long a stored result is held back while other branches of the handler may still be in I/O outside steps.
 * - `forEarlierResult`: an earlier result in the log belongs to an operation that the handler has not started yet.
 * - `forNamesake`: a second operation with the same name may still start, and the result could belong to either.
 * - `forItem`: an item of `ctx.map` has no open operation. This delays the suspension of the run instead of a result.
 */
export const HOLD_BACK_MS = { forEarlierResult: 5_000, forNamesake: 1_000, forItem: 5_000 } as const;

type Reason = keyof typeof HOLD_BACK_MS;

export class HoldBackTimers {
  readonly #pause: Pause;
  readonly #onExpired: () => void;
  /** For each reason: a function that cancels its timer, or null once the timer has expired. */
  readonly #timers = new Map<Reason, (() => void) | null>();

  constructor(pause: Pause, onExpired: () => void) {
    this.#pause = pause;
    this.#onExpired = onExpired;
  }

  /** Starts the timer for `reason` if there is none, and returns whether it is still running. */
  isStillWaiting(reason: Reason): boolean {
    const giveUp = (): void => {
      this.#timers.set(reason, null);
      this.#onExpired();
    };
    if (!this.#timers.has(reason)) this.#timers.set(reason, this.#pause(HOLD_BACK_MS[reason], giveUp));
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
}
