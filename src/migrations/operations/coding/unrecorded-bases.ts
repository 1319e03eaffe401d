/**
 * Reads the bases of a task's work from its run, because release 0.3.0 did not record them in the
 * task's state.
 */
import type { RunView } from '../../../features/runs/index.ts';
import type { TaskState } from '../../../operations/coding/task-state.ts';

/**
 * The commits that the run started from or was updated from. `updatePrefix` begins the id of each
 * merge that was an update.
 */
export function basesInRun(state: TaskState, view: RunView | null, updatePrefix: string): string[] {
  if (view === null) return [];
  const updates = view.tasks.flatMap(({ merge }) =>
    merge?.id.startsWith(updatePrefix) === true ? [merge.commit] : [],
  );
  return state.isContinued === true ? updates : [view.run.spec.base, ...updates];
}
