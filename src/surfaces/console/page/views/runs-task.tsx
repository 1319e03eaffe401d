/** One task: why it stands where it does, and each attempt with its checks, diff and transcript. */
import {
  Clipped,
  Code,
  Empty,
  Facts,
  formatDuration,
  link,
  linkHere,
  Load,
  Notice,
  PageHeader,
  Panel,
  path,
  Table,
  Tabs,
  Time,
  useLive,
  useQuery,
  useState,
  type View,
  type ViewProps,
  visible,
} from '../ui.ts';
import { CancelTask, Decide, ReplyToTask } from './runs-actions.tsx';
import { Diff } from './runs-diff.tsx';
import { badge, Checks, formatCost, taskLink, toneOf, type Verdict } from './runs-labels.tsx';
import { Transcript } from './runs-transcript.tsx';

interface Attempt {
  readonly attempt: number;
  readonly agent: string;
  readonly outcome: string;
  readonly startedAt: string;
  readonly durationMs: number | null;
  readonly cost: number | 'unknown';
  readonly isEstimate?: true;
  readonly change: string | null;
  readonly said: string;
  readonly violations: readonly { readonly rule: string; readonly detail: string }[];
  readonly failure: string;
  readonly verdicts: readonly Verdict[];
}

interface Task {
  readonly id: string;
  readonly title: string;
  readonly state: string;
  readonly detail: string;
  readonly live: boolean;
  readonly hasReviewer: boolean;
  readonly text: string;
  readonly needs: readonly string[];
  readonly files: readonly string[];
  readonly notes: readonly string[];
  readonly needsReview: readonly { readonly kind: string; readonly detail: string }[];
  readonly standing: string;
  readonly addedBy: string | null;
  readonly cancelledBy: string | null;
  readonly messages: readonly { readonly by: string; readonly text: string; readonly at: string }[];
  readonly next: string;
  readonly attempts: readonly Attempt[];
}

const COLUMNS = [
  { title: 'Attempt', cell: ({ attempt }: Attempt) => `Attempt ${attempt}` },
  { title: 'Outcome', cell: ({ outcome }: Attempt) => badge(outcome) },
  { title: 'Agent', kind: 'wide', cell: ({ agent }: Attempt) => agent },
  { title: 'Started', kind: 'optional', cell: ({ startedAt }: Attempt) => <Time at={startedAt} /> },
  { title: 'Time', kind: 'number', cell: ({ durationMs }: Attempt) => (durationMs === null ? '–' : formatDuration(durationMs)) },
  {
    title: 'Cost',
    kind: 'number',
    cell: ({ cost, isEstimate }: Attempt) => formatCost(cost) + (isEstimate ? ' (estimated)' : ''),
  },
];

export function TaskView({ params: { run, task: id }, query }: ViewProps<'run' | 'task'>): View {
  const found = useLive<Task>(path`/runs/${run}/tasks/${id}`);
  const { data } = found;
  const mayCancel = data?.live === true && data.cancelledBy === null && !['landed', 'landing', 'failed'].includes(data.state);
  const trail = [
    ['Runs', link('/runs')],
    [`Run ${run}`, link(path`/runs/${run}`)],
  ];
  const body = (task: Task): View => {
    const { attempts } = task;
    const shown = attempts.find(({ attempt }) => String(attempt) === query['attempt']) ?? attempts.at(-1);
    return (
      <>
        <Standing task={task} />
        <Facts of={factsOf(run, task)} />
        {conversationOf(task)}
        <div class="columns">
          <Table
            label="Attempts"
            rows={attempts}
            columns={COLUMNS}
            href={({ attempt }: Attempt) => linkHere({ attempt })}
            isCurrent={(one: Attempt) => one === shown}
            empty={<Empty title="No agent has worked on this task" />}
          />
          {shown && verdictOf(shown)}
        </div>
        {shown && <AttemptView key={`${id} ${shown.attempt}`} run={run} task={task} attempt={shown} />}
      </>
    );
  };
  return (
    <>
      <PageHeader
        title={visible(data?.title ?? id)}
        trail={trail}
        status={data && badge(data.state)}
        lede={
          <>
            Task <code>{id}</code>
          </>
        }
      >
        <a class="button" href={link(path`/runs/${run}`, { around: id })}>
          Show in graph
        </a>
        {data?.cancelledBy === null && <ReplyToTask run={run} task={id} isAsked={data.state === 'needs-input'} />}
        {mayCancel && <CancelTask run={run} task={id} />}
      </PageHeader>
      <Load of={found}>{body}</Load>
    </>
  );
}

