/**
 * Seeded pseudorandom numbers from xoshiro128** 1.1 (Blackman and Vigna). Each purpose gets its own
 * named stream, so an extra draw in one place never changes the draws in another.
 */
import { assert } from './assert.ts';

export interface Random {
  /** An integer in [0, 2^32). */
  uint32(): number;
  /** An integer in [0, bound), unbiased; bound in 1..2^32. */
  below(bound: number): number;
  /** A multiple of 2^-32 in [0, 1). */
  unit(): number;
  /** True with probability `share` (0..1). */
  chance(share: number): boolean;
  /** An independent stream for another purpose. */
  stream(name: string): Random;
}

export function seededRandom(seed: string): Random {
  // Hash the seed into four words with cyrb128, which need not be cryptographically strong here.
  let a = 1779033703;
  let b = 3144134277;
  let c = 1013904242;
  let d = 2773480762;
  for (let i = 0; i < seed.length; i++) {
    const k = seed.charCodeAt(i);
    a = b ^ Math.imul(a ^ k, 597399067);
    b = c ^ Math.imul(b ^ k, 2869860233);
    c = d ^ Math.imul(c ^ k, 951274213);
    d = a ^ Math.imul(d ^ k, 2716044179);
  }
  a = Math.imul(c ^ (a >>> 18), 597399067);
  b = Math.imul(d ^ (b >>> 22), 2869860233);
  c = Math.imul(a ^ (c >>> 17), 951274213);
  d = Math.imul(b ^ (d >>> 19), 2716044179);
  if ((a | b | c | d) === 0) a = 1; // xoshiro would be stuck in the all-zero state
  return new Xoshiro128(seed, a >>> 0, b >>> 0, c >>> 0, d >>> 0);
}

/** Exported only for its test against the reference implementation. Use `seededRandom`. */
export class Xoshiro128 implements Random {
  readonly #seed: string;
  #a: number;
  #b: number;
  #c: number;
  #d: number;

  constructor(seed: string, a: number, b: number, c: number, d: number) {
    this.#seed = seed;
    this.#a = a;
    this.#b = b;
    this.#c = c;
    this.#d = d;
  }

  uint32(): number {
    const times5 = Math.imul(this.#b, 5);
    const result = Math.imul((times5 << 7) | (times5 >>> 25), 9) >>> 0;
    const t = this.#b << 9;
    this.#c ^= this.#a;
    this.#d ^= this.#b;
    this.#b ^= this.#c;
    this.#a ^= this.#d;
    this.#c ^= t;
    this.#d = (this.#d << 11) | (this.#d >>> 21);
    return result;
  }

  below(bound: number): number {
    if (!(Number.isInteger(bound) && bound >= 1 && bound <= 4294967296)) {
      assert(false, `below(${bound}): the bound is an integer in 1..2^32`);
    }
    let draw = this.uint32();
    // Rejection sampling avoids modulo bias. Only draws near 2^32 can be rejected, so the others
    // skip the expensive division.
    if (draw > 4294967296 - bound) {
      const limit = 4294967296 - (4294967296 % bound);
      while (draw >= limit) draw = this.uint32();
    }
    return draw % bound;
  }

  unit(): number {
    return this.uint32() / 4294967296;
  }

  chance(share: number): boolean {
    return this.unit() < share;
  }

  stream(name: string): Random {
    // The length distinguishes stream `b` of `a` from stream `a/b`.
    return seededRandom(`${this.#seed}/${name.length}:${name}`);
  }
}
