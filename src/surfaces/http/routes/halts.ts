/**
 * The routes that list, plan, order and lift halts. A halt is a signed order that stops a scope,
 * such as one fleet, until it is resumed.
 */
import {
  activeHalts,
  haltTarget,
  liftHalt,
  type OrderedHalt,
  orderHalt,
  participantName,
  planHalt,
  withDeployment,
} from '../../../operations/index.ts';
import type { ResumeReport } from '../../../platform/index.ts';
import { isHaltScope, Type } from '../../../core/protocol/index.ts';
import { iso } from '../../shared/iso-time.ts';
import type { ApiContext } from '../context.ts';
import { ApiError } from '../errors.ts';
import { Page, PAGE, paginate } from '../pagination.ts';
import { type Route, route } from '../route.ts';
import { explainMissingKey } from './halts-key.ts';
import { Halt, HALTS, LEVELS } from './halts-state.ts';
import { ReadResult, Texts, Unreadable } from './inbox/inbox-sources.ts';

const Text = Type.String();
const Scope = Type.Optional(
  Type.String({
    default: 'global',
    description: '`global`, `host/flow/FLEET`, `agent/FLEET:AGENT`, `run/7`, or another halt scope',
  }),
);
const Reason = Type.Optional(Type.String({ maxLength: 500 }));

/** What a halt of a scope would reach, and what it would take to resume it. */
const HaltPlan = Type.Object(
  {
    cluster: Type.Boolean({ description: 'Whether the order goes to every node of the cluster' }),
    participants: Type.Array(Type.Object({ name: Type.String(), live: Type.Boolean() }), {
      description: 'The hosts and supervisors that work in the scope, or in a cluster all nodes',
    }),
    scopes: Type.Array(Type.String(), {
      description: 'The fleets, agents and runs that could be halted',
    }),
    resumeNeeds: Type.Integer({ description: 'How many operators must confirm a resume' }),
    roles: Texts,
    serverCanResume: Type.Boolean({
      description: "Whether the server's key counts as one of them",
    }),
  },
  { title: 'HaltPlan' },
);

export const HALT_ROUTES: readonly Route[] = [
  route({
    id: 'listHalts',
    method: 'GET',
    path: '/halts',
    summary: 'List the active halts, most severe first',
    role: 'viewer',
    live: 1000,
    query: Type.Object(PAGE),
    response: Type.Object({
      ...Page(Halt).properties,
      total: Type.Integer(),
      unreadable: Unreadable,
    }),
    async handle({ context, query }) {
      const { items, unreadable } = await HALTS.read(context);
      const page = paginate(items, query, ({ level, at, id, cluster }) => [
        LEVELS.indexOf(level),
        at ?? '',
        id,
        Number(cluster),
      ]);
      return { ...page, total: items.length, unreadable };
    },
  }),
  route({
    id: 'planHalt',
    method: 'GET',
    path: '/halts/plan',
    summary: 'Describe what a halt would reach, without halting',
    role: 'viewer',
    query: Type.Object({ scope: Scope }),
    response: HaltPlan,
    handle: ({ context, query }) => planHalt(context.deployments, checkedScope(query.scope)),
  }),
  route({
    id: 'halt',
    method: 'POST',
    path: '/halts',
    summary: 'Halt work, and wait up to five seconds for the acknowledgements',
    role: 'operator',
    body: Type.Object(
      {
        scope: Scope,
        level: Type.Optional(Type.Enum(['FROZEN', 'REDUCING', 'HALTED'], { default: 'HALTED' })),
        reason: Reason,
      },
      { additionalProperties: false },
    ),
    statuses: [201],
    response: Type.Object(
      {
        id: Text,
        cluster: Type.Boolean(),
        scope: Text,
        level: Halt.properties.level,
        by: Text,
        everybody: Type.Boolean({
          description: 'Whether all have acknowledged and nothing is left running',
        }),
        answers: Type.Array(
          Type.Object({
            name: Text,
            state: Type.Enum(['acknowledged', 'silent']),
            stopped: Texts,
            left: Texts,
            detail: Text,
          }),
        ),
        warnings: Type.Array(Text, { description: 'What the halt did not reach' }),
      },
      { title: 'HaltReport' },
    ),
    async handle({ context, person, body }) {
      const reason = (body.reason ?? '').replaceAll('\0', ' ').trim();
      // `key: null` signs with the state directory's own key.
      const request = {
        scope: checkedScope(body.scope),
        level: body.level ?? 'HALTED',
        reason,
        key: null,
      };
      // `withDeployment` opens new connections, so that the halt never waits behind other requests.
      // `HALTS.change` clears the cached list of halts afterwards.
      const report = await HALTS.change(context, () =>
        withDeployment(context.deployments.location, haltTarget(request.scope), (one) =>
          orderHalt(one, request, person.name),
        ),
      );
      const { id, scope, level, by, everybody } = report;
      // One answer for each host or supervisor: what it has `stopped`, and what is `left` running.
      const answers = report.answers.map(({ who, host, acknowledged, stopped, left, detail }) => {
        const state = acknowledged ? ('acknowledged' as const) : ('silent' as const);
        return {
          name: host ?? participantName(who),
          state,
          stopped,
          left: acknowledged ? left : [],
          detail,
        };
      });
      return {
        id,
        cluster: report.cluster?.reached === true,
        scope,
        level,
        by,
        everybody,
        answers,
        warnings: haltWarnings(report),
      };
    },
  }),
  route({
    id: 'resumeHalt',
    method: 'POST',
    path: '/halts/:halt/resume',
    summary: 'Confirm the end of a halt',
    role: 'approver',
    params: Type.Object({ halt: Type.String({ description: 'The id, with or without `halt/`' }) }),
    body: Type.Object(
      {
        reason: Reason,
        cluster: Type.Optional(
          Type.Boolean({ description: 'Needed only if two halts have this id' }),
        ),
      },
      { additionalProperties: false },
    ),
    response: Type.Object({
      id: Text,
      scope: Text,
      over: Type.Boolean({ description: 'False while other operators have yet to confirm' }),
      confirmed: Texts,
      needs: Type.Integer(),
      until: Type.Union([Text, Type.Null()], {
        description: 'When the first confirmation expires',
      }),
      still: Type.Array(Text, { description: 'The ids of other halts that cover the scope' }),
    }),
    async handle({ context, person, params, body }) {
      const id = params.halt.startsWith('halt/') ? params.halt : `halt/${params.halt}`;
      const resumed = await HALTS.change(context, () => resume(context, id, body, person.name));
      const { scope, over, confirmed, needs, until, still } = resumed;
      return {
        id,
        scope,
        over,
        confirmed,
        needs,
        until: until === null ? null : iso(until),
        still: still.map((one) => one.id),
      };
    },
  }),
];

