/** Compile-time tests of the run actor's task states. Nothing here runs. */
import type { work } from '../../src/features/runs/contracts/index.ts';
import type { RunState } from '../../src/features/runs/core/actor/run-state.ts';
import { isQueued, isReviewing } from '../../src/features/runs/core/records.ts';
import type {
  HeldTask,
  QueuedTask,
  RunnableTask,
  Task,
  VettingTask,
} from '../../src/features/runs/core/task-states.ts';
import {
  toReady,
  toRunnable,
  toTaking,
  toVetting,
} from '../../src/features/runs/core/task-transitions.ts';

declare function read<T>(value: T): T;

export function stateHasItsOwnFields(task: Task): void {
  read<work.TaskRecord>(task);
  if (task.state === 'working') read<string>(task.workspace);
  if (task.state === 'working') read(task.metered);
  if (task.state === 'held') read(task.needsReview);
  if (task.state === 'landed') read<string>(task.commit);
  if (task.state === 'landed') read(task.verifiedBy);
  if (isQueued(task)) read<number>(task.landing.position);
  if (isReviewing(task)) read<number | null>(task.reviewer.budget);
}

export function fieldOfAnotherStateIsAnError(task: Task, vetting: VettingTask): void {
  // @ts-expect-error The state must be checked first.
  read(task.needsReview);
  // @ts-expect-error Only a held task needs review.
  if (task.state === 'working') read(task.needsReview);
  // @ts-expect-error Only a landed task is verified.
  if (task.state === 'held') read(task.verifiedBy);
  // @ts-expect-error Only a running agent reports usage.
  if (isQueued(task)) read(task.metered);
  // @ts-expect-error Only a queued task has a landing entry.
  if (task.state === 'ready') read(task.landing.position);
  // @ts-expect-error The quick checks have no reviewer.
  read(vetting.reviewer);
}

export function transitionFromWrongStateIsAnError(
  ready: RunnableTask,
  queued: QueuedTask,
  held: HeldTask,
): void {
  toVetting(toTaking({ ...ready, workspace: 'path' }));
  toReady(queued, 'commit');

  // @ts-expect-error A diff is collected from a workspace.
  toTaking(ready);
  // @ts-expect-error A diff must be collected before it is vetted.
  toVetting(ready);
  // @ts-expect-error A held change must be queued again before it lands.
  toReady(held, 'commit');
  // @ts-expect-error A task must leave the landing queue first.
  toRunnable(queued);
}

export function storingAnIncompleteStateIsAnError(state: RunState, ready: RunnableTask): void {
  state.putTask(ready);

  // @ts-expect-error A queued task needs a landing entry.
  state.putTask({ ...ready, state: 'queued' });
  // @ts-expect-error A landed task needs a commit.
  state.putTask({ ...ready, state: 'landed' });
}
