/**
 * Decides how long an agent waits after its provider has refused it. The backoff for short rate
 * limits is in memory only, so a restart resets it. A pause for a usage limit can last days, and is
 * stored in the run's record.
 */
import type { work } from '../../contracts/index.ts';
import type { Millis } from '../../../../core/kernel/index.ts';
import { backoffMs } from '../../../../core/structures/retry.ts';

const FIRST_DELAY: Millis = 2000;
const DELAY_MAX: Millis = 60_000;
/**
 * A rate limit is treated as an exhausted quota if it asks for a longer wait than this, or persists
 * for more than `WAITS_MAX` waits.
 */
const RETRY_AFTER_MAX: Millis = 5 * 60_000;
const WAITS_MAX = 10;

const FIRST_PAUSE: Millis = 60_000;
const FIRST_PAUSE_WITH_RESET: Millis = 1000;
const PAUSE_MAX: Millis = 60 * 60_000;
/** About four days of tries. Each try is an entry in its task's record, whose size is limited. */
const PAUSES_MAX = 100;

export class RateLimits {
  readonly #agents = new Map<string, { readonly until: Millis; readonly waits: number }>();

  /**
   * Records a rate-limited request. Returns the time at which the agent may retry, or null if
   * waiting will not help.
   */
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
export function currentUsageLimit(
  { usageLimits }: work.RunRecord,
  agent: string,
  now: Millis,
): work.UsageLimit | undefined {
  return usageLimits?.find((limit) => limit.agent === agent && now < limit.until);
}

/**
 * Returns the agent's pause after a refusal for a usage limit, or null if the limit has outlasted
 * `PAUSES_MAX` pauses. Without a reset time, the pause doubles with each refusal. So does the
 * shortest pause with one, in case that time keeps proving wrong.
 */
export function nextUsageLimit(
  run: work.RunRecord,
  agent: string,
  { message, resetsAt, pausedUntil }: work.ProviderRefusal,
  now: Millis,
): work.UsageLimit | null {
  // The backoff of a pause that several runs share is not this run's to count.
  if (pausedUntil !== undefined) {
    return {
      agent,
      until: Math.max(pausedUntil, now + 1),
      isResetKnown: false,
      pauses: 1,
      message,
    };
  }
  const current = currentUsageLimit(run, agent, now);
  // Concurrent attempts hit the same limit, so they count as one pause.
  if (current !== undefined) {
    return resetsAt !== undefined && resetsAt > (current.isResetKnown ? current.until : now)
      ? { ...current, until: resetsAt, isResetKnown: true, message }
      : current;
  }
  const pauses = (run.usageLimits?.find((limit) => limit.agent === agent)?.pauses ?? 0) + 1;
  if (pauses > PAUSES_MAX) return null;
  const earliest =
    now +
    backoffMs(pauses - 1, resetsAt === undefined ? FIRST_PAUSE : FIRST_PAUSE_WITH_RESET, PAUSE_MAX);
  const until = Math.max(earliest, resetsAt ?? 0);
  return { agent, until, isResetKnown: until === resetsAt, pauses, message };
}

/**
 * Ends the pauses when a run is resumed, because the user may have switched accounts. If not, the
 * next attempt is refused again at no cost. A pause that was cut short does not make the next one
 * longer.
 */
export function withPausesEnded(
  limits: readonly work.UsageLimit[],
  now: Millis,
): readonly work.UsageLimit[] {
  return limits.map((limit) =>
    now < limit.until ? { ...limit, until: now, pauses: limit.pauses - 1 } : limit,
  );
}

const REFUSAL_TEXTS: Readonly<Record<work.ProviderRefusal['kind'], string>> = {
  login: 'could not log in',
  quota: 'has no quota left',
  'usage-limit': 'has reached its usage limit',
  'rate-limit': 'has been rate-limited for too long',
};

export function describeRefusal(
  agent: string,
  { kind, message }: Pick<work.ProviderRefusal, 'kind' | 'message'>,
): string {
  return `agent ${agent} ${REFUSAL_TEXTS[kind]}: ${message}`;
}
