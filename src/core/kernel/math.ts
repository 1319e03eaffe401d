/**
 * A logarithm and an exponential that give identical bits on every JavaScript engine, as
 * deterministic replay requires. `Math.log` and `Math.exp` may round differently, so these use only
 * the four basic IEEE 754 operations. They are accurate to 2 units in the last place.
 */
import { assert } from './assert.ts';

// Ln 2 is split into two parts; the low bits of this part are zero, so that k * LN2_HIGH is exact
// for every exponent k.
const LN2_HIGH = 0.6931471803691238;
const LN2_LOW = 1.9082149292705877e-10;

// Series coefficients, precomputed because a division costs ten times as much as a multiplication.
// 1/21, 1/19 ... 1/3.
const ODD_RECIPROCALS = Float64Array.from({ length: 10 }, (_, i) => 1 / (21 - 2 * i));
// 1/14!, 1/13! ... 1.
const FACTORIAL_RECIPROCALS = Float64Array.from({ length: 15 }, (_, i) => 1 / factorial(14 - i));

const float = new Float64Array([1]);
const words = new Uint32Array(float.buffer);
// The index of the word with the exponent, which depends on endianness.
const HIGH = words[1] === 0 ? 0 : 1;

/** The natural logarithm of a positive number that is finite and not subnormal. */
export function naturalLog(x: number): number {
  if (!(x >= 2.2250738585072014e-308 && x < Infinity)) {
    assert(false, `the logarithm of ${x} is undefined`);
  }
  float[0] = x;
  const high = words[HIGH]!;
  let exponent = (high >>> 20) - 1023;
  words[HIGH] = (high & 0xfffff) | 0x3ff00000;
  let mantissa = float[0];
  if (mantissa > Math.SQRT2) {
    mantissa /= 2;
    exponent += 1;
  }
  // With x = mantissa * 2^exponent, ln(mantissa) = 2 * (s + s^3/3 + s^5/5 + ...).
  const s = (mantissa - 1) / (mantissa + 1);
  const z = s * s;
  let sum = 0;
  for (let i = 0; i < ODD_RECIPROCALS.length; i++) sum = (sum + ODD_RECIPROCALS[i]!) * z;
  return exponent * LN2_HIGH + (2 * s * (1 + sum) + exponent * LN2_LOW);
}

/**
 * e to the x, for x in -700..700. It splits x into k * ln 2 + r, sums the Taylor series of e^r, and
 * multiplies by 2^k.
 */
export function naturalExp(x: number): number {
  if (!(x >= -700 && x <= 700)) assert(false, `exponent ${x} is outside the range -700 to 700`);
  const k = Math.round(x / Math.LN2);
  const r = x - k * LN2_HIGH - k * LN2_LOW;
  let sum = 0;
  for (let i = 0; i < FACTORIAL_RECIPROCALS.length; i++) sum = sum * r + FACTORIAL_RECIPROCALS[i]!;
  words[1 - HIGH] = 0;
  words[HIGH] = (k + 1023) << 20;
  return sum * float[0]!;
}

function factorial(n: number): number {
  return n === 0 ? 1 : n * factorial(n - 1);
}
