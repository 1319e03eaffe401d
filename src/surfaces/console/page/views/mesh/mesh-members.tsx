/**
 * The mesh of a running fleet: its totals, the forms that send its members a text, and a live table
 * of the slowest members.
 */
import {
  Badge,
  Clipped,
  type Column,
  endpoint,
  escapeInvisible,
  formatInteger,
  link,
  Notice,
  Panel,
  path,
  type Schema,
  Search,
  Select,
  type Stat,
  Stats,
  Table,
  useLive,
  usePaged,
  useQuery,
  type View,
} from '../../ui.ts';
import { SendText } from './mesh-send.tsx';

type Member = Schema<'Member'>;

const names = (list: readonly string[]): View => (
  <>{list.length === 0 ? '–' : list.map((name) => <div class="mono">{name}</div>)}</>
);

const formatMs = (ms: number): string => `${ms < 10 ? ms.toFixed(1) : formatInteger(ms)} ms`;

function describeKind({ kind, roundTripMs }: Member): string {
  if (kind !== 'joined') return kind;
  return roundTripMs === undefined
    ? 'local process'
    : `remote, ${formatMs(roundTripMs)} round trip`;
}

function renderState({ state, reason, breaker = 'closed' }: Member): View {
  return (
    <>
      <Badge tone={state === 'up' ? 'ok' : 'bad'}>{state}</Badge>
      {breaker !== 'closed' && <Badge tone="busy">breaker {breaker}</Badge>}
      {reason !== undefined && <div class="dim">{escapeInvisible(reason)}</div>}
    </>
  );
}

const COLUMNS: readonly Column<Member>[] = [
  { title: 'Member', cell: ({ name }) => name },
  { title: 'State', cell: renderState },
  {
    title: 'Impedance',
    kind: 'number',
    cell: ({ impedanceMs }) => (impedanceMs === null ? '–' : formatMs(impedanceMs)),
  },
  { title: 'Class', cell: (member) => member.class ?? '–' },
  { title: 'Kind', cell: describeKind },
  { title: 'Node', kind: 'optional', cell: ({ node }) => node ?? '–' },
  { title: 'Actions', kind: 'optional', cell: ({ actions }) => names(actions) },
  { title: 'Offers', kind: 'optional', cell: ({ offers }) => names(offers) },
  {
    title: 'Labels',
    kind: 'optional',
    cell: ({ labels }) => names(Object.entries(labels).map((pair) => pair.join('='))),
  },
];

const NAMES_CHARS = 200;

const VALUE_COLUMNS: readonly Column<Schema<'CurrentValue'>>[] = [
  { title: 'Contract', cell: ({ type }) => names([type]) },
  {
    title: 'For',
    cell: ({ members = [], labels = {} }) => (
      <Clipped
        text={
          [...members, ...Object.entries(labels).map((pair) => pair.join('='))].join(', ') ||
          'all members'
        }
        chars={NAMES_CHARS}
      />
    ),
  },
  { title: 'Since', cell: ({ since }) => new Date(since).toLocaleString() },
  { title: 'Action', kind: 'optional', cell: ({ id }) => names([id]) },
];

const CONFLICTS_SHOWN = 50;

const CONFLICT_COLUMNS: readonly Column<Schema<'MemberConflict'>>[] = [
  { title: 'Member', cell: ({ member }) => member },
  {
    title: 'State',
    cell: ({ escalatedAt }) =>
      escalatedAt === undefined ? (
        <Badge tone="busy">open</Badge>
      ) : (
        <Badge tone="bad">escalated</Badge>
      ),
  },
  { title: 'Type', cell: ({ type }) => names([type]) },
  { title: 'Detail', cell: ({ detail }) => <Clipped text={detail} chars={NAMES_CHARS} /> },
];

export function Members({ fleets }: { readonly fleets: readonly string[] }): View {
  const { fleet = fleets[0]!, order = 'slowest', state, q } = useQuery();
  const members = usePaged(endpoint('/fleets/{fleet}/members', { fleet, order, state, q }), {
    pace: 'live',
  });
  const title = (
    <>
      Members of <a href={link(path`/fleets/${fleet}`)}>{fleet}</a>
    </>
  );
  const states = [['', 'any'], 'up', 'quarantined'] as const;
  const orders = [['slowest', 'slowest first'], 'name'] as const;
  return (
    <div class="stack">
      {fleets.some((other) => other !== fleet) && (
        <Select label="Fleet" param="fleet" options={fleets} />
      )}
      <Totals fleet={fleet} />
      <SendText fleet={fleet} />
      <Panel title={title}>
        <div class="row">
          <Search label="Find members" placeholder="Name, node or label" />
          <Select label="State" param="state" options={states} />
          <Select label="Order" param="order" options={orders} />
        </div>
        <Table
          label="Members"
          paged={members}
          columns={COLUMNS}
          empty={<p class="dim">No member matches.</p>}
        />
      </Panel>
    </div>
  );
}

/**
 * The sectors count only the acting and joined members. A failure to load them shows in the table,
 * which asks the same fleet.
 */
function Totals({ fleet }: { readonly fleet: string }): View | null {
  const health = useLive(endpoint('/fleets/{fleet}/mesh', { fleet })).data;
  if (health === undefined) return null;
  const { mode, members, active, sectors, conflicts, away = [], current = [] } = health;
  if (members + away.length + current.length === 0) return null;
  const alarm = (label: string, count: number): Stat => ({
    label,
    value: formatInteger(count),
    ...(count > 0 && { tone: 'bad' }),
  });
  const sum = (field: 'quarantined' | 'lost'): number =>
    sectors.reduce((total, sector) => total + sector[field], 0);
  const duplicates = sectors.flatMap((sector) => sector.duplicates ?? []);
  return (
    <>
      <Stats
        items={[
          { label: 'Mode', value: mode },
          {
            label: 'Active',
            value: formatInteger(active),
            note: `of ${formatInteger(members)} acting or joined`,
          },
          alarm('Quarantined', sum('quarantined')),
          alarm('Lost in 10 min', sum('lost')),
          alarm('Unreachable sectors', sectors.filter(({ reachable }) => !reachable).length),
        ]}
      />
      {away.length > 0 && (
        <Notice tone="bad">
          <span>
            Enrolled, but not connected ({formatInteger(away.length)}):{' '}
            <Clipped text={away.join(', ')} chars={NAMES_CHARS} />
          </span>
        </Notice>
      )}
      {duplicates.length > 0 && (
        <Notice tone="bad">
          <Clipped
            text={`Give each device its own name and key. Two clients use: ${duplicates.join(', ')}`}
            chars={NAMES_CHARS}
          />
        </Notice>
      )}
      {conflicts.length > 0 && (
        <Panel title={`Open conflicts (${formatInteger(conflicts.length)})`}>
          <Table
            label="Open conflicts"
            columns={CONFLICT_COLUMNS}
            rows={conflicts.slice(0, CONFLICTS_SHOWN)}
          />
        </Panel>
      )}
      {current.length > 0 && (
        <Panel title="Current values">
          <Table label="Current values" columns={VALUE_COLUMNS} rows={current} />
        </Panel>
      )}
    </>
  );
}
