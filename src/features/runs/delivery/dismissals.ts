/**
 * A person can dismiss a task that waits for them. The run's ledger records that for the task and
 * its follow-ups together, and the dismissal ends when any of them continues.
 */
import type { work } from '../contracts/index.ts';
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

/**
 * What a run's records contribute to knowing its dismissed tasks. A dismissal changes no record, so
 * this can be cached.
 */
export interface RunProgress {
  readonly run: string;
  readonly startedAt: number;
  /**
   * By task, including follow-ups. `isSetAside` outlasts the `mark`, which changes when the task's
   * edits are collected.
   */
  readonly tasks: readonly {
    readonly id: string;
    readonly original: string;
    readonly mark: string;
    readonly isSetAside: boolean;
  }[];
}

export function runProgress({ run, tasks }: RunView): RunProgress {
  const newest = newestTasks(tasks);
  const progress = tasks.map((task) => {
    const original = originalId(task);
    const latest = newest.get(original)!;
    const isSetAside = latest.isDismissed === true && latest.hasNewReply !== true;
    return { id: task.spec.id, original, mark: progressMark(latest), isSetAside };
  });
  return { run: run.spec.run, startedAt: run.startedAt, tasks: progress };
}

/** The ids of the run's dismissed tasks, including their follow-ups. */
export function dismissedTasks(repository: string, view: RunView): Promise<Set<string>> {
  return readDismissed(repository, runProgress(view));
}

export async function readDismissed(
  repository: string,
  { run, startedAt, tasks }: RunProgress,
): Promise<Set<string>> {
  const { dismissals } = await readRunLedger(repository, run, startedAt);
  return new Set(
    tasks.flatMap(({ id, original, mark, isSetAside }) =>
      isSetAside || dismissals.get(original) === mark ? id : [],
    ),
  );
}

/**
 * The `dismissed` field of a message that starts a session. It omits the session's `subject` task
 * and its follow-ups.
 */
export async function dismissedField(
  repository: string,
  view: RunView,
  subject?: string,
): Promise<{ dismissed?: string[] }> {
  const named = view.tasks.find(({ spec }) => spec.id === subject);
  const dismissed = await dismissedTasks(repository, view);
  for (const { spec } of named === undefined ? [] : roundsOf(view.tasks, named)) {
    dismissed.delete(spec.id);
  }
  return dismissed.size === 0 ? {} : { dismissed: [...dismissed] };
}
