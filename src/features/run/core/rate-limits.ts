/** Exponential backoff for agents whose provider rate-limits them. Soft state: a restart begins with the shortest delay again. */
import type { Millis } from '../../../core/kernel/index.ts';
import { backoffMs } from '../../../core/structures/retry.ts';

const FIRST_DELAY: Millis = 2000;
const DELAY_MAX: Millis = 60_000;
/** A limit that asks for a longer wait, or outlasts this many waits in a row, is treated as an exhausted quota. */
const RETRY_AFTER_MAX: Millis = 5 * 60_000;
const WAITS_MAX = 10;

export class RateLimits {
  readonly #agents = new Map<string, { readonly until: Millis; readonly waits: number }>();

  /** Notes a refusal. Returns when the agent may try again, or null when waiting is of no use. */
  refused(agent: string, retryAfterMs: number | undefined, now: Millis): Millis | null {
    const before = this.#agents.get(agent) ?? { until: 0, waits: 0 };
    // Attempts that ran side by side meet the same limit: they share one wait.
    const waits = now < before.until ? before.waits : before.waits + 1;
    if (waits > WAITS_MAX || (retryAfterMs ?? 0) > RETRY_AFTER_MAX) return null;
    const delay = Math.max(retryAfterMs ?? 0, backoffMs(waits - 1, FIRST_DELAY, DELAY_MAX));
    const until = Math.max(before.until, now + delay);
    this.#agents.set(agent, { until, waits });
    return until;
  }

  served(agent: string, now: Millis): void {
    if (!this.isWaiting(agent, now)) this.#agents.delete(agent);
  }

  isWaiting(agent: string, now: Millis): boolean {
    return now < (this.#agents.get(agent)?.until ?? 0);
  }
}
