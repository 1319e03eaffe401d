/**
 * A task and its follow-ups are stored as separate records, but people see one task. Each record is
 * a *round* of it. A merge into the run's branch is a round too.
 */
import type { work } from './contracts/index.ts';
import { READY } from './contracts/stored-names.ts';
import { pendingRejection } from './agents/core/revisions.ts';

/** What a task's record and its JSON document have in common. */
interface Round {
  readonly state: work.TaskState;
  readonly merge?: unknown;
  readonly evidence?: unknown;
  readonly cancelledBy?: string;
}

/** By the id of each original task, its rounds, oldest first. */
export function groupRounds(tasks: readonly work.TaskRecord[]): Map<string, work.TaskRecord[]> {
  return Map.groupBy(tasks, ({ spec, follows }) => follows ?? spec.id);
}

/** All rounds of the task that `round` belongs to. */
export function roundsOf(
  tasks: readonly work.TaskRecord[],
  round: work.TaskRecord,
): work.TaskRecord[] {
  return tasks.filter(
    ({ spec, follows }) => (follows ?? spec.id) === (round.follows ?? round.spec.id),
  );
}

/**
 * The round whose state and label are the task's. Neither a cancelled follow-up nor a merge that
 * nobody had to edit changes them.
 */
export function currentRound<T extends Round>(rounds: readonly T[]): T {
  const isPlainMerge = ({ state, merge, evidence }: T): boolean =>
    state === READY && merge !== undefined && evidence === undefined;
  return (
    rounds.findLast((round) => round.cancelledBy === undefined && !isPlainMerge(round)) ??
    rounds[0]!
  );
}

/**
 * The round whose commit tells which branch has the task. A merge commit does not survive a rebase.
 */
export function lastCommittedRound<T extends Round>(rounds: readonly T[]): T {
  return (
    rounds.findLast(({ state, merge }) => state === READY && merge === undefined) ?? rounds[0]!
  );
}

/**
 * For a row of a list: the current round under the task's own id and title, with the attempts of
 * all rounds.
 */
export function wholeTask(rounds: readonly work.TaskRecord[]): work.TaskRecord {
  const { spec, order } = rounds[0]!;
  return {
    ...currentRound(rounds),
    spec,
    order,
    attempts: rounds.flatMap(({ attempts }) => attempts),
  };
}

export function wholeTasks(tasks: readonly work.TaskRecord[]): work.TaskRecord[] {
  return [...groupRounds(tasks).values()].map(wholeTask);
}

/** The number of tasks and of finished ones, with a task and its follow-ups counted once. */
export function countTasks(records: readonly work.TaskRecord[]): {
  readonly tasks: number;
  readonly landed: number;
} {
  const tasks = [...groupRounds(records).values()].map(currentRound);
  return { tasks: tasks.length, landed: tasks.filter(({ state }) => state === READY).length };
}

/**
 * The number of the user's unfinished tasks. A pending resolution does not count, because a landing
 * makes it.
 */
export function countUnfinished(records: readonly work.TaskRecord[]): number {
  return records.filter(
    ({ spec, state, merge }) => spec.given && state !== READY && merge?.pick === undefined,
  ).length;
}

/**
 * Says that a person has rejected the task's change, or is empty once another change has answered
 * that.
 */
export function rejectionNote(task: work.TaskRecord): string {
  const comment = pendingRejection(task);
  return comment === undefined ? '' : `rejected in review: ${comment}`;
}
