/** The runs of coding agents: their list, and the styles of all their views. */
import {
  type Area,
  Badge,
  Empty,
  link,
  PageHeader,
  path,
  plural,
  Table,
  Time,
  usePaged,
  type View,
  visible,
  whole,
} from '../ui.ts';
import { badge, formatCost } from './runs-labels.tsx';
import { RunView } from './runs-run.tsx';
import { TaskView } from './runs-task.tsx';
import './runs.css';

interface Row {
  readonly run: string;
  readonly phase: string;
  readonly reason: string;
  readonly title: string;
  readonly startedAt: string | null;
  readonly tasks: number;
  readonly landed: number;
  readonly held: number;
  readonly cost: number | 'unknown';
  readonly isEstimate?: true;
}

export const RUNS: Area = {
  views: { '/runs': RunList, '/runs/:run': RunView, '/runs/:run/tasks/:task': TaskView },
};

function RunList(): View {
  const runs = usePaged<Row>('/runs', { pace: 'live' });
  const about = ({ phase, reason, title, tasks }: Row): View => (
    <>
      {visible(phase === 'unreadable' ? reason : title)}
      {tasks > 1 && (
        <>
          {' '}
          <span class="dim">and {whole(tasks - 1)} more</span>
        </>
      )}
    </>
  );
  const columns = [
    { title: 'Run', cell: ({ run }: Row) => `Run ${run}` },
    {
      title: 'State',
      cell: ({ phase, held }: Row) => (
        <div class="row">
          {badge(phase)}
          {held > 0 && <Badge tone="review">{plural(held, 'change')} to review</Badge>}
        </div>
      ),
    },
    { title: 'Tasks', kind: 'wide', cell: about },
    { title: 'Landed', kind: 'number', cell: ({ landed, tasks }: Row) => `${whole(landed)} of ${whole(tasks)}` },
    { title: 'Cost', kind: 'number', cell: ({ cost, isEstimate }: Row) => formatCost(cost) + (isEstimate ? ' (estimated)' : '') },
    { title: 'Started', kind: 'optional', cell: ({ startedAt }: Row) => <Time at={startedAt} /> },
  ];
  const empty = (
    <Empty title="No runs yet" command="skein run tasks.md --agent claude">
      Start one in a git repository.
    </Empty>
  );
  return (
    <>
      <PageHeader title="Runs" />
      <Table label="Runs" paged={runs} columns={columns} empty={empty} href={({ run }: Row) => link(path`/runs/${run}`)} />
    </>
  );
}
