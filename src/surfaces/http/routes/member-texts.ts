/**
 * The routes that send an operator's text to the members of a fleet's mesh: a broadcast, a question
 * or a task.
 */
import { unlessAborted } from '../../../features/fleet/client/abort.ts';
import { createMeshClient } from '../../../features/fleet/client/connect.ts';
import { Type } from '../../../core/protocol/index.ts';
import { FleetParams, IDEMPOTENCY, idempotencyKeyHeader } from '../fleet-requests.ts';
import { type Route, route } from '../route.ts';

const closed = { additionalProperties: false };
const Count = Type.Integer();
const Names = Type.Array(Type.String());
const Node = Type.Union([Type.String(), Type.Null()]);
const REQUEST = {
  text: Type.String({ minLength: 1 }),
  members: Type.Optional(
    Type.Array(Type.String(), {
      minItems: 1,
      description: 'Names of members, agents, clusters or sectors, or class/A to class/F',
    }),
  ),
  labels: Type.Optional(
    Type.Unsafe<Record<string, string>>({
      type: 'object',
      additionalProperties: { type: 'string' },
    }),
  ),
  capability: Type.Optional(
    Type.String({ description: 'The value of the label capability, or the name of a contract' }),
  ),
  priority: Type.Optional(Type.Enum([0, 1, 2, 3])),
  timeoutMs: Type.Optional(Type.Integer({ minimum: 1, maximum: 86_400_000 })),
};
const Quorum = Type.Optional(
  Type.Union([
    Type.Number({ exclusiveMinimum: 0, maximum: 1 }),
    Type.Object({ count: Count }, closed),
  ]),
);
const Failures = Type.Array(
  Type.Object(
    { member: Type.String(), node: Node, error: Type.String() },
    { title: 'MemberFailure' },
  ),
);
const RESULT = {
  id: Type.String(),
  reached: Type.Boolean(),
  invited: Count,
  failures: Failures,
  unanswered: Names,
  away: Type.Optional(Names),
  durationMs: Type.Number(),
};
const TASK_RESULT = {
  id: Type.String(),
  outcome: Type.Enum(['done', 'failed', 'timeout', 'unknown']),
  member: Type.String(),
  node: Node,
  value: Type.Optional(Type.Unknown()),
  error: Type.Optional(Type.String()),
  // The idempotent members that had the task before and failed.
  failures: Failures,
  durationMs: Type.Union([Type.Number(), Type.Null()]),
};
const Stages = Type.Array(Type.String(), {
  minItems: 1,
  description: 'The capability of each stage of a pipeline',
});

export const MEMBER_TEXT_ROUTES: readonly Route[] = [
  route({
    id: 'broadcast',
    method: 'POST',
    path: '/fleets/:fleet/mesh/broadcast',
    summary: 'Send a text to the members, and count receipts and acknowledgements',
    role: 'operator',
    params: FleetParams,
    body: Type.Object(
      {
        ...REQUEST,
        quorum: Quorum,
        at: Type.Optional(
          Type.Number({ description: 'The target time, in milliseconds since the epoch' }),
        ),
      },
      closed,
    ),
    response: Type.Object({
      ...RESULT,
      received: Count,
      inInbox: Type.Array(Type.String(), {
        description: 'The people to whose inbox it was delivered',
      }),
      acknowledged: Count,
      unsupported: Type.Array(Type.String(), {
        description: 'The members that do not take broadcasts',
      }),
      unavailable: Type.Array(Type.String(), {
        description: 'The members that are quarantined or behind a breaker',
      }),
    }),
    handle: async ({ context, params, person, body: { text, ...options }, signal }) =>
      createMeshClient(await context.fleet(params.fleet)).broadcast(text, {
        ...options,
        from: person.name,
        signal,
      }),
  }),
  route({
    id: 'ask',
    method: 'POST',
    path: '/fleets/:fleet/mesh/ask',
    summary: 'Ask a sample of the members, and group equal answers',
    role: 'operator',
    params: FleetParams,
    body: Type.Object(
      {
        ...REQUEST,
        quorum: Quorum,
        sample: Type.Optional(Type.Integer({ minimum: 1, default: 100 })),
      },
      closed,
    ),
    response: Type.Object({
      ...RESULT,
      answered: Count,
      groups: Type.Array(Type.Object({ value: Type.Unknown(), members: Names }), {
        description: 'The most frequent first',
      }),
    }),
    handle: async ({ context, params, person, body: { text, ...options }, signal }) =>
      createMeshClient(await context.fleet(params.fleet)).ask(text, {
        ...options,
        from: person.name,
        signal,
      }),
  }),
  route({
    id: 'delegate',
    method: 'POST',
    path: '/fleets/:fleet/mesh/delegate',
    summary: 'Give a task to the best available member, and wait for its answer',
    role: 'operator',
    params: FleetParams,
    headers: Type.Object(IDEMPOTENCY),
    body: Type.Object({ ...REQUEST, stages: Type.Optional(Stages) }, closed),
    response: Type.Object({
      ...TASK_RESULT,
      stages: Type.Optional(Type.Array(Type.Object({ ...TASK_RESULT, capability: Type.String() }))),
    }),
    async handle({ context, params, headers, person, body: { text, ...options }, signal }) {
      const key = idempotencyKeyHeader(headers);
      const mesh = createMeshClient(await context.fleet(params.fleet));
      // A caller that disconnects finds its task again by the key. Without a key nobody could, so
      // the task is cancelled.
      const lifetime = key === undefined ? { signal } : { idempotencyKey: key };
      return unlessAborted(
        mesh.delegate(text, { ...options, from: person.name, ...lifetime }),
        signal,
      );
    },
  }),
];
