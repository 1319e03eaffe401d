/** The reference page of the HTTP API, from its route table. */
import type { TSchema } from 'typebox';
import { API_PREFIX, type Route } from '../../src/surfaces/http/route.ts';
import { ROUTES } from '../../src/surfaces/http/routes/index.ts';
import { USER_TOKEN_ROUTES } from '../../src/surfaces/http/user-tokens/routes.ts';
import { code, page, table } from './markdown.ts';

export function httpRoutesPage(): string {
  const all = [
    ...ROUTES,
    ...USER_TOKEN_ROUTES.filter(({ id }) => !ROUTES.some((one) => one.id === id)),
  ];
  const rows = all
    .toSorted((a, b) => (areaOf(a) < areaOf(b) ? -1 : Number(areaOf(a) > areaOf(b))))
    .map((route) => [
      code(`${route.method} ${route.path.replaceAll(/:(\w+)/g, '{$1}')}`),
      route.role !== 'user' && USER_TOKEN_ROUTES.some(({ id }) => id === route.id)
        ? `${route.role}, user`
        : route.role,
      route.summary,
      [...fieldsOf(route.query).map((name) => `?${name}`), ...fieldsOf(route.body)]
        .map(code)
        .join(' '),
    ]);
  return page('HTTP routes', 'src/surfaces/http/routes/', [
    `All routes are below \`${API_PREFIX}\`. Percent-encode the slashes in ids, host names, ledger names and keys. A server's \`/openapi.json\` has the schemas. [HTTP API](http-api.md) covers [tokens](http-api.md#servers), [messages](http-api.md#messages), [pages and errors](http-api.md#pages-and-errors). \`user\` is the holder of a [user token](http-api.md#browsers).`,
    table(['Route', 'Role', 'Purpose', 'Query and body'], rows),
    "A page of ledger entries or policy decisions can be empty and still have a `next` cursor. The `change` of an approval is the attempt's commit, and an approved change is ready only if the returned state is `landed`. The list of approvals leaves out the data of large messages.",
  ]);
}

function areaOf({ path }: Route): string {
  return path.split('/')[1]!;
}

function fieldsOf(schema: TSchema | undefined): string[] {
  const { properties = {}, anyOf = [] } = (schema ?? {}) as {
    readonly properties?: object;
    readonly anyOf?: readonly TSchema[];
  };
  return [...Object.keys(properties), ...anyOf.flatMap(fieldsOf)];
}
