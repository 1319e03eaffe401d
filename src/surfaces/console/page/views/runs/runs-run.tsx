/**
 * The page of one run of coding agents: its key figures, its next step, and its tasks as a board, a
 * graph or a list.
 */
import {
  type Column,
  Empty,
  endpoint,
  Graph,
  IS_REPORT,
  link,
  linkHere,
  Load,
  Notice,
  PageHeader,
  Panel,
  path,
  type Schema,
  Search,
  Select,
  type Stat,
  Stats,
  Table,
  Tabs,
  Time,
  type Tone,
  useLive,
  usePaged,
  type View,
  type ViewProps,
  escapeInvisible,
  formatInteger,
} from '../../ui.ts';
import { AddTask } from './runs-actions.tsx';
import { Board } from './runs-board.tsx';
import { NextStep } from './runs-continue.tsx';
import { evidenceList, labelBadge } from './runs-evidence.tsx';
import {
  badge,
  Checks,
  formatCost,
  stateLabel,
  pullRequestLink,
  taskLink,
  stateTone,
} from './runs-labels.tsx';
import { Land } from './runs-land.tsx';
import { placeBadges, stateBadge } from './runs-places.tsx';

type Run = Schema<'Run'>;
type Row = Schema<'TaskRow'>;

interface TasksProps {
  readonly run: string;
  readonly filter: Readonly<Record<string, string | undefined>>;
}

const TABS = [
  { id: 'board', label: 'Board' },
  { id: 'graph', label: 'Graph' },
  { id: 'list', label: 'List' },
];
const NO_TASKS = <Empty title="No tasks to show" />;

/**
 * The URL's query filters the tasks by `state`, by search text, and by `around`, which selects one
 * task with its direct dependencies and dependents. With `state` or `around`, the default tab is
 * the graph.
 */
export function RunView({ params: { run }, query }: ViewProps<'run'>): View {
  const found = useLive(endpoint('/runs/{run}', { run }));
  const { data } = found;
  const {
    state,
    q: search,
    around,
    tab = (state ?? around) === undefined ? 'board' : 'graph',
  } = query;
  const branchAndAgents =
    data && ` on ${data.branch}${data.agents.length > 0 ? ` with ${data.agents.join(', ')}` : ''}`;
  const lede = data && (
    <>
      Started <Time at={data.startedAt} />
      {data.startedBy !== null && ` by ${escapeInvisible(data.startedBy)}`}
      {branchAndAgents}
    </>
  );
  const body = ({ alerts, states, baseline, pullRequests, findings, notes }: Run): View => {
    const Tasks = tab === 'list' ? TaskList : TaskGraph;
    const options = Object.entries(states).map(
      ([name, count]) => [name, `${stateLabel(name)} (${formatInteger(count)})`] as const,
    );
    return (
      <>
        {alerts.map((text) => (
          <Notice tone="bad">{escapeInvisible(text)}</Notice>
        ))}
        <NextStep {...data!} />
        <div class="row">{pullRequests.map(pullRequestLink)}</div>
        <Stats items={runStats(data!)} />
        <Tabs label="Tasks" tabs={TABS} current={tab} />
        {tab === 'board' ? (
          <Board run={run} empty={NO_TASKS} />
        ) : (
          <>
            <div class="row" hidden={IS_REPORT}>
              <Search label="Search tasks" />
              <Select label="State" param="state" options={[['', 'Any'], ...options]} />
              {around !== undefined && (
                <span>
                  Next to <b>{around}</b>: <a href={linkHere({ around: null })}>show all</a>
                </span>
              )}
            </div>
            <Tasks run={run} filter={{ state, search, around }} />
          </>
        )}
        {findings.length > 0 && (
          <Panel title="Findings">
            <ul class="runs-evidence">
              {findings.map(({ kind, title, show }) => (
                <li>
                  <b>{escapeInvisible(kind)}:</b> {escapeInvisible(title)}{' '}
                  <code class="dim">{escapeInvisible(show)}</code>
                </li>
              ))}
            </ul>
          </Panel>
        )}
        {notes.length > 0 && <Panel title="Notes">{evidenceList(notes, 'Notes')}</Panel>}
        {baseline.length > 0 && (
          <Panel title="Checks before any change">
            <Checks verdicts={baseline} />
          </Panel>
        )}
      </>
    );
  };
  return (
    <>
      <PageHeader
        title={`Run ${run}`}
        trail={IS_REPORT ? [] : [['Runs', link('/runs')]]}
        status={data && [badge(data.phase), placeBadges(data)]}
        lede={lede}
      >
        {data && (
          <>
            <AddTask run={run} phase={data.phase} />
            <Land
              run={run}
              isReady={data.onlyOnRunBranch > 0}
              disabled={data.landed === 0 && `No task is on ${data.branch} yet.`}
            />
          </>
        )}
      </PageHeader>
      <Load of={found}>{body}</Load>
    </>
  );
}

