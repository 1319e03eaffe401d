/** The Runs section of the console: the board of all coding tasks, and the list of runs. */
import {
  type Area,
  Badge,
  type Column,
  Empty,
  endpoint,
  link,
  PageHeader,
  path,
  plural,
  type Schema,
  Table,
  Tabs,
  Time,
  usePaged,
  type View,
  type ViewProps,
  escapeInvisible,
  formatInteger,
} from '../../ui.ts';
import { Board } from './runs-board.tsx';
import { FleetTaskView } from './runs-fleet-task.tsx';
import { badge, formatCost } from './runs-labels.tsx';
import { NewRunButton, NewRunView } from './runs-new.tsx';
import { placeBadges } from './runs-places.tsx';
import { RunView } from './runs-run.tsx';
import { TaskView } from './runs-task.tsx';
import './runs.css';

type Row = Schema<'RunRow'>;

const TABS = [
  { id: 'board', label: 'Board' },
  { id: 'list', label: 'All runs' },
];
const NO_RUNS = <Empty title="No runs yet">Choose New run to give a task to an agent.</Empty>;

export const RUNS: Area = {
  views: {
    '/runs': RunsView,
    '/runs/new': NewRunView,
    '/runs/fleets/:fleet/:agent/:task': FleetTaskView,
    '/runs/:run': RunView,
    '/runs/:run/tasks/:task': TaskView,
  },
};

function RunsView({ query }: ViewProps): View {
  return (
    <>
      <PageHeader title="Runs">
        <NewRunButton />
      </PageHeader>
      <Tabs label="Runs" tabs={TABS} />
      {query['tab'] === 'list' ? <RunList /> : <Board empty={NO_RUNS} />}
    </>
  );
}

function RunList(): View {
  const runs = usePaged(endpoint('/runs'), { pace: 'live' });
  const about = ({ phase, reason, title, grouped: { tasks } }: Row): View => (
    <>
      {escapeInvisible(phase === 'unreadable' ? reason : title)}
      {tasks > 1 && (
        <>
          {' '}
          <span class="dim">and {formatInteger(tasks - 1)} more</span>
        </>
      )}
    </>
  );
  const columns: Column<Row>[] = [
    { title: 'Run', cell: ({ run }: Row) => `Run ${run}` },
    {
      title: 'State',
      cell: ({ run, phase, held, landedOn, grouped }: Row) => (
        <div class="row">
          {badge(phase)}
          {placeBadges({ run, landedOn, grouped })}
          {held > 0 && (
            <a href={link(path`/runs/${run}`, { tab: 'list', state: 'held' })}>
              <Badge tone="review">{plural(held, 'change')} to review</Badge>
            </a>
          )}
        </div>
      ),
    },
    { title: 'Tasks', kind: 'wide', cell: about },
    {
      title: 'Finished',
      kind: 'number',
      cell: ({ grouped: { landed: readyCount, tasks } }: Row) =>
        `${formatInteger(readyCount)} of ${formatInteger(tasks)}`,
    },
    {
      title: 'Cost',
      kind: 'number',
      cell: ({ cost, isEstimate }: Row) => formatCost(cost) + (isEstimate ? ' (estimated)' : ''),
    },
    { title: 'Started', kind: 'optional', cell: ({ startedAt }: Row) => <Time at={startedAt} /> },
  ];
  return (
    <Table
      label="Runs"
      paged={runs}
      columns={columns}
      empty={NO_RUNS}
      href={({ run }) => link(path`/runs/${run}`)}
    />
  );
}
