/**
 * Decides whether and when to retry. Exponential backoff with full jitter spreads out callers that
 * failed together. Retries are limited by an attempt count and a deadline. The caller supplies the
 * time and the randomness. See Brooker, "Exponential Backoff And Jitter", 2015.
 */
import { assert, type Random } from '../kernel/index.ts';

export interface RetryPolicy {
  readonly baseMs: number;
  readonly capMs: number;
  /** The maximum number of attempts, including the first. */
  readonly triesMax: number;
  /** Waits at least half of each backoff, so that the attempts are sure to span a known time. */
  readonly hasFloor?: true;
}

export type Retry =
  | { readonly ok: true; readonly at: number; readonly waitMs: number }
  | { readonly ok: false; readonly reason: 'tries' | 'deadline' };

export interface FailedTry {
  /** The number of failed attempts, including this one. At least 1. */
  readonly failures: number;
  readonly now: number;
  /** No retry is scheduled at or after this time. Use Infinity for no deadline. */
  readonly deadline: number;
  /** The delay that the other side requested, or null. The backoff is added to it. */
  readonly retryAfterMs: number | null;
}

export function nextRetry(policy: RetryPolicy, failure: FailedTry, random: Random): Retry {
  const { failures, now, deadline, retryAfterMs } = failure;
  assert(failures >= 1, `a retry after ${failures} failures`);
  if (failures >= policy.triesMax) return { ok: false, reason: 'tries' };
  const unit = policy.hasFloor === true ? (1 + random.unit()) / 2 : random.unit();
  const waitMs = (retryAfterMs ?? 0) + fullJitter(failures - 1, policy.baseMs, policy.capMs, unit);
  if (now + waitMs >= deadline) return { ok: false, reason: 'deadline' };
  return { ok: true, at: now + waitMs, waitMs };
}

/**
 * A random delay in whole ms, from 0 to min(cap, base * 2^failures). `unit` is a random number in
 * [0, 1), and `failures` counts from 0.
 */
export function fullJitter(failures: number, baseMs: number, capMs: number, unit: number): number {
  return Math.floor(unit * (backoffMs(failures, baseMs, capMs) + 1));
}

/** min(cap, base * 2^failures), without jitter; `failures` counts from 0. */
export function backoffMs(failures: number, baseMs: number, capMs: number): number {
  let ms = Math.min(capMs, baseMs);
  for (let i = 0; i < failures && ms < capMs; i++) ms = Math.min(capMs, ms * 2);
  return ms;
}
