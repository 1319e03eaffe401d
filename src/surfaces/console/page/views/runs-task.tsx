/**
 * The page of one task of a run: its state and the reason for it, and each attempt with its checks, diff and transcript. An
 * attempt's `said` is the agent's last message.
 */
import { ruleName } from '../../../../core/structures/plain-names.ts';
import {
  Clipped,
  type Column,
  type Content,
  Empty,
  endpoint,
  Facts,
  formatDuration,
  link,
  linkHere,
  Load,
  Markdown,
  Notice,
  PageHeader,
  Panel,
  path,
  type Schema,
  Table,
  Tabs,
  Time,
  useLive,
  useQuery,
  useState,
  type View,
  type ViewProps,
  escapeInvisible,
} from '../ui.ts';
import { Ansi } from '../components/ansi.tsx';
import { Diff } from './review-diff.tsx';
import { Conversation, ReplyButton } from './review-reply.tsx';
import { CancelTask, DecisionButtons } from './runs-actions.tsx';
import { Candidates } from './runs-candidates.tsx';
import { RetryTask, StoppedRun } from './runs-continue.tsx';
import { Disagreement, evidenceList, EvidencePanel, labelBadge, ReproductionTests } from './runs-evidence.tsx';
import {
  attemptBadge,
  Checks,
  formatCost,
  pullRequestLink,
  ReviewReasons,
  taskHref,
  taskLink,
  stateTone,
} from './runs-labels.tsx';
import { LiveDiff } from './runs-live-diff.tsx';
import { placeText, stateBadge } from './runs-places.tsx';
import { Transcript } from './runs-transcript.tsx';

type Task = Schema<'Task'>;
type Attempt = Schema<'TaskAttempt'>;

const NEXT_STEPS: Readonly<Record<string, string>> = {
  open: 'The attempts below show why. You can retry the task, with a hint for its agent.',
};

const COLUMNS: readonly Column<Attempt>[] = [
  { title: 'Attempt', cell: ({ attempt }: Attempt) => <span class="nowrap">Attempt {attempt}</span> },
  {
    title: 'Outcome',
    cell: attemptBadge,
  },
  {
    title: 'Agent',
    kind: 'wide',
    cell: ({ agent, role }: Attempt) => (
      <>
        {agent} {role !== '' && <span class="dim nowrap">{role}</span>}
      </>
    ),
  },
  { title: 'Started', kind: 'optional', cell: ({ startedAt }: Attempt) => <Time at={startedAt} /> },
  { title: 'Time', kind: 'number', cell: ({ durationMs }: Attempt) => (durationMs === null ? '–' : formatDuration(durationMs)) },
  {
    title: 'Cost',
    kind: 'number',
    cell: ({ cost, isEstimate }: Attempt) => formatCost(cost) + (isEstimate ? ' (estimated)' : ''),
  },
];

