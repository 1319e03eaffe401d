/** The timeline of one input and everything that it caused. */
import {
  Action,
  api,
  type Bar,
  Clipped,
  Code,
  type Column,
  Facts,
  formatDollars,
  Json,
  type Lane,
  link,
  linkHere,
  Load,
  Notice,
  type Page,
  PageHeader,
  Pager,
  path,
  Split,
  Table,
  Time,
  Timeline,
  useData,
  usePaged,
  useState,
  type View,
  type ViewProps,
  whole,
  withQuery,
} from '../ui.ts';
import { retryAction, stackTrace, type Thrown } from './retry-action.tsx';
import { parseJson } from './fleets-messages.tsx';
import { badge, duration, type FleetRow, notices, shortType, type Spend, toneOf, whyUnreachable } from './fleets-parts.tsx';

type Value =
  | { readonly state: 'shown'; readonly json: unknown; readonly hidden: readonly string[] }
  | { readonly state: 'large'; readonly bytes: number }
  | { readonly state: 'missing'; readonly reason: string };

interface Item extends Readonly<Record<'id' | 'kind' | 'name' | 'message' | 'status' | 'detail' | 'ledger', string>> {
  readonly agent: string | null;
  readonly at: number;
  readonly durationMs: number | null;
  readonly usage: Spend | null;
  readonly entry: number | null;
  readonly value: Value | null;
  readonly error?: Thrown;
}

type Letter = Readonly<Record<'ledger' | 'key' | 'agent' | 'type' | 'detail', string> & { resumes: boolean }>;

interface History extends Page<Item>, Readonly<Record<'type' | 'idempotencyKey' | 'traceId', string | null>> {
  readonly correlation: string;
  readonly state: string;
  readonly awaited: readonly string[];
  readonly deadLetters: readonly Letter[];
  readonly notes: readonly string[];
}

const FINAL = ['completed', 'failed', 'cancelled'];

export function MessageView({ params: { fleet, id }, query }: ViewProps<'fleet' | 'id'>): View {
  const base = path`/fleets/${fleet}/messages/${id}`;
  const history = usePaged<Item, History>(`${base}/timeline`, { pace: 'live', limit: 100 });
  const unreachable = whyUnreachable(useData<FleetRow>(path`/fleets/${fleet}`, 10_000).data);
  const { data } = history;
  const trail = [
    ['Fleets', link('/fleets')],
    [fleet, link(path`/fleets/${fleet}`, { tab: 'messages' })],
  ];
  const body = ({ items, deadLetters, notes, correlation, type, idempotencyKey, traceId }: History): View => {
    const current = items.find((item) => item.id === query['event']) ?? items.find((item) => item.id === id) ?? items[0];
    const mono = (text: string | null): View | null => (text === null ? null : <span class="mono">{text}</span>);
    const aside = current && <Details key={current.id} item={current} base={base} />;
    return (
      <div class="stack">
        {notices(notes)}
        {deadLetters.map(retryNotice)}
        <Facts of={{ Input: mono(correlation), Type: type, 'Idempotency key': mono(idempotencyKey), Trace: mono(traceId) }} />
        <Timeline label="Agents over time" lanes={lanesOf(items)} />
        <Split label="Event" aside={aside}>
          <Table
            label="Events"
            rows={items}
            columns={columnsFrom(items[0]?.at ?? 0)}
            isCurrent={(item: Item) => item === current}
            href={(item: Item) => linkHere({ event: item.id })}
          />
          <Pager of={history} />
        </Split>
      </div>
    );
  };
  return (
    <>
      <PageHeader
        title={data?.type == null ? 'Message' : `Message: ${shortType(data.type)}`}
        trail={trail}
        status={data && badge(data.state)}
      >
        {data && !FINAL.includes(data.state) && actions(fleet, data, unreachable)}
      </PageHeader>
      <Load of={history}>{body}</Load>
    </>
  );
}

function actions(fleet: string, { correlation, awaited }: History, disabled: string | false): View {
  const base = path`/fleets/${fleet}/messages/${correlation}`;
  const signal = (_: string, { name = '', data = '' }: Readonly<Record<string, string>>): Promise<unknown> =>
    api.post(base + path`/signals/${name}`, data.trim() === '' ? {} : { data: parseJson(data) });
  const signalled = ({ received }: { received: boolean }): string =>
    received ? 'Signal received' : 'Signal kept: nothing waits for it yet';
  const fields = (
    <>
      <label class="field">
        Name
        <input name="name" required defaultValue={awaited[0] ?? ''} />
      </label>
      <label class="field">
        Data (JSON, optional)
        <textarea name="data" class="mono" rows={4} />
      </label>
    </>
  );
  const cancel = {
    title: 'Cancel this message?',
    body: 'All unfinished work that it caused stops. Finished steps are not undone.',
  };
  return (
    <>
      <Action
        label="Signal…"
        role="operator"
        disabled={disabled}
        confirm={{ title: 'Send a signal', body: fields }}
        run={signal}
        done={signalled}
      />
      <Action
        label="Cancel message…"
        role="operator"
        kind="danger"
        disabled={disabled}
        confirm={cancel}
        run={() => api.post(`${base}/cancel`)}
        done="Cancelled"
      />
    </>
  );
}

