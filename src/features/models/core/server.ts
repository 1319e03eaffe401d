/**
 * One model server as seen from outside: what is probably in its cache, how much it still has to read before the next request's turn,
 * how fast it reads, whether it answers. All of it is learned from requests; times are handed in.
 */
import type { inference } from '../contracts/index.ts';
import { type BreakerState, CircuitBreaker } from '../../../core/structures/index.ts';
import { KvBudget } from './kv-budget.ts';
import { PrefixIndex } from './prefix-index.ts';

const BREAKER_RULES = {
  windowMs: 30_000,
  buckets: 30,
  failuresMax: null,
  // By share alone: some answer 500 to what is wrong with one request, and one caller must not close them for all.
  failurePermilleMax: 500,
  volumeMin: 10,
  consecutiveMax: null,
  openMs: 2_000, // a server that was started again needs much longer, and asking is cheap
  openMsMax: 15_000,
  probes: 1,
  probeMs: 10_000,
} as const;
export const SILENCES_MAX = 3;
const BLOCK_MS = 1; // until something was measured: faster than any is, so that each is tried
const MEMORY = 0.95; // of what was measured, at each new measure: some 20 requests count

export interface Reading {
  readonly at: number;
  readonly work: number;
  readonly dueAt: number;
  isAwaited: boolean;
}

export class Server {
  readonly cache: PrefixIndex;
  readonly kv: KvBudget = new KvBudget();
  readonly breaker: CircuitBreaker = new CircuitBreaker(BREAKER_RULES);
  /** What it says it has; null = it never said. */
  models: ReadonlySet<string> | null = null;
  /** How often it was asked how it is and said nothing, since it last did. */
  silences: number = SILENCES_MAX - 1; // of a new one: it counts as there once it answered
  /** Requests that it has and did not finish. */
  running = 0;
  /** It asked to be left alone until then. */
  restsUntil = 0;
  /** When it will have read all prompts that it was sent, as far as known. */
  #freeAt = 0;
  /** How much later that became than was thought when they were sent, all in all. */
  #laterMs = 0;
  /** Streams without a first word. */
  #awaited = 0;
  #begunAt = 0;
  #measuredMs = 0;
  #measuredWork = 0;

  constructor(cacheBlocks: number) {
    this.cache = new PrefixIndex(cacheBlocks);
  }

  /** For one block that is not cached. */
  get blockMs(): number {
    return this.#measuredWork === 0 ? BLOCK_MS : this.#measuredMs / this.#measuredWork;
  }

  state(now: number): BreakerState {
    return this.breaker.state(now);
  }

  /**
   * ms until a request of so many blocks would have its first word. Every answer that is being written slows the others down: it counts
   * as a block, else short prompts would all go to whoever is a little faster.
   */
  cost(blocks: readonly number[], now: number): number {
    const unread = blocks.length - this.cache.held(blocks);
    const waitMs = this.#freeAt - now;
    // A first word that is late will be late by as much again: who hangs must not look idle.
    const expectedMs = waitMs < 0 ? (this.#awaited > 0 ? -waitMs : 0) : waitMs;
    return expectedMs + (unread + this.running) * this.blockMs;
  }

  send({ blocks, isStream }: inference.Ask, now: number): Reading {
    const work = blocks.length - this.cache.held(blocks) + 1; // the first word is work too
    this.cache.touch(blocks);
    this.running += 1;
    this.#awaited += isStream ? 1 : 0;
    this.#freeAt = Math.max(now, this.#freeAt) + work * this.blockMs;
    return { at: now, work, dueAt: this.#freeAt - this.#laterMs, isAwaited: isStream };
  }

  /** Only the first word of a stream tells how long the reading took: since it could begin. */
  begun(reading: Reading, now: number): void {
    if (!reading.isAwaited) return;
    this.#measuredMs = this.#measuredMs * MEMORY + (now - Math.max(reading.at, this.#begunAt));
    this.#measuredWork = this.#measuredWork * MEMORY + reading.work;
    this.#begunAt = now;
    const laterMs = now - (reading.dueAt + this.#laterMs);
    this.#freeAt += laterMs;
    this.#laterMs += laterMs;
    this.#awaited -= 1;
    reading.isAwaited = false;
  }

  /** `isRead`: false where it will not read the rest. */
  ended(reading: Reading, isRead: boolean): void {
    this.running -= 1;
    if (!isRead) this.#freeAt -= reading.work * this.blockMs;
    if (reading.isAwaited) this.#awaited -= 1;
  }
}
