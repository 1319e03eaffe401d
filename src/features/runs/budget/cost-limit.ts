/**
 * Derives the one amount that a session enforces from the run's limit and the daily budget. Amounts
 * are in millionths of a USD.
 */
import type { work } from '../contracts/index.ts';

export type CostLimits = Pick<work.Limits, 'costMax' | 'all' | 'day'>;

/**
 * The total that the run may have cost by the end of this session, or null if nothing limits it.
 */
export function costLimit(limits: CostLimits): number | null {
  return smallest(runCostLimit(limits), limits.day?.ceiling);
}

/** The run's own limit, explicit or default, regardless of the daily budget. */
export function runCostLimit({ costMax, all }: CostLimits): number | null {
  return smallest(costMax, all?.cost);
}

/** Whether the user set a limit for the run or the day. Work of unknown cost is then refused. */
export function isCostLimitExplicit({ costMax, day }: CostLimits): boolean {
  return costMax !== null || (day !== undefined && day.from !== 'default');
}

/** The limit to show beside a run's cost, or null if the user set none. */
export function shownCostLimit(limits: work.Limits): number | null {
  return limits.shownCostMax ?? (isCostLimitExplicit(limits) ? costLimit(limits) : null);
}

function smallest(first: number | null, second: number | undefined): number | null {
  return second === undefined ? first : Math.min(first ?? second, second);
}