function retryNotice({ ledger, key, agent, type, detail, resumes }: Letter): View {
  const retried = ({ done }: { done: string }): string =>
    done === 'noted' ? 'It is retried when the fleet next starts' : 'Retried';
  return (
    <Notice key={key} tone="bad">
      <div class="row">
        <span class="fleets-error">
          <b>
            {agent} failed on {shortType(type)}:
          </b>{' '}
          <Clipped text={detail} chars={300} />
        </span>
        {retryAction({ address: path`/dead-letters/${ledger}/${key}`, repeats: !resumes, done: retried })}
      </div>
    </Notice>
  );
}

function titleOf({ kind, name }: Item): string {
  return kind === 'attempt' ? name : `${kind.replace('-', ' ')} ${kind === 'step' ? name : shortType(name)}`.trim();
}

function columnsFrom(start: number): readonly Column<Item>[] {
  return [
    { title: 'Event', cell: titleOf },
    { title: 'Agent', cell: ({ agent }) => agent },
    { title: 'Status', cell: ({ status }) => badge(status) },
    {
      title: 'Detail',
      kind: 'wide',
      cell: ({ detail }) => (
        <span class="fleets-error">
          <Clipped text={detail} chars={160} />
        </span>
      ),
    },
    { title: 'Start', kind: 'number', cell: ({ at }) => `+${duration(at - start)}` },
    { title: 'Duration', kind: 'number', cell: ({ durationMs }) => duration(durationMs) },
  ];
}

/** One lane for each message at an agent, with its attempts and what it waited for between them. */
function lanesOf(items: readonly Item[]): Lane[] {
  const lanes = new Map<string, Lane & { readonly bars: Bar[] }>();
  for (const item of items) {
    const { kind, agent, message, at, durationMs, status } = item;
    if (kind === 'step' || agent === null || (durationMs === null && status !== 'running' && status !== 'waiting')) continue;
    const key = `${agent}/${message}`;
    if (!lanes.has(key)) lanes.set(key, { label: agent, bars: [] });
    const tone = kind === 'approval' ? 'review' : kind !== 'attempt' ? 'idle' : status === 'suspended' ? 'ok' : toneOf(status);
    const { bars } = lanes.get(key)!;
    const busyUntil = bars.length === 0 ? 0 : (bars.at(-1)!.to ?? Infinity);
    const to = durationMs === null ? null : at + durationMs;
    if (kind === 'attempt' || (to ?? Infinity) > busyUntil)
      bars.push({ from: kind === 'attempt' ? at : Math.max(at, busyUntil), to, label: titleOf(item), tone });
  }
  return [...lanes.values()];
}

function Details({ item, base }: { readonly item: Item; readonly base: string }): View {
  const { id, kind, agent, message, at, status, detail, usage, ledger, entry, value } = item;
  const [isWanted, setWanted] = useState(false);
  const loaded = useData<Value>(isWanted ? withQuery(`${base}/value`, { event: id }) : null);
  const label = kind === 'message' || kind === 'signal' ? 'Data' : 'Result';
  const show = (one: Value): View => {
    if (one.state === 'missing') return <Notice tone="review">The value is not available: {one.reason}.</Notice>;
    if (one.state === 'large')
      return (
        <button type="button" class="button" onClick={() => setWanted(true)}>
          Load {whole(one.bytes)} bytes
        </button>
      );
    return (
      <>
        <Json label={label} value={one.json} />
        {one.hidden.length > 0 && <p class="dim">Encrypted fields are not shown: {one.hidden.join(', ')}.</p>}
      </>
    );
  };
  const facts = {
    Agent: agent,
    Status: badge(status),
    Message: <span class="mono">{message}</span>,
    Started: <Time at={at} />,
    Cost: usage && `${formatDollars(usage.usd)}, ${whole(usage.tokens)} tokens`,
    Ledger: entry !== null && <a href={link(path`/ledger/${ledger}/${entry}`)}>entry {entry}</a>,
    Decision: kind === 'approval' && status === 'waiting' && <a href={link('/inbox', { kind: 'approval' })}>Open the inbox</a>,
  };
  return (
    <div class="stack">
      <h2>{titleOf(item)}</h2>
      <Facts of={facts} />
      {detail !== '' && kind !== 'message' && <Code label="Detail" text={detail} />} {stackTrace(item.error)}
      {value !== null && (
        <>
          <h3>{label}</h3>
          {isWanted ? <Load of={loaded}>{show}</Load> : show(value)}
        </>
      )}
    </div>
  );
}
