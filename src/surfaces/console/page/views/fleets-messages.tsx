/** The messages of a fleet, and the form that sends one. */
import {
  Action,
  api,
  Clipped,
  type Column,
  Empty,
  Json,
  Load,
  navigate,
  type Page,
  path,
  Select,
  Table,
  Time,
  useData,
  useEffect,
  usePaged,
  useState,
  type View,
  type ViewProps,
  withQuery,
} from '../ui.ts';
import { badge, type Fleet, messageLink, notices, shortType, whyUnreachable } from './fleets-parts.tsx';

interface Message extends Readonly<Record<'agent' | 'type' | 'error', string | null>> {
  readonly id: string;
  readonly state: string;
  readonly at: number;
}

interface Contract {
  readonly type: string;
  readonly roles: readonly string[];
  readonly schema: unknown;
}

const STATES = [
  ['', 'Any'],
  'queued',
  'running',
  'waiting',
  ['approval', 'held for approval'],
  'completed',
  'failed',
  'cancelled',
];
/** A filter may read far back for each answer. */
const FILTERED_POLL_MS = 10_000;

const COLUMNS: readonly Column<Message>[] = [
  {
    title: 'Message',
    cell: ({ id }) => (
      <span class="mono" title={id}>
        {id.slice(0, 6)}…{id.slice(-6)}
      </span>
    ),
  },
  { title: 'State', cell: ({ state }) => badge(state) },
  { title: 'Agent', cell: ({ agent }) => agent },
  { title: 'Type', kind: 'optional', cell: ({ type }) => type && <span title={type}>{shortType(type)}</span> },
  {
    title: 'Last error',
    kind: 'wide',
    cell: ({ error }) =>
      error && (
        <span class="fleets-error">
          <Clipped text={error} chars={160} />
        </span>
      ),
  },
  { title: 'When', cell: ({ at }) => <Time at={at} /> },
];

export function Messages(props: { readonly name: string; readonly fleet?: Fleet; readonly query: ViewProps['query'] }): View {
  const { name, fleet, query } = props;
  const filter = { state: query['state'], agent: query['agent'], type: query['type'] };
  const isFiltered = Object.values(filter).some(Boolean);
  const messages = usePaged<Message, Page<Message> & { readonly notes: string[] }>(
    withQuery(path`/fleets/${name}/messages`, filter),
    {
      pace: isFiltered ? FILTERED_POLL_MS : 'live',
    },
  );
  const { data, next } = messages;
  const [isSearching, setSearching] = useState(false);
  useEffect(() => {
    if (!isSearching || data === undefined) return;
    if (data.items.length === 0 && next !== null) next();
    else setSearching(false);
  }, [isSearching, data]);
  const agents = fleet?.agents ?? [];
  const types = [...new Set(agents.flatMap(({ inputs }) => inputs))].toSorted();
  const open = (event: Event): void => {
    event.preventDefault();
    const id = (new FormData(event.target as HTMLFormElement).get('id') as string).trim();
    if (id !== '') navigate(messageLink(name, id));
  };
  const empty =
    next === null ? (
      <Empty title={messages.previous !== null ? 'No more messages' : isFiltered ? 'No message matches' : 'No messages yet'} />
    ) : (
      <Empty title="No match in this part of the history">
        <button type="button" class="button" onClick={() => setSearching(true)}>
          Search until one matches
        </button>
      </Empty>
    );
  return (
    <>
      <div class="row fleets-filters">
        <form class="search" onSubmit={open}>
          <input
            name="id"
            type="search"
            aria-label="Find a message"
            placeholder="Message id, correlation id or idempotency key"
          />
        </form>
        <Select label="State" param="state" options={STATES} />
        <Select label="Agent" param="agent" options={[['', 'Any'], ...agents.map((agent) => agent.name)]} />
        <Select label="Type" param="type" options={[['', 'Any'], ...types]} />
        {isSearching && (
          <button type="button" class="button" onClick={() => setSearching(false)}>
            Stop searching
          </button>
        )}
      </div>
      {notices(data?.notes)}
      <Table
        label="Messages"
        paged={messages}
        columns={COLUMNS}
        empty={empty}
        href={({ id }: Message) => messageLink(name, id)}
      />
    </>
  );
}

export function SendMessage({ fleet }: { readonly fleet: Fleet }): View {
  const send = async (_: string, { contract, data = '', key = '' }: Readonly<Record<string, string>>): Promise<void> => {
    const body = { contract, data: parseJson(data) };
    const { id } = await api.post<{ id: string }>(
      path`/fleets/${fleet.name}/messages`,
      body,
      key === '' ? {} : { 'idempotency-key': key },
    );
    navigate(messageLink(fleet.name, id));
  };
  const confirm = { title: `Send a message to ${fleet.name}`, body: <SendFields fleet={fleet.name} /> };
  return (
    <Action
      label="Send…"
      role="operator"
      kind="primary"
      disabled={whyUnreachable(fleet)}
      confirm={confirm}
      run={send}
      done="Sent"
    />
  );
}

function SendFields({ fleet }: { readonly fleet: string }): View {
  const contracts = useData<Page<Contract>>(path`/fleets/${fleet}/contracts?limit=500`);
  const [chosen, choose] = useState('');
  const fields = ({ items }: Page<Contract>): View => {
    const accepted = items.filter(({ roles }) => roles.includes('input') || roles.includes('offer'));
    const current = accepted.find(({ type }) => type === chosen) ?? accepted[0];
    return (
      <div class="stack">
        <label class="field">
          Contract
          <select name="contract" onChange={(event: Event) => choose((event.target as HTMLSelectElement).value)}>
            {accepted.map(({ type }) => (
              <option value={type} selected={type === current?.type}>
                {type}
              </option>
            ))}
          </select>
        </label>
        <details>
          <summary>Schema</summary>
          <Json label="Schema" value={current?.schema} />
        </details>
        <label class="field">
          Data (JSON)
          <textarea name="data" class="mono" rows={6} required />
        </label>
        <label class="field">
          Idempotency key (optional)
          <input name="key" pattern="[ -~]*" title="ASCII characters only" />
        </label>
      </div>
    );
  };
  return <Load of={contracts}>{fields}</Load>;
}

/** Refuses a number that JavaScript would round, because the fleet would get other data than was typed. */
export function parseJson(text: string): unknown {
  try {
    return JSON.parse(text, (_, value: unknown) => {
      if (typeof value === 'number' && Math.abs(value) > Number.MAX_SAFE_INTEGER)
        throw new RangeError('a number is too large to be exact');
      return value;
    });
  } catch (cause) {
    throw new Error(`The data cannot be read as JSON: ${(cause as Error).message}`, { cause });
  }
}