function checkedScope(scope = 'global'): string {
  if (isHaltScope(scope)) return scope;
  throw new ApiError(
    422,
    'invalid-request',
    `"${scope}" is not a halt scope: use global, host/flow/FLEET, agent/FLEET:AGENT or run/N`,
  );
}

/**
 * Sentences about what the halt did not achieve.
 * - The id `halt/pending` means that the order could not be written to disk.
 * - `unknown` is set if nothing running matches the scope.
 * - `unreached` names places that the halt does not cover.
 */
function haltWarnings({
  id,
  scope,
  reason,
  cluster,
  unknown,
  unreached = [],
}: OrderedHalt): string[] {
  return [
    ...(id === 'halt/pending'
      ? [`everything is halted, but the order could not be recorded: ${reason}`]
      : []),
    ...(cluster?.reached === false
      ? [
          `the cluster was not reached, so this halt holds only in this state directory: ${cluster.error}`,
        ]
      : []),
    ...(unknown === undefined
      ? []
      : [
          `nothing that is running matches ${scope}; the halt still applies to anything that starts`,
        ]),
    ...unreached.map((name) => `not stopped: ${name}; run skein halt there`),
  ];
}

/**
 * Adds one confirmation to lift a halt, signed with the state directory's key. The cluster and the
 * state directory number their halts separately. If both have this id, the request's `cluster`
 * field must choose between them.
 */
async function resume(
  context: ApiContext,
  id: string,
  { reason = '', cluster }: { readonly reason?: string; readonly cluster?: boolean },
  person: string,
): Promise<ResumeReport> {
  const reading = new ReadResult<never>();
  const [halt, other] = (await activeHalts(context.deployments, reading.fail)).filter(
    (one) =>
      one.halt.id === id &&
      (cluster === undefined || cluster === (one.deployment.kind === 'postgres')),
  );
  // If the request does not set `cluster`, an unreadable source might have another halt with this
  // id. So the request is refused in that case too, and `missing` turns the 404 into a 503.
  if (halt === undefined || (cluster === undefined && reading.unreadable.length > 0)) {
    throw reading.missing(404, 'not-found', `${id} is not an active halt`);
  }
  if (other !== undefined) {
    throw new ApiError(
      409,
      'ambiguous',
      `both the cluster and the state directory have a ${id}: set "cluster" to true or false`,
    );
  }
  return explainMissingKey(liftHalt(halt.deployment, { id, reason, key: null, person }));
}
