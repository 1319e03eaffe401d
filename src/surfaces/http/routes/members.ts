/**
 * The routes for the members of a fleet's mesh. The members are the fleet's agents and the outside
 * processes that have joined it. The routes report health, start and end the quarantine of members,
 * and make two kinds of request:
 *
 * - In an *action*, members commit at a common target time.
 * - A *gather* asks members the same question until enough of them (a quorum) have answered.
 */
import { createMeshClient } from '../../../features/fleet/client/connect.ts';
import { Type } from '../../../core/protocol/index.ts';
import type { MeshMember } from '../../../features/fleet/index.ts';
import {
  askFleet,
  ContractName,
  IDEMPOTENCY,
  FleetParams,
  idempotencyKeyHeader,
  resolveContractType,
} from '../fleet-requests.ts';
import { PAGE, Page, paginate } from '../pagination.ts';
import { type Route, route } from '../route.ts';

const closed = { additionalProperties: false };
const Names = Type.Array(Type.String());
const Away = Type.Optional(
  Type.Array(Type.String(), { description: 'The enrolled members that were not connected' }),
);
const Node = Type.Union([Type.String(), Type.Null()]);
const Labels = Type.Unsafe<Record<string, string>>({
  type: 'object',
  additionalProperties: { type: 'string' },
});
/** The fields that actions and gathers share. `members` and `labels` select who takes part. */
const REQUEST = {
  data: Type.Unknown(),
  members: Type.Optional(Names),
  labels: Type.Optional(Labels),
  priority: Type.Optional(Type.Enum([0, 1, 2, 3])),
  timeoutMs: Type.Optional(Type.Integer({ minimum: 1, maximum: 300_000 })),
};
/** A quorum as a fraction of the invited members. */
const Share = Type.Number({ exclusiveMinimum: 0, maximum: 1 });
const Count = Type.Integer();
const Measure = Type.Union([Type.Number(), Type.Null()]);
const Ms = Type.Optional(Type.Number());
const CircuitState = Type.Enum(['closed', 'open', 'half-open']);
const Changed = Type.Object(
  { members: Names },
  { description: 'The members whose state has changed' },
);
const Targets = Type.Array(Type.String(), {
  minItems: 1,
  description: 'Names of members, agents, clusters or sectors',
});
const REPLY = { member: Type.String(), node: Node, latencyMs: Type.Number() };
/**
 * One member's answer to a gather. It is `hedged` if it came from a second call, made because the
 * first was slow.
 */
const Answer = Type.Object(
  { ...REPLY, ok: Type.Literal(true), value: Type.Unknown(), hedged: Type.Boolean() },
  { title: 'GatherAnswer' },
);

