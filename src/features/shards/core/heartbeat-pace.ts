/**
 * Decides when a shard (a long-lived worker process) broadcasts its heartbeat. A busy shard does so every `beatMs`. Every shard
 * receives every heartbeat, so an idle one stretches its interval with the square of the fleet's size, which keeps the fleet's
 * idle traffic constant (compare RFC 3550, 6.2).
 */
import type { Millis } from '../../../core/kernel/index.ts';

const FULL_RATE_SHARDS = 3; // up to this fleet size, the interval is not stretched
const INTERVAL_MS_MAX = 60_000;
const REPEATS = 3; // a change is announced this many times, because a heartbeat can be lost

export class HeartbeatPace {
  readonly #beatMs: Millis;
  #state = '';
  #repeatsLeft = 0;
  #sentAt: Millis = 0;
  #quietMs: Millis = 0;

  constructor(beatMs: Millis) {
    this.#beatMs = beatMs;
  }

  /** How much longer than `beatMs` the shard may stay silent, as announced in its last heartbeat. */
  get quietMs(): Millis {
    return this.#quietMs;
  }

  get nextAt(): Millis {
    return this.#sentAt + this.#beatMs + (this.#repeatsLeft > 0 ? 0 : this.#quietMs);
  }

  /**
   * Returns whether to broadcast now, and records the broadcast if so. `state` is a summary of the heartbeat's content, and a
   * change in it is announced at once. `idleFleetSize` is the number of shards in the fleet if this shard is idle, otherwise 0.
   */
  take(state: string, idleFleetSize: number, now: Millis): boolean {
    const stretched = Math.floor((this.#beatMs * idleFleetSize * idleFleetSize) / (FULL_RATE_SHARDS * FULL_RATE_SHARDS));
    const quietMs = Math.max(0, Math.min(INTERVAL_MS_MAX, stretched) - this.#beatMs);
    if (state !== this.#state) this.#repeatsLeft = REPEATS;
    if (this.#repeatsLeft === 0 && quietMs > 0 && now < this.nextAt) return false;
    this.#state = state;
    this.#repeatsLeft = Math.max(0, this.#repeatsLeft - 1);
    this.#sentAt = now;
    this.#quietMs = quietMs;
    return true;
  }
}
