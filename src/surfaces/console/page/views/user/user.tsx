/**
 * One end user of a fleet: their conversations, messages, memories, approvals, schedules and
 * spending, and the export and erasure of their data.
 */
import {
  Action,
  Empty,
  endpoint,
  Facts,
  link,
  Notice,
  PageHeader,
  Panel,
  path,
  post,
  type Schema,
  Search,
  Tabs,
  useLive,
  usePaged,
  useState,
  type View,
  type ViewProps,
  escapeInvisible,
  formatDollars,
  formatInteger,
  plural,
} from '../../ui.ts';
import { DeadLetterGroups } from '../fleets/dead-letters.tsx';
import { notices, whyUnreachable } from '../fleets/fleets-parts.tsx';
import { Schedules } from '../fleets/fleets-schedules.tsx';
import { DataSearch, NoIndexedMatch } from '../search/search-data.tsx';
import { FilterBar, StateFilter, useFilter } from '../search/search-filters.tsx';
import { MessageTable } from '../search/search-results.tsx';
import { SpendingSummary } from '../spending-summary.tsx';
import { Conversations, type UserProps } from './user-conversations.tsx';
import { UserList } from './user-list.tsx';
import { UserApprovals, UserMemories } from './user-records.tsx';

const TABS = [
  { id: 'conversations', label: 'Conversations', Body: Conversations },
  { id: 'messages', label: 'Messages', Body: UserMessages },
  { id: 'memories', label: 'Memories', Body: UserMemories },
  { id: 'approvals', label: 'Approvals', Body: UserApprovals },
  { id: 'schedules', label: 'Schedules', Body: Schedules },
  {
    id: 'spending',
    label: 'Spending',
    Body: ({ fleet, user }: UserProps): View => <SpendingSummary filter={{ fleet, user }} />,
  },
] as const;

/** Shows the end user whom the URL names, or else all users and a box for entering an id. */
export function UserView({
  params: { fleet },
  query: { user = '', tab },
}: ViewProps<'fleet'>): View {
  if (user !== '') return <User key={user} fleet={fleet} user={user} tab={tab} />;
  return (
    <>
      <PageHeader
        title="User"
        trail={trailTo(fleet)}
        lede="The conversations, memories, approvals, schedules and spending of one end user."
      />
      <div class="row">
        <Search label="User id" param="user" />
      </div>
      <UserList fleet={fleet} />
    </>
  );
}

function User({ fleet, user, tab }: UserProps & { readonly tab: string | undefined }): View {
  const waiting = useLive(endpoint('/approvals', { fleet, user })).data;
  const count =
    waiting === undefined || waiting.items.length === 0
      ? undefined
      : `${waiting.items.length}${waiting.next === null ? '' : '+'}`;
  const { Body } = TABS.find(({ id }) => id === tab) ?? TABS[0];
  const disabled = whyUnreachable(useLive(endpoint('/fleets/{fleet}', { fleet })).data);
  const [report, setReport] = useState<View | null>(null);
  // Downloads the user's data as a file. `unreached` lists the places that could not be read.
  const exportData = async (): Promise<void> => {
    const data = await post('/fleets/{fleet}/users/export', { fleet }, { user });
    download(exportFileName(fleet, user), JSON.stringify(data, null, 2));
    const title = data.unreached.length === 0 ? 'Exported' : 'The export is incomplete';
    setReport(
      <Panel title={title}>
        {notices(data.unreached)}
        <Facts
          of={{
            Messages: formatInteger(data.messages.length),
            States: formatInteger(data.states.length),
            Memories: formatInteger(data.memories.length),
            Schedules: listNames(data.report?.schedules?.map(({ name }) => name)),
            Spending:
              data.report &&
              `${formatDollars(data.report.spending.usd)}, ${plural(data.report.spending.tokens, 'token')}`,
          }}
        />
      </Panel>,
    );
  };
  const erase = async (
    _: string,
    { word = '' }: Readonly<Record<string, string>>,
  ): Promise<void> => {
    if (word.trim().toLowerCase() !== 'erase') {
      throw new Error('Type the word "erase" to confirm. Nothing was changed.');
    }
    setReport(
      <ErasureReport erasure={await post('/fleets/{fleet}/users/forget', { fleet }, { user })} />,
    );
  };
  const body = (
    <>
      <p>
        This cancels the open messages of <b>{escapeInvisible(user)}</b> in {fleet}, and erases
        their memories, messages, steps, state, schedules, outputs and dead letters, also from the
        history. It cannot be undone. Other fleets are not changed.
      </p>
      <label class="field">
        Type “erase” to confirm
        <input name="word" autocomplete="off" required />
      </label>
    </>
  );
  return (
    <>
      <PageHeader
        title="User"
        trail={trailTo(fleet)}
        status={<span class="user-id">{escapeInvisible(user)}</span>}
      >
        <Action label="Export" role="operator" disabled={disabled} run={exportData} />
        <Action
          label="Erase user…"
          role="operator"
          kind="danger"
          disabled={disabled}
          confirm={{ title: 'Erase this user?', body }}
          run={erase}
        />
      </PageHeader>
      {report !== null && <div role="status">{report}</div>}
      <DeadLetterGroups filter={{ fleet, user }} />
      <Tabs
        tabs={TABS.map(({ id, label }) => ({
          id,
          label,
          count: id === 'approvals' ? count : undefined,
        }))}
      />
      <Body fleet={fleet} user={user} />
    </>
  );
}

