/**
 * Sheds load when far more messages arrive than usual. The least urgent are rejected first, before
 * their signatures are checked, so that control messages and replies get through. Senders of
 * durable messages retry. The usual rate is learned again after a restart.
 */
import type { Millis, Priority } from '../kernel/index.ts';

export interface FloodRules {
  /** The multiple of the usual rate that counts as a flood. */
  readonly times: number;
  /** Messages per second that never count as a flood. */
  readonly messagesMin: number;
}

// Above the rate at which 30,000 agents join.
export const FLOOD: FloodRules = { times: 10, messagesMin: 20_000 };

const WINDOW_MS = 1_000;
const AVERAGING_WINDOWS = 60; // the usual rate adapts within about a minute
/**
 * For each priority from 0 (control) to 3 (bulk), the multiple of `#bound` that is accepted in one
 * window. `#bound` is the number of messages per second above which a flood begins.
 */
const BOUND_FACTOR_BY_PRIORITY: readonly [number, number, number, number] = [Infinity, 4, 2, 1];

export class FloodGuard {
  readonly #rules: FloodRules;
  #window = 0;
  #count = 0;
  #usualRate = 0;
  #bound: number;

  constructor(rules: FloodRules) {
    this.#rules = rules;
    this.#bound = rules.messagesMin;
  }

  /** Counts a message. Returns false if it has to be rejected. */
  admit(priority: Priority, now: Millis): boolean {
    const window = Math.floor(now / WINDOW_MS);
    if (window !== this.#window) this.#advanceWindow(window);
    this.#count += 1;
    return this.#count <= this.#bound * BOUND_FACTOR_BY_PRIORITY[priority];
  }

  #advanceWindow(window: number): void {
    const emptyWindows = Math.min(AVERAGING_WINDOWS, window - this.#window - 1);
    // Rejected messages do not count, so that a flood does not become the usual rate.
    this.#usualRate += (Math.min(this.#count, this.#bound) - this.#usualRate) / AVERAGING_WINDOWS;
    this.#usualRate *= 1 - emptyWindows / AVERAGING_WINDOWS;
    this.#bound = Math.max(this.#rules.messagesMin, this.#rules.times * this.#usualRate);
    this.#window = window;
    this.#count = 0;
  }
}
