/** The end users of a fleet, each with a link to their page. */
import { agentName } from '../../../../../core/structures/plain-names.ts';
import {
  type Column,
  Empty,
  endpoint,
  escapeInvisible,
  type Schema,
  Table,
  Time,
  usePaged,
  type View,
} from '../../ui.ts';
import { badge, notices } from '../fleets/fleets-parts.tsx';
import { userLink } from '../search/search-results.tsx';

const COLUMNS: readonly Column<Schema<'EndUser'>>[] = [
  { title: 'User', kind: 'wide', cell: ({ user }) => escapeInvisible(user) },
  { title: 'Latest message', cell: ({ state }) => badge(state) },
  { title: 'Agent', kind: 'optional', cell: ({ agent }) => agentName(agent) },
  { title: 'When', cell: ({ at }) => <Time at={at} /> },
];

export function UserList({ fleet }: { readonly fleet: string }): View {
  const users = usePaged(endpoint('/fleets/{fleet}/users', { fleet }), {
    pace: 10_000,
    param: 'users',
  });
  const empty =
    users.next !== null ? (
      <Empty title="No further user among these messages">Select Next to read older ones.</Empty>
    ) : users.previous !== null ? (
      <Empty title="No further users" />
    ) : (
      <Empty title="No users yet">
        A message has a user if its contract names the field with the user's id.
      </Empty>
    );
  return (
    <>
      {notices(users.data?.notes)}
      <Table
        label="Users"
        paged={users}
        columns={COLUMNS}
        empty={empty}
        href={({ user }) => userLink(fleet, user)}
      />
    </>
  );
}