function UserMessages({ fleet }: UserProps): View {
  const filter = useFilter('state');
  const messages = usePaged(
    endpoint('/fleets/{fleet}/messages', { ...filter, fleet, preview: true }),
    { pace: 'live' },
  );
  const empty =
    filter.q === undefined ? <Empty title="No message of this user matches" /> : <NoIndexedMatch />;
  return (
    <>
      <FilterBar filter={filter} shown={['user']}>
        <StateFilter />
      </FilterBar>
      {notices(messages.data?.notes)}
      <MessageTable paged={messages} empty={empty} />
      <DataSearch filter={filter} fleet={fleet} indexed={messages} />
    </>
  );
}

/**
 * Shows how much was erased. `unreached` lists the places that may still hold the user's data, and
 * `outOfReach` lists what erasure never covers, such as earlier backups.
 */
function ErasureReport({ erasure }: { readonly erasure: Schema<'ForgetUserResponse'> }): View {
  const { messages, memories, schedules, records, journaled, entries, unreached, outOfReach } =
    erasure;
  const outcome =
    messages + memories + records + journaled + entries === 0
      ? 'Nothing was stored under this id'
      : 'Erased';
  return (
    <Panel title={unreached.length === 0 ? outcome : 'The erasure is incomplete'}>
      {unreached.map((text) => (
        <Notice tone="bad">Not erased: {text}</Notice>
      ))}
      <Facts
        of={{
          'Messages and dead letters': formatInteger(messages),
          Memories: formatInteger(memories),
          Schedules: listNames(schedules),
          'Stored records': formatInteger(records),
          'Journal parts': formatInteger(journaled),
          'Ledger entries': formatInteger(entries),
          'No erasure reaches':
            outOfReach.length > 0 && outOfReach.map((text) => <div>{text}</div>),
        }}
      />
    </Panel>
  );
}

/** The breadcrumb links above the page's title. */
function trailTo(fleet: string): [label: string, href: string][] {
  return [
    ['Fleets', link('/fleets')],
    [fleet, link(path`/fleets/${fleet}`, { tab: 'users' })],
  ];
}

function listNames(names: readonly string[] = []): string | false {
  return names.length > 0 && escapeInvisible(names.join(', '));
}

/**
 * For example, `shop-ann_example.com-2030-01-31T09-00-00.000Z.json`. Every file system accepts its
 * characters and its length.
 */
function exportFileName(fleet: string, user: string): string {
  const id = Array.from(user.replaceAll(/[^\p{L}\p{N}.-]+/gu, '_')).slice(0, 30);
  return `${fleet}-${id.join('')}-${new Date().toISOString().replaceAll(':', '-')}.json`;
}

function download(name: string, text: string): void {
  const href = URL.createObjectURL(new Blob([text], { type: 'application/json' }));
  Object.assign(document.createElement('a'), { href, download: name }).click();
  setTimeout(() => URL.revokeObjectURL(href), 60_000);
}
