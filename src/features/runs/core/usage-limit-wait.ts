/**
 * Tells from a run's records whether the run can do nothing until a provider's usage limit resets.
 */
import type { work } from '../contracts/index.ts';
import { RUNNABLE } from '../contracts/stored-names.ts';
import { Estimates } from '../plan/core/routing/estimates.ts';
import { awaitedUsageLimit } from '../plan/core/routing/task-agents.ts';
import { withRunningLanes } from './lanes.ts';
import { isBusy } from './records.ts';

interface Records {
  readonly run: work.RunRecord;
  readonly tasks: readonly work.TaskRecord[];
  readonly probes: readonly work.ProbeRecord[];
}

/**
 * Returns the earliest reset that lets the run continue, if no activity is in progress and every
 * task that could start waits for a usage limit. Otherwise returns null. Tasks that wait for a
 * person or for other tasks are ignored. It applies to a live run and to a stopped one.
 */
export function usageLimitWait(
  { run, tasks, probes }: Records,
  now: number,
): { readonly agent: string; readonly until: number } | null {
  if (!(run.usageLimits ?? []).some(({ until }) => now < until)) return null;

  const isInProgress =
    run.baseline === null ||
    run.remeasure?.state === 'running' ||
    probes.some(({ state }) => state === 'running') ||
    tasks.some((task) => withRunningLanes(task).some(isBusy) || task.landing !== null);
  if (isInProgress) return null;

  const estimates = new Estimates(run.spec.agents, tasks, run.spec.routing?.strategy);
  let first: work.UsageLimit | undefined;
  for (const task of tasks) {
    if (task.state !== RUNNABLE) continue;
    const limit = awaitedUsageLimit(run, tasks, task, () => estimates, now);
    if (limit === undefined) return null;
    if (first === undefined || limit.until < first.until) first = limit;
  }
  return first === undefined ? null : { agent: first.agent, until: first.until };
}
