/** The timelines of the messages of a fleet or flow, from what it has committed. */
import { Type } from '../../../core/protocol/index.ts';
import { loadValue, previewValue } from '../../../features/fleet/inspect/values.ts';
import { readTimeline } from '../../../operations/index.ts';
import { notFound } from '../errors.ts';
import { PAGE, paginate } from '../pagination.ts';
import { type Route, route } from '../route.ts';
import { MessageTimeline, Value } from './fleets-schemas.ts';

const OfMessage = Type.Object({
  fleet: Type.String(),
  id: Type.String({ description: 'A message id, a chosen id, a correlation id or an idempotency key' }),
});

export const FLEET_MESSAGE_ROUTES: readonly Route[] = [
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
