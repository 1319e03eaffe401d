/**
 * Sliding-window counters in fixed memory. A ring of time buckets holds several counters (*lanes*),
 * such as successes and failures. Sums cover exactly the current bucket and the `buckets - 1`
 * before it. The caller passes in the time. A time before the newest bucket is counted in that
 * bucket, so no count is lost.
 */
import { assert } from '../kernel/index.ts';

export class SlidingCounts {
  readonly bucketMs: number;
  readonly #buckets: number;
  readonly #lanes: number;
  readonly #counts: Float64Array; // indexed by bucket * lanes + lane
  readonly #sums: Float64Array;
  #newest = -1; // the newest bucket's number, counted from time 0; -1 before first use

  constructor(lanes: number, buckets: number, bucketMs: number) {
    assert(
      lanes >= 1 && buckets >= 1 && bucketMs >= 1,
      `${lanes} counters in ${buckets} buckets of ${bucketMs} ms: at least one each`,
    );
    this.bucketMs = bucketMs;
    this.#buckets = buckets;
    this.#lanes = lanes;
    this.#counts = new Float64Array(lanes * buckets);
    this.#sums = new Float64Array(lanes);
  }

  add(lane: number, now: number, count = 1): void {
    this.#advance(now);
    this.#counts[(this.#newest % this.#buckets) * this.#lanes + lane]! += count;
    this.#sums[lane]! += count;
  }

  sum(lane: number, now: number): number {
    this.#advance(now);
    return this.#sums[lane]!;
  }

  clear(): void {
    this.#counts.fill(0);
    this.#sums.fill(0);
  }

  /**
   * Moves the window to `now` and clears the expired buckets. Takes at most one pass over the ring.
   */
  #advance(now: number): void {
    const bucket = Math.floor(now / this.bucketMs);
    if (bucket <= this.#newest) return;
    if (this.#newest === -1 || bucket - this.#newest >= this.#buckets) {
      this.clear();
    } else {
      for (let next = this.#newest + 1; next <= bucket; next++) {
        const at = (next % this.#buckets) * this.#lanes;
        for (let lane = 0; lane < this.#lanes; lane++) {
          this.#sums[lane]! -= this.#counts[at + lane]!;
          this.#counts[at + lane] = 0;
        }
      }
    }
    this.#newest = bucket;
  }
}