export function TaskView({ params: { run, task: id }, query }: ViewProps<'run' | 'task'>): View {
  const found = useLive(endpoint('/runs/{run}/tasks/{task}', { run, task: id }));
  const { data } = found;
  // If a fleet started this run, send replies to the fleet's task, so that the fleet's budget applies.
  const name = data?.fleetTask ?? { run, task: id };
  const mayCancel = data?.live === true && data.cancelledBy === null && !['landed', 'landing', 'failed'].includes(data.state);
  const isComparing = query['view'] === 'candidates';
  const trail = [
    ['Runs', link('/runs')],
    [`Run ${run}`, link(path`/runs/${run}`)],
    ...(isComparing ? [[id, taskLink(run, id)] as const] : []),
  ] as const;
  const body = (task: Task): View => {
    const { attempts, reproduction, candidates } = task;
    if (isComparing) return <Candidates run={run} task={task} />;
    const compare = candidates !== null && (
      <a class="button" href={taskHref({ run, task: id }, { view: 'candidates' })}>
        Compare {candidates.items.length} candidates
      </a>
    );
    const isDisputed = task.state === 'held' && task.needsReview.some(({ kind }) => kind === 'reproduction');
    const selectedAttempt = attempts.find(({ attempt }) => String(attempt) === query['attempt']) ?? attempts.at(-1);
    return (
      <>
        <TaskStatusNotice run={run} task={task} />
        <StoppedRun run={run} task={task} />
        <EvidencePanel label={task.label} place={task.place} lines={[task.standing, ...task.evidence]} actions={compare} />
        {task.label === null && compare && <div class="row">{compare}</div>}
        <Facts of={taskFacts(run, task)} />
        <Conversation task={name} messages={task.messages} isAsked={task.state === 'needs-input'} />
        {isDisputed && reproduction !== null && <Disagreement reproduction={reproduction} said={attempts.at(-1)!.said} />}
        <div class="columns">
          <Table
            label="Attempts"
            rows={attempts.toSorted((a, b) => a.attempt - b.attempt)}
            columns={COLUMNS}
            href={({ attempt }: Attempt) => linkHere({ attempt })}
            isCurrent={(one: Attempt) => one === selectedAttempt}
            empty={<Empty title="No agent has worked on this task" />}
          />
          {selectedAttempt && renderVerdict(selectedAttempt, selectedAttempt.outcome !== task.state)}
        </div>
        {selectedAttempt && (
          <AttemptView key={`${id} ${selectedAttempt.attempt}`} run={run} task={task} attempt={selectedAttempt} />
        )}
      </>
    );
  };
  return (
    <>
      <PageHeader
        title={escapeInvisible(data?.title ?? id)}
        trail={trail}
        status={data && [labelBadge(data), stateBadge(data)]}
        lede={
          <>
            Task <code>{id}</code>
          </>
        }
      >
        <a class="button" href={link(path`/runs/${run}`, { around: id })}>
          Show in graph
        </a>
        {data?.cancelledBy === null && <ReplyButton task={name} />}
        {data && <RetryTask run={run} task={data} />}
        {mayCancel && <CancelTask run={run} task={id} />}
      </PageHeader>
      <Load of={found}>{body}</Load>
    </>
  );
}

/**
 * Explains the task's state.
 */
function TaskStatusNotice({ run, task }: { readonly run: string; readonly task: Task }): View | null {
  const { state, detail, needsReview, place, notes } = task;
  const where = place && (
    <>
      {placeText(place)}{' '}
      {place.kind === 'run-branch' && task.fleetTask === null && <a href={link(path`/runs/${run}`)}>Open the run to land it</a>}
    </>
  );
  const toDiff = (
    <button type="button" class="button" onClick={showAttempt}>
      Go to the diff
    </button>
  );
  const lines: Content[] =
    state === 'held'
      ? [<b>A person must review this change</b>, <ReviewReasons reasons={needsReview} />, toDiff]
      : [where, escapeInvisible(detail), NEXT_STEPS[state] ?? ''].filter(Boolean);
  lines.push(...notes.map((note) => escapeInvisible(note)));
  if (lines.length === 0) return null;
  return (
    <Notice tone={stateTone(state)}>
      <div class="said">
        {lines.map((line) => (
          <div>{line}</div>
        ))}
      </div>
    </Notice>
  );
}

/** The diff and its Approve button are below the evidence, which is several screens down on a phone. */
function showAttempt(): void {
  const tabs = document.querySelector('nav[aria-label=Attempt]');
  tabs?.scrollIntoView();
  tabs?.querySelector('a')?.focus({ preventScroll: true });
}

function taskFacts(
  run: string,
  { text, needs, files, addedBy, cancelledBy, followUp, fleetTask, pullRequest }: Task,
): Record<string, Content> {
  return {
    Instructions: text && (
      <span class="runs-text">
        <Clipped text={text} chars={600} />
      </span>
    ),
    Needs:
      needs.length > 0 &&
      needs.map((need, i) => (
        <>
          {i > 0 && ', '}
          <a href={taskLink(run, need)}>{need}</a>
        </>
      )),
    Files: files.length > 0 && <code>{escapeInvisible(files.join(', '))}</code>,
    'Continued in': followUp !== null && <a href={taskLink(run, followUp)}>{followUp}</a>,
    'Task of': fleetTask && (
      <a href={taskHref(fleetTask)}>
        {fleetTask.fleet}/{fleetTask.agent}
      </a>
    ),
    Published: pullRequestLink(pullRequest),
    'Added by': addedBy,
    'Cancelled by': cancelledBy,
  };
}

