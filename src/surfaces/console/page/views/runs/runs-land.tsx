/**
 * The button and the dialog that bring the commits of a run or a task to the branch that the user
 * has checked out.
 */
import {
  Action,
  endpoint,
  escapeInvisible,
  Facts,
  formatInteger,
  Load,
  Notice,
  plural,
  post,
  type Schema,
  useData,
  type View,
} from '../../ui.ts';
import { CutShortRun } from './runs-continue.tsx';
import { labelBadge, uncheckedList } from './runs-evidence.tsx';
import { useHaltReason } from './runs-halted.tsx';

/** With `task`, it lands only that task, with its follow-ups and the tasks that it needs. */
export function Land(props: {
  readonly run: string;
  readonly task?: string;
  readonly isReady: boolean;
  readonly disabled?: string | false;
}): View {
  const { run, task, isReady, disabled } = props;
  const haltReason = useHaltReason(run);
  const land = async (
    _: string,
    { plan }: Readonly<Record<string, string>>,
  ): Promise<Schema<'LandedRun'>> => {
    if (plan === undefined) {
      throw new Error(
        'Nothing has landed: the plan had not loaded, or has no changes. Read it, and try again.',
      );
    }
    return post('/runs/{run}/land', { run }, { plan, task });
  };
  const result = ({ branch, to, notes }: Schema<'LandedRun'>): string =>
    [`Landed: ${branch} is at ${to.slice(0, 9)}`, ...notes].join('; ');
  const confirm = {
    title: `Land ${task === undefined ? `run ${run}` : escapeInvisible(task)} on your branch?`,
    body: (
      <>
        <CutShortRun run={run} />
        <LandingPlan run={run} task={task} />
      </>
    ),
  };
  return (
    <Action
      label="Land…"
      role="approver"
      kind={isReady ? 'primary' : undefined}
      disabled={haltReason || disabled}
      confirm={confirm}
      run={land}
      done={result}
    />
  );
}

/**
 * Shows what landing would do. `plan` identifies this plan, and is submitted with the dialog, so
 * that the server refuses to land if the plan has changed. It is null if there is nothing to land.
 */
function LandingPlan({
  run,
  task: only,
}: {
  readonly run: string;
  readonly task: string | undefined;
}): View {
  const runBranch = `skein/${run}`;
  const found = useData(endpoint('/runs/{run}/landing', { run, task: only, resolve: true }));
  const show = ({
    plan,
    branch,
    how,
    from,
    to,
    changes: rounds,
    leftOut,
    notes,
    conflicts,
  }: Schema<'LandingPlan'>): View => {
    const yours = <code>{escapeInvisible(branch)}</code>;
    if (plan === null) {
      return (
        <>
          <p>
            {yours} already contains{' '}
            {leftOut.length === 0 ? 'these changes' : 'every change that can land'}.
          </p>
          <LeftOut tasks={leftOut} />
        </>
      );
    }
    // A task's last round has the evidence for all of them.
    const changes = [...Map.groupBy(rounds, ({ task, follows }) => follows ?? task)].map(
      ([task, own]) => ({
        ...own.at(-1)!,
        task,
        title: own[0]!.title,
      }),
    );
    const unproven = changes.filter(({ label }) => label === 'unverified').length;
    const facts = {
      From: <code>{runBranch}</code>,
      To: yours,
      Move: from !== to && (
        <>
          <code>
            {from.slice(0, 9)}..{to.slice(0, 9)}
          </code>{' '}
          ({how})
        </>
      ),
    };
    return (
      <>
        <Facts of={facts} />
        {conflicts !== undefined && (
          <Notice tone="busy">
            {conflicts.length === 0 ? (
              'If the combined changes fail the checks, that is a conflict.'
            ) : (
              <b>{escapeInvisible(conflicts.join('; '))}.</b>
            )}{' '}
            The task's agent resolves it first, which costs money within the run's limits.
          </Notice>
        )}
        {unproven > 0 && (
          <Notice tone="busy">
            <b>
              {formatInteger(unproven)} of {plural(changes.length, 'change')}{' '}
              {unproven === 1 ? 'is' : 'are'} unproven.
            </b>{' '}
            No test shows that the task is done, so read the diff first.
          </Notice>
        )}
        <ul class="land-changes" aria-label="Changes to land" tabindex={0}>
          {changes.map(({ task, title, label, unchecked, place }) => (
            <li>
              <span>
                {escapeInvisible(title)} <code class="dim">{task}</code>
              </span>
              {labelBadge({ label, place })}
              {uncheckedList(unchecked)}
            </li>
          ))}
        </ul>
        <LeftOut tasks={leftOut} />
        {how === 'rebase' && unproven < changes.length && (
          <Notice tone="busy">
            After the rebase of <code>{runBranch}</code> onto {yours}, a change keeps its label only
            if its tests still pass.
          </Notice>
        )}
        {notes.map((note) => (
          <Notice>{note}</Notice>
        ))}
        <p>
          The checks and your commit hooks run first. Then your branch and its working tree move.
        </p>
        <input type="hidden" name="plan" value={plan} />
      </>
    );
  };
  return <Load of={found}>{show}</Load>;
}

function LeftOut({ tasks }: { readonly tasks: readonly Schema<'LeftOutTask'>[] }): View | null {
  if (tasks.length === 0) return null;
  return (
    <>
      <b>Left out</b>
      <ul class="land-changes" aria-label="Left out" tabindex={0}>
        {tasks.map(({ task, title, detail }) => (
          <li>
            <div>
              {escapeInvisible(title)} <code class="dim">{task}</code>
              <div class="dim">{escapeInvisible(detail)}</div>
            </div>
          </li>
        ))}
      </ul>
    </>
  );
}