export const MEMBER_ROUTES: readonly Route[] = [
  route({
    id: 'createMemberToken',
    method: 'POST',
    path: '/fleets/:fleet/members/tokens',
    summary: 'Create a token with which remote members join the mesh',
    role: 'operator',
    params: FleetParams,
    body: Type.Object(
      {
        members: Type.Array(Type.String(), {
          minItems: 1,
          description: 'Names, or prefixes such as sensor-*',
        }),
        contracts: Type.Optional(Type.Array(ContractName, { minItems: 1 })),
        labels: Type.Optional(Labels),
        ttlMs: Type.Optional(Type.Integer({ description: 'At most 366 days. Default: a day' })),
        grantMs: Type.Optional(
          Type.Integer({
            description: 'How long the keys that it enrols are admitted. Default: ttlMs',
          }),
        ),
        leaseMs: Type.Optional(Type.Integer({ description: '1,000 to 60,000. Default: 5,000' })),
      },
      closed,
    ),
    response: Type.Object({
      id: Type.String({ description: 'Names the token for a revocation' }),
      token: Type.String(),
      expiresAt: Type.Integer({ description: 'In milliseconds since the epoch' }),
      grantExpiresAt: Type.Optional(Type.Integer({ description: 'Present if grantMs was given' })),
    }),
    handle: async ({ context, params, body, signal }) =>
      askFleet(
        await context.fleet(params.fleet),
        { op: 'create-member-token', options: body },
        signal,
      ),
  }),
  route({
    id: 'listMembers',
    method: 'GET',
    path: '/fleets/:fleet/members',
    summary: "List the members of a fleet's mesh",
    role: 'viewer',
    params: FleetParams,
    query: Type.Object({
      ...PAGE,
      order: Type.Optional(
        Type.Enum(['name', 'slowest'], {
          description: 'By name (default), or people and then by falling impedance',
        }),
      ),
      state: Type.Optional(Type.Enum(['up', 'quarantined'])),
      q: Type.Optional(
        Type.String({
          description: 'Only members whose name, node or NAME=VALUE label contains this text',
        }),
      ),
    }),
    live: 2000,
    response: Page(
      Type.Object(
        {
          name: Type.String(),
          kind: Type.Enum(['agent', 'joined', 'person']),
          node: Node,
          state: Type.Enum(['up', 'quarantined']),
          key: Type.Optional(Type.String()),
          reason: Type.Optional(Type.String()),
          sector: Type.Optional(Type.String()),
          cluster: Type.Optional(Type.String()),
          role: Type.Optional(Type.Enum(['lead', 'member'])),
          breaker: Type.Optional(CircuitState),
          labels: Labels,
          // The contracts that the member acts on. `offers` are those that it answers in a gather.
          actions: Names,
          offers: Names,
          idempotent: Type.Boolean(),
          impedanceMs: Measure,
          // The latency class, from A (fastest) to F.
          class: Type.Union([Type.String(), Type.Null()]),
          clockOffsetMs: Measure,
          clockBoundMs: Measure,
          roundTripMs: Ms,
          url: Type.Optional(Type.String({ description: 'Where a function member is called' })),
        },
        { title: 'Member' },
      ),
    ),
    async handle({ context, params, query }) {
      const { order, state, q = '' } = query;
      const all = await createMeshClient(await context.fleet(params.fleet)).members();
      const chosen = all.filter(
        (member) => member.state === (state ?? member.state) && (q === '' || mentions(member, q)),
      );
      return paginate(chosen, query, ({ name, node, kind, impedanceMs }) => [
        ...(order === 'slowest' ? [Number(kind !== 'person'), -(impedanceMs ?? -1)] : []),
        name,
        node ?? '',
      ]);
    },
  }),
  route({
    id: 'getMeshHealth',
    method: 'GET',
    path: '/fleets/:fleet/mesh',
    summary: "Read the mode, sectors and conflicts of a fleet's mesh",
    role: 'viewer',
    params: FleetParams,
    live: 2000,
    response: Type.Object({
      mode: Type.String(),
      members: Count,
      active: Count,
      breaker: CircuitState,
      sectors: Type.Array(
        Type.Object({
          name: Type.String(),
          reachable: Type.Boolean(),
          members: Count,
          active: Count,
          quarantined: Count,
          // The members that vanished without leaving, in the last ten minutes.
          lost: Count,
          clusters: Count,
          breaker: CircuitState,
          trippedClusters: Names,
          clusterSummaries: Type.Optional(
            Type.Array(
              Type.Object({
                name: Type.String(),
                members: Count,
                active: Count,
                medianImpedanceMs: Type.Number(),
                p95ImpedanceMs: Type.Number(),
                slowest: Type.String(),
                lead: Type.Union([Type.String(), Type.Null()]),
                breaker: CircuitState,
              }),
            ),
          ),
          // The quarantined members that are not connected.
          absent: Type.Optional(Names),
          duplicates: Type.Optional(Names),
          storeError: Type.Optional(Type.String()),
        }),
      ),
      away: Away,
      current: Type.Optional(
        Type.Array(
          Type.Object(
            {
              id: Type.String(),
              type: Type.String(),
              since: Type.Number(),
              members: Type.Optional(Names),
              labels: Type.Optional(Labels),
            },
            { title: 'CurrentValue' },
          ),
        ),
      ),
      conflicts: Type.Array(
        Type.Object(
          {
            member: Type.String(),
            sector: Type.String(),
            type: Type.String(),
            detail: Type.String(),
            operation: Type.String(),
            at: Type.Number(),
            priority: Count,
            action: Type.Optional(Type.String()),
            heldBy: Type.Optional(Type.Enum(['operator', 'peers'])),
            escalatedAt: Type.Optional(Type.Number()),
          },
          { title: 'MemberConflict' },
        ),
      ),
    }),
    handle: async ({ context, params }) =>
      createMeshClient(await context.fleet(params.fleet)).status(),
  }),
  route({
    id: 'quarantineMembers',
    method: 'POST',
    path: '/fleets/:fleet/mesh/quarantine',
    summary: 'Keep members out of new actions and gathers',
    role: 'operator',
    params: FleetParams,
    body: Type.Object({ members: Targets }, closed),
    response: Changed,
    handle: async ({ context, params, body }) => ({
      members: await createMeshClient(await context.fleet(params.fleet)).quarantine(body.members),
    }),
  }),
  route({
    id: 'healMembers',
    method: 'POST',
    path: '/fleets/:fleet/mesh/heal',
    summary: 'End the quarantine of members, or of all, and close their breakers',
    role: 'operator',
    params: FleetParams,
    body: Type.Object({ members: Type.Optional(Targets) }, closed),
    response: Changed,
    handle: async ({ context, params, body }) => ({
      members: await createMeshClient(await context.fleet(params.fleet)).heal(body.members),
    }),
  }),
  route({
    id: 'registerFunction',
    method: 'POST',
    path: '/fleets/:fleet/mesh/register',
    summary: 'Make the serverless function at a URL a member',
    role: 'operator',
    params: FleetParams,
    body: Type.Object({ name: Type.String(), url: Type.String() }, closed),
    response: Changed,
    handle: async ({ context, params, body }) => {
      await createMeshClient(await context.fleet(params.fleet)).register(body.name, body.url);
      return { members: [body.name] };
    },
  }),
  route({
    id: 'revokeKeys',
    method: 'POST',
    path: '/fleets/:fleet/mesh/revoke',
    summary:
      'Revoke member tokens or the keys of members or external agents, and disconnect those members',
    role: 'operator',
    params: FleetParams,
    body: Type.Object(
      {
        targets: Type.Array(Type.String(), {
          minItems: 1,
          description: 'Names, public keys, member tokens or their ids',
        }),
      },
      closed,
    ),
    response: Type.Object({
      revoked: Type.Array(
        Type.Object({ key: Type.String(), members: Names, revokedAt: Type.Number() }),
      ),
    }),
    handle: async ({ context, params, body }) => ({
      revoked: await createMeshClient(await context.fleet(params.fleet)).revoke(body.targets),
    }),
  }),
  route({
    id: 'act',
    method: 'POST',
    path: '/fleets/:fleet/actions',
    summary: 'Have members commit an action at a common time',
    role: 'operator',
    params: FleetParams,
    headers: Type.Object(IDEMPOTENCY),
    body: Type.Object(
      {
        contract: ContractName,
        ...REQUEST,
        quorum: Type.Optional(Share),
        conflictMax: Type.Optional(
          Type.Number({ minimum: 0, maximum: 1, description: 'The largest share in conflict' }),
        ),
        transitMax: Type.Optional(
          Type.Number({ minimum: 0, maximum: 1, description: 'The largest share still preparing' }),
        ),
        requireAll: Type.Optional(
          Type.Boolean({ description: 'Abort if an enrolled member is away or quarantined' }),
        ),
        keep: Type.Optional(
          Type.Boolean({
            description: 'Keep it as the current value, which members get when they join',
          }),
        ),
        at: Type.Optional(
          Type.Number({ description: 'The target time, in milliseconds since the epoch' }),
        ),
        windowMs: Type.Optional(Type.Number({ minimum: 0 })),
        marginMs: Type.Optional(
          Type.Number({
            minimum: 0,
            maximum: 300_000,
            description: 'Spare time before the target time',
          }),
        ),
        // With `exceptions`, members that followed the decision in time are only counted, not
        // listed.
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
      away: Away,
      kept: Type.Optional(Type.Boolean()),
      counts: Type.Object({
        invited: Count,
        prepared: Count,
        committed: Count,
        insideWindow: Count,
        // `insideWindow` counts the members that committed within `windowMs` of the target time.
        // `uncertain` counts those among them whose clocks are too imprecise to prove it.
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
          // The largest possible error of `lateMs`, which is how long after the target time the
          // member committed.
          clockBoundMs: Ms,
        }),
      ),
    }),
    async handle({ context, params, headers, body: { contract, data, ...options }, signal }) {
      const fleet = await context.fleet(params.fleet);
      // Resolve only a short name. A full type, which contains dots, is not checked against the
      // fleet's contracts, because a joined process may handle types that the fleet's own agents do
      // not have.
      const type = contract.includes('.')
        ? contract
        : await resolveContractType(fleet, 'actions', contract);
      const key = idempotencyKeyHeader(headers);
      return createMeshClient(fleet).actByType(type, data, {
        ...options,
        signal,
        ...(key === undefined ? {} : { idempotencyKey: key }),
      });
    },
  }),
  route({
    id: 'clearCurrentValues',
    method: 'POST',
    path: '/fleets/:fleet/mesh/clear',
    summary: "Delete a contract's current values",
    role: 'operator',
    params: FleetParams,
    body: Type.Object({ contract: ContractName }, closed),
    response: Type.Object({
      cleared: Type.Array(Type.String(), { description: 'The ids of the actions that were kept' }),
    }),
    async handle({ context, params, body: { contract } }) {
      const fleet = await context.fleet(params.fleet);
      const type = contract.includes('.')
        ? contract
        : await resolveContractType(fleet, 'actions', contract);
      return { cleared: await createMeshClient(fleet).clear(type) };
    },
  }),
  route({
    id: 'gather',
    method: 'POST',
    path: '/fleets/:fleet/gathers',
    summary: 'Ask the members that offer a contract, until a quorum has answered',
    role: 'operator',
    params: FleetParams,
    body: Type.Object(
      {
        contract: ContractName,
        ...REQUEST,
        timeoutMs: Type.Optional(Type.Integer({ minimum: 1, maximum: 86_400_000 })),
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
      // The answers that form the quorum. Empty if it was not reached.
      agreed: Type.Array(Answer),
      failures: Type.Array(
        Type.Object({ ...REPLY, ok: Type.Literal(false), error: Type.String() }),
      ),
      unanswered: Names,
      away: Away,
    }),
    async handle({ context, params, body: { contract, data, ...options }, signal }) {
      const fleet = await context.fleet(params.fleet);
      const type = contract.includes('.')
        ? contract
        : await resolveContractType(fleet, 'accepts', contract);
      return createMeshClient(fleet).gather(type, data, { ...options, signal });
    },
  }),
];

function mentions({ name, node, labels }: MeshMember, text: string): boolean {
  return [name, node ?? '', ...Object.entries(labels).map((label) => label.join('='))].some((one) =>
    one.includes(text),
  );
}
