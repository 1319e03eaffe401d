/** The inbox, the console's first screen: everything that needs a person, most urgent first. */
import {
  type Area,
  Empty,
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
import { CARDS } from './inbox-items.tsx';
import './inbox.css';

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
    inbox.previous !== null ? (
      <Empty title="Nothing is left on this page" />
    ) : kind === '' ? (
      <Empty title="Nothing needs you">
        Approvals, questions, held changes, dead letters, memory conflicts, alerts and halts appear here.
      </Empty>
    ) : (
      <Empty title={`No ${KINDS.get(kind)!.toLowerCase()}`} />
    );
  const card = (one: Item): View => {
    const Card = CARDS[one.kind];
    return <Card key={`${one.kind} ${one.id}`} item={one.item} since={one.since} />;
  };
  return (
    <>
      <PageHeader title="Inbox" lede={lede} />
      <Tabs label="Kinds" tabs={tabs} current={kind} />
      <Load of={inbox} empty={empty}>
        {({ items }: Inbox) => <div class="stack">{items.map(card)}</div>}
      </Load>
      <Pager of={inbox} />
    </>
  );
}

function press(key: string): void {
  document.activeElement?.closest('.inbox-card')?.querySelector<HTMLElement>(`[data-key="${key}"] > .button`)?.click();
}
