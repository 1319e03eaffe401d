/**
 * Decides whether a run has ended, and for what reason. A `stopped` run can be resumed, and a
 * `finished` one is complete.
 */
import type { work } from '../contracts/index.ts';
import { RUNNABLE } from '../contracts/stored-names.ts';
import { withRunningLanes } from './lanes.ts';
import { isBusy, isOver } from './records.ts';
import { describeUnusable, gatedTasks } from '../verdict/core/tip-baseline.ts';

/** The stages of the landing queue in which an activity is running for the change. */
const IN_FLIGHT: ReadonlySet<work.LandingEntry['stage']> = new Set([
  'composing',
  'checking',
  'landing',
]);

export type Ending = Pick<work.RunRecord, 'reason' | 'detail'> & {
  readonly phase: 'stopped' | 'finished';
};

/**
 * Returns the run's final phase and reason, or null while work is in progress or can still start.
 * Returns `halted` if all remaining tasks are waiting for agents that are halted (`run.held` lists
 * the halted scopes).
 *
 * A `draining` run starts no new attempts, and waits for the running ones. If its reason is
 * `review`, the session was opened only to land an approved change, and the run finishes if nothing
 * else is left.
 */
export function runEnding(
  run: work.RunRecord,
  tasks: readonly work.TaskRecord[],
  probes: readonly work.ProbeRecord[],
  isHalted: (task: work.TaskRecord) => boolean,
): Ending | 'halted' | null {
  const { reason, detail } = run;
  const inFlight =
    run.remeasure?.state === 'running' ||
    probes.some(({ state }) => state === 'running') ||
    tasks.some(
      (task) =>
        withRunningLanes(task).some(isBusy) ||
        (task.landing !== null && IN_FLIGHT.has(task.landing.stage)),
    );
  if (inFlight) return null;

  // Queued changes keep the run going, unless it is being cancelled or landing has become
  // impossible.
  const mayLand = !run.cancelling && !(run.phase === 'draining' && reason === 'landing-refused');
  if (mayLand && tasks.some(({ landing }) => landing !== null)) return null;

  const done: Ending = { phase: 'finished', reason: 'done', detail };
  const hasWaitingProbes = probes.some(({ state }) => state === 'waiting');
  const awaitedAction = awaitedUserAction(tasks);
  if (run.phase === 'draining' && reason !== 'review') return { phase: 'stopped', reason, detail };
  if (run.phase === 'draining') {
    const isComplete = !hasWaitingProbes && tasks.every(({ state }) => isOver(state));
    return isComplete ? done : { phase: 'stopped', reason: awaitedAction ?? reason, detail };
  }

  const pendingTasks = tasks.filter(({ state }) => state === 'waiting' || state === RUNNABLE);
  // `waiting` tasks wait for their dependencies, so the run is idle if no task is `ready`.
  const idle = pendingTasks.every(({ state }) => state === 'waiting');
  if (idle && awaitedAction !== null) return { phase: 'stopped', reason: awaitedAction, detail };
  // Gated tasks cannot start, because a check gave no usable result in the baseline.
  if (idle && gatedTasks(run, pendingTasks).size > 0) {
    return { phase: 'finished', reason: 'baseline-failed', detail: describeUnusable(run) };
  }
  if (pendingTasks.length === 0) return hasWaitingProbes ? null : done;

  const hasHalts = (run.held ?? []).length > 0;
  return hasHalts && pendingTasks.every((task) => task.state === 'waiting' || isHalted(task))
    ? 'halted'
    : null;
}

function awaitedUserAction(tasks: readonly work.TaskRecord[]): 'review' | 'input' | null {
  if (tasks.some(({ state }) => state === 'held')) return 'review';
  return tasks.some(({ state }) => state === 'needs-input') ? 'input' : null;
}
