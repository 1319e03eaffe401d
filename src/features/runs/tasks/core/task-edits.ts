/**
 * The rules for adding a task to a live run and for cancelling one. The run's actor decides by
 * them, and commands use them to explain why a request is rejected.
 */
import type { work } from '../../contracts/index.ts';
import { READY } from '../../contracts/stored-names.ts';
import { TASKS_MAX } from './found-tasks.ts';
import { isActive, isOver } from '../../core/records.ts';
import { capabilityProblem, taskAgents } from '../../plan/core/routing/eligibility.ts';

/** The most added tasks that may be unfinished at one time. */
export const ADDED_PENDING_MAX = 1000;

/**
 * Returns why these tasks cannot be added in this order, or null if they can. It does not check
 * `ADDED_PENDING_MAX`, because that limit is only a reason to wait.
 */
export function whyNotAdded(
  run: work.RunRecord,
  tasks: readonly work.TaskRecord[],
  requests: readonly Pick<work.AddTask, 'task' | 'needs' | 'capabilities'>[],
): string | null {
  const name = `run ${run.spec.run}`;
  if (!isActive(run)) return `${name} has ended`;
  if (run.phase === 'draining') return `${name} is stopping and starts nothing new`;
  // An agent with `only` works for one goal, and cannot take an added task.
  if (!run.spec.agents.some(({ only }) => only === null)) {
    return `${name} was started without an agent`;
  }
  if (tasks.length >= TASKS_MAX) return `${name} has ${TASKS_MAX} tasks, the limit for one run`;
  if (tasks.length + requests.length > TASKS_MAX) {
    return `${name} has ${tasks.length} tasks; ${requests.length} more would exceed the limit of ${TASKS_MAX} for one run`;
  }
  const known = new Map<string, work.TaskRecord | null>(tasks.map((task) => [task.spec.id, task]));
  // Compare ids without case, because they become git ref names and some file systems ignore case.
  const usedIds = new Set(tasks.map(({ spec }) => spec.id.toLowerCase()));
  for (const { task: id, needs, capabilities = [] } of requests) {
    if (usedIds.has(id.toLowerCase())) return `${name} already has a task ${id}`;
    for (const need of needs) {
      const needed = known.get(need);
      if (needed === undefined) return `${name} has no task ${need}`;
      if (needed !== null && (needed.state === 'failed' || needed.cancelledBy !== undefined)) {
        return `${id} needs ${need}, which is ${describeTaskState(needed)}`;
      }
    }
    const unmatched = capabilityProblem(taskAgents(run.spec), { id, agent: null, capabilities });
    if (unmatched !== null) return unmatched;
    known.set(id, null);
    usedIds.add(id.toLowerCase());
  }
  return null;
}

/** Returns how many more tasks can be added now. */
export function addedTaskCapacity(tasks: readonly work.TaskRecord[]): number {
  return (
    ADDED_PENDING_MAX -
    tasks.filter(({ addedBy, state }) => addedBy !== undefined && !isOver(state)).length
  );
}

/** Returns why the task cannot be cancelled, or null if it can. */
export function whyNotCancelled(
  run: work.RunRecord,
  { spec, state, cancelledBy }: work.TaskRecord,
): string | null {
  if (cancelledBy !== undefined) return `task ${spec.id} was already cancelled by ${cancelledBy}`;
  if (state === READY) return `task ${spec.id} is already finished`;
  if (!isActive(run)) return `run ${run.spec.run} has ended`;
  return state === 'landing' ? `task ${spec.id} is being committed now` : null;
}

/**
 * Describes the state of a task that will not land, for the messages of the tasks that depend on
 * it.
 */
export function describeTaskState({
  state,
  cancelledBy,
}: Pick<work.TaskRecord, 'state' | 'cancelledBy'>): string {
  return cancelledBy === undefined ? state : 'cancelled';
}
