/** Decides when the next attempt of a handler or of a step starts. */
import type { Random } from '../../../../../core/kernel/index.ts';
import type { Context } from '../../../../../core/ports/index.ts';
import { nextRetry, type RetryPolicy } from '../../../../../core/structures/retry.ts';
import type { Item } from '../items.ts';
import { type FlowAgent, isSystemAgent } from '../plan.ts';

type Retry = ReturnType<typeof nextRetry>;

const OUTAGE_MS = 300_000;
const OUTAGE_RETRY: RetryPolicy = {
  baseMs: 100,
  capMs: 15_000,
  triesMax: Infinity,
  hasFloor: true,
};

/** A failed attempt. The counts are those of the attempts before it. */
interface FailedAttempt {
  readonly failures: number;
  /** How many of the failures showed an outage. */
  readonly outageFailures: number;
  /** How long the outage has lasted, if this failure shows one that is to be outlasted. */
  readonly outageMs: number | null;
  readonly retryAfterMs: number | null;
}

/**
 * Only an agent without retry options does. A shard is exempt, so that it hands its request to
 * another shard at once.
 */
export function outlastsOutages(agent: FlowAgent): boolean {
  return agent.hasDefaultRetry === true && agent.isShard !== true && !isSystemAgent(agent.name);
}

/** An outage is retried for five minutes, and uses up none of the attempts for other errors. */
export function nextAttempt(
  policy: RetryPolicy,
  failed: FailedAttempt,
  now: number,
  random: Random,
): Retry {
  const { failures, outageFailures, outageMs, retryAfterMs } = failed;
  const after = (count: number, chosen: RetryPolicy): Retry =>
    nextRetry(chosen, { failures: count + 1, now, deadline: Infinity, retryAfterMs }, random);
  if (outageMs === null) return after(failures - outageFailures, policy);
  return outageMs < OUTAGE_MS ? after(outageFailures, OUTAGE_RETRY) : after(failures, policy);
}

/** Call for a failed attempt of a handler, before it is listed. */
export function planRetry(
  { record, recentFailures }: Item,
  agent: FlowAgent,
  { now, random }: Context,
): Retry {
  const { retryAfterMs = null, isOutage } = record.failure ?? {};
  const { since = now, failures: outageFailures = 0 } = record.outage ?? {};
  const outageMs = isOutage === true && outlastsOutages(agent) ? now - since : null;
  if (outageMs !== null) record.outage = { since, failures: outageFailures + 1 };
  return nextAttempt(
    agent.retry,
    { failures: recentFailures, outageFailures, outageMs, retryAfterMs },
    now,
    random,
  );
}
