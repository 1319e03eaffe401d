/** Exponential backoff for agents that their provider rate-limits. The state is in memory only, so a restart resets the delay. */
import type { work } from '../../../../core/contracts/index.ts';
import type { Millis } from '../../../../core/kernel/index.ts';
import { backoffMs } from '../../../../core/structures/retry.ts';

const FIRST_DELAY: Millis = 2000;
const DELAY_MAX: Millis = 60_000;
/**
 * A rate limit is treated as an exhausted quota if it asks for a longer wait than this, or persists for more than `WAITS_MAX`
 * waits.
 */
const RETRY_AFTER_MAX: Millis = 5 * 60_000;
const WAITS_MAX = 10;

export class RateLimits {
  readonly #agents = new Map<string, { readonly until: Millis; readonly waits: number }>();

  /** Records a rate-limited request. Returns the time at which the agent may retry, or null if waiting will not help. */
  recordRateLimit(agent: string, retryAfterMs: number | undefined, now: Millis): Millis | null {
    const before = this.#agents.get(agent) ?? { until: 0, waits: 0 };
    // Concurrent attempts hit the same limit, so they count as one wait.
    const waits = now < before.until ? before.waits : before.waits + 1;
    if (waits > WAITS_MAX || (retryAfterMs ?? 0) > RETRY_AFTER_MAX) return null;
    const delay = Math.max(retryAfterMs ?? 0, backoffMs(waits - 1, FIRST_DELAY, DELAY_MAX));
    const until = Math.max(before.until, now + delay);
    this.#agents.set(agent, { until, waits });
    return until;
  }

  /** Records a successful request, which resets the backoff unless a wait is still in progress. */
  recordSuccess(agent: string, now: Millis): void {
    if (!this.isWaiting(agent, now)) this.#agents.delete(agent);
  }

  isWaiting(agent: string, now: Millis): boolean {
    return now < (this.#agents.get(agent)?.until ?? 0);
  }
}

/** Returns the usage limit that pauses the agent at the time `now`, if any. */
export function currentUsageLimit({ usageLimits }: work.RunRecord, agent: string, now: Millis): work.UsageLimit | undefined {
  return usageLimits?.find((limit) => limit.agent === agent && now < limit.until);
}
