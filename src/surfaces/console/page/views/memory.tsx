/**
 * The Memory section of the console: searches what agents have learned, shows the provenance of a
 * result, and corrects or erases it.
 *
 * In this file a `Memory` is a whole store, and a `Hit` is one entry that a search found in it.
 */
import {
  type Area,
  Badge,
  Clipped,
  type Column,
  Empty,
  endpoint,
  Facts,
  link,
  linkHere,
  Load,
  Notice,
  type Page,
  PageHeader,
  path,
  type Schema,
  Search,
  Select,
  setQuery,
  Split,
  Table,
  Time,
  useData,
  useEffect,
  useRef,
  type View,
  type ViewProps,
  escapeInvisible,
} from '../ui.ts';
import { MemoryActions } from './memory-actions.tsx';
import { useMemories, useReloadOnChange } from './memory-version.ts';
import { userLink } from './search/search-results.tsx';
import './memory.css';

/** The most results that one search shows. */
const LIMIT = 100;
/** The name of an end user's scope has a hash of their id, which tells a reader nothing. */
const USER_SCOPE = 'instance/~user/';
/**
 * Where Skein keeps its notes for planning runs, in the default memory. They are shown only if this
 * scope is selected.
 */
const RUN_NOTES_SCOPE = 'agent/skein';

type Memory = Schema<'Memory'>;
type Hit = Schema<'MemoryHit'>;
type SearchResponse = Schema<'SearchMemoryResponse'>;

export const MEMORY: Area = { views: { '/memory': Memories } };

function Memories({ query }: ViewProps): View {
  const memories = useMemories();
  const empty = (
    <Empty title="No memories" command="skein memory learn 'TEXT'">
      Agents add them with ctx.learn. The memory of a cluster is in the state directory of each
      node.
    </Empty>
  );
  return (
    <>
      <PageHeader
        title="Memory"
        lede="What agents and people have learned, and where it came from."
      />
      <Load of={memories} empty={empty}>
        {({ items }: Page<Memory>) => <Results memories={items} query={query} />}
      </Load>
    </>
  );
}

/**
 * The search form and its results. The selected store, search text, scope and entry are parameters
 * of the page's URL.
 */
function Results({
  memories,
  query,
}: {
  readonly memories: readonly Memory[];
  readonly query: ViewProps['query'];
}): View {
  const name = query['memory'] ?? memories[0]!.name;
  const memory = memories.find((one) => one.name === name);
  const exceptScope = name === null ? RUN_NOTES_SCOPE : undefined;
  const { q, scope, user } = query;
  const found = useData(
    endpoint('/memories/search', { memory: name, q, scope, user, exceptScope, limit: LIMIT }),
  );
  useReloadOnChange(memory?.version, found.reload);
  // Unless the URL says what to show, move on to the first memory in which something was learned.
  const isOpening = useRef(Object.keys(query).length === 0);
  useEffect(() => {
    if (!isOpening.current || found.data === undefined) return;
    const next =
      found.data.items.length === 0 ? memories[memories.indexOf(memory!) + 1] : undefined;
    isOpening.current = next !== undefined;
    if (next !== undefined) setQuery({ memory: next.name });
  }, [found.data]);
  const scopes = (found.data?.scopes ?? []).filter((one) => !one.startsWith(USER_SCOPE));
  const current = found.data?.items.find(({ id }) => id === query['id']);
  const columns: readonly Column<Hit>[] = [
    {
      title: 'Memory',
      kind: 'wide',
      cell: ({ text }: Hit) => escapeInvisible(text.length > 200 ? `${text.slice(0, 200)}…` : text),
    },
    { title: 'Author', kind: 'optional', cell: ({ author }: Hit) => escapeInvisible(author) },
    { title: 'Scope', kind: 'optional', cell: scopeName },
    { title: 'Confidence', kind: 'number', cell: confidence },
    { title: 'Learned', kind: 'optional', cell: ({ at }: Hit) => <Time at={at} /> },
  ];
  // `gaps` are sentences about what the search could not cover.
  const results = ({ items, gaps }: SearchResponse): View => (
    <Split
      label="Provenance"
      aside={current && <Provenance key={current.id} hit={current} memory={name ?? undefined} />}
    >
      {gaps.map((gap) => (
        <Notice>{escapeInvisible(gap)}</Notice>
      ))}
      <Table
        label="Memories"
        rows={items}
        columns={columns}
        href={({ id }: Hit) => linkHere({ id })}
        isCurrent={(hit: Hit) => hit === current}
        empty={<Empty title="Nothing found">Try other words, another scope or another user.</Empty>}
      />
      {items.length >= LIMIT && (
        <p class="dim">
          These are the first {items.length} results. Add words or select a scope or a user to see
          others.
        </p>
      )}
    </Split>
  );
  return (
    <div class="stack">
      <div class="row">
        <Search label="Search memories" />
        <Search label="User id" param="user" />
        <Select
          label="Memory"
          param="memory"
          options={memories.map((one) => [one.name ?? '', one.name ?? 'Default'])}
        />
        <Select
          label="Scope"
          param="scope"
          options={[
            ['', scopes.includes(exceptScope ?? '') ? 'All but Skein’s notes' : 'All'],
            ...scopes.map(
              (one) => [one, one === exceptScope ? 'Skein’s notes on runs' : one] as const,
            ),
          ]}
        />
        {memory?.encrypted === true && <Badge>encrypted</Badge>}
        {memory?.ledger != null && (
          <a href={link(path`/ledger/${memory.ledger}`)}>Ledger of this memory</a>
        )}
      </div>
      <Load of={found}>{results}</Load>
    </div>
  );
}

