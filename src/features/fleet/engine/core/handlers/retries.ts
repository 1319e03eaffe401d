/** Decides when a handler's next attempt starts. */
import type { Context } from '../../../../../core/ports/index.ts';
import { nextRetry, type RetryPolicy } from '../../../../../core/structures/retry.ts';
import type { Item } from '../items.ts';
import { type FlowAgent, isSystemAgent } from '../plan.ts';

const OUTAGE_MS = 300_000;
const OUTAGE_RETRY: RetryPolicy = { baseMs: 100, capMs: 15_000, triesMax: Infinity, hasFloor: true };

/**
 * Call for a failed attempt, before it is listed. Without retry options, an outage is retried for five minutes, and uses up none
 * of the attempts for other errors. A shard is exempt, so that it hands its request to another shard at once.
 */
export function planRetry(
  { record, recentFailures }: Item,
  agent: FlowAgent,
  { now, random }: Context,
): ReturnType<typeof nextRetry> {
  const { retryAfterMs = null, isOutage } = record.failure ?? {};
  const after = (failures: number, policy: RetryPolicy): ReturnType<typeof nextRetry> =>
    nextRetry(policy, { failures, now, deadline: Infinity, retryAfterMs }, random);
  const { since = now, failures = 0 } = record.outage ?? {};
  const outlastsOutage = agent.hasDefaultRetry === true && agent.isShard !== true && !isSystemAgent(agent.name);
  if (isOutage !== true || !outlastsOutage) return after(recentFailures + 1 - failures, agent.retry);

  record.outage = { since, failures: failures + 1 };
  return now < since + OUTAGE_MS ? after(failures + 1, OUTAGE_RETRY) : after(recentFailures + 1, agent.retry);
}
