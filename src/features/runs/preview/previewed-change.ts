/** Tells which commit a task's preview shows. */
import type { work } from '../contracts/index.ts';
import { READY } from '../contracts/stored-names.ts';
import { findTask } from '../delivery/reply-to-task.ts';
import { roundsOf } from '../task-rounds.ts';
import type { RunView } from '../types.ts';
import { taskContent } from '../verdict/core/task-content.ts';

export interface PreviewedChange {
  /** The task's newest round, apart from a cancelled follow-up. */
  readonly task: work.TaskRecord;
  /** Undefined unless that round is ready or held. */
  readonly commit: string | undefined;
}

/** @throws ProblemError if the run has no such task. */
export function previewedChange(view: RunView, id: string): PreviewedChange {
  const newest = findTask(view, id);
  const task =
    roundsOf(view.tasks, newest).findLast(({ cancelledBy }) => cancelledBy === undefined) ?? newest;
  if (task.state === READY) return { task, commit: task.commit ?? view.run.tip };
  return { task, commit: task.state === 'held' ? taskContent(task)?.commit : undefined };
}
