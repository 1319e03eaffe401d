/**
 * The routes that list end users, erase and export a user's data, and create a token for them. The
 * user's id is in the body, so that no access log keeps it.
 */
import { Type } from '../../../core/protocol/index.ts';
import { remoteUsers, type ServedUsers } from '../../../features/fleet/users/methods.ts';
import { listUsers } from '../../../operations/index.ts';
import { hideLogins } from '../../shared/surface.ts';
import { askFleet, ContractName, FleetParams } from '../fleet-requests.ts';
import { encodeCursor, Page, PAGE } from '../pagination.ts';
import { type ApiRequest, type Route, route } from '../route.ts';
import { MessageState } from './fleets/fleets-schemas.ts';
import { searchOptions } from './messages/message-search.ts';
import { Notes } from './messages/message-search-schemas.ts';

const UserBody = Type.Object(
  { user: Type.String({ minLength: 1 }) },
  { additionalProperties: false },
);
const ForgetBody = Type.Object(
  {
    ...UserBody.properties,
    common: Type.Optional(
      Type.Boolean({
        description: 'Also erase the common memories that their messages wrote. Default: false',
      }),
    ),
  },
  { additionalProperties: false },
);
const unreached = Type.Array(Type.String(), {
  description: 'What was not reached, and why. Empty if the result is complete',
});
const List = Type.Array(Type.Unknown());

const EndUser = Type.Object(
  { user: Type.String(), agent: Type.String(), state: MessageState, at: Type.Number() },
  { title: 'EndUser', description: 'With their newest unfinished message, or else their newest' },
);

export const USER_ROUTES: readonly Route[] = [
  route({
    id: 'listUsers',
    method: 'GET',
    path: '/fleets/:fleet/users',
    summary:
      'List the end users in the order of their messages. A page may be empty although `next` is set',
    role: 'viewer',
    params: FleetParams,
    query: Type.Object(PAGE),
    response: Type.Object({ ...Page(EndUser).properties, notes: Notes }),
    async handle({ context, params: { fleet }, query: { cursor, limit } }) {
      const { items, next, notes } = await listUsers(
        await context.deployments.forFleet(fleet),
        fleet,
        searchOptions(cursor, limit),
      );
      return { items, next: next && encodeCursor(next), notes: notes.map(hideLogins) };
    },
  }),
  route({
    id: 'forgetUser',
    method: 'POST',
    path: '/fleets/:fleet/users/forget',
    summary: 'Erase an end user',
    role: 'operator',
    params: FleetParams,
    body: ForgetBody,
    response: Type.Object({
      // How many messages, stored records, journal items (`journaled`), ledger entries and memories
      // were erased.
      messages: Type.Integer(),
      records: Type.Integer(),
      journaled: Type.Integer(),
      entries: Type.Integer(),
      memories: Type.Integer(),
      schedules: Type.Array(Type.String(), {
        description: 'The names of their schedules, which are deleted',
      }),
      commonMemories: Type.Array(Type.String(), {
        description: 'The ids of the common memories that their messages wrote, and that remain',
      }),
      called: Type.Optional(
        Type.Array(Type.Unknown(), {
          description: 'The other fleets that their messages called, with the same counts',
        }),
      ),
      unreached,
      outOfReach: Type.Array(Type.String(), {
        description: 'What no erasure reaches, such as earlier backups',
      }),
    }),
    handle: async (request) =>
      (await connectUsers(request)).forgetUser(request.body.user, {
        person: request.person.name,
        common: request.body.common === true,
      }),
  }),
  route({
    id: 'exportUser',
    method: 'POST',
    path: '/fleets/:fleet/users/export',
    summary: 'Read everything that is held about an end user',
    role: 'operator',
    params: FleetParams,
    body: UserBody,
    response: Type.Object({
      user: Type.String(),
      report: Type.Optional(
        Type.Object(
          {
            schedules: Type.Optional(
              Type.Array(Type.Object({ name: Type.String() }, { additionalProperties: true })),
            ),
            spending: Type.Object({ tokens: Type.Number(), usd: Type.Number() }),
          },
          {
            additionalProperties: true,
            description: 'Their data in plain sections, to hand to the user',
          },
        ),
      ),
      messages: List,
      states: List,
      records: Type.Object({}, { additionalProperties: List }),
      inputs: List,
      entries: List,
      memories: List,
      queued: List,
      unreached,
    }),
    handle: async (request) => (await connectUsers(request)).exportUser(request.body.user),
  }),
  route({
    id: 'createUserToken',
    method: 'POST',
    path: '/fleets/:fleet/users/tokens',
    summary: "Create a short-lived token for one end user's browser",
    role: 'operator',
    params: FleetParams,
    body: Type.Object(
      {
        ...UserBody.properties,
        contracts: Type.Array(ContractName, { minItems: 1 }),
        signals: Type.Optional(
          Type.Array(Type.String(), {
            description: 'The signals that the user may send. Default: none',
          }),
        ),
        confirms: Type.Optional(
          Type.Array(Type.String(), {
            description:
              'The tools whose own request for approval the user answers. Needs the role approver too',
          }),
        ),
        ttlMs: Type.Optional(Type.Integer({ description: 'At most a day. Default: 15 minutes' })),
      },
      { additionalProperties: false },
    ),
    response: Type.Object({
      token: Type.String(),
      expiresAt: Type.Integer({ description: 'In milliseconds since the epoch' }),
    }),
    async handle({ context, params, body, signal, authorize }) {
      // Otherwise an operator could approve through a token what they may not approve themselves.
      if ((body.confirms ?? []).length > 0) await authorize('approver');
      return askFleet(
        await context.fleet(params.fleet),
        { op: 'create-token', options: body },
        signal,
      );
    },
  }),
];

async function connectUsers({
  context,
  params,
  signal,
}: ApiRequest<{ fleet: string }>): Promise<ServedUsers> {
  const fleet = await context.fleet(params.fleet);
  return remoteUsers((asked) => fleet.request(asked, signal));
}
