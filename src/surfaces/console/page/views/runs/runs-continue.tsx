/**
 * The ways to continue work that has stopped: a run's next step, and the buttons that resume a run
 * and retry a task.
 */
import {
  Action,
  type Content,
  endpoint,
  escapeInvisible,
  formatInteger,
  IS_REPORT,
  link,
  Load,
  navigate,
  Notice,
  path,
  post,
  type Schema,
  useData,
  useLive,
  useMissingRoleReason,
  type View,
} from '../../ui.ts';
import { HALTED } from './runs-halted.tsx';
import { formatCost, stateTone, taskHref } from './runs-labels.tsx';
import { runStatusText } from './runs-places.tsx';
import { READY } from '../../../../../features/runs/contracts/stored-names.ts';

type Run = Schema<'Run'>;

interface TaskProps {
  readonly run: string;
  readonly task: Schema<'Task'>;
}

const CARD_POLL_MS = 10_000;
/** The states in which a task does not wait for its run to be resumed. */
const SETTLED = new Set([READY, 'held', 'needs-input', 'failed', 'cancelled']);

/**
 * Shows how the run ended and what continues it. Each step that the console can carry out becomes a
 * link or a button. Nothing is shown while the run works and holds no change.
 */
export function NextStep(data: Run): View | null {
  const { run, phase, endedAt, states, resume } = data;
  const held = states['held'] ?? 0;
  const hasEnded = endedAt !== null || phase === 'interrupted';
  if (!hasEnded && held === 0) return null;
  const tasksIn = (state: string): string => link(path`/runs/${run}`, { tab: 'list', state });
  const renderStep = ({ action, command }: Run['steps'][number]): Content => {
    if (IS_REPORT) return <code>{command}</code>;
    if (action === 'review') {
      return (
        <a href={tasksIn('held')}>
          Review {held === 1 ? 'the held change' : `${formatInteger(held)} held changes`}
        </a>
      );
    }
    if (action === 'reply') {
      return <a href={tasksIn('needs-input')}>Answer the agents' questions</a>;
    }
    if (action === 'lift-halt') return <a href={link('/inbox')}>Lift the halt in the inbox</a>;
    if (action === 'land') return 'Land the run on your branch';
    return action === 'resume-run' && resume !== null ? null : <code>{command}</code>;
  };
  const steps = data.steps
    .filter(({ action }, i) => action !== 'reply' || data.steps[i - 1]?.action !== 'reply')
    .map(renderStep)
    .filter((step) => step !== null);
  // `status` is the sentence that the CLI prints, which names the same commands.
  const sentence = runStatusText(data).replaceAll(/: skein (?:review|reply) [^;]*/g, '');
  const withoutResume = sentence.replace(
    /[;,] (?:continue with|(?:then )?run) skein resume \d.*$/s,
    '',
  );
  return (
    <Notice tone={held > 0 ? 'review' : stateTone(phase)}>
      <div class="row runs-next">
        <div class="said">
          {hasEnded && <span>{escapeInvisible(resume === null ? sentence : withoutResume)}</span>}
          {steps.length > 0 && (
            <span>
              <b>Next: </b>
              {steps.map((one, i) => [i > 0 && ', then ', one])}
            </span>
          )}
        </div>
        <ResumeRun {...data} />
      </div>
    </Notice>
  );
}

/**
 * Shows why the run of an unfinished task has stopped, unless a retry of the task is enough to
 * continue.
 */
export function StoppedRun({ run, task }: TaskProps): View | null {
  const { data } = useLive(endpoint('/runs/{run}', { run }));
  if (data === undefined || task.live || SETTLED.has(task.state) || mayRetry(task, data)) {
    return null;
  }
  return <NextStep {...data} />;
}

/** For a card in the inbox. It polls, because a list of many runs would need a stream for each. */
export function ResumeStoppedRun({ run }: { readonly run: string }): View | null {
  const { data } = useData(endpoint('/runs/{run}', { run }), CARD_POLL_MS);
  return data === undefined || !isCutShort(data) || data.resume === null ? null : (
    <ResumeRun {...data} isSecondary />
  );
}

/**
 * For the Land dialog: why the run has stopped, which leaves tasks out or a conflict unresolved,
 * and how to continue it.
 */
export function CutShortRun({ run }: { readonly run: string }): View | null {
  const { data } = useLive(endpoint('/runs/{run}', { run }));
  return data === undefined || !isCutShort(data) ? null : <NextStep {...data} />;
}

