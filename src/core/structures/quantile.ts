/**
 * A fixed-memory quantile sketch for non-negative integers such as microseconds, bytes or tokens.
 * It is a log-linear histogram, so the relative error is bounded. Sketches with the same parameters
 * can be merged in any order with the same result. It uses only integers and powers of two, so all
 * JavaScript engines agree. See Masson et al., DDSketch, 2019, and Tene's HdrHistogram for the
 * bucket layout.
 */
import { assert } from '../kernel/index.ts';

const TWO_32 = 4294967296;

export class QuantileSketch {
  readonly #bits: number;
  readonly #valueMax: number;
  readonly #counts: Float64Array;
  #count = 0;
  #min = Infinity;
  #max = -Infinity;
  #clamped = 0;

  /**
   * The relative error is at most 2^-(bits + 1), which is 0.4% for 7 bits, and values below
   * 2^(bits + 1) are exact. Values are clamped below 2^valueBits. The defaults take 35 KB.
   */
  constructor(bits = 7, valueBits = 40) {
    assert(
      bits >= 1 && bits <= 12 && valueBits > bits && valueBits <= 53,
      `a sketch of ${bits} bits for values of ${valueBits} bits`,
    );
    this.#bits = bits;
    this.#valueMax = valueBits === 53 ? Number.MAX_SAFE_INTEGER : powerOfTwo(valueBits) - 1;
    this.#counts = new Float64Array(this.#bucketIndex(this.#valueMax) + 1);
  }

  get count(): number {
    return this.#count;
  }

  /** How many values exceeded the maximum and were recorded as the maximum. */
  get clamped(): number {
    return this.#clamped;
  }

  add(value: number, count = 1): void {
    if (!Number.isSafeInteger(value) || value < 0) {
      assert(false, `${value} is no whole number from 0`);
    }
    if (value > this.#valueMax) this.#clamped += count;
    const clampedValue = Math.min(value, this.#valueMax);
    this.#counts[this.#bucketIndex(clampedValue)]! += count;
    this.#count += count;
    if (clampedValue < this.#min) this.#min = clampedValue;
    if (clampedValue > this.#max) this.#max = clampedValue;
  }

  merge(other: QuantileSketch): void {
    const isSame = this.#bits === other.#bits && this.#valueMax === other.#valueMax;
    assert(isSame, `sketches of ${this.#bits} and ${other.#bits} bits have different buckets`);
    for (let bucket = 0; bucket < this.#counts.length; bucket++) {
      this.#counts[bucket]! += other.#counts[bucket]!;
    }
    this.#count += other.#count;
    this.#clamped += other.#clamped;
    this.#min = Math.min(this.#min, other.#min);
    this.#max = Math.max(this.#max, other.#max);
  }

  /**
   * Returns a quantile given in millionths: 990,000 is p99 and 0 is the minimum. Returns null if
   * the sketch is empty. O(buckets).
   */
  quantile(perMillion: number): number | null {
    assert(perMillion >= 0 && perMillion <= 1_000_000, `${perMillion} of a million`);
    if (this.#count === 0) return null;
    const rank = Math.max(1, Math.ceil((perMillion * this.#count) / 1_000_000));
    let bucket = this.#bucketIndex(this.#min);
    for (
      let cumulative = this.#counts[bucket]!;
      cumulative < rank;
      cumulative += this.#counts[bucket]!
    ) {
      bucket += 1;
    }
    return Math.min(this.#max, Math.max(this.#min, this.#bucketMidpoint(bucket)));
  }

  /** Yields the non-empty buckets with their counts, as a compact form for sending the sketch. */
  *entries(): Generator<readonly [bucket: number, count: number]> {
    for (let bucket = 0; bucket < this.#counts.length; bucket++) {
      if (this.#counts[bucket] !== 0) yield [bucket, this.#counts[bucket]!];
    }
  }

  /** Adds one pair from the `entries` of a sketch with the same parameters. */
  addBucket(bucket: number, count: number): void {
    assert(
      bucket >= 0 && bucket < this.#counts.length,
      `bucket ${bucket} of ${this.#counts.length}`,
    );
    this.add(this.#bucketMidpoint(bucket), count);
  }

  // Row 0 has one bucket for each value below 2^bits. Row r has 2^bits buckets of width 2^(r-1),
  // starting at 2^(bits+r-1).
  #bucketIndex(value: number): number {
    const row = Math.max(0, bitLength(value) - this.#bits);
    if (row === 0) return value;
    const bucketsPerRow = powerOfTwo(this.#bits);
    return row * bucketsPerRow + (Math.floor(value / powerOfTwo(row - 1)) - bucketsPerRow);
  }

  #bucketMidpoint(bucket: number): number {
    const bucketsPerRow = powerOfTwo(this.#bits);
    const row = Math.floor(bucket / bucketsPerRow);
    if (row === 0) return bucket;
    const width = powerOfTwo(row - 1);
    return (bucketsPerRow + (bucket % bucketsPerRow)) * width + Math.floor(width / 2);
  }
}

function bitLength(value: number): number {
  const high = Math.floor(value / TWO_32);
  return high > 0 ? 64 - Math.clz32(high) : 32 - Math.clz32(value);
}

function powerOfTwo(exponent: number): number {
  // `<<` works only on 32 bits, so a larger power is built with the factor 2^26.
  return exponent < 31 ? 1 << exponent : (1 << (exponent - 26)) * 67108864;
}
