/**
 * The buttons that finish a task, besides landing it: opening its pull request, dismissing it, and
 * picking another candidate.
 */
import { Action, escapeInvisible, navigate, post, type Schema, type View } from '../../ui.ts';
import { useHaltReason } from './runs-halted.tsx';
import { pullRequestLink, taskHref } from './runs-labels.tsx';
import { READY } from '../../../../../features/runs/contracts/stored-names.ts';

interface Props {
  readonly run: string;
  readonly task: string;
}

export function OpenPullRequest({
  run,
  task,
  isUpdate,
}: Props & { readonly isUpdate: boolean }): View {
  const haltReason = useHaltReason(run);
  const label = `${isUpdate ? 'Update' : 'Open'} pull request`;
  const confirm = {
    title: `${label} for ${escapeInvisible(task)}?`,
    body: "The task's commits are checked again, and pushed to a branch of their own on your remote. The tasks that it needs get pull requests too.",
  };
  return (
    <Action
      label={`${label}…`}
      role="approver"
      disabled={haltReason}
      confirm={confirm}
      run={() => post('/runs/{run}/tasks/{task}/pull-request', { run, task })}
      done={({ url }: Schema<'PublishedTask'>) => pullRequestLink(url)}
    />
  );
}

export function DismissTask({ run, task }: Props): View {
  const haltReason = useHaltReason(run);
  const confirm = {
    title: `Dismiss ${escapeInvisible(task)}?`,
    body: 'It leaves the inbox, is not landed with its run, and runs again with its list. A reply brings it back.',
  };
  return (
    <Action
      label="Dismiss…"
      role="operator"
      disabled={haltReason}
      confirm={confirm}
      run={() => post('/runs/{run}/tasks/{task}/dismiss', { run, task })}
      done={`Dismissed ${escapeInvisible(task)}`}
    />
  );
}

/** Nothing unless the attempt is a candidate that lost, and the task has not continued since. */
export function PickAttempt(props: {
  readonly run: string;
  readonly task: Schema<'Task'>;
  readonly shown: Schema<'TaskAttempt'>;
}): View | null {
  const { run, task, shown } = props;
  const { attempt } = shown;
  const haltReason = useHaltReason(run);
  const isSettled = task.state === READY || task.state === 'held';
  if (
    !isSettled ||
    shown.outcome !== 'outscored' ||
    shown.change === null ||
    shown.task !== task.id ||
    task.fleetTask !== null
  ) {
    return null;
  }
  const pick = async (): Promise<void> => {
    await post('/runs/{run}/tasks/{task}/attempts/{attempt}/pick', { run, task: task.id, attempt });
    navigate(taskHref({ run, task: task.rounds[0]! }, { tab: 'diff' }));
  };
  const how =
    task.state === READY
      ? 'A further commit replaces the chosen change with this one.'
      : 'It replaces the held change.';
  const confirm = {
    title: `Use the change of attempt ${attempt}?`,
    body: `${how} It is screened and checked again. If that fails, the agent continues from it, within the run's limits.`,
  };
  return (
    <Action
      label="Use this change…"
      role="approver"
      kind="primary"
      disabled={haltReason}
      confirm={confirm}
      run={pick}
      done={`Picked attempt ${attempt}`}
    />
  );
}
