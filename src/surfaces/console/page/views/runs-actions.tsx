/**
 * The buttons that change a run of coding agents, and their dialogs: adding and cancelling a task, approving or rejecting a held
 * change, and landing the run. A *task* lands on the run's own branch. Landing the *run* then brings those commits to the branch
 * that the user has checked out.
 *
 * Each button is an `Action`. Its `run` callback receives the comment and the named inputs of the confirmation dialog.
 */
import { Action, endpoint, Facts, Load, Notice, plural, post, type Schema, useData, type View, formatInteger } from '../ui.ts';
import { stateLabel, ReviewReasons } from './runs-labels.tsx';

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
    post('/runs/{run}/tasks', { run }, { title, text, needs: split(needs, /[\s,]+/), files: split(files, /\n/) });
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
        Ids of tasks that must land first (optional)
        <input name="needs" autocomplete="off" />
      </label>
      <label class="field">
        Files that it may change, one glob per line (optional)
        <textarea name="files" rows={2} />
      </label>
    </>
  );
  const disabled = phase !== 'working' && phase !== 'baseline' && 'A task can be added only while the run is working.';
  return (
    <Action
      label="Add task…"
      role="operator"
      disabled={disabled}
      confirm={{ title: `Add a task to run ${run}`, body }}
      run={add}
      done={({ task }: Edited) => `Added ${task.id}`}
    />
  );
}

export function CancelTask({ run, task }: TaskProps): View {
  const confirm = {
    title: `Cancel ${task}?`,
    body: 'Its agent is stopped, its change does not land, and the tasks that need it are blocked. This cannot be undone.',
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
}

/** The text of the approval dialog: the exact change, and the reasons for review that the approver accepts. */
export function ApprovalSummary({ shown: { change, total, items, added, removed }, reasons }: Reviewed): View {
  return (
    <>
      <p>
        The change <code>{change.slice(0, 12)}</code> ({plural(total, 'file')}, +{formatInteger(added)} −{formatInteger(removed)})
        is checked again, and lands on the run's branch if it passes. You accept:
      </p>
      <ReviewReasons reasons={reasons} />
      {items.length < total && <Notice tone="busy">This includes {plural(total - items.length, 'file')} on other pages.</Notice>}
    </>
  );
}

/** The buttons that reject and approve a held change. */
export function DecisionButtons({ run, task, ...reviewed }: TaskProps & Reviewed): View {
  const decide = (decision: 'approve' | 'reject') => (comment: string) =>
    post(`/runs/{run}/tasks/{task}/${decision}`, { run, task }, { change: reviewed.shown.change, comment });
  const approval = {
    title: `Approve ${task}?`,
    body: <ApprovalSummary {...reviewed} />,
    comment: 'optional',
  } as const;
  const rejection = {
    title: `Reject ${task}?`,
    body: 'The next attempt receives this diff and your comment.',
    comment: 'required',
  } as const;
  const approve = async (comment: string): Promise<void> => {
    const { state, detail } = (await decide('approve')(comment)).task;
    if (state !== 'landed')
      throw new Error(`Your approval was recorded, but ${task} did not land (${stateLabel(state)}). ${detail}`);
  };
  return (
    <>
      <Action
        label="Reject…"
        role="approver"
        kind="danger"
        confirm={rejection}
        run={decide('reject')}
        done={`Rejected ${task}`}
      />
      <Action
        label="Approve…"
        role="approver"
        kind="primary"
        confirm={approval}
        run={approve}
        done={`Approved: ${task} has landed`}
      />
    </>
  );
}

/**
 * The button that lands a run. `landed` counts the tasks on the run's branch, and `landedOn.tasks` counts those that the
 * checked-out branch has already.
 */
export function Land({ run, landed, landedOn }: Schema<'Run'>): View {
  const land = async (_: string, { plan }: Fields): Promise<Schema<'LandedRun'>> => {
    if (plan === undefined) throw new Error('There is no plan to land.');
    return post('/runs/{run}/land', { run }, { plan });
  };
  const result = ({ branch, to, notes }: Schema<'LandedRun'>): string =>
    [`Landed: ${branch} is at ${to.slice(0, 9)}`, ...notes].join('; ');
  const confirm = { title: `Land run ${run}?`, body: <LandingPlan run={run} /> };
  return (
    <Action
      label="Land…"
      role="approver"
      kind={landed > (landedOn?.tasks ?? 0) ? 'primary' : undefined}
      disabled={landed === 0 && 'No task has landed on the branch of this run yet.'}
      confirm={confirm}
      run={land}
      done={result}
    />
  );
}

/**
 * Shows what landing would do. `plan` identifies this plan, and is submitted with the dialog, so that the server refuses to land
 * if the plan has changed. It is null if there is nothing to land.
 */
function LandingPlan({ run }: { readonly run: string }): View {
  const found = useData(endpoint('/runs/{run}/landing', { run }));
  const show = ({ plan, branch, how, from, to, tasks, notes, unfinished }: Schema<'LandingPlan'>): View => {
    if (plan === null)
      return (
        <p>
          <code>{branch}</code> already contains these changes.
        </p>
      );
    const facts = {
      Branch: <code>{branch}</code>,
      Move: (
        <>
          <code>
            {from.slice(0, 9)}..{to.slice(0, 9)}
          </code>{' '}
          ({how})
        </>
      ),
      [plural(tasks.length, 'task')]: tasks.join(', '),
      'Left out': unfinished > 0 && plural(unfinished, 'unfinished task'),
    };
    return (
      <>
        <Facts of={facts} />
        {notes.map((note) => (
          <Notice>{note}</Notice>
        ))}
        <p>The checks and your commit hooks run first. Then the branch and its working tree move.</p>
        <input type="hidden" name="plan" value={plan} />
      </>
    );
  };
  return <Load of={found}>{show}</Load>;
}