function Standing({ task: { state, detail, needsReview, standing, next, notes } }: { readonly task: Task }): View | null {
  const lines =
    state === 'held'
      ? [<b>A person must review this change</b>, ...needsReview.map((one) => visible(`${one.kind}: ${one.detail}`))]
      : [visible(standing), visible(detail), next && `Next: ${next}`].filter(Boolean);
  lines.push(...notes.map((note) => visible(note)));
  if (lines.length === 0) return null;
  return (
    <Notice tone={toneOf(state)}>
      <div class="said">
        {lines.map((line) => (
          <span>{line}</span>
        ))}
      </div>
    </Notice>
  );
}

function factsOf(run: string, { text, needs, files, addedBy, cancelledBy }: Task): Record<string, unknown> {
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
    Files: files.length > 0 && <code>{visible(files.join(', '))}</code>,
    'Added by': addedBy,
    'Cancelled by': cancelledBy,
  };
}

function conversationOf({ messages }: Task): View | null {
  const written = messages.filter(({ text }) => text !== '');
  if (written.length === 0) return null;
  return (
    <Panel title="Conversation">
      {written.map(({ by, text, at }) => (
        <p class="runs-text">
          <span class="dim">
            {visible(by)}, <Time at={at} />:{' '}
          </span>
          <Clipped text={text} chars={2000} />
        </p>
      ))}
    </Panel>
  );
}

function verdictOf({ attempt, verdicts, violations, failure, said }: Attempt): View | null {
  if (violations.length + verdicts.length === 0 && failure + said === '') return null;
  return (
    <Panel title={`Verdict of attempt ${attempt}`}>
      {violations.map(({ rule, detail }) => (
        <p class="tone-bad runs-text">
          <b class="toned">{rule}</b> {visible(detail)}
        </p>
      ))}
      {verdicts.length > 0 && <Checks verdicts={verdicts} />}
      {failure !== '' && <Code label="Failure" text={failure} />}
      {said !== '' && (
        <p class="runs-text">
          <span class="dim">The agent said: </span>
          <Clipped text={said} chars={400} />
        </p>
      )}
    </Panel>
  );
}

function AttemptView({ run, task, attempt }: { readonly run: string; readonly task: Task; readonly attempt: Attempt }): View {
  const { change, outcome, violations } = attempt;
  const [first] = useState(change === null ? 'transcript' : 'diff'); // a transcript that is being read stays when the diff arrives
  const tabs = [
    { id: 'diff', label: 'Diff' },
    { id: 'transcript', label: 'Transcript' },
    ...(task.hasReviewer ? [{ id: 'reviewer', label: 'Reviewer' }] : []),
  ];
  const wanted = useQuery()['tab'];
  const tab = tabs.find(({ id }) => id === wanted)?.id ?? first;
  const base = path`/runs/${run}/tasks/${task.id}/attempts/${attempt.attempt}`;
  const decide = (shown: string): unknown => outcome === 'held' && <Decide run={run} task={task.id} change={shown} />;
  const hasSecret = violations.some(({ rule }) => rule === 'secret');
  const diff =
    change === null ? (
      <Empty title="No diff">
        {hasSecret ? 'A change that contains a secret is not shown.' : 'No change has been collected from this attempt.'}
      </Empty>
    ) : (
      <Diff base={base} actions={decide} />
    );
  return (
    <>
      <Tabs label="Attempt" tabs={tabs} current={tab} />
      {tab === 'diff' ? (
        diff
      ) : (
        <Transcript key={tab} base={base} isReviewer={tab === 'reviewer'} isRunning={outcome === 'running'} />
      )}
    </>
  );
}
