/**
 * Decides whether and when to retry. Exponential backoff with full jitter spreads out callers that failed together. Retries are
 * limited by an attempt count, a deadline and an optional shared budget. The caller supplies the time and the randomness. See
 * Brooker, "Exponential Backoff And Jitter", 2015, and Google's Site Reliability Engineering, chapter 21, for retry budgets.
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
  | { readonly ok: false; readonly reason: 'tries' | 'deadline' | 'budget' };

export interface FailedTry {
  /** The number of failed attempts, including this one. At least 1. */
  readonly failures: number;
  readonly now: number;
  /** No retry is scheduled at or after this time. Use Infinity for no deadline. */
  readonly deadline: number;
  /** The delay that the other side requested, or null. The backoff is added to it. */
  readonly retryAfterMs: number | null;
}

export function nextRetry(policy: RetryPolicy, failure: FailedTry, random: Random, budget: RetryBudget | null = null): Retry {
  const { failures, now, deadline, retryAfterMs } = failure;
  assert(failures >= 1, `a retry after ${failures} failures`);
  if (failures >= policy.triesMax) return { ok: false, reason: 'tries' };
  const unit = policy.hasFloor === true ? (1 + random.unit()) / 2 : random.unit();
  const waitMs = (retryAfterMs ?? 0) + fullJitter(failures - 1, policy.baseMs, policy.capMs, unit);
  if (now + waitMs >= deadline) return { ok: false, reason: 'deadline' };
  if (budget !== null && !budget.take()) return { ok: false, reason: 'budget' };
  return { ok: true, at: now + waitMs, waitMs };
}

/**
 * A random delay in whole ms, from 0 to min(cap, base * 2^failures). `unit` is a random number in [0, 1), and `failures` counts
 * from 0.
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

/**
 * Limits retries to a fraction of the calls to one destination, so that an outage raises the load by that fraction instead of
 * multiplying it. Each first attempt earns credit and each retry spends it. Credit does not accrue with time.
 */
export class RetryBudget {
  readonly #permille: number;
  readonly #creditMax: number;
  #credit: number;

  /**
   * Allows `permille` retries per thousand calls in the long run. At most `burst` retries can be saved up, and the budget starts
   * full.
   */
  constructor(permille: number, burst: number) {
    assert(permille >= 0 && burst >= 1, `a budget of ${permille} in a thousand, ${burst} at once`);
    this.#permille = permille;
    this.#creditMax = burst * 1000;
    this.#credit = this.#creditMax;
  }

  /** Records a first attempt, which earns credit. */
  recordCall(): void {
    this.#credit = Math.min(this.#creditMax, this.#credit + this.#permille);
  }

  /** Spends the credit for one retry. Returns false if there is not enough. Credit is counted in thousandths of a retry. */
  take(): boolean {
    if (this.#credit < 1000) return false;
    this.#credit -= 1000;
    return true;
  }
}
