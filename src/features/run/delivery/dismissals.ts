/**
 * A person can dismiss a task that waits for them. The run's ledger records that for the task and its follow-ups together, and
 * the dismissal ends when any of them continues.
 */
import type { work } from '../../../core/contracts/index.ts';
import { roundsOf } from '../task-rounds.ts';
import type { RunView } from '../types.ts';
import { readRunLedger } from './deliveries.ts';

/** The first task of the conversation that this task belongs to. */
export function originalId({ spec, follows }: work.TaskRecord): string {
  return follows ?? spec.id;
}

/** By original task, the newest task of its conversation. */
export function newestTasks(tasks: readonly work.TaskRecord[]): Map<string, work.TaskRecord> {
  return new Map(tasks.map((task) => [originalId(task), task]));
}

/** A value that changes when the newest task of a conversation gets a reply or is worked on. */
export function progressMark({ spec, step, messages = [] }: work.TaskRecord): string {
  return `${step} ${messages.length} ${spec.id}`;
}

/** The ids of the run's dismissed tasks, including their follow-ups. */
export async function dismissedTasks(repository: string, { run, tasks }: RunView): Promise<Set<string>> {
  const { dismissals } = await readRunLedger(repository, run.spec.run, run.startedAt);
  const newest = newestTasks(tasks);
  const isDismissed = (id: string): boolean => dismissals.get(id) === progressMark(newest.get(id)!);
  return new Set(tasks.flatMap((task) => (isDismissed(originalId(task)) ? task.spec.id : [])));
}

/** The `dismissed` field of a message that starts a session. It omits the session's `subject` task and its follow-ups. */
export async function dismissedField(repository: string, view: RunView, subject?: string): Promise<{ dismissed?: string[] }> {
  const named = view.tasks.find(({ spec }) => spec.id === subject);
  const dismissed = await dismissedTasks(repository, view);
  for (const { spec } of named === undefined ? [] : roundsOf(view.tasks, named)) dismissed.delete(spec.id);
  return dismissed.size === 0 ? {} : { dismissed: [...dismissed] };
}
