/**
 * A sequential statistical test that decides whether a canary (a new version that runs beside the
 * current one) may get more traffic. It compares failure counts only, assumes independent outcomes,
 * and stays valid however often it is evaluated.
 *
 * For each version, it computes a range of plausible failure rates (a confidence sequence). After n
 * observations, a rate is *rejected* if it gives the observed failure count a probability below 1 /
 * (`odds` * (n + 1)). The probability that the true rate is ever rejected is then at most 1 /
 * `odds`. This is Ville's inequality for a uniform mixture (Robbins, Statistical methods related to
 * the law of the iterated logarithm, 1970).
 */
import { naturalLog } from '../kernel/math.ts';
import { assert } from '../kernel/index.ts';
import { hashKey } from './key-table.ts';

const MILLION = 1_000_000;
const HALF_LN_2PI = 0.9189385332046727;

/** The number of observations (`of`), and how many of them were failures (`bad`). */
export interface FailureCount {
  readonly of: number;
  readonly bad: number;
}

/** The counts of one kind of failure for the current version (`now`) and the canary (`next`). */
export interface CanaryComparison {
  readonly now: FailureCount;
  readonly next: FailureCount;
  /**
   * The failure rate, per million, that is acceptable regardless of how the current version
   * performs.
   */
  readonly allowed: number;
}

export interface CanaryRules {
  /** Each confidence bound is wrong with a probability of at most 1 / `odds`. */
  readonly odds: number;
  /** The additional failures, per million of all traffic, that the next rollout step may cause. */
  readonly costMax: number;
}

/**
 * `worse`: the canary fails significantly more often. `harmless`: the next step stays within
 * `costMax`. `open`: more data is needed.
 */
export type CanaryVerdict = 'worse' | 'harmless' | 'open';

/**
 * Compares the two versions on one kind of failure. `share` is the percentage of traffic that the
 * canary would get in the next step. The canary is `worse` if even its lowest plausible rate
 * exceeds the current version's highest. It is `harmless` if its worst-case excess rate, weighted
 * by `share`, is within `costMax`.
 */
export function judgeCanary(
  { now, next, allowed }: CanaryComparison,
  share: number,
  { odds, costMax }: CanaryRules,
): CanaryVerdict {
  const currentBounds = rateBounds(now, odds);
  const canaryBounds = rateBounds(next, odds);
  if (canaryBounds.low > Math.max(allowed, currentBounds.high)) return 'worse';
  return (canaryBounds.high - Math.max(allowed, currentBounds.low)) * share <= costMax * 100
    ? 'harmless'
    : 'open';
}

/** Confidence bounds on a failure rate, in millionths and rounded outwards. O(1). */
export function rateBounds(
  { of, bad }: FailureCount,
  odds: number,
): { readonly low: number; readonly high: number } {
  assert(bad >= 0 && bad <= of, `${bad} of ${of}`);
  if (of === 0) return { low: 0, high: MILLION };
  // `isRejected` applies the test in this file's header in logarithms. This is the part that does
  // not depend on the rate.
  const logCoefficient =
    lnFactorial(of) -
    lnFactorial(bad) -
    lnFactorial(of - bad) +
    naturalLog(of + 1) +
    naturalLog(odds);
  const isRejected = (rate: number): boolean => {
    if ((rate === 0 && bad > 0) || (rate === MILLION && bad < of)) return true;
    const logFailures = bad === 0 ? 0 : bad * naturalLog(rate / MILLION);
    return (
      logCoefficient +
        logFailures +
        (bad === of ? 0 : (of - bad) * naturalLog(1 - rate / MILLION)) <=
      0
    );
  };
  // The rejected rates lie on both sides of the observed rate. Find the closest one on each side.
  const observedRate = Math.floor((bad * MILLION) / of);
  return {
    low: isRejected(0) ? lastSatisfying(0, observedRate, isRejected) : 0,
    high: isRejected(MILLION) ? lastSatisfying(MILLION, observedRate + 1, isRejected) : MILLION,
  };
}

/**
 * Binary search between a value that satisfies the predicate and one that does not. Returns the
 * last integer, going from the first towards the second, that satisfies it.
 */
function lastSatisfying(
  satisfying: number,
  failing: number,
  predicate: (value: number) => boolean,
): number {
  let yes = satisfying;
  let no = failing;
  while (Math.abs(no - yes) > 1) {
    const between = Math.floor((yes + no) / 2);
    if (predicate(between)) yes = between;
    else no = between;
  }
  return yes;
}

/** ln(n!), computed directly below 16 and by Stirling's series from there on. */
function lnFactorial(n: number): number {
  if (n < 16) {
    let product = 1;
    for (let i = 2; i <= n; i++) product *= i;
    return naturalLog(product);
  }
  return (n + 0.5) * naturalLog(n) - n + HALF_LN_2PI + 1 / (12 * n) - 1 / (360 * n * n * n);
}

const hash = new Int32Array(2);

/**
 * Hashes a string to a stable bucket from 0 to 99. A canary with a share of n percent gets the
 * buckets below n.
 */
export function percentileBucket(text: string): number {
  // The hash key is a fixed constant, so that every process computes the same bucket.
  hashKey([0x736b, 0x6569], text, hash);
  return (hash[0]! >>> 0) % 100;
}
