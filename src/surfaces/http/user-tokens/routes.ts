/**
 * The only routes that a user token reaches. Those for messages call the operator's route of the
 * same id with `?user=`, which applies `forUser`. They accept only the fields that they name, and
 * check the message's contract first.
 */
import type { TObject, TSchema } from 'typebox';
import {
  COMMENT_CHARS_MAX,
  type MessageInfo,
  type StreamEvent,
} from '../../../features/fleet/engine/index.ts';
import { SkeinError } from '../../../core/kernel/index.ts';
import { Type } from '../../../core/protocol/index.ts';
import { ProblemError } from '../../../platform/problem.ts';
import { typeNamed } from '../../shared/contract-names.ts';
import { iso } from '../../shared/iso-time.ts';
import { ApiError, notFound } from '../errors.ts';
import type { ServerEvent } from '../events.ts';
import { askFleet, FleetParams } from '../fleet-requests.ts';
import { PAGE, Page, paginate } from '../pagination.ts';
import { type ApiRequest, type Route, route } from '../route.ts';
import { ROUTES } from '../routes/index.ts';
import { allowedSignal, endText, maySignal, TokenView, withoutCauses } from './view.ts';
import { inputRejection } from '../../../features/fleet/engine/client/input-rejection.ts';

type Fields = Readonly<Record<string, string>>;
type Request = ApiRequest<Fields, Fields, Fields, Fields>;
/** Calls the operator's route as the token's user. */
type Forward = <T>(changes?: Partial<Pick<Request, 'params' | 'headers' | 'body'>>) => Promise<T>;

interface ResultResponse {
  readonly state: string;
  readonly error?: { readonly message: string; readonly reason: string | null };
}

const CLOSED = { additionalProperties: false };

export const USER_TOKEN_ROUTES: readonly Route[] = [
  limited(
    'sendMessage',
    { query: ['wait'], body: ['contract', 'data', 'id', 'defaultKey'] },
    async (request, forward) => {
      const { person, headers, body } = request;
      const allowed = person.grant!.contracts;
      const type = typeNamed(body['contract']!, allowed, '');
      if (!type.ok) {
        throw new ApiError(403, 'forbidden', 'the token does not allow this contract', {
          details: allowed,
        });
      }
      // A page must not add spans to the operator's traces.
      const { traceparent: _parent, tracestate: _state, ...others } = headers;
      const outcome = await forward<ResultResponse>({
        headers: others,
        body: { ...body, contract: type.value },
      }).catch((error: unknown) => {
        throw isContractRefused(error)
          ? new ApiError(403, 'forbidden', 'the fleet does not accept this contract as an input')
          : error;
      });
      return withoutCause(outcome);
    },
  ),
  limited('describeMessage', {}, (request) => ownMessage(request)),
  limited('getResult', { query: ['wait'] }, async (request, forward) => {
    const { id } = await ownMessage(request);
    return {
      ...withoutCause(await forward({ params: { ...request.params, id } })),
      id: request.params['id'],
    };
  }),
  limited('streamMessage', { query: ['after', 'access_token'] }, async (request, forward) => {
    const params = { ...request.params, id: (await ownMessage(request)).id };
    const events = await forward<AsyncIterable<ServerEvent<StreamEvent>>>({ params }).catch(
      (error: unknown) => {
        if (!(error instanceof SkeinError && error.code === 'invalid-option')) throw error;
        // The original error names the agents.
        throw new ApiError(
          400,
          error.code,
          "the cursor is not one of this stream, or no agent offers the message's contract",
        );
      },
    );
    return (async function* () {
      for await (const event of events) yield { ...event, data: withoutCauses(event.data!) };
    })();
  }),
  limited('signalMessage', { body: ['data'] }, async (request, forward) => {
    const { person, params } = request;
    const allowed = allowedSignal(person.grant!, params['name']!);
    if (allowed === null) {
      throw new ApiError(403, 'forbidden', 'the token does not allow this signal', {
        details: person.grant!.signals,
        next: 'list it in "signals" of createUserToken',
      });
    }
    const { id } = await ownMessage(request, notOpen);
    const { received, awaited } = await forward<{ received: boolean; awaited: string[] }>({
      params: { ...params, id, name: allowed },
    });
    return { received, awaited: awaited.filter((name) => maySignal(person.grant!, name)) };
  }),
  limited('cancelMessage', {}, async (request, forward) => {
    await forward({ params: { ...request.params, id: (await ownMessage(request, notOpen)).id } });
    return { id: request.params['id'] };
  }),
  limited('listApprovals', { query: ['fleet', 'cursor', 'limit'] }, async (request) => {
    const all = await (await TokenView.open(request)).confirmations();
    const items = all.map((one) => ({ ...one, requestedAt: iso(one.requestedAt) }));
    return {
      ...paginate(items, request.query as object, ({ requestedAt, id }) => [requestedAt, id]),
      unreadable: [],
    };
  }),
  decisionRoute('approveMessage', 'approve'),
  decisionRoute('rejectMessage', 'reject'),
  limited('listSchedules', { query: ['q', 'cursor', 'limit'] }, (_, forward) => forward()),
  ...['pauseSchedule', 'resumeSchedule', 'deleteSchedule'].map((id) =>
    limited(id, { body: ['name'] }, (_, forward) =>
      forward().catch((error: unknown) => {
        throw error instanceof ProblemError && error.problem.kind === 'missing'
          ? notFound('there is no such schedule')
          : error;
      }),
    ),
  ),
  route({
    id: 'listOwnMemories',
    method: 'GET',
    path: '/fleets/:fleet/memories',
    summary: "List or search the memories of a user token's user",
    role: 'user',
    params: FleetParams,
    query: Type.Object({
      q: Type.Optional(
        Type.String({ description: 'The text to search for. Default: all, the newest first' }),
      ),
      cursor: PAGE.cursor,
      limit: Type.Optional(Type.Integer({ minimum: 1, maximum: 100, default: 50 })),
    }),
    response: Page(
      Type.Object({
        id: Type.String(),
        text: Type.String(),
        createdAt: Type.String(),
        updatedAt: Type.String(),
      }),
    ),
    handle: async ({ context, person, params, query, signal }) =>
      askFleet(
        await context.fleet(params.fleet),
        { ...query, op: 'user-memories', user: person.grant!.user },
        signal,
      ),
  }),
];

