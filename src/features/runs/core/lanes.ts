/**
 * A task's record follows one attempt at a time, its last. An attempt that starts beside that one,
 * and so *early*, keeps its own progress in a `lane` until the task gets to it. These functions
 * present such an attempt as if the task were following it.
 */
import type { work } from '../contracts/index.ts';
import { RUNNABLE } from '../contracts/stored-names.ts';
import type {
  PreparingTask,
  RunnableTask,
  Task,
  WithWorkspace,
  WorkingTask,
} from './task-states.ts';

export type EarlyAttempt = work.AttemptRecord & { readonly lane: work.Lane };
/** The states of a lane. It keeps its workspace after its agent has ended. */
type LaneTask = PreparingTask | WorkingTask | WithWorkspace<RunnableTask>;

/** The attempts that the task has not got to yet, oldest first. */
export function earlyAttempts({ attempts }: work.TaskRecord): EarlyAttempt[] {
  return attempts.filter((attempt): attempt is EarlyAttempt => attempt.lane !== undefined);
}

/**
 * Returns the task as it would be with this attempt as its last. The result is for reading, and
 * must not be stored.
 */
export function following(task: work.TaskRecord, attempt: EarlyAttempt): LaneTask {
  const { replies: _replies, ...progress } = attempt.lane;
  const attempts = [
    ...task.attempts.filter(({ fence: attemptNumber }) => attemptNumber !== attempt.fence),
    attempt,
  ];
  return { ...task, ...progress, attempts, landing: null, reviewer: null } as LaneTask;
}

/**
 * Returns `following` for each early attempt whose workspace is being prepared or whose agent is
 * running.
 */
export function runningLanes(task: work.TaskRecord): work.TaskRecord[] {
  return earlyAttempts(task).flatMap((attempt) =>
    attempt.lane.state === RUNNABLE ? [] : following(task, attempt),
  );
}

/** Returns the task itself, and then its `runningLanes`. */
export function withRunningLanes(task: work.TaskRecord): work.TaskRecord[] {
  return [task, ...runningLanes(task)];
}

/**
 * Returns the record that has the progress of the given attempt, or undefined if no record follows
 * that attempt.
 */
export function progressOf(
  task: work.TaskRecord,
  attemptNumber: number,
): work.TaskRecord | undefined {
  return withRunningLanes(task).find(({ attempts }) => attempts.at(-1)?.fence === attemptNumber);
}

/** Updates the progress of the given attempt, in its lane if it has one. */
export function withProgress(
  task: Task,
  attemptNumber: number,
  progress: Partial<Omit<work.Lane, 'replies'>>,
): Task {
  const early = earlyAttempts(task).find((attempt) => attempt.fence === attemptNumber);
  if (early === undefined) return { ...task, ...progress } as Task;

  const updated = { ...early, lane: { ...early.lane, ...progress } };
  return {
    ...task,
    attempts: task.attempts.map((attempt) => (attempt === early ? updated : attempt)),
  };
}

/** The attempts by number, except that the one whose change is in question stays last. */
export function attemptsInOrder({ attempts }: work.TaskRecord): readonly work.AttemptRecord[] {
  if (!attempts.some(({ isEarly }) => isEarly === true)) return attempts;
  const last = attempts.at(-1)!;
  const isChosen = last.role === undefined && attempts.every(({ lane }) => lane === undefined);
  return attempts.toSorted(
    (a, b) => (isChosen ? Number(a === last) - Number(b === last) : 0) || a.fence - b.fence,
  );
}
