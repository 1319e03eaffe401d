/**
 * The page of one task of a run, with all its rounds: its state and the reason for it, and each
 * attempt with its checks, diff and transcript. `task.id` is the id of the current round, and an
 * attempt's `said` is the agent's last message.
 */
import { ruleName } from '../../../../../core/structures/plain-names.ts';
import {
  type Column,
  type Content,
  Empty,
  endpoint,
  Facts,
  formatDuration,
  IS_REPORT,
  link,
  linkHere,
  Load,
  Markdown,
  navigate,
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
} from '../../ui.ts';
import { Ansi } from '../../components/ansi.tsx';
import { Diff } from '../review/review-diff.tsx';
import { Pictures } from '../review/review-pictures.tsx';
import { Conversation } from '../review/review-reply.tsx';
import { CancelTask, DecisionButtons } from './runs-actions.tsx';
import { Candidates } from './runs-candidates.tsx';
import { RetryTask, StoppedRun } from './runs-continue.tsx';
import {
  Disagreement,
  evidenceList,
  EvidenceSummary,
  labelBadge,
  ReproductionTests,
  Objection,
} from './runs-evidence.tsx';
import {
  attemptBadge,
  attemptState,
  stateLabel,
  Checks,
  formatCost,
  pullRequestLink,
  ReviewReasons,
  taskHref,
  taskLink,
  type TaskName,
  stateTone,
} from './runs-labels.tsx';
import { DismissTask, OpenPullRequest, PickAttempt } from './runs-finish.tsx';
import { Land } from './runs-land.tsx';
import { LiveDiff } from './runs-live-diff.tsx';
import { placeText, stateBadge } from './runs-places.tsx';
import { PreviewButton, PreviewPanel } from './runs-preview.tsx';
import { Transcript } from './runs-transcript.tsx';
import { Workspace } from './runs-workspace.tsx';
import { READY } from '../../../../../features/runs/contracts/stored-names.ts';

type Task = Schema<'Task'>;
type Attempt = Schema<'TaskAttempt'>;

/** The states in which an unfinished task of a live run waits for a person. */
const SETTLED: readonly string[] = ['held', 'needs-input', 'open', 'failed', 'blocked'];

const COLUMNS: readonly Column<Attempt>[] = [
  {
    title: 'Attempt',
    cell: ({ attempt }: Attempt) => <span class="nowrap">Attempt {attempt}</span>,
  },
  {
    title: 'Outcome',
    cell: attemptBadge,
  },
  {
    title: 'Agent',
    kind: 'wide',
    cell: ({ agent, role, conflict }: Attempt) => (
      <>
        {agent} {role !== '' && <span class="dim nowrap">{role}</span>}
        {conflict !== '' && <div class="dim">{escapeInvisible(conflict)}</div>}
      </>
    ),
  },
  { title: 'Started', kind: 'optional', cell: ({ startedAt }: Attempt) => <Time at={startedAt} /> },
  {
    title: 'Time',
    kind: 'number',
    cell: ({ durationMs }: Attempt) => (durationMs === null ? '–' : formatDuration(durationMs)),
  },
  {
    title: 'Cost',
    kind: 'number',
    cell: ({ cost, isEstimate }: Attempt) => formatCost(cost) + (isEstimate ? ' (estimated)' : ''),
  },
];

export function TaskView({ params: { run, task: id }, query }: ViewProps<'run' | 'task'>): View {
  const found = useLive(endpoint('/runs/{run}/tasks/{task}', { run, task: id, grouped: true }));
  const { data } = found;
  const isComparing = query['view'] === 'candidates';
  const trail = [
    ...(IS_REPORT ? [] : [['Runs', link('/runs')] as const]),
    [`Run ${run}`, link(path`/runs/${run}`)] as const,
    ...(isComparing ? [[id, taskLink(run, id)] as const] : []),
  ];
  const body = (task: Task): View => {
    const { attempts, reproduction } = task;
    if (isComparing) return <Candidates run={run} task={task} />;
    const isDisputed =
      task.state === 'held' && task.needsReview.some(({ kind }) => kind === 'reproduction');
    const current = attempts.findLast((attempt) => attempt.task === task.id) ?? attempts.at(-1);
    const selected =
      attempts.find(({ attempt }) => String(attempt) === query['attempt']) ?? current;
    const change =
      selected === undefined ? (
        <Empty title="No agent has worked on this task" />
      ) : (
        <AttemptView key={`${id} ${selected.attempt}`} run={run} task={task} attempt={selected} />
      );
    return (
      <>
        <EvidenceSummary {...task} lines={task.evidence} />
        <PreviewPanel run={run} task={task} />
        <Workspace change={change}>
          <Conversation
            task={replyTarget(run, task)}
            instructions={task.text || task.title}
            images={task.images}
            messages={task.conversation}
            isAsked={task.state === 'needs-input'}
            mayReply={task.cancelledBy === null}
          >
            <TaskStatusNotice task={task} />
            <StoppedRun run={run} task={task} />
          </Conversation>
        </Workspace>
        {task.objection.length > 0 && <Objection sections={task.objection} />}
        {isDisputed && reproduction !== null && (
          <Disagreement reproduction={reproduction} said={attempts.at(-1)!.said} />
        )}
        {selected && (
          <div class="columns">
            <Table
              label="Attempts"
              rows={attempts.toSorted((a, b) => a.attempt - b.attempt)}
              columns={COLUMNS}
              href={({ attempt }: Attempt) => linkHere({ attempt })}
              isCurrent={(one: Attempt) => one === selected}
            />
            {renderVerdict(selected, selected.outcome !== task.state || selected.task !== task.id)}
          </div>
        )}
        <Facts of={taskFacts(run, task)} />
      </>
    );
  };
  return (
    <>
      <PageHeader
        title={escapeInvisible(data?.title ?? id)}
        trail={trail}
        status={data && taskBadge(data)}
      >
        {data?.candidates != null && !isComparing && (
          <a class="button" href={taskHref({ run, task: id }, { view: 'candidates' })}>
            Compare {data.candidates.items.length} candidates
          </a>
        )}
        {data && <TaskActions run={run} task={data} />}
      </PageHeader>
      <Load of={found}>{body}</Load>
    </>
  );
}