/** Whether the run has stopped with work that a resume would continue. */
function isCutShort({ phase, steps }: Run): boolean {
  const isStopped = phase === 'stopped' || phase === 'interrupted';
  return isStopped && steps.some(({ action }) => action !== 'reply' && action !== 'review');
}

export function RetryTask({ run, task }: TaskProps): View | null {
  const { data } = useLive(endpoint('/runs/{run}', { run }));
  if (data === undefined || !mayRetry(task, data)) return null;
  const retry = async (hint: string): Promise<void> => {
    // The id is the same for every click and tab that sees this state of the task, so they cause
    // one retry.
    const id = `retry-${task.attempts.length}-${task.messages.length}-${encodeURIComponent(task.id).slice(0, 80)}`;
    await post(
      '/runs/{run}/tasks/{task}/reply',
      { run, task: task.id },
      { id, text: hint || 'Try this task again.' },
    );
    navigate(taskHref({ run, task: task.id }, { tab: 'diff' }));
  };
  const confirm = {
    title: `Retry ${task.id}?`,
    body: "The task gets new attempts within the run's limits. Its agent receives your comment as a hint.",
    comment: 'optional',
    draft: `retry ${run} ${task.id}`,
  } as const;
  return (
    <Action
      label="Retry…"
      role="operator"
      kind="primary"
      disabled={data.isHalted && HALTED}
      confirm={confirm}
      run={retry}
      done={`Queued ${task.id} again`}
    />
  );
}

/**
 * Whether the task was given up, and its run could pay for another attempt. A fleet's task is
 * retried by a reply to the fleet.
 */
function mayRetry({ state, fleetTask }: Schema<'Task'>, { resume }: Run): boolean {
  return state === 'open' && fleetTask === null && resume?.needsCostMax !== true;
}

function ResumeRun({
  run,
  phase,
  resume,
  cost,
  isSecondary,
}: Run & { readonly isSecondary?: true }): View | null {
  const mayRaise =
    useMissingRoleReason('operator') === '' && resume?.costMin !== undefined && !IS_REPORT;
  const costMax = useData(mayRaise ? endpoint('/run-options') : null, CARD_POLL_MS).data?.costMax;
  if (resume === null) return null;
  const { session, costMin, isHalted } = resume;
  const isUnaffordable = costMin !== undefined && costMax !== undefined && costMax < costMin;
  const disabled = isHalted
    ? HALTED
    : isUnaffordable &&
      `One more attempt needs a limit of ${formatCost(costMin)}, and skein.yaml allows ${formatCost(costMax)}. Raise the limit there.`;
  const send = (
    _: string,
    { usd }: Readonly<Record<string, string>>,
  ): Promise<Schema<'ResumedRun'>> =>
    post(
      '/runs/{run}/resume',
      { run },
      { session, ...(usd === undefined ? {} : { costMax: Math.round(Number(usd) * 1e6) }) },
    );
  const body = (
    <>
      <p>
        Unfinished tasks continue with the same agents, and tasks that were given up get new
        attempts. The run has spent {formatCost(cost.spent)}
        {cost.limit !== null && ` of ${formatCost(cost.limit)}`}.
      </p>
      {costMin !== undefined && <HigherLimit current={cost.limit ?? 0} costMin={costMin} />}
    </>
  );
  const isRetry = phase === 'finished';
  return (
    <Action
      label={isRetry ? 'Retry failed tasks…' : 'Resume…'}
      role="operator"
      kind={isSecondary ? undefined : 'primary'}
      disabled={disabled}
      confirm={{
        title: isRetry ? `Retry the failed tasks of run ${run}?` : `Resume run ${run}?`,
        body,
      }}
      run={send}
      done={`Resumed run ${run}`}
    />
  );
}

/**
 * The input for the new limit of a run that has reached its `current` one. Amounts are in
 * millionths of a USD.
 */
function HigherLimit({
  current,
  costMin,
}: {
  readonly current: number;
  readonly costMin: number;
}): View {
  const show = ({ costMax }: Schema<'RunOptions'>): View => (
    <label class="field">
      New cost limit in USD: at least {formatCost(costMin)} for one more attempt, and at most{' '}
      {formatCost(costMax)}
      <input
        name="usd"
        type="number"
        step="any"
        required
        min={costMin / 1e6}
        max={costMax / 1e6}
        defaultValue={String(Math.min(costMax, Math.max(costMin, 2 * current)) / 1e6)}
      />
    </label>
  );
  return <Load of={useData(endpoint('/run-options'))}>{show}</Load>;
}
