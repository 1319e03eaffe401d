/**
 * Whether a new way of doing something may do more of it: both ways side by side, judged by counts alone, as often as anybody likes.
 * Owns the rule; knows neither what is done nor why it fails. Outcomes are taken for independent of each other.
 *
 * The rate of a way lies between two bounds. A rate is ruled out once exactly what was seen had a chance of less than one in `odds * (n + 1)`
 * under it; that the true one is ever ruled out, at whatever count one looks, has a chance of one in `odds` at most.
 * Source: Robbins, Statistical methods related to the law of the iterated logarithm, 1970; the bound is Ville's, for a uniform mixture.
 */
import { assert, naturalLog } from '../kernel/index.ts';
import { hashKey } from './key-table.ts';

const MILLION = 1_000_000;
const HALF_LN_2PI = 0.9189385332046727;

export interface Counted {
  readonly of: number;
  readonly bad: number;
}

/** Of one thing that can go wrong. */
export interface Compared {
  readonly now: Counted;
  readonly next: Counted;
  /** So many of a million are no fault, whatever the other way does. */
  readonly allowed: number;
}

export interface CanaryRules {
  /** Each bound is wrong in one of so many cases at most. */
  readonly odds: number;
  /** Of a million of all, how many more may go wrong because of the next step. */
  readonly costMax: number;
}

/** worse: for certain. harmless: the next step costs no more than it may. open: nobody knows yet. */
export type CanaryVerdict = 'worse' | 'harmless' | 'open';

/** `share`: what the new way would have next, in percent. Of several things that can go wrong each has its own verdict. */
export function judgeCanary({ now, next, allowed }: Compared, share: number, { odds, costMax }: CanaryRules): CanaryVerdict {
  const [before, after] = [rateBounds(now, odds), rateBounds(next, odds)];
  if (after.low > Math.max(allowed, before.high)) return 'worse';
  return (after.high - Math.max(allowed, before.low)) * share <= costMax * 100 ? 'harmless' : 'open';
}

/** In millionths, rounded outwards. O(1). */
export function rateBounds({ of, bad }: Counted, odds: number): { readonly low: number; readonly high: number } {
  assert(bad >= 0 && bad <= of, `${bad} of ${of}`);
  if (of === 0) return { low: 0, high: MILLION };
  const seen = lnFactorial(of) - lnFactorial(bad) - lnFactorial(of - bad) + naturalLog(of + 1) + naturalLog(odds);
  const isOut = (rate: number): boolean => {
    if ((rate === 0 && bad > 0) || (rate === MILLION && bad < of)) return true;
    const yes = bad === 0 ? 0 : bad * naturalLog(rate / MILLION);
    return seen + yes + (bad === of ? 0 : (of - bad) * naturalLog(1 - rate / MILLION)) <= 0;
  };
  // What is ruled out lies on both sides of what was seen: the nearest of it to either side.
  const middle = Math.floor((bad * MILLION) / of);
  return { low: isOut(0) ? nearest(0, middle, isOut) : 0, high: isOut(MILLION) ? nearest(MILLION, middle + 1, isOut) : MILLION };
}

/** Of the numbers from `out`, for which it holds, towards `within` the last one for which it does. */
function nearest(out: number, within: number, holds: (one: number) => boolean): number {
  let [yes, no] = [out, within];
  while (Math.abs(no - yes) > 1) {
    const between = Math.floor((yes + no) / 2);
    if (holds(between)) yes = between;
    else no = between;
  }
  return yes;
}

/** Stirling's series; below 16 by multiplication. */
function lnFactorial(n: number): number {
  if (n < 16) {
    let product = 1;
    for (let i = 2; i <= n; i++) product *= i;
    return naturalLog(product);
  }
  return (n + 0.5) * naturalLog(n) - n + HALF_LN_2PI + 1 / (12 * n) - 1 / (360 * n * n * n);
}

const hash = new Int32Array(2);

/** From 0 to 99, the same for the same text for ever: those below a share are its part. */
export function percentileOf(text: string): number {
  hashKey([0x736b, 0x6569], text, hash);
  return (hash[0]! >>> 0) % 100;
}