function taskBadge(task: Task): View {
  return stateBadge(task);
}

/** A fleet delivers the work of its own tasks. */
function TaskActions({ run, task }: { readonly run: string; readonly task: Task }): View {
  const { id, state, live, place, cancelledBy, fleetTask, isDismissed, pullRequest } = task;
  const original = task.rounds[0]!;
  const isReady = place?.kind === 'run-branch' && fleetTask === null;
  const isWaiting =
    (isReady && state === READY) ||
    (cancelledBy === null && state !== READY && (!live || SETTLED.includes(state)));
  return (
    <>
      {live && cancelledBy === null && ![READY, 'landing', 'failed'].includes(state) && (
        <CancelTask run={run} task={id} />
      )}
      {isWaiting && !isDismissed && fleetTask === null && <DismissTask run={run} task={original} />}
      <PreviewButton run={run} task={task} />
      <RetryTask run={run} task={task} />
      {isReady && <OpenPullRequest run={run} task={original} isUpdate={pullRequest !== null} />}
      {isReady && (
        <Land
          run={run}
          task={original}
          isReady={state === READY && pullRequest === null && !isDismissed}
        />
      )}
    </>
  );
}

/**
 * If a fleet started this run, replies go to the fleet's task, so that the fleet's budget applies.
 */
function replyTarget(run: string, { fleetTask, rounds }: Task): TaskName {
  return fleetTask ?? { run, task: rounds[0]! };
}

