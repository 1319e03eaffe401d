/** The inbox, the console's first screen: everything that needs a person, most urgent first. */
import {
  type Area,
  Empty,
  html,
  link,
  Load,
  type Page,
  PageHeader,
  Pager,
  plural,
  Tabs,
  useData,
  usePaged,
  useRef,
  useShortcut,
  type View,
  type ViewProps,
  withQuery,
} from '../ui.ts';
import { CARDS } from './inbox-items.ts';

interface Item {
  readonly kind: string;
  readonly id: string;
  readonly since: string | null;
  readonly item: unknown;
}

interface Inbox extends Page<Item> {
  readonly total: number;
  readonly counts: Readonly<Record<string, number>>;
}

const COUNT_MS = 5000;
const KINDS = new Map([
  ['approval', 'Approvals'],
  ['question', 'Questions'],
  ['change', 'Held changes'],
  ['dead-letter', 'Dead letters'],
  ['conflict', 'Memory conflicts'],
  ['alert', 'Alerts'],
  ['halt', 'Halts'],
]);

export const INBOX: Area = {
  views: { '/inbox': InboxView },
  counts: { inbox: () => useData<Inbox>('/inbox?limit=1', COUNT_MS).data?.total },
  css: `.inbox-card{border-left:3px solid var(--fill);overflow-wrap:anywhere}.inbox-card:focus-within{border-color:var(--ink2);border-left-color:var(--fill)}
.inbox-card .panel-head{align-items:start}.inbox-title{display:grid;gap:4px;flex:1 1 320px;min-width:0}.inbox-key{display:contents}.inbox-key>.failure{flex-basis:100%;order:9}
.inbox-card .code{max-height:240px}.inbox-card ul{padding-left:18px}.inbox-card>details>summary{cursor:pointer;color:var(--ink2);width:fit-content}.inbox-card>details :is(.json,ul,.failure){margin-top:8px}
.inbox-side{display:grid;gap:8px;padding:12px;border:1px solid var(--line);border-radius:6px}.inbox-side p{white-space:pre-wrap}`,
};

function InboxView({ query }: ViewProps): View {
  const kind = KINDS.has(query['kind'] ?? '') ? query['kind']! : '';
  const inbox = usePaged<Item, Inbox>(withQuery('/inbox', { kind }), { pace: 'live', limit: 25 });
  const latest = useRef<Inbox | undefined>(undefined); // keeps the numbers while another tab loads
  const { total, counts } = (latest.current = inbox.data ?? latest.current) ?? {};
  useShortcut('a', 'Approve or review the selected item', () => press('a'));
  useShortcut('x', 'Reject or drop the selected item', () => press('x'));
  useShortcut('r', 'Retry or resume the selected item', () => press('r'));
  useShortcut('1', 'Keep the first side of a conflict', () => press('1'));
  useShortcut('2', 'Keep the second side of a conflict', () => press('2'));
  const tabs = [['', 'All'] as const, ...KINDS].map(([id, label]) => ({
    id,
    label,
    count: (id === '' ? total : counts?.[id]) || undefined,
    href: link('/inbox', { kind: id }),
  }));
  const lede =
    total === undefined || total === 0 ? null : `${plural(total, 'item needs', 'items need')} attention, most urgent first.`;
  const empty =
    inbox.previous !== null
      ? html`<${Empty} title="Nothing is left on this page" />`
      : kind === ''
        ? html`<${Empty} title="Nothing needs you"
            >Approvals, questions, held changes, dead letters, memory conflicts, alerts and halts appear here.<//
          >`
        : html`<${Empty} title=${`No ${KINDS.get(kind)!.toLowerCase()}`} />`;
  const card = (one: Item): View =>
    html`<${CARDS[one.kind]} key=${`${one.kind} ${one.id}`} item=${one.item} since=${one.since} />`;
  return html`<${PageHeader} title="Inbox" lede=${lede} />
    <${Tabs} label="Kinds" tabs=${tabs} current=${kind} />
    <${Load} of=${inbox} empty=${empty}>${({ items }: Inbox) => html`<div class="stack">${items.map(card)}</div>`}<//>
    <${Pager} of=${inbox} />`;
}

function press(key: string): void {
  document.activeElement?.closest('.inbox-card')?.querySelector<HTMLElement>(`[data-key="${key}"] > .button`)?.click();
}
