/** The table of the members of a running fleet's mesh: the agents and joined processes that take part in coordinated actions. */
import {
  Badge,
  type Column,
  endpoint,
  link,
  Panel,
  path,
  type Schema,
  Select,
  Table,
  usePaged,
  useQuery,
  type View,
} from '../ui.ts';

type Member = Schema<'Member'>;

const names = (list: readonly string[]): View => (
  <>{list.length === 0 ? '–' : list.map((name) => <div class="mono">{name}</div>)}</>
);

const COLUMNS: readonly Column<Member>[] = [
  { title: 'Member', cell: ({ name }) => name },
  { title: 'State', cell: ({ state }) => <Badge tone={state === 'up' ? 'ok' : 'bad'}>{state}</Badge> },
  { title: 'Kind', kind: 'optional', cell: ({ kind }) => (kind === 'agent' ? 'agent' : 'joined process') },
  { title: 'Node', kind: 'optional', cell: ({ node }) => node ?? '–' },
  { title: 'Actions', cell: ({ actions }) => names(actions) },
  { title: 'Offers', cell: ({ offers }) => names(offers) },
  { title: 'Labels', kind: 'optional', cell: ({ labels }) => names(Object.entries(labels).map((pair) => pair.join('='))) },
];

export function Members({ fleets }: { readonly fleets: readonly string[] }): View {
  const fleet = useQuery()['fleet'] ?? fleets[0]!;
  const members = usePaged(endpoint('/fleets/{fleet}/members', { fleet }), { pace: 'live' });
  const title = (
    <>
      Members of <a href={link(path`/fleets/${fleet}`)}>{fleet}</a>
    </>
  );
  const choice = fleets.some((other) => other !== fleet) && <Select label="Fleet" param="fleet" options={fleets} />;
  return (
    <Panel title={title} actions={choice}>
      <Table label="Members" paged={members} columns={COLUMNS} empty={<p class="dim">This fleet has no members.</p>} />
    </Panel>
  );
}
