/**
 * The routes that list a running fleet's contracts, and that send, await, signal and cancel a
 * message.
 */
import { randomUUID } from 'node:crypto';
import type { Static } from 'typebox';
import type { FleetConnection } from '../../../../features/fleet/client/connection.ts';
import { CONTRACT_ROLES } from '../../../../features/fleet/catalog/contract-list.ts';
import { decodeError } from '../../../../features/fleet/client/wire.ts';
import type { Attributes, DeliveryOptions } from '../../../../features/fleet/engine/index.ts';
import {
  findOwnMessage,
  requireOwnMessage,
} from '../../../../features/fleet/engine/client/user-view.ts';
import {
  copyJson,
  PAYLOAD_BYTES_MAX,
  sha256Hex,
  SkeinError,
} from '../../../../core/kernel/index.ts';
import { Type } from '../../../../core/protocol/index.ts';
import { ApiError } from '../../errors.ts';
import {
  askFleet,
  ContractName,
  IDEMPOTENCY,
  FleetParams,
  fleetMessageMethods,
  idempotencyKeyHeader,
  MessageId,
  MessageParams,
  requestUser,
  sendMessage,
  TRACE,
  resultWaiters,
  USER,
} from '../../fleet-requests.ts';
import { PAGE, Page, paginate } from '../../pagination.ts';
import { type ApiRequest, type Route, route } from '../../route.ts';
import { METADATA } from './metadata-schemas.ts';

const LAST_LOOKUP_MS = 1_000;

const id = Type.String({
  description: "The message's own id after a send, and otherwise the id in the path",
});
/** The request body for sending a message. */
const SendBody = Type.Object(
  {
    contract: ContractName,
    data: Type.Unknown(),
    id: Type.Optional(
      Type.String({
        ...MessageId,
        description: 'An id of your choice, in place of an idempotency key',
      }),
    ),
    defaultKey: Type.Optional(
      Type.String({
        ...MessageId,
        description:
          'The idempotency key if neither the request nor the contract has one. For retries',
      }),
    ),
    ...METADATA,
    // A sender may also pass null for an attribute.
    attributes: Type.Optional(
      Type.Object(
        {},
        {
          additionalProperties: Type.Union([
            Type.String(),
            Type.Number(),
            Type.Boolean(),
            Type.Null(),
          ]),
        },
      ),
    ),
    delayMs: Type.Optional(Type.Number({ minimum: 0 })),
    at: Type.Optional(
      Type.Union([Type.Number(), Type.String({ format: 'date-time' })], {
        description: 'In place of `delayMs`: milliseconds since the epoch, or an RFC 3339 time',
      }),
    ),
    ttl: Type.Optional(
      Type.Number({
        exclusiveMinimum: 0,
        description: 'It becomes a dead letter unless it starts within these milliseconds',
      }),
    ),
    priority: Type.Optional(
      Type.Integer({ description: 'Queued messages with a higher one start first' }),
    ),
  } satisfies Record<keyof DeliveryOptions, unknown> & Record<string, unknown>,
  { additionalProperties: false },
);
const Wait = Type.Object({
  ...USER,
  wait: Type.Optional(
    Type.Number({ minimum: 0, maximum: 300, description: 'Seconds to wait for the result' }),
  ),
});
const Result = Type.Object({
  id,
  state: Type.Enum(['pending', 'completed', 'failed', 'cancelled']),
  result: Type.Optional(Type.Unknown()),
  error: Type.Optional(
    Type.Object({ message: Type.String(), reason: Type.Union([Type.String(), Type.Null()]) }),
  ),
});
/**
 * The error codes that are a message's own result, and are returned with status 200. Any other
 * error fails the request.
 */
const MESSAGE_FAILURE_CODES = ['message-failed', 'deadlock', 'cancelled'];

