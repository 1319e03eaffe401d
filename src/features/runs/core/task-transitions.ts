/**
 * The transitions of a task. Each signature says which states it starts from, and what the next
 * state needs.
 */
import type { work } from '../contracts/index.ts';
import { READY, RUNNABLE } from '../contracts/stored-names.ts';
import { compactAttempts } from '../agents/core/rivals.ts';
import { withQueuedContent } from './records.ts';
import type * as states from './task-states.ts';

export function toIdle(
  task: states.BaseTask,
  state: states.IdleTask['state'],
  detail = '',
): states.IdleTask {
  return { ...task, state, detail, landing: null };
}

export function toRunnable(
  task: states.UnqueuedTask,
  changes: Partial<states.RunnableTask> = {},
): states.RunnableTask {
  return { ...task, ...changes, state: RUNNABLE };
}

export function toPreparing(
  task: states.RunnableTask,
  attempt: work.AttemptRecord,
): states.PreparingTask {
  return {
    ...task,
    state: 'preparing',
    detail: '',
    fence: attempt.fence,
    attempts: [...compactAttempts(task), attempt],
  };
}

export function toWorking(
  task: states.PreparingTask,
  { workspace, session }: work.AgentPayload,
): states.WorkingTask {
  return { ...task, state: 'working', workspace, session, errors: 0, metered: null };
}

export function toTaking(
  task: states.WithWorkspace<states.RunnableTask | states.BusyTask>,
): states.TakingTask {
  return { ...task, state: 'taking' };
}

export function toVetting(task: states.TakingTask): states.VettingTask {
  return { ...task, state: 'vetting' };
}

export function toAssessing(task: states.UnqueuedTask): states.AssessingTask {
  return { ...task, state: 'vetting', isAssessing: true };
}

export function toAwaitingReviewer(task: states.UnqueuedTask): states.RunnableTask {
  return toRunnable(task, {
    detail: 'waiting for the reviewer',
    workspace: null,
    reviewer: { budget: null },
  });
}

export function toReviewing(
  task: states.RunnableTask,
  reviewer: string,
  budget: number | null,
): states.ReviewingTask {
  return {
    ...task,
    state: 'vetting',
    detail: `${reviewer} is reviewing it`,
    reviewer: { budget },
    metered: null,
  };
}

export function toQueued(task: states.BaseTask, landing: work.LandingEntry): states.QueuedTask {
  return { ...task, state: 'queued', detail: '', workspace: null, landing };
}

/** Moves a change to another stage of the landing queue, which also decides the task's state. */
export function toStage(
  task: states.QueuedTask,
  stage: work.LandingEntry['stage'],
  changes: Partial<work.LandingEntry> = {},
): states.QueuedTask {
  return {
    ...task,
    state: stage === 'landing' ? 'landing' : 'queued',
    landing: { ...task.landing, ...changes, stage },
  };
}

export function toHeld(
  task: states.QueuedTask,
  needsReview: readonly work.ReviewReason[],
  detail: string,
): states.HeldTask {
  return { ...withQueuedContent(task), state: 'held', detail, needsReview, landing: null };
}

export function toReady(task: states.QueuedTask, commit: string): states.ReadyTask {
  return {
    ...withQueuedContent(task),
    state: READY,
    detail: '',
    landing: null,
    round: null,
    commit,
  };
}
