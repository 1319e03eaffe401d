/** The buttons that change a run, and their dialogs. */
import { Action, api, Clipped, Facts, Load, Notice, path, plural, useData, type View } from '../ui.ts';
import { labelOf } from './runs-labels.tsx';

interface Edited {
  readonly task: { readonly id: string; readonly state: string; readonly detail: string };
}

interface Landing {
  readonly branch: string;
  readonly how: string;
  readonly from: string;
  readonly to: string;
  readonly tasks: readonly string[];
  readonly notes: readonly string[];
}

interface Plan extends Landing {
  readonly plan: string | null;
  readonly unfinished: number;
}

interface OfTask {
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
  const add = (_: string, { title, text, needs, files }: Fields): Promise<unknown> =>
    api.post(path`/runs/${run}/tasks`, { title, text, needs: split(needs, /[\s,]+/), files: split(files, /\n/) });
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

export function ReplyToTask({ run, task, isAsked }: OfTask & { readonly isAsked: boolean }): View {
  const body = (
    <>
      <p>Its agent continues with your message. If the run has ended, it is resumed under its own limits.</p>
      <label class="field">
        Message
        <textarea name="text" rows={5} maxlength={8000} required />
      </label>
    </>
  );
  return (
    <Action
      label="Reply…"
      role="operator"
      kind={isAsked ? 'primary' : undefined}
      confirm={{ title: `Reply to ${task}`, body }}
      run={(_: string, { text }: Fields) => api.post(path`/runs/${run}/tasks/${task}/reply`, { text })}
      done={(sent: Edited) => `Sent to ${sent.task.id}`}
    />
  );
}

export function CancelTask({ run, task }: OfTask): View {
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
      run={() => api.post(path`/runs/${run}/tasks/${task}/cancel`, {})}
      done={`Cancelled ${task}`}
    />
  );
}

/** `change` is the commit whose diff is on screen. */
export function Decide({ run, task, change }: OfTask & { readonly change: string }): View {
  const decide = (decision: string) => (comment: string) =>
    api.post(path`/runs/${run}/tasks/${task}/${decision}`, { change, comment });
  const approval = {
    title: `Approve ${task}?`,
    body: `The change ${change.slice(0, 12)} is checked again, and lands on the run's branch if it passes.`,
    comment: 'optional',
  };
  const rejection = {
    title: `Reject ${task}?`,
    body: 'The next attempt receives this diff and your comment.',
    comment: 'required',
  };
  const approve = async (comment: string): Promise<void> => {
    const { state, detail } = ((await decide('approve')(comment)) as Edited).task;
    if (state !== 'landed')
      throw new Error(`Your approval was recorded, but ${task} did not land (${labelOf(state)}). ${detail}`);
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

export function Land({ run, landed }: { readonly run: string; readonly landed: number }): View {
  const land = async (_: string, { plan }: Fields): Promise<unknown> => {
    if (plan === undefined) throw new Error('There is no plan to land.');
    return api.post(path`/runs/${run}/land`, { plan });
  };
  const result = ({ branch, to, notes }: Landing): string => [`Landed: ${branch} is at ${to.slice(0, 9)}`, ...notes].join('; ');
  const confirm = { title: `Land run ${run}?`, body: <LandingPlan run={run} /> };
  return (
    <Action
      label="Land…"
      role="approver"
      kind="primary"
      disabled={landed === 0 && 'No task has landed on the branch of this run yet.'}
      confirm={confirm}
      run={land}
      done={result}
    />
  );
}

function LandingPlan({ run }: { readonly run: string }): View {
  const found = useData<Plan>(path`/runs/${run}/landing`);
  const show = ({ plan, branch, how, from, to, tasks, notes, unfinished }: Plan): View => {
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
      [plural(tasks.length, 'task')]: <Clipped text={tasks.join(', ')} chars={300} />,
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