export const MESSAGE_ROUTES: readonly Route[] = [
  route({
    id: 'listContracts',
    method: 'GET',
    path: '/fleets/:fleet/contracts',
    summary: "List a running fleet's contracts with their JSON Schemas",
    role: 'viewer',
    params: FleetParams,
    query: Type.Object(PAGE),
    response: Page(
      Type.Object({
        type: Type.String(),
        name: Type.String(),
        roles: Type.Array(Type.Enum([...CONTRACT_ROLES])),
        schema: Type.Unknown(),
        resultSchema: Type.Unknown({ description: 'Null if the contract declares no result' }),
      }),
    ),
    handle: async ({ context, params, query, signal }) =>
      paginate(
        await askFleet(await context.fleet(params.fleet), { op: 'contracts' }, signal),
        query,
        ({ type }) => [type],
      ),
  }),
  route({
    id: 'sendMessage',
    method: 'POST',
    path: '/fleets/:fleet/messages',
    summary: 'Send a message, and optionally wait for its result',
    role: 'operator',
    params: FleetParams,
    query: Wait,
    headers: Type.Object({ ...IDEMPOTENCY, ...TRACE }),
    body: SendBody,
    bodyBytesMax: PAYLOAD_BYTES_MAX,
    statuses: [202, 200],
    response: Result,
    async handle(request) {
      const { context, person, params, query, headers, body, signal, http } = request;
      const fleet = await context.fleet(params.fleet);
      const { traceparent, tracestate } = headers;
      const at = typeof body.at === 'string' ? Date.parse(body.at) : body.at;
      if (Number.isNaN(at)) {
        throw new ApiError(
          422,
          'invalid-request',
          `the request body is invalid: /at is not a valid time`,
        );
      }
      const user = requestUser(query);
      const sent = await sendMessage(
        fleet,
        {
          ...body,
          attributes: body.attributes as Attributes | undefined,
          at,
          person: person.name,
          ...(user !== undefined && { user, isUserFixed: true as const }),
          key: idempotencyKeyHeader(headers),
          traceparent,
          tracestate,
        },
        signal,
      );
      http.header('Location', `${request.context.basePath}${http.req.path}/${sent.id}/result`);
      const accepted = { id: sent.id, state: sent.state ?? 'pending' } as const;
      if (query.wait === undefined) return accepted;
      // The message is already stored. If the wait fails, answer `pending`, because an error would
      // make the client send it again.
      return awaitResult(fleet, sent.id, query.wait, request).catch((error: unknown) => {
        if (error instanceof SkeinError && error.code === 'not-found') throw error;
        return accepted;
      });
    },
  }),
  route({
    id: 'getResult',
    method: 'GET',
    path: '/fleets/:fleet/messages/:id/result',
    summary: 'Read the result of a message, or wait for it',
    role: 'viewer',
    params: MessageParams,
    query: Wait,
    statuses: [202, 200],
    response: Result,
    async handle(request) {
      const { context, params, query, signal } = request;
      const fleet = await context.fleet(params.fleet);
      const user = requestUser(query);
      const own =
        user === undefined
          ? params.id
          : await requireOwnMessage(fleetMessageMethods(fleet, signal), params.id, user);
      return { ...(await awaitResult(fleet, own, query.wait ?? 0, request)), id: params.id };
    },
  }),
  route({
    id: 'signalMessage',
    method: 'POST',
    path: '/fleets/:fleet/messages/:id/signals/:name',
    summary: "Answer a handler's waitForSignal",
    role: 'operator',
    params: Type.Object({ ...MessageParams.properties, name: Type.String() }),
    query: Type.Object(USER),
    headers: Type.Object(IDEMPOTENCY),
    body: Type.Object(
      { data: Type.Optional(Type.Unknown({ default: {} })) },
      { additionalProperties: false },
    ),
    bodyBytesMax: PAYLOAD_BYTES_MAX,
    response: Type.Object({
      received: Type.Boolean({
        description: 'False if the signal is kept, because nothing waits for it yet',
      }),
      awaited: Type.Array(Type.String(), {
        description: 'The signals that the message waits for now',
      }),
    }),
    async handle({
      context,
      person,
      params: { fleet: name, ...target },
      query,
      headers,
      body,
      signal,
    }) {
      const fleet = await context.fleet(name);
      const user = requestUser(query);
      const own = await addressedId(fleet, target.id, user, signal);
      const by = {
        person: person.name,
        ...(user !== undefined && { user, isUserFixed: true as const }),
      };
      // The default is `{}` rather than null, because a handler would read null as a timeout of its
      // wait.
      const data = copyJson(body.data === undefined ? {} : body.data, `the signal ${target.name}`);
      const key = idempotencyKeyHeader(headers);
      // The fleet ignores a repeated signal with the same `token`. So if the request has an
      // idempotency key, the token is derived from it.
      const token =
        key === undefined ? randomUUID() : sha256Hex(JSON.stringify([key, target.name, data]));
      if (
        !(await askFleet(
          fleet,
          { op: 'signal', id: own, name: target.name, data, token, ...by },
          signal,
        ))
      ) {
        throw notOpenError(name);
      }
      // `kept` names the signals that were sent but that no handler has received yet.
      const sent = { name: target.name, data };
      const { kept, awaited } = await askFleet(fleet, { op: 'signals', id: own, sent }, signal);
      return { received: !kept.includes(target.name), awaited };
    },
  }),
  route({
    id: 'cancelMessage',
    method: 'POST',
    path: '/fleets/:fleet/messages/:id/cancel',
    summary: 'Cancel a message and the work that it has caused',
    role: 'operator',
    params: MessageParams,
    query: Type.Object(USER),
    response: Type.Object({ id }),
    async handle({ context, person, params, query, signal }) {
      const fleet = await context.fleet(params.fleet);
      const own = await addressedId(fleet, params.id, requestUser(query), signal);
      const wasOpen = await askFleet(fleet, { op: 'cancel', id: own, person: person.name }, signal);
      if (!wasOpen) throw notOpenError(params.fleet);
      return { id: params.id };
    },
  }),
];

