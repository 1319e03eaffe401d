/**
 * Refuses to start or resume a run whose cost limit cannot pay for one attempt, and says what is
 * needed.
 */
import type { Problem } from '../../../platform/types.ts';
import { newRun, newTask } from '../core/records.ts';
import type { Prepared } from '../types.ts';
import { findShortfall, type Shortfall } from './core/next-attempt.ts';

export { findShortfall, type Shortfall };

/** Returns null if the run can pay for its first attempt. */
export function firstAttemptProblem({ tasks, ...spec }: Prepared['spec']): Problem | null {
  const shortfall = findShortfall({
    run: newRun({ ...spec, run: '', branch: '' }, 0),
    tasks: tasks.map(newTask),
  });
  return shortfall && shortfallProblem(shortfall);
}

/** `run` is given if the run is being resumed. */
export function shortfallProblem(shortfall: Shortfall, run?: string): Problem {
  const { limit, agent, costMin } = shortfall;
  const flag =
    limit.scope === 'run' ? `--max-cost ${usd(costMin)}` : `--limit ${agent}.cost=${usd(costMin)}`;
  const name = limit.scope === 'run' ? 'the cost limit' : `agent ${agent}'s cost limit`;
  return {
    kind: 'policy',
    what: `${name} of ${usd(limit.max)} USD is too low: ${shortfallText(shortfall)}`,
    details: [],
    next:
      run === undefined
        ? `repeat the command with ${flag} or more`
        : `skein resume ${run} ${flag} --yes`,
    ...(limit.scope === 'run' && { step: { action: 'raise-limit' } }),
  };
}

export function shortfallText({ limit, agent, cost, costMin }: Shortfall): string {
  const attempt = `one attempt by ${agent} needs ${usd(cost)} USD`;
  return limit.used === 0
    ? attempt
    : `${attempt}, so the limit must be at least ${usd(costMin)} USD`;
}

/** Shows fractions of a cent, because a rounded amount could be too low again. */
function usd(micros: number): string {
  return (micros / 1e6).toFixed(6).replace(/0{1,4}$/, '');
}