/**
 * The key figures at the top of the page. `columns` has the number of tasks in each column of the
 * board.
 */
function runStats({ run, grouped: { tasks }, columns, cost, tokens }: Run): Stat[] {
  const counter = (label: string, column: keyof Run['columns'], tone?: Tone): Stat => ({
    label,
    value: formatInteger(columns[column]),
    href: link(path`/runs/${run}`, { column }),
    tone: columns[column] > 0 ? tone : undefined,
  });
  // The note ("of 20") and the used share for a figure that may have a limit.
  const limitProgress = (
    used: number,
    limit: number | null,
    format: (value: number) => string,
  ): Partial<Stat> =>
    limit === null
      ? { note: 'no limit' }
      : { note: `of ${format(limit)}`, share: used / Math.max(1, limit) };
  return [
    { ...counter('Done', 'done'), ...limitProgress(columns.done, tasks, formatInteger) },
    counter('In progress', 'working'),
    counter('Needs you', 'needs-you', 'review'),
    counter('Not done', 'not-done', 'bad'),
    {
      label:
        cost.unknownAttempts === 0
          ? 'Cost'
          : `Known cost (${formatInteger(cost.unknownAttempts)} unreported)`,
      value:
        formatCost(cost.spent === 0 && cost.unknownAttempts > 0 ? 'unknown' : cost.spent) +
        (cost.isEstimate ? ' (estimated)' : ''),
      ...limitProgress(cost.spent, cost.limit, formatCost),
    },
    {
      label: 'Tokens reported',
      value: formatInteger(tokens.used),
      ...limitProgress(tokens.used, tokens.limit, formatInteger),
    },
  ];
}

function TaskGraph({ run, filter }: TasksProps): View {
  const graph = useLive(endpoint('/runs/{run}/graph', { run, grouped: true, ...filter }));
  const draw = ({ items }: Schema<'GetTaskGraphResponse'>): View => {
    const shown = items.map((item) => (item.isDismissed ? { ...item, state: 'dismissed' } : item));
    const nodes = shown.map(({ id, title, state }) => ({
      id,
      label: title === undefined ? `${id}: ${stateLabel(state)}` : escapeInvisible(title),
      lines: [
        <>
          <span class="toned">{stateLabel(state)}</span> · {id}
        </>,
      ],
      tone: stateTone(state),
      href: taskLink(run, id),
    }));
    // Here `needs` lists a task's dependencies by their positions in `items`.
    const edges = items.flatMap(({ id, needs }) =>
      needs.map((at) => ({ from: items[at]!.id, to: id })),
    );
    return (
      <Graph
        label="Task graph; the List tab has the same tasks"
        nodes={nodes}
        edges={edges}
        width={220}
        current={filter['around']}
      />
    );
  };
  return (
    <Load of={graph} empty={NO_TASKS}>
      {draw}
    </Load>
  );
}

function TaskList({ run, filter }: TasksProps): View {
  const tasks = usePaged(endpoint('/runs/{run}/tasks', { run, grouped: true, ...filter }), {
    pace: 'live',
  });
  const needs = (row: Row): string =>
    `${row.needs.slice(0, 3).join(', ')}${row.needs.length > 3 ? ` and ${row.needs.length - 3} more` : ''}`;
  const columns: Column<Row>[] = [
    { title: 'Task', cell: ({ id }: Row) => id },
    {
      title: 'State',
      cell: (row: Row) => (
        <div class="row">
          {stateBadge(row)}
          {labelBadge(row)}
        </div>
      ),
    },
    {
      title: 'Title',
      kind: 'wide',
      cell: ({ title, detail }: Row) => (
        <>
          {escapeInvisible(title)}
          <div class="dim">{escapeInvisible(detail)}</div>
        </>
      ),
    },
    { title: 'Needs', kind: 'optional', cell: needs },
    { title: 'Attempts', kind: 'number', cell: ({ attempts }: Row) => attempts },
  ];
  return (
    <Table
      label="Task list"
      paged={tasks}
      columns={columns}
      empty={NO_TASKS}
      href={({ id }: Row) => taskLink(run, id)}
    />
  );
}
