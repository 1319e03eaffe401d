/**
 * The console's typed client for the HTTP API. The types come from the route schemas, which
 * `npm run generate` writes to `schema/http-api.d.ts`.
 */
import type { components, paths } from '../../../../schema/http-api.d.ts';
import { type ApiRequest, call } from './api.ts';
import { type Query, withQuery } from './router.ts';

/** A named schema of the OpenAPI document. */
export type Schema<Name extends keyof components['schemas']> = components['schemas'][Name];

/** A path below `/api/v1` whose response is a `T`. `response` exists only for the type checker. */
export type Endpoint<T> = string & { readonly response?: T };

type Method = 'get' | 'post';
/** The generated operations for one HTTP method, by their path without `/api/v1`. */
type Routes<M extends Method> = {
  [
    P in keyof paths as paths[P][M] extends object
      ? P extends `/api/v1${infer Rest}`
        ? Rest
        : never
      : never
  ]: paths[P][M];
};
/**
 * The non-null type of `T[K]`. It is `unknown` for a field that is declared but always absent, so
 * that it has no effect in an intersection.
 */
type Field<T, K> = K extends keyof T
  ? [NonNullable<T[K]>] extends [never]
    ? unknown
    : NonNullable<T[K]>
  : never;
type Json<T> = T extends { readonly content: { readonly 'application/json': infer Value } }
  ? Value
  : never;
type Result<Route> = Json<Field<Field<Route, 'responses'>, 200 | 201 | 202>>;
/**
 * The path and query values of a route. Query values are loosely typed, because they mostly come
 * from the page's URL as text. The server validates them.
 */
type Arguments<Route> = Field<Field<Route, 'parameters'>, 'path'> & {
  readonly [Name in keyof Field<Field<Route, 'parameters'>, 'query'>]: Query[string];
};

/**
 * Builds the typed path of a GET route:
 * `useLive(endpoint('/fleets/{fleet}/messages', { fleet, state }))`. Values that the path does not
 * name go into the query.
 */
export function endpoint<P extends keyof Routes<'get'>>(
  route: P,
  ...[values]: object extends Arguments<Routes<'get'>[P]>
    ? [Arguments<Routes<'get'>[P]>?]
    : [Arguments<Routes<'get'>[P]>]
): Endpoint<Result<Routes<'get'>[P]>> {
  return fillPath(route, values ?? {});
}

/** Throws an `ApiError`, as `post` does. */
export function get<T>(path: Endpoint<T>): Promise<T> {
  return call(`/api/v1${path}`);
}

export function post<P extends keyof Routes<'post'>>(
  route: P,
  values: Arguments<Routes<'post'>[P]>,
  body?: Json<Field<Routes<'post'>[P], 'requestBody'>>,
  headers: ApiRequest['headers'] = {},
  signal?: AbortSignal,
): Promise<Result<Routes<'post'>[P]>> {
  return call(`/api/v1${fillPath(route, values)}`, {
    method: 'POST',
    body: body ?? {},
    headers,
    ...(signal && { signal }),
  });
}

function fillPath(route: string, values: object): string {
  const given = values as Query;
  const path = route.replaceAll(/\{(\w+)\}/g, (_, name: string) =>
    encodeURIComponent(String(given[name])),
  );
  return withQuery(
    path,
    Object.fromEntries(Object.entries(given).filter(([name]) => !route.includes(`{${name}}`))),
  );
}