/**
 * The result of an attempt: the rules that its change broke (`violations`), its check results, the failure text that the next
 * attempt is given, and the agent's last message and decisions. Null if it has none of these. Without `withEvidence`, the
 * task's own panel shows the evidence.
 */
function renderVerdict(shown: Attempt, withEvidence: boolean): View | null {
  const { attempt, verdicts, violations, failure, said, decisions, evidence } = shown;
  const lines = withEvidence ? evidence : [];
  if (violations.length + verdicts.length + lines.length + decisions.length === 0 && failure + said === '') return null;
  return (
    <Panel title={`Verdict of attempt ${attempt}`} actions={withEvidence && labelBadge(shown)}>
      {violations.map(({ rule, detail }) => (
        <p class="tone-bad runs-text">
          <b class="toned">{ruleName(rule)}</b> {escapeInvisible(detail)}
        </p>
      ))}
      {verdicts.length > 0 && <Checks verdicts={verdicts} />}
      {evidenceList(lines)}
      {failure !== '' && (
        <div class="code" role="group" aria-label="Failure" tabindex={0}>
          <Ansi text={failure} />
        </div>
      )}
      {said !== '' && (
        <div class="review-message runs-said" role="group" aria-label="The agent's last message" tabindex={0}>
          <Markdown text={said} />
        </div>
      )}
      {decisions.length > 0 && (
        <div role="group" aria-label="The agent's decisions">
          {decisions.map((line) => (
            <p class="runs-text">{escapeInvisible(line)}</p>
          ))}
        </div>
      )}
    </Panel>
  );
}

/** The tabs with the diff and the transcripts of one attempt. `change` is the attempt's commit, or null if it has none. */
function AttemptView({ run, task, attempt }: { readonly run: string; readonly task: Task; readonly attempt: Attempt }): View {
  const { change, outcome, violations } = attempt;
  // The default tab is chosen once, at the first render, so that it does not switch when the diff arrives.
  const [initialTab] = useState(change === null && outcome !== 'reproduced' ? 'transcript' : 'diff');
  const tabs = [
    { id: 'diff', label: 'Diff' },
    { id: 'transcript', label: 'Transcript' },
    ...(task.hasReviewer ? [{ id: 'reviewer', label: 'Reviewer' }] : []),
  ];
  const requestedTab = useQuery()['tab'];
  const tab = tabs.find(({ id }) => id === requestedTab)?.id ?? (outcome === 'held' ? 'diff' : initialTab);
  const attemptParams = { run, task: task.id, attempt: attempt.attempt };
  const hasSecret = violations.some(({ rule }) => rule === 'secret');
  const diff =
    outcome === 'reproduced' && task.reproduction !== null ? (
      <ReproductionTests reproduction={task.reproduction} />
    ) : change === null && outcome === 'running' ? (
      <LiveDiff which={attemptParams} replyTo={task.fleetTask ?? { run, task: task.id }} />
    ) : change === null ? (
      <Empty title="No diff">
        {hasSecret ? 'A change that contains a secret is not shown.' : 'No change has been collected from this attempt.'}
      </Empty>
    ) : (
      <Diff
        task={task.fleetTask ?? { run, task: task.id }}
        hasWholeFiles
        files={endpoint('/runs/{run}/tasks/{task}/attempts/{attempt}/files', { ...attemptParams, heldFirst: outcome === 'held' })}
        diffOf={(query) => endpoint('/runs/{run}/tasks/{task}/attempts/{attempt}/diff', { ...attemptParams, ...query })}
        actions={(shown) =>
          outcome === 'held' && (
            <DecisionButtons run={run} task={task.id} shown={shown} reasons={task.needsReview} evidence={task} />
          )
        }
      />
    );
  return (
    <>
      <Tabs label="Attempt" tabs={tabs} current={tab} />
      {tab === 'diff' ? (
        diff
      ) : (
        <Transcript key={tab} which={attemptParams} isReviewer={tab === 'reviewer'} isRunning={outcome === 'running'} />
      )}
    </>
  );
}
