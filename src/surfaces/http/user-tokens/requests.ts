/**
 * Recognizes the requests that carry a user token, and decides which of them another site's page
 * may make (CORS).
 */
import type { IncomingMessage } from 'node:http';
import { fleetOfUserToken } from '../../../features/fleet/index.ts';
import { matchesPath, type Route } from '../route.ts';

const ALLOWED_HEADERS =
  'Authorization, Content-Type, Idempotency-Key, Last-Event-ID, traceparent, tracestate';

/**
 * The request's user token, valid or not. It may be in the query, because `EventSource` cannot set
 * a header.
 */
export function userTokenOf({
  headers: { authorization },
  url = '',
}: IncomingMessage): string | null {
  const token =
    authorization === undefined
      ? new URLSearchParams(/\?(.*)/s.exec(url)?.[1]).get('access_token')
      : /^Bearer (.*)$/.exec(authorization)?.[1];
  return token == null || fleetOfUserToken(token) === null ? null : token;
}

/**
 * The CORS headers for a request from another origin, or null to refuse it. It must come from one
 * of `origins` and go to one of `routes`. Unless it is a preflight, it must have a user token, so
 * no page can use an operator's token or session.
 */
export function corsHeaders(
  request: IncomingMessage,
  origins: readonly string[],
  routes: readonly Route[],
): Record<string, string> | null {
  const { origin = '', 'access-control-request-method': asked } = request.headers;
  const isPreflight = request.method === 'OPTIONS';
  const method = isPreflight ? asked : request.method;
  const path = (request.url ?? '').split('?')[0]!;
  if (
    !origins.includes(origin) ||
    !routes.some((route) => route.method === method && matchesPath(route, path))
  ) {
    return null;
  }
  const common = { 'Access-Control-Allow-Origin': origin, Vary: 'Origin' };
  if (isPreflight) {
    return {
      ...common,
      'Access-Control-Allow-Methods': method!,
      'Access-Control-Allow-Headers': ALLOWED_HEADERS,
      'Access-Control-Max-Age': '600',
    };
  }
  return userTokenOf(request) === null
    ? null
    : { ...common, 'Access-Control-Expose-Headers': 'Location, Retry-After' };
}
