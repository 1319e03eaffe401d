/**
 * A flood: more than ten times the messages that usually come in a second. What is least urgent is turned away first, before anybody
 * spends a signature check on it, so that control and replies get through; a sender that keeps its messages sends them again.
 * Soft: after a restart it learns anew.
 */
import type { Millis, Priority } from '../kernel/index.ts';

export interface FloodRules {
  /** Times the usual rate. */
  readonly times: number;
  /** A second; below it nothing is a flood, whatever is usual. */
  readonly messagesMin: number;
}

export const FLOOD: FloodRules = { times: 10, messagesMin: 20_000 }; // a host takes ten times that; 30,000 agents that greet at once are none

const WINDOW_MS = 1_000;
const LEARNING = 60; // what is usual follows within about a minute
/** How many times the bound each lane may go; control always passes. */
const SHARE: readonly [number, number, number, number] = [Infinity, 4, 2, 1];

export class FloodGuard {
  readonly #rules: FloodRules;
  #window = 0;
  #count = 0;
  #usual = 0;
  #bound: number;

  constructor(rules: FloodRules) {
    this.#rules = rules;
    this.#bound = rules.messagesMin;
  }

  /** Counts it; false: turn it away. */
  admit(priority: Priority, now: Millis): boolean {
    const window = Math.floor(now / WINDOW_MS);
    if (window !== this.#window) this.#turn(window);
    this.#count += 1;
    return this.#count <= this.#bound * SHARE[priority];
  }

  #turn(window: number): void {
    const quiet = Math.min(LEARNING, window - this.#window - 1);
    // A flood must not become usual: it teaches no more than what is allowed.
    this.#usual += (Math.min(this.#count, this.#bound) - this.#usual) / LEARNING;
    this.#usual *= 1 - quiet / LEARNING;
    this.#bound = Math.max(this.#rules.messagesMin, this.#rules.times * this.#usual);
    this.#window = window;
    this.#count = 0;
  }
}