/**
 * Waits up to `seconds` for the result of a message. Sets the status to 200 if it has ended, and
 * otherwise leaves it at 202.
 */
async function awaitResult(
  fleet: FleetConnection,
  message: string,
  seconds: number,
  { context, signal, http }: ApiRequest,
): Promise<Static<typeof Result>> {
  const waiters = resultWaiters(fleet);
  // The fleet may be stopping too. Its message is stored, so the caller then gets the id and asks
  // again.
  const lookUp = (): ReturnType<typeof waiters.outcome> =>
    waiters.outcome(message, 0, AbortSignal.timeout(LAST_LOOKUP_MS)).catch(() => null);
  const outcome = await context.unlessStopping(
    waiters.outcome(message, seconds * 1000, signal),
    lookUp,
  );
  if (outcome === null) return { id: message, state: 'pending' };
  if ('error' in outcome && !MESSAGE_FAILURE_CODES.includes(outcome.error.code)) {
    throw decodeError(outcome.error);
  }
  http.status(200);
  if ('value' in outcome) return { id: message, state: 'completed', result: outcome.value };
  const { code, reason = null } = outcome.error;
  return {
    id: message,
    state: code === 'cancelled' ? code : 'failed',
    error: { message: outcome.error.message, reason },
  };
}

/** The id to signal or cancel. Throws 409 if a user is given and has no such message. */
async function addressedId(
  fleet: FleetConnection,
  given: string,
  user: string | undefined,
  signal: AbortSignal,
): Promise<string> {
  const own =
    user === undefined
      ? given
      : await findOwnMessage(fleetMessageMethods(fleet, signal), given, user);
  if (own === null) throw notOpenError(fleet.fleet.name);
  return own;
}

function notOpenError(fleet: string): ApiError {
  return new ApiError(
    409,
    'not-open',
    `the fleet ${fleet} has no such open message: it has ended, or the id is wrong`,
  );
}
