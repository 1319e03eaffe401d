/**
 * The routes that list an end user's memories, and correct or erase one memory. They reach a
 * cluster's memory through its nodes, and any other in the state directory.
 */
import { memory } from '../../../core/contracts/index.ts';
import { Type, userHash, userKey } from '../../../core/protocol/index.ts';
import {
  askRemoteFleet,
  type FleetTask,
  type UserRecords,
  type FleetTasks,
} from '../../../features/fleet/index.ts';
import {
  type Amendment,
  isScopeOfUser,
  MemoryRefused,
  type MemoryTarget,
  memoryTargets,
  withMemory,
} from '../../../features/memory/index.ts';
import { requireFleet } from '../../../operations/index.ts';
import type { AnswerTo } from '../../../core/kernel/index.ts';
import { ApiError, notFound } from '../errors.ts';
import { FleetParams } from '../fleet-requests.ts';
import { Page, PAGE, paginate } from '../pagination.ts';
import { type ApiRequest, type Route, route } from '../route.ts';
import { Notes } from './messages/message-search-schemas.ts';

const Text = Type.String();
const closed = { additionalProperties: false } as const;
const params = Type.Object({ id: Type.String({ pattern: '^[0-9a-f]{16}\\.[0-9a-z]{1,7}$' }) });
const PLACE = {
  fleet: Type.Optional(
    Type.String({ description: "Selects this fleet's memory, also in a cluster" }),
  ),
  memory: Type.Optional(
    Type.String({
      description: 'Selects a memory of the state directory. Default: the one without a name',
    }),
  ),
};
const Changed = Type.Object(
  {
    changed: Type.Array(Text, {
      description: "The ids of the memory and of its owner's duplicates",
    }),
    remaining: Type.Array(Text, { description: 'What still has the old text, in sentences' }),
  },
  { title: 'ChangedMemory' },
);
const UserMemory = Type.Object(
  {
    id: Text,
    text: Text,
    author: Text,
    at: Type.Number(),
    changedAt: Type.Number(),
    common: Type.Boolean({
      description: 'Whether it was written for the user into the memory that all users share',
    }),
    current: Type.Boolean({
      description: 'False if it is archived or no longer valid, and so is not recalled',
    }),
  },
  { title: 'UserMemory' },
);

export const MEMORY_CHANGE_ROUTES: readonly Route[] = [
  route({
    id: 'listUserMemories',
    method: 'GET',
    path: '/fleets/:fleet/users/memories',
    summary: "List an end user's memories, newest first",
    role: 'operator',
    params: FleetParams,
    query: Type.Object({
      ...PAGE,
      user: Type.String({ minLength: 1 }),
      q: Type.Optional(Type.String({ description: 'A part of the text. Ignores case' })),
    }),
    response: Type.Object({ ...Page(UserMemory).properties, notes: Notes }),
    async handle(request) {
      const {
        params: { fleet },
        query,
      } = request;
      const user = userHash(userKey(query.user));
      const { records, notes } = await readUserRecords(request, fleet, user);
      const wanted = (query.q ?? '').toLowerCase();
      const all = records
        .filter(({ text }) => text.toLowerCase().includes(wanted))
        .map(({ id, text, author, at, changed, scope, archived, validTo }) => ({
          id,
          text,
          author,
          at,
          changedAt: changed,
          common: !isScopeOfUser(scope, user),
          current: !archived && (validTo ?? Infinity) >= Date.now(),
        }));
      return { ...paginate(all, query, ({ at, id }) => [-at, id]), notes };
    },
  }),
  route({
    id: 'reviseMemory',
    method: 'POST',
    path: '/memories/:id/revise',
    summary: 'Correct the text of one memory',
    role: 'operator',
    params,
    body: Type.Object(
      { ...PLACE, text: Type.String({ pattern: '\\S', maxLength: memory.TEXT_CHARS_MAX }) },
      closed,
    ),
    response: Changed,
    handle: (request) => amend(request, { text: request.body.text.trim().toWellFormed() }),
  }),
  route({
    id: 'eraseMemory',
    method: 'POST',
    path: '/memories/:id/erase',
    summary: 'Erase one memory, with its copies',
    role: 'operator',
    params,
    body: Type.Object(PLACE, closed),
    response: Changed,
    handle: (request) => amend(request, null),
  }),
];

/** Reads the memories of the user with this hash, and the common ones among `ids`. */
export async function readUserRecords(
  request: ApiRequest,
  fleet: string,
  user: string,
  ids: readonly string[] = [],
): Promise<UserRecords> {
  if (await isClustered(request, fleet)) {
    return await askNodes(request, fleet, { do: 'memories', user, ids });
  }
  const target = findTarget(request, `fleet-${fleet}`);
  // A fleet creates its memory when it first uses it.
  const records =
    target === undefined
      ? []
      : await withMemory(target, (opened) => opened.userRecords(user, ids)).catch(rethrow);
  return { records, notes: [] };
}

async function amend(
  request: ApiRequest<{ id: string }, unknown, unknown, { fleet?: string; memory?: string }>,
  revision: Amendment['revision'],
): Promise<{ readonly changed: readonly string[]; readonly remaining: readonly string[] }> {
  const {
    params: { id },
    body: { fleet, memory: name },
    person,
  } = request;
  if (fleet !== undefined && name !== undefined) {
    throw new ApiError(422, 'invalid-request', 'pass "fleet" or "memory", not both');
  }
  const amendment = { id, revision, person: person.name };
  const inDirectory = async (): Promise<AnswerTo<FleetTasks, 'amend'>> => {
    const target = findTarget(request, fleet === undefined ? name : `fleet-${fleet}`);
    return target === undefined
      ? null
      : withMemory(target, (opened) => opened.amend(amendment)).catch(rethrow);
  };
  const amended =
    fleet !== undefined && (await isClustered(request, fleet))
      ? await askNodes(request, fleet, { do: 'amend', ...amendment })
      : await inDirectory();
  if (amended === null) throw notFound('there is no such memory here: it may have been erased');
  if ('refused' in amended) throw new ApiError(409, 'refused', amended.refused);
  return amended;
}

/** Throws if there is no such fleet. */
async function isClustered({ context }: ApiRequest, fleet: string): Promise<boolean> {
  const deployment = await context.deployments.forFleet(fleet);
  await requireFleet(deployment, fleet);
  return deployment.kind === 'postgres';
}

async function askNodes<Name extends keyof FleetTasks>(
  { context, signal }: ApiRequest,
  fleet: string,
  task: FleetTask<Name>,
): Promise<AnswerTo<FleetTasks, Name>> {
  const connection = await context.fleet(fleet);
  return askRemoteFleet((asked) => connection.request(asked, signal), task);
}

function findTarget({ context }: ApiRequest, name: string | undefined): MemoryTarget | undefined {
  return memoryTargets(context.home).find(({ options }) => options.host === name);
}

function rethrow(error: unknown): never {
  throw error instanceof MemoryRefused ? new ApiError(409, 'refused', error.message) : error;
}
