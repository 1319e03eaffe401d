/** Searching the messages of fleets and flows. */
import { Type } from '../../../core/protocol/index.ts';
import { searchMessages } from '../../../operations/index.ts';
import { decodeCursor, encodeCursor, Page, PAGE, PAGE_SIZE } from '../pagination.ts';
import { type Route, route } from '../route.ts';
import { MessageState } from './fleets-schemas.ts';

const [Text, Count] = [Type.String(), Type.Number()];
const MaybeText = Type.Union([Text, Type.Null()]);
const Notes = Type.Array(Text, { description: 'What is missing from this answer, in sentences' });

export const MessageList = Type.Object({
  ...Page(Type.Object({ id: Text, agent: MaybeText, type: MaybeText, state: MessageState, at: Count, error: MaybeText }))
    .properties,
  notes: Notes,
});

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

export const MESSAGE_SEARCH_ROUTES: readonly Route[] = [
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
];
