/** The inbox, the console's first screen: everything that needs a person, most urgent first. */
import {
  type Area,
  Empty,
  endpoint,
  link,
  Load,
  PageHeader,
  Pager,
  plural,
  type Schema,
  Tabs,
  useData,
  usePaged,
  useRef,
  useShortcut,
  type View,
  type ViewProps,
} from '../../ui.ts';
import { DeadLetterGroups } from '../fleets/dead-letters.tsx';
import { InboxCard } from './inbox-items.tsx';
import { TaskCard } from './inbox-tasks.tsx';
import './inbox.css';

type Inbox = Schema<'Inbox'>;

const COUNT_MS = 5000;
const KINDS = new Map<keyof Inbox['counts'], string>([
  ['approval', 'Approvals'],
  ['request', 'Requests'],
  ['question', 'Questions'],
  ['change', 'Held changes'],
  ['failed', 'Unfinished tasks'],
  ['dead-letter', 'Dead letters'],
  ['ready', 'Ready changes'],
  ['conflict', 'Memory conflicts'],
  ['alert', 'Alerts'],
  ['halt', 'Halts'],
]);

export const INBOX: Area = {
  views: { '/inbox': InboxView },
  counts: { inbox: () => useData(endpoint('/inbox', { limit: 1 }), COUNT_MS).data?.total },
};

function InboxView({ query }: ViewProps): View {
  const kind = [...KINDS.keys()].find((one) => one === query['kind']) ?? '';
  // Dead letters are normally left out of the list and shown grouped by cause. The query parameter
  // `each` lists them one by one.
  const isGrouped = query['each'] === undefined;
  const inbox = usePaged(endpoint('/inbox', { kind, without: isGrouped && 'dead-letter' }), {
    pace: 'live',
    limit: 25,
  });
  const latest = useRef<Inbox | undefined>(undefined); // keeps the counts while another tab loads
  const { total, counts } = (latest.current = inbox.data ?? latest.current) ?? {};
  useShortcut('a', 'Approve, answer or review the selected item', () => triggerShortcut('a'));
  useShortcut('x', 'Reject, drop or dismiss the selected item', () => triggerShortcut('x'));
  useShortcut('r', 'Retry or resume the selected item', () => triggerShortcut('r'));
  useShortcut('1', 'Keep the first side of a conflict', () => triggerShortcut('1'));
  useShortcut('2', 'Keep the second side of a conflict', () => triggerShortcut('2'));
  const tabs = [['', 'All'] as const, ...KINDS].map(([id, label]) => ({
    id,
    label,
    count: (id === '' ? total : counts?.[id]) || undefined,
    href: link('/inbox', { kind: id }),
  }));
  const lede =
    total === undefined || total === 0
      ? null
      : `${plural(total, 'item needs', 'items need')} attention, most urgent first.`;
  const empty =
    inbox.previous !== null ? (
      <Empty title="Nothing is left on this page" />
    ) : kind === '' ? (
      <Empty title="Nothing needs you">
        Approvals, requests, questions, held changes, failed tasks, dead letters, ready changes,
        memory conflicts, alerts and halts appear here.
      </Empty>
    ) : (
      <Empty title={`No ${KINDS.get(kind)!.toLowerCase()}`} />
    );
  const hasGroups =
    isGrouped &&
    (kind === '' || kind === 'dead-letter') &&
    inbox.previous === null &&
    (counts?.['dead-letter'] ?? 0) > 0;
  const card = (entry: Schema<'InboxItem'>): View =>
    entry.kind === 'failed' || entry.kind === 'ready' ? (
      <TaskCard key={`${entry.kind} ${entry.id}`} {...entry} />
    ) : (
      <InboxCard key={`${entry.kind} ${entry.id}`} entry={entry} />
    );
  return (
    <>
      <PageHeader title="Inbox" lede={lede} />
      <div class="inbox-kinds">
        <Tabs label="Kinds" tabs={tabs} current={kind} />
      </div>
      <Load of={inbox} empty={hasGroups ? undefined : empty}>
        {({ items }: Inbox) => (
          <div class="stack">
            {items.filter((one) => !canWait(one)).map(card)}
            {hasGroups && (
              <>
                <div class="panel-head">
                  <h2>Dead letters by cause</h2>
                  <a href={link('/inbox', { kind: 'dead-letter', each: 1 })}>
                    Show each dead letter
                  </a>
                </div>
                <DeadLetterGroups />
              </>
            )}
            {items.filter(canWait).map(card)}
          </div>
        )}
      </Load>
      <Pager of={inbox} />
    </>
  );
}

/** Whether an item is less urgent than dead letters, and so is listed after them. */
function canWait(entry: Schema<'InboxItem'>): boolean {
  return (
    entry.kind === 'ready' ||
    entry.kind === 'conflict' ||
    (entry.kind === 'alert' && entry.item.severity === 'ticket')
  );
}

/**
 * Clicks the button that the focused card has marked for this key. The key `a` also focuses the
 * card's answer field, if it has one.
 */
function triggerShortcut(key: string): void {
  const card = document.activeElement?.closest('.inbox-card');
  if (key === 'a') card?.querySelector('textarea')?.focus();
  card?.querySelector<HTMLElement>(`[data-key="${key}"] > .button`)?.click();
}
