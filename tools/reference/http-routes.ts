/** The reference page of the HTTP API, from its route table. */
import type { TSchema } from 'typebox';
import { API_PREFIX, type Route } from '../../src/surfaces/http/route.ts';
import { ROUTES } from '../../src/surfaces/http/routes/index.ts';
import { USER_TOKEN_ROUTES } from '../../src/surfaces/http/user-tokens/routes.ts';
import { code, definition, list, page } from './markdown.ts';

/** Where the main clause of a route's summary ends. The OpenAPI document has the rest. */
const DETAILS =
  /[.;:] |, (?:also|like|with|through|under|unless|which|each|and report|and record|newest|oldest|most|the)\b/;

export function httpRoutesPage(): string {
  const all = [
    ...ROUTES,
    ...USER_TOKEN_ROUTES.filter(({ id }) => !ROUTES.some((one) => one.id === id)),
  ];
  const lines = all
    .toSorted((a, b) => (areaOf(a) < areaOf(b) ? -1 : Number(areaOf(a) > areaOf(b))))
    .map(routeLine);
  return page('HTTP routes', 'src/surfaces/http/routes/', [
    `All routes are below \`${API_PREFIX}\`. Percent-encode slashes in path parameters. A server's \`/openapi.json\` has the schemas and full descriptions. See [HTTP API](http-api.md).`,
    'A route lists its `?query` parameters, `{body}` fields and (roles). Without roles, `GET` needs `viewer` and `POST` needs `operator`. `user` is the holder of a [user token](http-api.md#browsers).',
    list(lines),
  ]);
}

function routeLine(route: Route): string {
  const isForUsers = USER_TOKEN_ROUTES.some(({ id }) => id === route.id);
  const roles = [...new Set([route.role, ...(isForUsers ? ['user'] : [])])].join(', ');
  const usualRole = route.method === 'GET' ? 'viewer' : 'operator';
  const name = code(`${route.method} ${route.path.replaceAll(/:(\w+)/g, '{$1}')}`);
  const query = fieldsOf(route.query);
  const body = fieldsOf(route.body);
  const term = [
    name,
    ...(query.length === 0 ? [] : [code(`?${query.join('&')}`)]),
    ...(body.length === 0 ? [] : [code(`{${body.join(',')}}`)]),
    ...(roles === usualRole ? [] : [`(${roles})`]),
  ];
  return definition(term.join(' '), route.summary.split(DETAILS)[0]!);
}

function fieldsOf(schema: TSchema | undefined): string[] {
  const { properties = {}, anyOf = [] } = (schema ?? {}) as {
    readonly properties?: object;
    readonly anyOf?: readonly TSchema[];
  };
  return [...Object.keys(properties), ...anyOf.flatMap(fieldsOf)];
}

function areaOf({ path }: Route): string {
  return path.split('/')[1]!;
}
