/**
 * The transitions of a task. Each signature says which states it starts from, and what the next
 * state needs.
 */
import type { work } from '../contracts/index.ts';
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

export function toReady(
  task: states.UnqueuedTask,
  changes: Partial<states.ReadyTask> = {},
): states.ReadyTask {
  return { ...task, ...changes, state: 'ready' };
}

export function toPreparing(
  task: states.ReadyTask,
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
  task: states.WithWorkspace<states.ReadyTask | states.BusyTask>,
): states.TakingTask {
  return { ...task, state: 'taking' };
}

export function toVetting(task: states.TakingTask): states.VettingTask {
  return { ...task, state: 'vetting' };
}

export function toAssessing(task: states.UnqueuedTask): states.AssessingTask {
  return { ...task, state: 'vetting', isAssessing: true };
}

export function toAwaitingReviewer(task: states.UnqueuedTask): states.ReadyTask {
  return toReady(task, {
    detail: 'waiting for the reviewer',
    workspace: null,
    reviewer: { budget: null },
  });
}

export function toReviewing(
  task: states.ReadyTask,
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

export function toLanded(task: states.QueuedTask, commit: string): states.LandedTask {
  return {
    ...withQueuedContent(task),
    state: 'landed',
    detail: '',
    landing: null,
    round: null,
    commit,
  };
}
