/**
 * The routes that read a message's timeline from the committed records of a fleet or flow. A
 * *timeline* lists the events (attempts, steps, waits and calls) that one input has caused. Further
 * routes load the full value of an event, and the conversation of a model call. `encrypted` lists
 * the fields whose values must be hidden.
 */
import { Type } from '../../../../core/protocol/index.ts';
import { loadValue, previewValue } from '../../../../features/fleet/inspect/values.ts';
import { explainTimeline, readModelCall, readTimeline } from '../../../../operations/index.ts';
import { notFound } from '../../errors.ts';
import { PAGE, paginate } from '../../pagination.ts';
import { type Route, route } from '../../route.ts';
import { Conversation, MessageTimeline, Value } from './fleets-schemas.ts';
import { withMemories, withoutMemories } from '../prompt-memories.ts';

const EventId = Type.String({ description: 'The id of the event' });
const MessageParams = Type.Object({
  fleet: Type.String(),
  id: Type.String({
    description: 'A message id, a chosen id, a correlation id or an idempotency key',
  }),
});

export const FLEET_MESSAGE_ROUTES: readonly Route[] = [
  route({
    id: 'getTimeline',
    method: 'GET',
    path: '/fleets/:fleet/messages/:id/timeline',
    summary: 'Read the timeline of the input that a message belongs to',
    role: 'viewer',
    live: 1000,
    params: MessageParams,
    query: Type.Object(PAGE),
    response: MessageTimeline,
    async handle({ context, params, query }) {
      const deployment = await context.deployments.forFleet(params.fleet);
      const {
        history: fullHistory,
        encrypted,
        waits,
        notes,
      } = await explainTimeline(deployment, params.fleet, params.id);
      const { events, open: _, ...history } = fullHistory;
      const { items, next } = paginate([...events.keys()], query, (index) => [index]);
      // Prepares an event for the response, with previews of its values. For a model call, the
      // model's name replaces the input, which the conversation route serves.
      const toResponseEvent = ({ value, input, model, ...event }: (typeof events)[number]) => ({
        ...event,
        ...(model === undefined
          ? input && { input: previewValue(input, encrypted) }
          : { model: model.name, hasPrompt: input !== undefined }),
        value: value && previewValue(value, encrypted),
      });
      const deadLetters = history.deadLetters.map((letter) => {
        const event = events.find(({ id }) => id === letter.event);
        return { ...letter, event: event === undefined ? null : toResponseEvent(event) };
      });
      return {
        ...history,
        deadLetters,
        waits,
        items: items.map((index) => toResponseEvent(events[index]!)),
        next,
        notes: [...history.notes, ...notes],
      };
    },
  }),
  route({
    id: 'getModelConversation',
    method: 'GET',
    path: '/fleets/:fleet/messages/:id/conversation',
    summary: 'Read a model call of a timeline as a conversation, also while its answer streams',
    role: 'viewer',
    live: 500,
    params: MessageParams,
    query: Type.Object({ event: EventId }),
    response: Conversation,
    handle: async ({ context, params, query }) =>
      withoutMemories(
        await readModelCall(
          await context.deployments.forFleet(params.fleet),
          params.fleet,
          params.id,
          query.event,
        ),
      ),
  }),
  route({
    id: 'getModelPrompt',
    method: 'GET',
    path: '/fleets/:fleet/messages/:id/prompt',
    summary:
      'Read the whole prompt of a model call, with the turns of earlier messages, and its answer',
    role: 'viewer',
    params: MessageParams,
    query: Type.Object({ event: EventId }),
    response: Conversation,
    async handle(request) {
      const { fleet, id } = request.params;
      const deployment = await request.context.deployments.forFleet(fleet);
      return withMemories(
        request,
        fleet,
        await readModelCall(deployment, fleet, id, request.query.event, true),
      );
    },
  }),
  route({
    id: 'getTimelineValue',
    method: 'GET',
    path: '/fleets/:fleet/messages/:id/value',
    summary: 'Read the whole value of one event of a timeline',
    role: 'viewer',
    params: MessageParams,
    query: Type.Object({
      event: EventId,
      field: Type.Optional(Type.Enum(['value', 'input'], { default: 'value' })),
    }),
    response: Value,
    async handle({ context, params, query }) {
      const { history, encrypted } = await readTimeline(
        await context.deployments.forFleet(params.fleet),
        params.fleet,
        params.id,
      );
      const value = history.events.find(({ id }) => id === query.event)?.[query.field ?? 'value'];
      if (value == null) {
        throw notFound(`message ${params.id} has no event "${query.event}" with a value`);
      }
      return loadValue(value, encrypted);
    },
  }),
];
