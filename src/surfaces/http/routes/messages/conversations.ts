/** The routes that read an end user's messages as conversations. */
import { Type } from '../../../../core/protocol/index.ts';
import { listConversations, readTurns } from '../../../../operations/index.ts';
import { hideLogins } from '../../../shared/surface.ts';
import { FleetParams } from '../../fleet-requests.ts';
import { encodeCursor, Page, PAGE, paginate } from '../../pagination.ts';
import { type Route, route } from '../../route.ts';
import { Cost, MessageState } from '../fleets/fleets-schemas.ts';
import { INDEX_WAIT_MS, searchOptions } from './message-search.ts';
import { Notes } from './message-search-schemas.ts';

const TURNS_PER_PAGE = 20;

const Text = Type.String();
const MaybeText = Type.Union([Text, Type.Null()]);
const user = Type.String({ minLength: 1, description: 'The end user' });
const Said = Type.Union([
  Type.Object({
    text: Text,
    isSummary: Type.Boolean({ description: 'Whether the text describes data that is not a text' }),
  }),
  Type.Null(),
]);
const Summary = Type.Object(
  {
    agent: Text,
    key: Type.Union([Text, Type.Null()], { description: 'The ordering key' }),
    title: Type.Union([Text, Type.Null()], {
      description:
        'What the message in `state` says: a failed or unfinished one, or else the first',
    }),
    turns: Type.Integer(),
    state: MessageState,
    at: Type.Number({ description: 'The time of its newest message' }),
  },
  { title: 'ConversationSummary' },
);
const Turn = Type.Object(
  {
    id: Type.String({ description: 'The id of the message' }),
    state: MessageState,
    at: Type.Number(),
    error: MaybeText,
    sender: Type.Union([Text, Type.Null()], {
      description: 'The agent that sent it for the user. Null for an input',
    }),
    question: Said,
    answer: Said,
    cost: Cost,
    steps: Type.Array(
      Type.Object({
        id: Type.String({ description: "The id of the event in the message's timeline" }),
        kind: Type.Enum(['model', 'step', 'approval']),
        name: Text,
        status: Text,
        detail: Text,
        cost: Type.Optional(Cost),
        hasPrompt: Type.Optional(
          Type.Boolean({ description: 'Whether the prompt of a model call was recorded' }),
        ),
      }),
    ),
  },
  { title: 'ConversationTurn' },
);

export const CONVERSATION_ROUTES: readonly Route[] = [
  route({
    id: 'listConversations',
    method: 'GET',
    path: '/fleets/:fleet/conversations',
    summary:
      "List an end user's conversations, one for each agent and ordering key, the most recent first",
    role: 'viewer',
    live: 2000,
    params: FleetParams,
    query: Type.Object({ ...PAGE, user }),
    response: Type.Object({ ...Page(Summary).properties, notes: Notes }),
    async handle({ context, params: { fleet }, query }) {
      const { items, notes } = await listConversations(
        await context.deployments.forFleet(fleet),
        fleet,
        query.user,
        INDEX_WAIT_MS,
      );
      return {
        ...paginate(items, query, ({ at, agent, key }) => [-at, agent, JSON.stringify(key)]),
        notes: notes.map(hideLogins),
      };
    },
  }),
  route({
    id: 'listTurns',
    method: 'GET',
    path: '/fleets/:fleet/turns',
    summary: `Read ${TURNS_PER_PAGE} turns of a conversation, newest first`,
    role: 'viewer',
    live: 2000,
    params: FleetParams,
    query: Type.Object({
      cursor: PAGE.cursor,
      user,
      agent: Text,
      key: Type.Optional(
        Type.String({ description: 'The ordering key. Default: the messages without one' }),
      ),
    }),
    response: Type.Object({ ...Page(Turn).properties, notes: Notes }),
    async handle({ context, params: { fleet }, query: { cursor, ...conversation } }) {
      const deployment = await context.deployments.forFleet(fleet);
      const { items, next, notes } = await readTurns(
        deployment,
        fleet,
        conversation,
        searchOptions(cursor, TURNS_PER_PAGE),
      );
      return { items, next: next && encodeCursor(next), notes: notes.map(hideLogins) };
    },
  }),
];
