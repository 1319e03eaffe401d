/** When a task may be added to a run or cancelled. The actor decides by these rules, and its callers explain a refusal by them. */
import type { work } from '../../../contracts/index.ts';
import { TASKS_MAX } from './found-tasks.ts';
import { isActive, isOver } from './records.ts';

/** Added tasks that have not ended yet. */
export const ADDED_PENDING_MAX = 1000;

/** Null if it may be added. */
export function whyNotAdded(
  run: work.RunRecord,
  tasks: readonly work.TaskRecord[],
  { task: id, needs }: Pick<work.AddTask, 'task' | 'needs'>,
): string | null {
  const name = `run ${run.spec.run}`;
  if (!isActive(run)) return `${name} has ended`;
  if (run.phase === 'draining') return `${name} is stopping and starts nothing new`;
  if (!run.spec.agents.some(({ only }) => only === null)) return `${name} was started without an agent`;
  if (tasks.length >= TASKS_MAX) return `${name} has ${TASKS_MAX} tasks, the limit for one run`;
  if (tasks.filter(({ addedBy, state }) => addedBy !== undefined && !isOver(state)).length >= ADDED_PENDING_MAX)
    return `${name} has ${ADDED_PENDING_MAX} added tasks that have not ended, which is the limit`;
  // Ids become ref names, whose case some file systems ignore.
  if (tasks.some(({ spec }) => spec.id.toLowerCase() === id.toLowerCase())) return `${name} already has a task ${id}`;
  for (const need of needs) {
    const needed = tasks.find(({ spec }) => spec.id === need);
    if (needed === undefined) return `${name} has no task ${need}`;
    if (needed.state === 'failed' || needed.cancelledBy !== undefined) return `${id} needs ${need}, which is ${fateOf(needed)}`;
  }
  return null;
}

/** Null if it may be cancelled. */
export function whyNotCancelled(run: work.RunRecord, { spec, state, cancelledBy }: work.TaskRecord): string | null {
  if (cancelledBy !== undefined) return `task ${spec.id} was already cancelled by ${cancelledBy}`;
  if (state === 'landed') return `task ${spec.id} has already landed`;
  if (!isActive(run)) return `run ${run.spec.run} has ended`;
  return state === 'landing' ? `task ${spec.id} is landing now` : null;
}

/** The state of a task that will not land, as its dependents report it. */
export function fateOf({ state, cancelledBy }: Pick<work.TaskRecord, 'state' | 'cancelledBy'>): string {
  return cancelledBy === undefined ? state : 'cancelled';
}
