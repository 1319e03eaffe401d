/**
 * The routes that read the state of a message, search messages by their attributes, and follow the
 * stream that a handler writes.
 */
import { parseJson } from '../../../../core/kernel/parse-json.ts';
import type { FleetConnection } from '../../../../features/fleet/client/connection.ts';
import { remoteAccess } from '../../../../features/fleet/client/remote-access.ts';
import type { MessageAccess } from '../../../../features/fleet/engine/client/message-access.ts';
import type { FindOptions } from '../../../../features/fleet/engine/client/message-methods.ts';
import type {
  StreamEvent,
  StreamOptions,
} from '../../../../features/fleet/engine/streams/stream-events.ts';
import { openStream } from '../../../../features/fleet/engine/streams/stream-reader.ts';
import { Type } from '../../../../core/protocol/index.ts';
import type { ServerEvent } from '../../events.ts';
import {
  accessTo,
  FleetParams,
  fleetMessageMethods,
  MessageParams,
  requestUser,
  USER,
} from '../../fleet-requests.ts';
import { PAGE, Page } from '../../pagination.ts';
import { type Route, route, streamRoute } from '../../route.ts';
import { RESPONSE_METADATA } from './metadata-schemas.ts';

const Phase = Type.Enum([
  'delayed',
  'queued',
  'running',
  'waiting',
  'completed',
  'failed',
  'cancelled',
]);
const Message = Type.Object({
  id: Type.String(),
  name: Type.Optional(Type.String({ description: 'The id that its sender chose' })),
  user: Type.Optional(Type.String({ description: 'Its end user' })),
  type: Type.Union([Type.String(), Type.Null()]),
  state: Phase,
  status: Type.Unknown({ description: 'The last value of `ctx.setStatus`, or null' }),
  ...RESPONSE_METADATA,
  waitsFor: Type.Array(
    Type.Object({
      kind: Type.String(),
      name: Type.String(),
      until: Type.Union([Type.Number(), Type.Null()]),
    }),
  ),
  error: Type.Optional(Type.String()),
});
/**
 * An event of a message's stream. A `chunk` is data that the handler wrote, and belongs to a
 * numbered `part` of the stream. A `discard` tells the client to drop earlier chunks. A client
 * resumes after an event by passing that event's `cursor`.
 */
const Event = Type.Union([
  Type.Object({
    type: Type.Literal('chunk'),
    cursor: Type.String(),
    part: Type.Integer(),
    data: Type.Unknown(),
  }),
  Type.Object({
    type: Type.Literal('discard'),
    cursor: Type.String(),
    part: Type.Union([Type.Integer(), Type.Null()], {
      description: 'Drop the earlier chunks of this part; null: of all parts',
    }),
  }),
  Type.Object({
    type: Type.Literal('end'),
    state: Type.Enum(['completed', 'failed', 'cancelled']),
    error: Type.Optional(Type.String()),
  }),
]);

export const MESSAGE_PROGRESS_ROUTES: readonly Route[] = [
  route({
    id: 'describeMessage',
    method: 'GET',
    path: '/fleets/:fleet/messages/:id',
    summary:
      'Read the state, status and attributes of a message, also while its handler runs or waits',
    role: 'viewer',
    params: MessageParams,
    query: Type.Object(USER),
    response: Message,
    handle: async ({ context, params, query, signal }) =>
      fleetMessageMethods(await context.fleet(params.fleet), signal).describe(params.id, {
        userKey: requestUser(query),
      }),
  }),
  route({
    id: 'findMessages',
    method: 'GET',
    path: '/fleets/:fleet/search',
    summary:
      'Find messages by their attributes, newest first. A short or empty page may have a next one',
    role: 'viewer',
    params: FleetParams,
    query: Type.Object({
      attributes: Type.String({
        description: 'A JSON object of the values that a message must all have, the rarest first',
      }),
      ...USER,
      state: Type.Optional(Phase),
      cursor: PAGE.cursor,
      limit: Type.Optional(Type.Integer({ minimum: 1, maximum: 1_000, default: 50 })),
    }),
    response: Page(Message),
    async handle({ context, params, query: { user, ...query }, signal }) {
      // Text that is not JSON is passed on as it is, and `find` rejects it.
      const attributes = (parseJson(query.attributes) ??
        query.attributes) as FindOptions['attributes'];
      const { messages, next } = await fleetMessageMethods(
        await context.fleet(params.fleet),
        signal,
      ).find({
        ...query,
        attributes,
        userKey: requestUser({ user }),
      });
      return { items: messages, next };
    },
  }),
  streamRoute({
    id: 'streamMessage',
    method: 'GET',
    path: '/fleets/:fleet/messages/:id/stream',
    summary: 'Follow what the handler of a message writes, as the events chunk, discard and end',
    role: 'viewer',
    params: MessageParams,
    query: Type.Object({
      ...USER,
      after: Type.Optional(
        Type.String({ description: 'The cursor of the last event that the client has' }),
      ),
      agent: Type.Optional(
        Type.String({ description: 'Whose stream to read, if several agents receive the message' }),
      ),
    }),
    headers: Type.Object({
      'last-event-id': Type.Optional(Type.String({ description: 'Overrides `after`' })),
    }),
    response: Event,
    async handle({ context, params, query: { after, agent, user }, headers, signal }) {
      return follow(
        await context.fleet(params.fleet),
        params.id,
        { after: headers['last-event-id'] || after, agent, userKey: requestUser({ user }) },
        signal,
      );
    },
  }),
];

/**
 * The client that reads streams from each fleet. All requests share it, so that many readers need
 * only a few long polls.
 */
const readers = new WeakMap<FleetConnection, MessageAccess>();

/**
 * Opens the stream of a message. The promise resolves only after the message, the agent and the
 * cursor have been validated, so that those errors get an HTTP status instead of breaking a
 * response that has begun.
 */
async function follow(
  fleet: FleetConnection,
  id: string,
  options: StreamOptions,
  signal: AbortSignal,
): Promise<AsyncIterable<ServerEvent<StreamEvent>>> {
  const shared = readers.get(fleet) ?? remoteAccess((request) => fleet.request(request));
  readers.set(fleet, shared);
  const validated = Promise.withResolvers<void>();
  // `openStream` calls `read` only after its validation, so the first call signals that the request
  // is valid.
  const read: MessageAccess['read'] = (cursor, stop) => {
    validated.resolve();
    return shared.read(cursor, stop);
  };
  const events = openStream({ ...accessTo(fleet, signal), read }, id, { ...options, signal })[
    Symbol.asyncIterator
  ]();
  const first = events.next();
  await Promise.race([validated.promise, first]);
  return (async function* () {
    for (let next = await first; next.done !== true; next = await events.next()) {
      const data = next.value;
      yield { event: data.type, data, ...(data.type === 'end' ? {} : { id: data.cursor }) };
    }
  })();
}