/**
 * Derives a route from the operator's. It keeps only the named fields, and has the default limit
 * for the body's size.
 */
function limited(
  id: string,
  fields: { readonly query?: readonly string[]; readonly body?: readonly string[] },
  handle: (request: Request, forward: Forward) => Promise<unknown>,
): Route {
  const { live: _live, bodyBytesMax: _bytes, ...base } = ROUTES.find((one) => one.id === id)!;
  const pick = (from: Readonly<Record<string, TSchema>>, names: readonly string[] = []): TObject =>
    Type.Object(Object.fromEntries(names.map((name) => [name, from[name]!])), CLOSED);
  return {
    ...base,
    role: 'user',
    query: pick(
      { ...base.query?.properties, access_token: Type.Optional(Type.String()) },
      fields.query,
    ),
    body: base.body && pick((base.body as TObject).properties, fields.body),
    handle(given) {
      const request = given as Request;
      const query = { ...request.query, user: request.person.grant!.user };
      return handle(
        request,
        async (changes) => (await base.handle({ ...request, ...changes, query })) as never,
      );
    },
  };
}

function decisionRoute(id: string, decision: 'approve' | 'reject'): Route {
  const body = Type.Object(
    {
      hash: Type.Optional(Type.String()),
      comment: Type.Optional(Type.String({ maxLength: COMMENT_CHARS_MAX })),
    },
    CLOSED,
  );
  const decide = async (request: Request): Promise<object> => {
    const { person, params, body: given } = request;
    const view = await TokenView.open(request);
    const wanted = params['approval']!.replace(/^(?:approval\/)?/, 'approval/');
    const requireWaiting = async (): Promise<void> => {
      if (
        (await view.confirmations()).some(
          (one) => one.id === wanted && one.hash === (given['hash'] ?? one.hash),
        )
      ) {
        return;
      }
      throw new ApiError(409, 'not-waiting', 'no such confirmation waits for this user');
    };
    await requireWaiting();
    await view.client[decision](wanted, { by: person.name, comment: given['comment'] }).catch(
      async (error: unknown) => {
        await requireWaiting(); // a concurrent request may have decided it
        throw error;
      },
    );
    return { id: wanted, decision, by: person.name, applied: 'now' };
  };
  return { ...limited(id, {}, decide), body };
}

/**
 * The message in the request's path. If the token does not cover it, throws the same error as for
 * an unknown id.
 */
async function ownMessage(
  request: Request,
  missing = (): ApiError => notFound('there is no such message'),
): Promise<MessageInfo> {
  const info = await (await TokenView.open(request)).describe(request.params['id']!);
  if (info === null) throw missing();
  return info;
}

/**
 * Whether a send has failed because its contract is unknown or has several agents. These errors
 * name the other contracts or the agents.
 */
function isContractRefused(error: unknown): boolean {
  if (error instanceof ApiError) return error.problem.code === 'unknown-contract';
  return inputRejection(error) === 'contract';
}

function notOpen(): ApiError {
  return new ApiError(409, 'not-open', 'there is no such open message');
}

function withoutCause(outcome: ResultResponse): ResultResponse {
  if (outcome.error === undefined) return outcome;
  return {
    ...outcome,
    error: { message: endText(outcome.state, outcome.error.message), reason: null },
  };
}
