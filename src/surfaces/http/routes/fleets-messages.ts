/** The messages of a fleet or flow and their timelines, from what it has committed. */
import { Type } from '../../../core/protocol/index.ts';
import { loadValue, previewValue } from '../../../features/fleet/inspect/values.ts';
import { readTimeline, searchMessages } from '../../../operations/index.ts';
import { notFound } from '../errors.ts';
import { decodeCursor, encodeCursor, PAGE, PAGE_SIZE, paginate } from '../pagination.ts';
import { type Route, route } from '../route.ts';
import { MessageList, MessageState, MessageTimeline, Value } from './fleets-schemas.ts';

const closed = { additionalProperties: false } as const;
const Ends = Type.Unsafe<Record<string, number>>(Type.Object({}, { additionalProperties: Type.Integer({ minimum: 0 }) }));
const Position = Type.Union([
  Type.Object(
    {
      after: Type.String(),
      upTo: Type.Optional(Type.String()),
      last: Type.Optional(Type.Object({ at: Type.Number(), key: Type.String() })),
    },
    closed,
  ),
  Type.Object({ ends: Type.Union([Ends, Type.Null()]) }, closed),
]);
const OfMessage = Type.Object({
  fleet: Type.String(),
  id: Type.String({ description: 'A message id, a chosen id, a correlation id or an idempotency key' }),
});

export const FLEET_MESSAGE_ROUTES: readonly Route[] = [
  route({
    id: 'listMessages',
    method: 'GET',
    path: '/fleets/:fleet/messages',
    summary: 'List unfinished and then finished messages, newest first. With a filter, a short or empty page may have a next one',
    role: 'viewer',
    live: 2000,
    params: Type.Object({ fleet: Type.String() }),
    query: Type.Object({
      ...PAGE,
      state: Type.Optional(MessageState),
      agent: Type.Optional(Type.String()),
      type: Type.Optional(Type.String()),
    }),
    response: MessageList,
    async handle({ context, params, query: { cursor, limit = PAGE_SIZE, ...filter } }) {
      const position = decodeCursor(cursor, Position);
      const page = await searchMessages(await context.deployments.of(params.fleet), params.fleet, filter, { limit, position });
      return { ...page, next: page.next && encodeCursor(page.next) };
    },
  }),
  route({
    id: 'getTimeline',
    method: 'GET',
    path: '/fleets/:fleet/messages/:id/timeline',
    summary: 'Read the timeline of the input that a message belongs to',
    role: 'viewer',
    live: 2000,
    params: OfMessage,
    query: Type.Object(PAGE),
    response: MessageTimeline,
    async handle({ context, params, query }) {
      const { history: whole, encrypted } = await readTimeline(
        await context.deployments.of(params.fleet),
        params.fleet,
        params.id,
      );
      const { events, ...history } = whole;
      const { items, next } = paginate([...events.keys()], query, (index) => [index]);
      const shown = items.map((index) => {
        const { value, ...event } = events[index]!;
        return { ...event, value: value && previewValue(value, encrypted) };
      });
      return { ...history, items: shown, next };
    },
  }),
  route({
    id: 'getTimelineValue',
    method: 'GET',
    path: '/fleets/:fleet/messages/:id/value',
    summary: 'Read the whole value of one event of a timeline',
    role: 'viewer',
    params: OfMessage,
    query: Type.Object({ event: Type.String({ description: 'The id of the event' }) }),
    response: Value,
    async handle({ context, params, query }) {
      const { history, encrypted } = await readTimeline(await context.deployments.of(params.fleet), params.fleet, params.id);
      const value = history.events.find(({ id }) => id === query.event)?.value;
      if (value == null) throw notFound(`message ${params.id} has no event "${query.event}" with a value`);
      return loadValue(value, encrypted);
    },
  }),
];
