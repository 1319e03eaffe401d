/**
 * The Fleets section of the console: the list of fleets and flows, and the routes to the pages of
 * one fleet and one message.
 */
import {
  type Area,
  type Column,
  Empty,
  endpoint,
  link,
  PageHeader,
  path,
  Table,
  usePaged,
  type View,
} from '../../ui.ts';
import { FleetView } from './fleets-fleet.tsx';
import { count, fleetBadge, type FleetRow, notices } from './fleets-parts.tsx';
import { MessageView } from './fleets-timeline.tsx';
import { useFleetSpending } from '../spending-summary.tsx';
import './fleets.css';

export const FLEETS: Area = {
  views: {
    '/fleets': FleetList,
    '/fleets/:fleet': FleetView,
    '/fleets/:fleet/messages/:id': MessageView,
  },
};

const FLEET_COLUMNS: readonly Column<FleetRow>[] = [
  { title: 'Name', cell: ({ name }) => name },
  { title: 'State', cell: ({ state }) => fleetBadge(state) },
  { title: 'Kind', kind: 'wide', cell: ({ kind }) => kind },
  {
    title: 'Unfinished',
    kind: 'number',
    cell: (one) => counter(one, 'open', one.queued + one.running + one.waiting + one.approval),
  },
  { title: 'Completed', kind: 'number', cell: (one) => counter(one, 'completed', one.completed) },
  { title: 'Failed', kind: 'number', cell: (one) => counter(one, 'failed', one.failed) },
];

function counter({ name }: FleetRow, state: string, value: number): View {
  return <a href={link(path`/fleets/${name}`, { tab: 'messages', state })}>{count(value)}</a>;
}

function FleetList(): View {
  const fleets = usePaged(endpoint('/fleets'), { pace: 'live' });
  const spent = useFleetSpending();
  const cost: Column<FleetRow> = {
    title: 'Cost, 30 days',
    kind: 'number',
    cell: ({ name }) => <a href={spent(name).href}>{spent(name).text}</a>,
  };
  const empty = <Empty title="No fleets yet" command="skein init --fleet && skein up" />;
  return (
    <>
      <PageHeader title="Fleets">
        <a class="button" href={link('/dead-letters')}>
          Dead letters
        </a>
      </PageHeader>
      {notices(fleets.data?.notes)}
      <Table
        label="Fleets and flows"
        paged={fleets}
        columns={[...FLEET_COLUMNS, cost]}
        empty={empty}
        href={({ name }: FleetRow) => link(path`/fleets/${name}`)}
      />
    </>
  );
}