function scopeName({ scope, user }: Hit): string {
  if (!scope.startsWith(USER_SCOPE)) return scope;
  const agent = /\/agent\/(.*)/.exec(scope)?.[1];
  return escapeInvisible(
    `${user === undefined ? 'an end user' : `user ${user}`}${agent === undefined ? '' : `, for ${agent}`}`,
  );
}

/**
 * A hit's confidence in percent (the API gives 0 to 1000). An entry is `contested` if it has
 * concurrent versions.
 */
function confidence(hit: Hit): View {
  return (
    <>
      {hit.contested && (
        <>
          <Badge tone="review">contested</Badge>{' '}
        </>
      )}
      {Math.round(hit.confidence / 10)} %
    </>
  );
}

/** The side panel that shows who wrote an entry, when, and what it was derived from. */
function Provenance({
  hit,
  memory,
}: {
  readonly hit: Hit;
  readonly memory: string | undefined;
}): View {
  const fleet = /^fleet-(.+)/.exec(memory ?? '')?.[1];
  const user = hit.user !== undefined && escapeInvisible(hit.user);
  const text = (value: string): View => (
    <p class="memory-text">
      <Clipped text={value} chars={1000} />
    </p>
  );
  const facts = {
    Id: <span class="mono">{hit.id}</span>,
    Author: escapeInvisible(hit.author),
    'Adopted from': escapeInvisible(hit.from ?? ''),
    'Author before import': escapeInvisible(hit.importedAuthor ?? ''),
    User: user && (fleet === undefined ? user : <a href={userLink(fleet, hit.user)}>{user}</a>),
    Scope: scopeName(hit),
    Kind: `${hit.type}, ${hit.status}`,
    Confidence: confidence(hit),
    Learned: <Time at={hit.at} />,
    'Last changed': <Time at={hit.changedAt} />,
    'Follows from': hit.sources.join(', '),
    'Copied from': escapeInvisible(hit.origin ?? ''),
    Tags: escapeInvisible(hit.tags.join(', ')),
    Match: escapeInvisible(hit.why),
  };
  return (
    <div class="stack">
      <div class="panel-head">
        <h2>Provenance</h2>
        <a href={linkHere({ id: null })}>Close</a>
      </div>
      {text(hit.text)}
      <MemoryActions id={hit.id} text={hit.text} place={{ memory }} />
      <Facts of={facts} />
      {hit.versions.length > 0 && (
        <>
          <h3>Concurrent versions</h3>
          {hit.versions.map(text)}
          <a href={link('/inbox')}>Resolve it in the inbox</a>
        </>
      )}
    </div>
  );
}