/** Explains the task's state. */
function TaskStatusNotice({ task }: { readonly task: Task }): View | null {
  const { state, detail, needsReview, place, notes, pullRequest, isDismissed } = task;
  const isSetAside = isDismissed && state === READY && place?.kind === 'run-branch';
  const lines: Content[] =
    state === 'held'
      ? [<b>A person must review this change</b>, <ReviewReasons reasons={needsReview} />]
      : [
          isSetAside
            ? 'Dismissed. A reply brings it back.'
            : place && (state === READY ? '' : 'Earlier rounds: ') + placeText(place),
          state !== 'needs-input' && escapeInvisible(detail),
          pullRequestLink(pullRequest),
        ].filter(Boolean);
  lines.push(...notes.map((note) => escapeInvisible(note)));
  if (state === 'open' && !IS_REPORT) {
    lines.push('You can retry the task, with a hint for its agent.');
  }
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

function taskFacts(
  run: string,
  { rounds: [id], needs, files, addedBy, cancelledBy, fleetTask }: Task,
): Record<string, Content> {
  return {
    Id: (
      <>
        <code>{id}</code>{' '}
        {!IS_REPORT && <a href={link(path`/runs/${run}`, { around: id })}>Show in graph</a>}
      </>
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
    'Task of': fleetTask && (
      <a href={taskHref(fleetTask)}>
        {fleetTask.fleet}/{fleetTask.agent}
      </a>
    ),
    'Added by': addedBy,
    'Cancelled by': cancelledBy,
  };
}

/**
 * The result of an attempt: the rules that its change broke (`violations`), its check results, the
 * failure text that the next attempt is given, and the agent's last message and decisions. Null if
 * it has none of these. Without `withEvidence`, the task's own summary shows the evidence.
 */
function renderVerdict(shown: Attempt, withEvidence: boolean): View | null {
  const { attempt, verdicts, violations, failure, decisions, evidence } = shown;
  const lines = withEvidence ? evidence : [];
  // The conversation has the last words of the chosen attempt.
  const said = withEvidence ? shown.said : '';
  if (
    violations.length + verdicts.length + lines.length + decisions.length === 0 &&
    failure + said === ''
  ) {
    return null;
  }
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
        <div
          class="review-message runs-said"
          role="group"
          aria-label="The agent's last message"
          tabindex={0}
        >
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

/**
 * The tabs with the diff and the transcripts of one attempt. `change` is the attempt's commit, or
 * null if it has none.
 */
function AttemptView({
  run,
  task,
  attempt,
}: {
  readonly run: string;
  readonly task: Task;
  readonly attempt: Attempt;
}): View {
  const { change, outcome, violations } = attempt;
  const round = task.rounds.indexOf(attempt.task) + 1;
  const { tab: requestedTab, diff: scope } = useQuery();
  const cumulative = round > 1 && scope !== 'round';
  // The default tab is chosen once, at the first render, so that it does not switch when the diff
  // arrives.
  const [initialTab] = useState(
    change === null && outcome !== 'reproduced' && round === 1 ? 'transcript' : 'diff',
  );
  const tabs = [
    { id: 'diff', label: 'Diff' },
    ...(attempt.pictures === null
      ? []
      : [{ id: 'pictures', label: 'Pictures', count: attempt.pictures }]),
    { id: 'transcript', label: 'Transcript' },
    ...(task.hasReviewer ? [{ id: 'reviewer', label: 'Reviewer' }] : []),
  ];
  const tab =
    tabs.find(({ id }) => id === requestedTab)?.id ?? (outcome === 'held' ? 'diff' : initialTab);
  const attemptParams = { run, task: attempt.task, attempt: attempt.attempt };
  const hasSecret = violations.some(({ rule }) => rule === 'secret');
  const uncommitted =
    outcome === 'reproduced' && task.reproduction !== null ? (
      <ReproductionTests reproduction={task.reproduction} />
    ) : change === null && outcome === 'running' ? (
      <LiveDiff which={attemptParams} replyTo={replyTarget(run, task)} />
    ) : change === null && (hasSecret || !cumulative) ? (
      <Empty title="No diff">
        {hasSecret
          ? 'A change that contains a secret is not shown.'
          : 'No change has been collected from this attempt.'}
      </Empty>
    ) : null;
  const committed = (cumulative || uncommitted === null) && (
    <Diff
      // The commit and its marks change when the evidence arrives.
      key={`${outcome} ${change} ${cumulative} ${attempt.evidence.join()}`}
      task={replyTarget(run, task)}
      rounds={cumulative ? round - Number(change === null) : 1}
      hasWholeFiles
      files={endpoint('/runs/{run}/tasks/{task}/attempts/{attempt}/files', {
        ...attemptParams,
        cumulative,
        heldFirst: outcome === 'held',
      })}
      diffOf={(query) =>
        endpoint('/runs/{run}/tasks/{task}/attempts/{attempt}/diff', {
          ...attemptParams,
          cumulative,
          ...query,
        })
      }
      imageOf={(file) =>
        endpoint('/runs/{run}/tasks/{task}/attempts/{attempt}/image', {
          ...attemptParams,
          cumulative,
          path: file,
        })
      }
      actions={(shown) =>
        outcome === 'held' ? (
          <DecisionButtons
            run={run}
            task={task.id}
            shown={shown}
            reasons={task.needsReview}
            evidence={task}
            isOfFleet={task.fleetTask !== null}
          />
        ) : (
          <PickAttempt run={run} task={task} shown={attempt} />
        )
      }
    />
  );
  return (
    <>
      <div class="workspace-tabs">
        <Tabs label="Attempt" tabs={tabs} current={tab} />
        {round > 1 && tab === 'diff' && (
          <div class="diff-layout" role="group" aria-label="Rounds">
            <button
              type="button"
              aria-pressed={cumulative}
              onClick={() => navigate(linkHere({ diff: null }))}
            >
              Whole change
            </button>
            <button
              type="button"
              aria-pressed={!cumulative}
              onClick={() => navigate(linkHere({ diff: 'round' }))}
            >
              {round === task.rounds.length ? 'Last round' : `Round ${round}`}
            </button>
          </div>
        )}
        {task.attempts.length > 1 && (
          <select
            aria-label="Shown attempt"
            onChange={(event) => navigate(linkHere({ attempt: event.currentTarget.value }))}
          >
            {task.attempts
              .toSorted((a, b) => a.attempt - b.attempt)
              .map((one) => (
                <option
                  key={one.attempt}
                  value={one.attempt}
                  selected={one.attempt === attempt.attempt}
                >
                  Attempt {one.attempt}: {stateLabel(attemptState(one))}
                </option>
              ))}
          </select>
        )}
      </div>
      {tab === 'diff' ? (
        <>
          {uncommitted}
          {committed}
        </>
      ) : tab === 'pictures' ? (
        <Pictures key={attempt.evidence.join()} which={attemptParams} />
      ) : (
        <Transcript
          key={tab}
          which={attemptParams}
          isReviewer={tab === 'reviewer'}
          isRunning={outcome === 'running'}
        />
      )}
    </>
  );
}
