/**
 * The webhook route that answers a handler's `ctx.callback`, with which the handler waits for an
 * outside system to call a URL. The token in that URL is the only credential, so responses reveal
 * no more than the sender needs.
 */
import type { IncomingMessage } from 'node:http';
import { parseJson } from '../../../../core/kernel/parse-json.ts';
import { parseCallbackToken } from '../../../../features/fleet/engine/client/callbacks.ts';
import { SkeinError } from '../../../../core/kernel/index.ts';
import { Type } from '../../../../core/protocol/index.ts';
import { ApiError, notFound, toProblemDetails } from '../../errors.ts';
import { FleetParams, fleetMessageMethods } from '../../fleet-requests.ts';
import { type Http, mediaType, parseBodyJson, readBody } from '../../request.ts';
import { type Route, route } from '../../route.ts';

const BODY_BYTES_MAX = 4 * 2 ** 20;
const UNKNOWN = 'there is no such callback: the token is wrong or was used, or the wait has ended';

export function isCallback({ method, url = '' }: IncomingMessage): boolean {
  return (
    method === 'POST' && /^\/api\/v1\/fleets\/[a-z0-9-]+\/callbacks\/[0-9a-f]+(?:\?|$)/.test(url)
  );
}

export const CALLBACK_ROUTES: readonly Route[] = [
  route({
    id: 'completeCallback',
    method: 'POST',
    path: '/fleets/:fleet/callbacks/:token',
    summary: "Answer a handler's ctx.callback, once. The token in the path is the only credential",
    role: 'anyone',
    params: Type.Object({ ...FleetParams.properties, token: Type.String() }),
    consumes: ['application/json', '*/*'],
    response: Type.Object({ received: Type.Literal(true) }),
    async handle({ context, params: { fleet, token }, signal, http }) {
      if (parseCallbackToken(token) === null) throw notFound(UNKNOWN);
      const data = await readData(http);
      const deliver = async (): Promise<boolean> =>
        fleetMessageMethods(await context.fleet(fleet), signal).callback(token, data);
      if (await deliver().catch(withoutDetails)) return { received: true } as const;
      throw notFound(UNKNOWN);
    },
  }),
];

/**
 * Reads the body as JSON if it looks like JSON, because senders often leave out the media type. An
 * empty body becomes `{}` rather than null, because a handler would read null as a timeout of its
 * wait.
 */
async function readData(http: Http): Promise<unknown> {
  const text = await readBody(http, BODY_BYTES_MAX);
  if (text === '') return {};
  const isJson =
    /[/+]json$/.test(mediaType(http.req.header('content-type'))) ||
    (/^\s*[[{]/.test(text) && parseJson(text) !== undefined);
  return isJson ? parseBodyJson(text) : text;
}

/**
 * Hides the details of a fleet's error from the anonymous sender, because they can name directories
 * and hosts. Returns false for an unknown fleet, and throws a generic 503 for most other errors.
 * Errors that are safe to show are rethrown.
 */
function withoutDetails(error: unknown): false {
  if (
    !(error instanceof SkeinError) ||
    ['unavailable', 'invalid-data', 'payload-too-large'].includes(error.code)
  ) {
    throw error;
  }
  if (toProblemDetails(error, () => {}).status === 404) return false;
  throw new ApiError(
    503,
    'unavailable',
    `the fleet cannot take the callback at present (${error.code}): send it again later`,
  );
}
