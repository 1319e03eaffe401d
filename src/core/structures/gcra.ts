/**
 * Rate limiting for many keys with the generic cell rate algorithm (GCRA; ITU-T I.371, annex A),
 * which is equivalent to a token bucket. Each key stores only its limit and the time at which its
 * bucket will be full again. Time is counted in units of 1/`count` ms, so all arithmetic is on
 * integers and no rate drifts.
 */
import { assert } from '../kernel/index.ts';

export interface RateLimit {
  /** The sustained rate is `count` units every `perMs`. */
  readonly count: number;
  readonly perMs: number;
  /** The bucket size: how many units can be taken at once after an idle period. */
  readonly burst: number;
}

export class GcraTable {
  readonly #limits: readonly RateLimit[];
  readonly #limitIndexByKey: Uint8Array;
  readonly #fullAt: Float64Array; // in units of 1/count ms since `origin`
  readonly #origin: number;

  /**
   * Keys are the integers below `keys`. Each starts with `limits[0]` and a full bucket. No `now`
   * may be earlier than `origin`.
   */
  constructor(keys: number, limits: readonly RateLimit[], origin: number) {
    assert(limits.length >= 1 && limits.length <= 256, `${limits.length} limits: 1 to 256`);
    for (const { count, perMs, burst } of limits) {
      const areIntegers = [count, perMs, burst].every(
        (each) => Number.isInteger(each) && each >= 1,
      );
      assert(
        areIntegers,
        `a limit of ${count} in ${perMs} ms, burst ${burst}: whole numbers from 1`,
      );
      assert(
        count <= 1_000_000,
        `a limit of ${count} in ${perMs} ms: at most 1,000,000, so that 200 years stay exact`,
      );
    }
    this.#limits = limits;
    this.#limitIndexByKey = new Uint8Array(keys);
    this.#fullAt = new Float64Array(keys);
    this.#origin = origin;
  }

  /** Assigns `limits[limit]` to the key and refills its bucket. */
  setLimit(key: number, limit: number): void {
    assert(limit < this.#limits.length, `limit ${limit} of ${this.#limits.length}`);
    this.#limitIndexByKey[key] = limit;
    this.#fullAt[key] = 0;
  }

  /**
   * Takes `cost` units and returns 0. If too few are available, takes nothing and returns the wait
   * in whole ms, or Infinity if `cost` exceeds the burst.
   */
  take(key: number, now: number, cost = 1): number {
    const { count, perMs, burst } = this.#limits[this.#limitIndexByKey[key]!]!;
    if (cost > burst) return Infinity;
    const scaledNow = (now - this.#origin) * count;
    const fullAt = Math.max(this.#fullAt[key]!, scaledNow) + cost * perMs;
    const excess = fullAt - scaledNow - burst * perMs;
    if (excess > 0) return Math.ceil(excess / count);
    this.#fullAt[key] = fullAt;
    return 0;
  }

  /** The number of whole units that the key could take now. */
  left(key: number, now: number): number {
    const { count, perMs, burst } = this.#limits[this.#limitIndexByKey[key]!]!;
    const used = Math.max(0, this.#fullAt[key]! - (now - this.#origin) * count);
    return Math.floor((burst * perMs - used) / perMs);
  }
}
