/**
 * The buttons that change a run of coding agents, and their dialogs: adding and cancelling a task,
 * and approving or rejecting a held change.
 *
 * Each button is an `Action`. Its `run` callback receives the comment and the named inputs of the
 * confirmation dialog.
 */
import { Action, Notice, plural, post, type Schema, type View, formatInteger } from '../../ui.ts';
import { labelBadge, uncheckedList } from './runs-evidence.tsx';
import { useHaltReason } from './runs-halted.tsx';
import { stateLabel, ReviewReasons } from './runs-labels.tsx';
import { READY } from '../../../../../features/runs/contracts/stored-names.ts';

type Edited = Schema<'EditedTask'>;

interface TaskProps {
  readonly run: string;
  readonly task: string;
}

type Fields = Readonly<Record<string, string>>;

export function AddTask({ run, phase }: { readonly run: string; readonly phase: string }): View {
  const split = (text: string | undefined, at: RegExp): string[] =>
    (text ?? '')
      .split(at)
      .map((part) => part.trim())
      .filter(Boolean);
  const add = (_: string, { title = '', text, needs, files }: Fields): Promise<Edited> =>
    post(
      '/runs/{run}/tasks',
      { run },
      { title, text, needs: split(needs, /[\s,]+/), files: split(files, /\n/) },
    );
  const body = (
    <>
      <p>It uses the agents, checks and limits that this run was started with.</p>
      <label class="field">
        Title
        <input name="title" required autocomplete="off" />
      </label>
      <label class="field">
        Instructions (optional)
        <textarea name="text" rows={4} />
      </label>
      <label class="field">
        Ids of tasks that must be ready first (optional)
        <input name="needs" autocomplete="off" />
      </label>
      <label class="field">
        Files that it may change, one glob per line (optional)
        <textarea name="files" rows={2} />
      </label>
    </>
  );
  const disabled =
    phase !== 'working' &&
    phase !== 'baseline' &&
    'A task can be added only while the run is working.';
  return (
    <Action
      label="Add task…"
      role="operator"
      disabled={disabled}
      confirm={{ title: `Add a task to run ${run}`, body, draft: `add task ${run}` }}
      run={add}
      done={({ task }: Edited) => `Added ${task.id}`}
    />
  );
}

export function CancelTask({ run, task }: TaskProps): View {
  const confirm = {
    title: `Cancel ${task}?`,
    body: 'Its agent is stopped, its change is discarded, and the tasks that need it are blocked. This cannot be undone.',
  };
  return (
    <Action
      label="Cancel task…"
      role="operator"
      kind="danger"
      confirm={confirm}
      run={() => post('/runs/{run}/tasks/{task}/cancel', { run, task })}
      done={`Cancelled ${task}`}
    />
  );
}

/** A held change as the reviewer sees it. */
export interface Reviewed {
  /** The change whose diff is on screen. */
  readonly shown: Schema<'ChangedFiles'>;
  /** Why the change was held for review. */
  readonly reasons: readonly Schema<'ReviewReason'>[];
  readonly evidence: Pick<Schema<'Task'>, 'label' | 'unchecked'>;
}

/**
 * The text of the approval dialog: the exact change, and the reasons for review that the approver
 * accepts.
 */
export function ApprovalSummary({
  shown: { change, commit = change, total, items, added, removed },
  reasons,
  evidence,
}: Reviewed): View {
  return (
    <>
      <p>
        The change <code>{commit.slice(0, 12)}</code> ({plural(total, 'file')}, +
        {formatInteger(added)} −{formatInteger(removed)}) is checked again, and is ready to land if
        it passes. If it conflicts with newer changes, its agent resolves that within the run's
        limits. You accept:
      </p>
      <ReviewReasons reasons={reasons} />
      <div class="said">
        {labelBadge(evidence)}
        {uncheckedList(evidence.unchecked)}
      </div>
      {items.length < total && (
        <Notice tone="busy">
          This includes {plural(total - items.length, 'file')} on other pages.
        </Notice>
      )}
    </>
  );
}

/** The buttons that reject and approve a held change. */
export function DecisionButtons({
  run,
  task,
  isOfFleet,
  ...reviewed
}: TaskProps & Reviewed & { readonly isOfFleet: boolean }): View {
  const haltReason = useHaltReason(run);
  const decide = (decision: 'approve' | 'reject') => (comment: string) =>
    post(
      `/runs/{run}/tasks/{task}/${decision}`,
      { run, task },
      { change: reviewed.shown.change, comment },
    );
  const approval = {
    title: `Approve ${task}?`,
    body: <ApprovalSummary {...reviewed} />,
    comment: 'optional',
    draft: `approve ${run} ${task}`,
  } as const;
  const rejection = {
    title: `Reject ${task}?`,
    body: isOfFleet
      ? 'The next attempt receives this diff and your comment. It starts when the fleet is next asked to do this task.'
      : "The next attempt starts with this diff and your comment, if the run's limits can pay for it. A run that has ended continues.",
    comment: 'required',
    draft: `reject ${run} ${task}`,
  } as const;
  const approve = async (comment: string): Promise<void> => {
    const { state, detail } = (await decide('approve')(comment)).task;
    if (state !== READY) {
      throw new Error(
        `Your approval was recorded, but ${task} is not ready (${stateLabel(state)}). ${detail}`,
      );
    }
  };
  return (
    <>
      <Action
        label="Reject…"
        role="approver"
        kind="danger"
        disabled={haltReason}
        confirm={rejection}
        run={decide('reject')}
        done={`Rejected ${task}`}
      />
      <Action
        label="Approve…"
        role="approver"
        kind="primary"
        disabled={haltReason}
        confirm={approval}
        run={approve}
        done={`Approved: ${task} is ready on skein/${run}`}
      />
    </>
  );
}
