/** The tabs of an end user's page that list their memories and the approvals that wait. */
import {
  Badge,
  Clipped,
  type Column,
  Empty,
  endpoint,
  Load,
  Pager,
  type Schema,
  Search,
  Table,
  Time,
  USER_DATA_POLL_MS,
  useLive,
  useMissingRoleReason,
  usePaged,
  useQuery,
  type View,
  escapeInvisible,
} from '../../ui.ts';
import { notices } from '../fleets/fleets-parts.tsx';
import { InboxCard } from '../inbox/inbox-items.tsx';
import { MemoryActions } from '../memory-actions.tsx';
import { useMemories, useReloadOnChange } from '../memory-version.ts';
import type { UserProps } from './user-conversations.tsx';

type Memory = Schema<'UserMemory'>;

export function UserMemories({ fleet, user }: UserProps): View {
  const refusal = useMissingRoleReason('operator');
  const q = useQuery()['about'];
  // A cluster's memories are on its nodes, so they have no version here.
  const isCluster = useLive(endpoint('/fleets/{fleet}', { fleet })).data?.kind === 'cluster';
  const memories = usePaged(
    refusal === '' ? endpoint('/fleets/{fleet}/users/memories', { fleet, user, q }) : null,
    {
      pace: isCluster ? USER_DATA_POLL_MS : 'once',
    },
  );
  useReloadOnChange(
    useMemories().data?.items.find(({ name }) => name === `fleet-${fleet}`)?.version,
    memories.reload,
  );
  if (refusal !== '') return <Empty title="A user's memories are private">{refusal}</Empty>;
  const describe = ({ text, common, current }: Memory): View => (
    <span class="chat-text">
      <Clipped text={text} chars={300} />{' '}
      {common && <Badge tone="review">shared with all users</Badge>}{' '}
      {!current && <Badge>no longer recalled</Badge>}
    </span>
  );
  const columns: readonly Column<Memory>[] = [
    { title: 'Memory', kind: 'wide', cell: describe },
    {
      title: 'Author',
      kind: 'optional',
      cell: ({ author }) => escapeInvisible(author.slice(author.indexOf('/') + 1)),
    },
    { title: 'Changed', kind: 'optional', cell: ({ changedAt }) => <Time at={changedAt} /> },
    { title: '', cell: ({ id, text }) => <MemoryActions id={id} text={text} place={{ fleet }} /> },
  ];
  const empty = (
    <Empty
      title={q === undefined ? 'Nothing is remembered about this user' : 'No memory has this text'}
    />
  );
  return (
    <>
      <div class="row">
        <Search label="Search their memories" param="about" />
      </div>
      {notices(memories.data?.notes)}
      <Table
        label="Memories"
        paged={memories}
        columns={columns}
        rowKey={({ id }) => id}
        empty={empty}
      />
    </>
  );
}

export function UserApprovals({ fleet, user }: UserProps): View {
  const approvals = usePaged(endpoint('/approvals', { fleet, user }), { pace: 'live' });
  const empty = (
    <Empty title="Nothing waits for approval">Past decisions are shown in the conversations.</Empty>
  );
  return (
    <>
      {notices(approvals.data?.unreadable)}
      <Load of={approvals} empty={empty}>
        {() =>
          approvals.data!.items.map((item) => (
            <InboxCard
              key={item.id}
              entry={{ kind: 'approval', id: item.id, since: item.requestedAt, item }}
            />
          ))
        }
      </Load>
      <Pager of={approvals} />
    </>
  );
}
