/**
 * The router's model of one server: what its prompt cache probably holds, its backlog of prefill
 * (prompt processing), its prefill speed, and its health. All of it is learned from requests.
 * Prompts are measured in blocks of a fixed number of characters. The caller supplies the time.
 */
import type { inference } from '../contracts/index.ts';
import { type BreakerState, CircuitBreaker } from '../../../core/structures/index.ts';
import { KvBudget } from './kv-budget.ts';
import { PrefixIndex } from './prefix-index.ts';

const BREAKER_RULES = {
  windowMs: 30_000,
  buckets: 30,
  failuresMax: null,
  // The circuit breaker opens on the failure rate only. Some servers answer 500 to a bad request,
  // and a few such requests from one client must not mark a server as down for everyone.
  failurePermilleMax: 500,
  volumeMin: 10,
  consecutiveMax: null,
  openMs: 2_000, // a restart takes much longer than this, but probing is cheap
  openMsMax: 15_000,
  probes: 1,
  probeMs: 10_000,
} as const;
/** The number of consecutive failed health checks after which a server is marked down. */
export const FAILED_CHECKS_MAX = 3;
const BLOCK_MS = 1; // the initial estimate; optimistic, so that every server is tried
// The factor by which each new measurement discounts earlier ones, so that about the last 20
// requests count.
const DECAY = 0.95;

/**
 * The prefill of one request.
 * - `at`: when it was sent.
 * - `work`: its size in blocks.
 * - `dueAt`: the predicted time of its first token, minus `#correctionMs`. Adding the current value
 *   applies later corrections.
 * - `isAwaited`: true for a stream until its first token arrives.
 */
export interface Prefill {
  readonly at: number;
  readonly work: number;
  readonly dueAt: number;
  isAwaited: boolean;
}

export class Server {
  readonly cache: PrefixIndex;
  readonly kv: KvBudget = new KvBudget();
  readonly breaker: CircuitBreaker = new CircuitBreaker(BREAKER_RULES);
  /** The models that the server lists, or null if it never listed any. */
  models: ReadonlySet<string> | null = null;
  /** The number of consecutive health checks that it has failed. */
  // A new server is marked down if it fails its first check.
  failedChecks: number = FAILED_CHECKS_MAX - 1;
  /** The number of requests in progress. */
  running = 0;
  /** The time until which an overloaded server asked to get no requests. */
  busyUntil = 0;
  /** The estimated time at which it will have prefilled all prompts sent so far. */
  #freeAt = 0;
  /** The sum of all corrections to `#freeAt`: how much later first tokens came than predicted. */
  #correctionMs = 0;
  /** The number of streams that have not produced their first token. */
  #awaitedStreams = 0;
  /** When the latest first token arrived. */
  #begunAt = 0;
  /** Decaying sums of the measured prefill time and of the blocks processed in that time. */
  #measuredMs = 0;
  #measuredWork = 0;

  constructor(cacheBlocks: number) {
    this.cache = new PrefixIndex(cacheBlocks);
  }

  /** The prefill time of one uncached block, in milliseconds. */
  get blockMs(): number {
    return this.#measuredWork === 0 ? BLOCK_MS : this.#measuredMs / this.#measuredWork;
  }

  state(now: number): BreakerState {
    return this.breaker.state(now);
  }

  /**
   * The predicted time to first token for a prompt, in milliseconds. Each running request adds the
   * cost of one block, because it slows the others. Without that, all short prompts would go to a
   * server that is only slightly faster.
   */
  cost(blocks: readonly number[], now: number): number {
    const uncached = blocks.length - this.cache.cachedPrefixLength(blocks);
    const waitMs = this.#freeAt - now;
    // If a first token is overdue, assume that it will take as long again as it is already late, so
    // that a hung server does not look idle.
    const expectedMs = waitMs < 0 ? (this.#awaitedStreams > 0 ? -waitMs : 0) : waitMs;
    return expectedMs + (uncached + this.running) * this.blockMs;
  }

  send({ blocks, isStream }: inference.InferenceRequest, now: number): Prefill {
    // The first token counts as one block.
    const work = blocks.length - this.cache.cachedPrefixLength(blocks) + 1;
    this.cache.touch(blocks);
    this.running += 1;
    this.#awaitedStreams += isStream ? 1 : 0;
    this.#freeAt = Math.max(now, this.#freeAt) + work * this.blockMs;
    return { at: now, work, dueAt: this.#freeAt - this.#correctionMs, isAwaited: isStream };
  }

  /**
   * Updates the speed and the backlog when a response starts. Only a streamed response shows when
   * the prefill ended. The prefill is taken to have started when the request was sent, or at the
   * previous request's first token if that was later.
   */
  begun(prefill: Prefill, now: number): void {
    if (!prefill.isAwaited) return;
    this.#measuredMs = this.#measuredMs * DECAY + (now - Math.max(prefill.at, this.#begunAt));
    this.#measuredWork = this.#measuredWork * DECAY + prefill.work;
    this.#begunAt = now;
    const laterMs = now - (prefill.dueAt + this.#correctionMs);
    this.#freeAt += laterMs;
    this.#correctionMs += laterMs;
    this.#awaitedStreams -= 1;
    prefill.isAwaited = false;
  }

  /**
   * Records the end of a request. `wasPrefilled` is false if its prompt was not prefilled. Its work
   * is then subtracted from the backlog.
   */
  ended(prefill: Prefill, wasPrefilled: boolean): void {
    this.running -= 1;
    if (!wasPrefilled) this.#freeAt -= prefill.work * this.blockMs;
    if (prefill.isAwaited) this.#awaitedStreams -= 1;
  }
}
