/** The members of a fleet's mesh: listing them, coordinated actions and scatter-gather. */
import { meshOf } from '../../../features/fleet/client.ts';
import { Type } from '../../../core/protocol/index.ts';
import { ContractName, IDEMPOTENCY, InFleet, keyOf, typeIn } from '../fleet-requests.ts';
import { PAGE, Page, paginate } from '../pagination.ts';
import { type Route, route } from '../route.ts';

const closed = { additionalProperties: false };
const Names = Type.Array(Type.String());
const Node = Type.Union([Type.String(), Type.Null()]);
const Labels = Type.Unsafe<Record<string, string>>({ type: 'object', additionalProperties: { type: 'string' } });
const REQUEST = {
  data: Type.Unknown(),
  members: Type.Optional(Names),
  labels: Type.Optional(Labels),
  timeoutMs: Type.Optional(Type.Integer({ minimum: 1, maximum: 300_000 })),
};
const Share = Type.Number({ exclusiveMinimum: 0, maximum: 1 });
const [Count, Measure, Ms] = [Type.Integer(), Type.Union([Type.Number(), Type.Null()]), Type.Optional(Type.Number())];
const CircuitState = Type.Enum(['closed', 'open', 'half-open']);
const REPLY = { member: Type.String(), node: Node, latencyMs: Type.Number() };
const Answer = Type.Object(
  { ...REPLY, ok: Type.Literal(true), value: Type.Unknown(), hedged: Type.Boolean() },
  { title: 'GatherAnswer' },
);

export const MEMBER_ROUTES: readonly Route[] = [
  route({
    id: 'listMembers',
    method: 'GET',
    path: '/fleets/:fleet/members',
    summary: "List the members of a fleet's mesh",
    role: 'viewer',
    params: InFleet,
    query: Type.Object(PAGE),
    live: 2000,
    response: Page(
      Type.Object(
        {
          name: Type.String(),
          kind: Type.Enum(['agent', 'joined']),
          node: Node,
          state: Type.Enum(['up', 'quarantined']),
          reason: Type.Optional(Type.String()),
          sector: Type.Optional(Type.String()),
          cluster: Type.Optional(Type.String()),
          role: Type.Optional(Type.Enum(['lead', 'member'])),
          breaker: Type.Optional(CircuitState),
          labels: Labels,
          actions: Names,
          offers: Names,
          idempotent: Type.Boolean(),
          impedanceMs: Measure,
          class: Type.Union([Type.String(), Type.Null()]),
          clockOffsetMs: Measure,
          clockBoundMs: Measure,
        },
        { title: 'Member' },
      ),
    ),
    handle: async ({ context, params, query }) =>
      paginate(await meshOf(await context.fleet(params.fleet)).members(), query, ({ name }) => [name]),
  }),
  route({
    id: 'act',
    method: 'POST',
    path: '/fleets/:fleet/actions',
    summary: 'Have members commit an action at a common time',
    role: 'operator',
    params: InFleet,
    headers: Type.Object(IDEMPOTENCY),
    body: Type.Object(
      {
        contract: ContractName,
        ...REQUEST,
        quorum: Type.Optional(Share),
        at: Type.Optional(Type.Number({ description: 'The target time, in milliseconds since the epoch' })),
        windowMs: Type.Optional(Type.Number({ minimum: 0 })),
        priority: Type.Optional(Type.Enum([0, 1, 2, 3])),
        outcomes: Type.Optional(Type.Enum(['all', 'exceptions'])),
      },
      closed,
    ),
    response: Type.Object({
      id: Type.String(),
      decision: Type.Enum(['commit', 'abort']),
      reason: Type.String(),
      type: Type.String(),
      at: Measure,
      windowMs: Type.Number(),
      unreachable: Names,
      counts: Type.Object({
        invited: Count,
        prepared: Count,
        committed: Count,
        insideWindow: Count,
        uncertain: Count,
        aborted: Count,
        missed: Count,
        failed: Count,
        unknown: Count,
        quarantined: Count,
      }),
      members: Type.Array(
        Type.Object({
          name: Type.String(),
          node: Node,
          outcome: Type.String(),
          reason: Type.Optional(Type.String()),
          conflict: Type.Optional(Type.String()),
          lateMs: Ms,
          prepareMs: Ms,
          clockBoundMs: Ms,
        }),
      ),
    }),
    async handle({ context, params, headers, body: { contract, data, ...options }, signal }) {
      const fleet = await context.fleet(params.fleet);
      // Joined processes may act on types that the fleet's own agents do not have.
      const type = contract.includes('.') ? contract : await typeIn(fleet, 'actions', contract);
      const key = keyOf(headers);
      return meshOf(fleet).actByType(type, data, { ...options, signal, ...(key === undefined ? {} : { idempotencyKey: key }) });
    },
  }),
  route({
    id: 'gather',
    method: 'POST',
    path: '/fleets/:fleet/gathers',
    summary: 'Ask the members that offer a contract, until a quorum has answered',
    role: 'operator',
    params: InFleet,
    body: Type.Object(
      {
        contract: ContractName,
        ...REQUEST,
        quorum: Type.Optional(Type.Union([Share, Type.Object({ count: Type.Integer() }, closed)])),
      },
      closed,
    ),
    response: Type.Object({
      id: Type.String(),
      reached: Type.Boolean(),
      reason: Type.String(),
      invited: Count,
      needed: Count,
      hedges: Count,
      durationMs: Type.Number(),
      answers: Type.Array(Answer),
      agreed: Type.Array(Answer),
      failures: Type.Array(Type.Object({ ...REPLY, ok: Type.Literal(false), error: Type.String() })),
      unanswered: Names,
    }),
    async handle({ context, params, body: { contract, data, ...options }, signal }) {
      const fleet = await context.fleet(params.fleet);
      const type = contract.includes('.') ? contract : await typeIn(fleet, 'accepts', contract);
      return meshOf(fleet).gather(type, data, { ...options, signal });
    },
  }),
];
