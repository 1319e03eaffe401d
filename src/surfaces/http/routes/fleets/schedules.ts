/**
 * The routes that list, pause, resume and delete a fleet's schedules. A schedule's name is in the
 * body, because it can be any text.
 */
import { Type, userKey } from '../../../../core/protocol/index.ts';
import type { ActionRequest, ScheduleQuery } from '../../../../features/fleet/index.ts';
import { changeSchedule, listSchedules } from '../../../../operations/index.ts';
import { hideLogins } from '../../../shared/surface.ts';
import { FleetParams } from '../../fleet-requests.ts';
import { decodeCursor, encodeCursor, Page, PAGE, PAGE_SIZE } from '../../pagination.ts';
import { type ApiRequest, type Route, route } from '../../route.ts';
import { Notes } from '../messages/message-search-schemas.ts';
import { FleetSchedule } from './fleets-schemas.ts';

const SUMMARIES: Readonly<Record<ActionRequest['action'], string>> = {
  pause: 'Pause a schedule, also during a halt or while the fleet is stopped',
  resume: 'Continue a paused schedule from the present',
  delete: "Delete a schedule, unless the fleet's code defines it",
};
const Address = Type.Object(
  {
    name: Type.String({ minLength: 1 }),
    user: Type.Optional(
      Type.String({
        minLength: 1,
        description: "The end user whose schedule it is. Default: the fleet's own",
      }),
    ),
  },
  { additionalProperties: false },
);
const Query = Type.Object({
  ...PAGE,
  q: Type.Optional(
    Type.String({
      description: 'A part of the name, user, contract or cron expression. Ignores case',
    }),
  ),
  user: Type.Optional(Type.String({ minLength: 1, description: 'Only those of this end user' })),
});

export const SCHEDULE_ROUTES: readonly Route[] = [
  route({
    id: 'listSchedules',
    method: 'GET',
    path: '/fleets/:fleet/schedules',
    summary:
      "List or search the schedules of a running or stopped fleet: its own, and then each user's",
    role: 'viewer',
    params: FleetParams,
    query: Query,
    response: Type.Object({
      ...Page(FleetSchedule).properties,
      total: Type.Integer(),
      notes: Notes,
    }),
    async handle(request) {
      const { context, params, query } = request;
      const { cursor, limit = PAGE_SIZE, q } = query;
      const asked = {
        ...reach(request, query.user),
        q,
        after: decodeCursor(cursor, Address),
        limit,
      };
      const deployment = await context.deployments.forFleet(params.fleet);
      const { total, items, hasMore, notes } = await listSchedules(deployment, params.fleet, asked);
      const next = hasMore
        ? encodeCursor({ name: items.at(-1)!.name, user: items.at(-1)!.user })
        : null;
      return {
        items,
        next,
        total,
        notes: request.person.grant === undefined ? notes.map(hideLogins) : [],
      };
    },
  }),
  actionRoute('pause'),
  actionRoute('resume'),
  actionRoute('delete'),
];

function actionRoute(action: ActionRequest['action']): Route {
  return route({
    id: `${action}Schedule`,
    method: 'POST',
    path: `/fleets/:fleet/schedules/${action}`,
    summary: SUMMARIES[action],
    role: 'operator',
    params: FleetParams,
    body: Address,
    response: Type.Object({
      schedule: Type.Union([FleetSchedule, Type.Null()], {
        description: 'As it is now. Null after a deletion',
      }),
    }),
    async handle(request) {
      const { context, params, body, person } = request;
      const { user, types } = reach(request, body.user);
      const deployment = await context.deployments.forFleet(params.fleet);
      return {
        schedule: await changeSchedule(
          deployment,
          params.fleet,
          { name: body.name, user, action, by: person.name },
          types,
        ),
      };
    },
  });
}

/**
 * A user token reaches only its user's schedules, and of those only the ones whose contract it may
 * send.
 */
function reach(
  { person: { grant } }: ApiRequest,
  user: string | undefined,
): Pick<ScheduleQuery, 'user' | 'types'> {
  if (grant !== undefined) return { user: userKey(grant.user), types: grant.contracts };
  return { user: user === undefined ? undefined : userKey(user) };
}
