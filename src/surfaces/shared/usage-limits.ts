/**
 * Describes the agents that a provider's usage limit has paused, in the same words on every
 * surface.
 */
import type { work } from '../../features/runs/contracts/index.ts';
import type { RunSummary } from './schema.ts';

export type UsageLimitDocument = NonNullable<RunSummary['usageLimits']>[number];

/** The limits that pause an agent of the run at the time `now`. A finished run has none. */
export function activeUsageLimits(
  { phase, usageLimits = [] }: work.RunRecord,
  now: number,
): UsageLimitDocument[] {
  return phase === 'finished'
    ? []
    : usageLimits.filter(({ until }) => now < until).map(usageLimitDocument);
}

export function usageLimitDocument({
  agent,
  until,
  isResetKnown,
  message,
}: work.UsageLimit): UsageLimitDocument {
  return { agent, until: new Date(until).toISOString(), isResetKnown, message };
}

/** For example, "claude is paused until 2027-01-05 15:00:00 UTC, when its usage limit resets". */
export function usageLimitText({ agent, until, isResetKnown }: UsageLimitDocument): string {
  const time = `${until.slice(0, 10)} ${until.slice(11, 19)} UTC`;
  return `${agent} is paused until ${time}, ${isResetKnown ? 'when its usage limit resets' : 'the next try after its provider refused it'}`;
}
