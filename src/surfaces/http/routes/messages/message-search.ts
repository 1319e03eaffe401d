/** The routes that search the messages of fleets and flows, and cancel those that match. */
import { Type } from '../../../../core/protocol/index.ts';
import type { SearchOptions } from '../../../../features/fleet/index.ts';
import {
  addPreviews,
  cancelMessages,
  DATA_SEARCH_MESSAGES,
  matchData,
  type MessagePage,
  parseFilter,
  planCancel,
  searchEverywhere,
  searchMessages,
} from '../../../../operations/index.ts';
import { hideLogins } from '../../../shared/surface.ts';
import { FleetParams } from '../../fleet-requests.ts';
import { decodeCursor, encodeCursor, Page, PAGE, PAGE_SIZE } from '../../pagination.ts';
import { type Route, route } from '../../route.ts';
import { MessageState } from '../fleets/fleets-schemas.ts';
import { FILTER, MessageRow, Notes } from './message-search-schemas.ts';

/**
 * How long a search waits for the search index to include the latest messages. After that it
 * answers from what is indexed, and adds a note that says so.
 */
export const INDEX_WAIT_MS = 10_000;

const Text = Type.String();
const closed = { additionalProperties: false } as const;
const state = Type.Optional(
  Type.Enum([...MessageState.enum, 'open'], { description: '`open`: any unfinished state' }),
);
const preview = Type.Optional(
  Type.Boolean({ description: "Adds one line of each message's data" }),
);
const Query = Type.Object({ ...PAGE, ...FILTER, state, preview });
const Position = Type.Object(
  { position: Type.Integer({ minimum: 0, maximum: Number.MAX_SAFE_INTEGER }), ledger: Text },
  closed,
);
const MessageList = Type.Object(
  { ...Page(MessageRow).properties, notes: Notes },
  { title: 'MessageList' },
);

export const MESSAGE_SEARCH_ROUTES: readonly Route[] = [
  route({
    id: 'searchMessages',
    method: 'GET',
    path: '/messages',
    summary: 'Search the messages of all fleets and flows',
    role: 'viewer',
    live: 2000,
    query: Query,
    response: MessageList,
    async handle({
      context: { deployments },
      query: { cursor, limit, preview: hasPreviews, ...filter },
    }) {
      const page = await searchEverywhere(
        deployments,
        parseFilter(filter),
        searchOptions(cursor, limit),
      );
      return toResponse(hasPreviews === true ? await addPreviews(deployments, page) : page);
    },
  }),
  route({
    id: 'searchMessageData',
    method: 'GET',
    path: '/message-data',
    summary: `Search the data of the newest ${DATA_SEARCH_MESSAGES} messages that match the filter; \`next\` continues with older ones`,
    role: 'viewer',
    query: Type.Object({
      cursor: PAGE.cursor,
      ...FILTER,
      state,
      fleet: Type.Optional(Type.String({ description: 'Default: all fleets and flows' })),
      text: Type.String({
        minLength: 1,
        description: 'A part of any value in the data. Ignores case',
      }),
    }),
    response: MessageList,
    async handle({ context: { deployments }, query: { cursor, fleet, text, ...rest } }) {
      const filter = parseFilter(rest);
      const options = searchOptions(cursor, DATA_SEARCH_MESSAGES);
      const page = await (fleet === undefined
        ? searchEverywhere(deployments, filter, options)
        : searchMessages(await deployments.forFleet(fleet), fleet, filter, options));
      return toResponse(await matchData(deployments, page, text));
    },
  }),
  route({
    id: 'listMessages',
    method: 'GET',
    path: '/fleets/:fleet/messages',
    summary:
      'Search the messages of a fleet: the unfinished and then the finished ones, newest first',
    role: 'viewer',
    live: 2000,
    params: FleetParams,
    query: Query,
    response: MessageList,
    async handle({
      context: { deployments },
      params: { fleet },
      query: { cursor, limit, preview: hasPreviews, ...filter },
    }) {
      const page = await searchMessages(
        await deployments.forFleet(fleet),
        fleet,
        parseFilter(filter),
        searchOptions(cursor, limit),
      );
      return toResponse(hasPreviews === true ? await addPreviews(deployments, page) : page);
    },
  }),
  route({
    id: 'planCancel',
    method: 'GET',
    path: '/fleets/:fleet/cancel-plan',
    summary: 'List the unfinished messages that match, in order to cancel them',
    role: 'viewer',
    params: FleetParams,
    query: Type.Object({ ...FILTER, state }),
    response: Type.Object(
      {
        ids: Type.Array(Text),
        groups: Type.Array(Type.Object({ agent: Text, state: Text, count: Type.Integer() })),
        summary: Text,
        notes: Notes,
      },
      { title: 'CancelPlan' },
    ),
    handle: async ({ context, params: { fleet }, query }) =>
      planCancel(await context.deployments.forFleet(fleet), fleet, parseFilter(query)),
  }),
  route({
    id: 'cancelMessages',
    method: 'POST',
    path: '/fleets/:fleet/cancel',
    summary: 'Cancel exactly these messages, and report on each',
    role: 'operator',
    params: FleetParams,
    body: Type.Object({ ids: Type.Array(Type.String({ minLength: 1, maxLength: 200 })) }, closed),
    bodyBytesMax: 8 * 2 ** 20,
    response: Type.Object(
      {
        cancelled: Type.Array(Text),
        gone: Type.Array(Text, { description: 'They were not open any more' }),
        failed: Type.Array(Type.Object({ id: Text, error: Text })),
      },
      { title: 'CancelledMessages' },
    ),
    handle: async ({ context, params, body, person }) =>
      cancelMessages(await context.fleet(params.fleet), body.ids, person.name),
  }),
];

export function searchOptions(
  cursor: string | undefined,
  limit: number = PAGE_SIZE,
): SearchOptions {
  return { limit, position: decodeCursor(cursor, Position), waitMs: INDEX_WAIT_MS };
}

function toResponse({
  items,
  next,
  notes,
}: MessagePage): Pick<MessagePage, 'items' | 'notes'> & { readonly next: string | null } {
  return { items, next: next && encodeCursor(next), notes: notes.map(hideLogins) };
}
