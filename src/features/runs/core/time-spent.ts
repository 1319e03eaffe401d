/**
 * Divides a run's time among agents, checks and Skein's own work. Each moment counts once: for
 * agents if one is working, else for checks if one is running, and else for Skein.
 */
import type { work } from '../contracts/index.ts';
import { RUNNABLE } from '../contracts/stored-names.ts';
import { withRunningLanes } from './lanes.ts';
import { awaitsBaseline, isReviewing } from './records.ts';

type Activity = NonNullable<work.TimeSpent['current']>['on'];

export function currentActivity(
  run: work.RunRecord,
  tasks: readonly work.TaskRecord[],
  probes: readonly work.ProbeRecord[],
): Activity {
  if (
    tasks.flatMap(withRunningLanes).some((task) => task.state === 'working' || isReviewing(task))
  ) {
    return 'agentsMs';
  }

  const isChecking =
    awaitsBaseline(run) ||
    run.remeasure?.state === 'running' ||
    probes.some(({ state }) => state === 'running') ||
    tasks.some(({ state, landing }) => state === 'vetting' || landing?.stage === 'checking');
  if (isChecking) return 'checksMs';
  // A task that is ready while nothing runs waits for its agent, as at a provider's rate limit.
  const isWorking = tasks.some(
    ({ state, landing }) => state === 'preparing' || state === 'taking' || landing !== null,
  );
  return !isWorking && tasks.some(({ state }) => state === RUNNABLE) ? 'agentsMs' : 'skeinMs';
}

/**
 * Ends the current interval, and begins one for `next` unless that is null. No time before
 * `loadedAt` is added.
 */
export function withActivity(
  time: work.TimeSpent | undefined,
  next: Activity | null,
  now: number,
  loadedAt: number,
): work.TimeSpent {
  const { current, ...totals } = time ?? { agentsMs: 0, checksMs: 0, skeinMs: 0 };
  const added = current && {
    [current.on]:
      totals[current.on] + Math.max(0, Math.round(now - Math.max(current.since, loadedAt))),
  };
  return { ...totals, ...added, ...(next !== null && { current: { on: next, since: now } }) };
}
