/**
 * The page of one fleet or flow: its key figures, and tabs for its agents, messages, users,
 * schedules and cluster.
 */
import { estimateSuffix } from '../../../../../core/kernel/cost-estimate.ts';
import {
  type Column,
  formatBytes,
  formatDollars,
  formatDuration,
  link,
  Load,
  PageHeader,
  Panel,
  endpoint,
  type Stat,
  Stats,
  Table,
  Tabs,
  Time,
  useLive,
  useRef,
  type View,
  type ViewProps,
  formatInteger,
} from '../../ui.ts';
import { Agents } from './fleets-agents.tsx';
import { Messages, SendMessage } from './fleets-messages.tsx';
import {
  badge,
  type CountedState,
  type Counts,
  count,
  type Fleet,
  fleetBadge,
  messagesLink,
  notices,
} from './fleets-parts.tsx';
import { Schedules } from './fleets-schedules.tsx';
import { useFleetSpending } from '../spending-summary.tsx';
import { UserList } from '../user/user-list.tsx';

const RATE_WINDOW_MS = 10_000;

export function FleetView({ params: { fleet: name }, query }: ViewProps<'fleet'>): View {
  const fleet = useLive(endpoint('/fleets/{fleet}', { fleet: name }));
  const { data } = fleet;
  const formatRate = useRates(data);
  const spent = useFleetSpending(name)(name);
  const tab = query['tab'];
  const tabs = [
    { id: 'agents', label: 'Agents' },
    { id: 'messages', label: 'Messages' },
    { id: 'users', label: 'Users' },
    {
      id: 'schedules',
      label: 'Schedules',
      count: data?.schedules && formatInteger(data.schedules.total),
    },
    ...(data?.kind === 'cluster' ? [{ id: 'cluster', label: 'Cluster' }] : []),
  ];
  const counter = (label: string, state: CountedState, tone?: Stat['tone']): Stat => ({
    label,
    value: formatInteger(data![state]),
    href: messagesLink(name, { state }),
    ...(tone && data![state] > 0 && { tone }),
  });
  const figures = (one: Fleet): View => (
    <>
      {notices(one.notes)}
      <Stats
        items={[
          {
            label: 'Throughput',
            value: formatRate(one),
            note: 'per second',
            href: messagesLink(name, { state: 'completed' }),
          },
          counter('Queued', 'queued'),
          counter('Running', 'running'),
          counter('Waiting', 'waiting'),
          counter('Held for approval', 'approval', 'review'),
          { ...counter('Completed', 'completed'), note: 'in total' },
          counter('Failed', 'failed', 'bad'),
          { label: 'Cost', value: spent.text, note: 'in 30 days', href: spent.href },
          ...budgetStats(one.budget),
        ]}
      />
      {one.connectors.length > 0 && renderConnectors(one)}
    </>
  );
  const isMissing = fleet.problem?.status === 404;
  const renderTab = (): View | undefined => {
    if (tab === 'messages') return <Messages name={name} fleet={data} query={query} />;
    if (tab === 'users') return <UserList fleet={name} />;
    if (tab === 'schedules') return <Schedules fleet={name} />;
    return (
      data &&
      (tab === 'cluster' && data.kind === 'cluster' ? (
        renderCluster(data)
      ) : (
        <Agents fleet={data} rateOf={formatRate} />
      ))
    );
  };
  return (
    <>
      <PageHeader
        title={name}
        trail={[['Fleets', link('/fleets')]]}
        status={data && fleetBadge(data.state)}
      >
        {data?.storeBytes != null && <span class="dim">Store {formatBytes(data.storeBytes)}</span>}
        {data && <SendMessage fleet={data} />}
      </PageHeader>
      <Load of={fleet}>{figures}</Load>
      {!isMissing && <Tabs tabs={tabs} />}
      {!isMissing && renderTab()}
    </>
  );
}

/**
 * Returns a function that formats the completions per second of the fleet or an agent, from the
 * counts in the last few responses.
 */
