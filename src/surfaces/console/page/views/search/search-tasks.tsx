/** The coding tasks whose id or title has the text of a search. */
import {
  type Column,
  endpoint,
  escapeInvisible,
  formatInteger,
  link,
  path,
  type Schema,
  Table,
  Time,
  useLive,
  type View,
} from '../../ui.ts';
import { notices } from '../fleets/fleets-parts.tsx';
import { taskHref } from '../runs/runs-labels.tsx';
import { stateBadge } from '../runs/runs-places.tsx';

type Card = Schema<'BoardCard'>;

const TASKS_SHOWN = 10;
const COLUMNS: readonly Column<Card>[] = [
  { title: 'Task', kind: 'wide', cell: ({ title }) => escapeInvisible(title) },
  {
    title: 'Id',
    kind: 'optional',
    cell: ({ task, ticket }) => escapeInvisible(task ?? ticket!.id),
  },
  { title: 'State', cell: stateBadge },
  { title: 'In', cell: ({ run, fleet }) => fleet ?? `Run ${run}` },
  { title: 'When', cell: ({ since }) => <Time at={since} /> },
];

export function TaskMatches({ text }: { readonly text: string }): View {
  const board = useLive(endpoint('/board', { grouped: true, search: text, limit: TASKS_SHOWN }));
  const { items = [], counts = {}, unreadable } = board.data ?? {};
  const count = Object.values<number>(counts).reduce((sum, part) => sum + part, 0);
  const newest = items.toSorted((a, b) => b.since.localeCompare(a.since)).slice(0, TASKS_SHOWN);
  return (
    <>
      {notices(
        board.state === 'error'
          ? [`Tasks were not searched: ${board.problem!.detail}`]
          : unreadable,
      )}
      {count > 0 && (
        <>
          <h2>Tasks</h2>
          <Table label="Tasks" rows={newest} columns={COLUMNS} href={cardHref} />
          {count > newest.length && (
            <a href={link('/runs', { q: text })}>Show all {formatInteger(count)} on the board</a>
          )}
          <h2>Messages</h2>
        </>
      )}
    </>
  );
}

/** A ticket that has no task yet leads to its fleet. */
function cardHref({ run, fleet, agent, task }: Card): string {
  if (task === null) return link(path`/fleets/${fleet!}`);
  return taskHref(run === null ? { fleet: fleet!, agent, task } : { run, task });
}