function useRates(fleet: Fleet | undefined): (of: Counts) => string {
  // The responses of the last `RATE_WINDOW_MS`, oldest first. `readAt` is when the server read the
  // counts.
  const snapshots = useRef<Fleet[]>([]);
  if (fleet !== undefined && snapshots.current.at(-1) !== fleet) {
    snapshots.current = [
      ...snapshots.current.filter(
        (one) => one.name === fleet.name && one.readAt >= fleet.readAt - RATE_WINDOW_MS,
      ),
      fleet,
    ];
  }
  const [first] = snapshots.current;
  return (of) => {
    const before = of === fleet ? first : first?.agents.find(({ name }) => name === of.name);
    if (before === undefined || fleet!.readAt === first!.readAt) return '–';
    const rate =
      (1000 * Math.max(0, of.completed - before.completed)) / (fleet!.readAt - first!.readAt);
    return rate > 0 && rate < 10 ? rate.toFixed(1) : formatInteger(rate);
  };
}

/** A figure for each limit of the budget, which shows how much of it is used. */
function budgetStats(budget: Fleet['budget']): Stat[] {
  if (budget?.limit == null) return [];
  const { limit, used } = budget;
  const per = limit.perMs === undefined ? '' : ` per ${formatDuration(limit.perMs)}`;
  const stat = (
    label: string,
    unit: 'usd' | 'tokens',
    format: (amount: number) => string,
  ): Stat[] => {
    const maximum = limit[unit];
    if (maximum === undefined) return [];
    const share = maximum === 0 ? 1 : used[unit] / maximum;
    return [
      {
        label,
        value: format(used[unit]),
        note: `of ${format(maximum)}${per}`,
        share,
        ...(share >= 1 && { tone: 'bad' }),
      },
    ];
  };
  return [
    ...stat(`Budget${estimateSuffix(budget)}`, 'usd', formatDollars),
    ...stat('Token budget', 'tokens', formatInteger),
  ];
}

function renderConnectors({ connectors }: Fleet): View {
  const columns: readonly Column<Fleet['connectors'][number]>[] = [
    { title: 'Topic', cell: ({ topic }) => topic },
    { title: 'Role', cell: ({ role }) => role },
    {
      title: 'State',
      cell: ({ failing }) => (failing ? badge('failing', 'bad') : badge('ok', 'ok')),
    },
    { title: 'Lag', kind: 'number', cell: ({ lag }) => count(lag) },
    { title: 'Cause', kind: 'wide', cell: ({ cause }) => cause },
  ];
  return (
    <Panel title="Sources and sinks">
      <Table label="Sources and sinks" rows={connectors} columns={columns} />
    </Panel>
  );
}

function renderCluster({ nodes, partitions }: Fleet): View {
  const nodeColumns: readonly Column<Fleet['nodes'][number]>[] = [
    { title: 'Node', cell: ({ name }) => name },
    { title: 'State', cell: ({ state }) => badge(state) },
    { title: 'Machine', cell: ({ machine }) => machine },
    { title: 'Labels', kind: 'wide', cell: ({ labels }) => labels.join(', ') },
    {
      title: 'Partitions',
      kind: 'number',
      cell: ({ name }) => partitions.filter(({ node }) => node === name).length,
    },
    { title: 'Started', cell: ({ startedAt }) => <Time at={startedAt} /> },
  ];
  const partitionColumns: readonly Column<Fleet['partitions'][number]>[] = [
    { title: 'Partition', cell: ({ name }) => name },
    { title: 'Node', kind: 'wide', cell: ({ node }) => node ?? badge('no node', 'bad') },
    { title: 'Unfinished', kind: 'number', cell: ({ open }) => count(open) },
    { title: 'Dead letters', kind: 'number', cell: ({ deadLetters }) => count(deadLetters) },
  ];
  return (
    <>
      <Panel title="Nodes">
        <Table label="Nodes" rows={nodes} columns={nodeColumns} empty="No node is running." />
      </Panel>
      <Panel title="Partitions">
        <Table label="Partitions" rows={partitions} columns={partitionColumns} />
      </Panel>
    </>
  );
}
