/** Generates the OpenAPI 3.1 document from the route table. */
import { STATUS_CODES } from 'node:http';
import type { TObject } from 'typebox';
import { ProblemDetails } from './errors.ts';
import { API_PREFIX, type Route } from './route.ts';
import { NamedSchemas } from './openapi-schemas.ts';

const LIVE =
  'With `Accept: text/event-stream`, the same JSON arrives as a `snapshot` event, at once and on every change.';
const USER_TOKEN =
  "A token from `createUserToken`. It reaches one user's messages, and cannot set an operator's options.";

/**
 * Each of `userRoutes` either limits the route with the same id to a user token, or exists only for
 * such tokens.
 */
export function buildOpenApi(
  routes: readonly Route[],
  version: string,
  userRoutes: readonly Route[] = [],
): object {
  const paths: Record<string, Record<string, object>> = {};
  const schemas = new NamedSchemas();
  for (const route of [
    ...routes,
    ...userRoutes.filter(({ id }) => !routes.some((one) => one.id === id)),
  ]) {
    (paths[API_PREFIX + route.path.replaceAll(/:(\w+)/g, '{$1}')] ??= {})[
      route.method.toLowerCase()
    ] = describeOperation(
      route,
      schemas,
      userRoutes.some(({ id }) => id === route.id),
    );
  }
  const problem = {
    'application/problem+json': { schema: schemas.refer(ProblemDetails, 'Problem') },
  };
  return {
    openapi: '3.1.0',
    info: {
      title: 'Skein',
      version,
      description: 'The runs, fleets and records of one state directory or cluster.',
    },
    paths,
    components: {
      schemas: schemas.byName(),
      responses: {
        Problem: { description: 'An error, as RFC 9457 problem details', content: problem },
      },
      securitySchemes: {
        bearer: { type: 'http', scheme: 'bearer' },
        userToken: { type: 'http', scheme: 'bearer', description: USER_TOKEN },
      },
    },
  };
}

/**
 * The OpenAPI operation for one route. A route that `streams` answers only with server-sent events.
 * A `live` route answers with JSON, or on request repeats that JSON as events. `consumes` lists the
 * media types of a body that the handler reads itself.
 */
function describeOperation(
  { id, path, summary, role, params, query, headers, body, consumes, response, ...route }: Route,
  schemas: NamedSchemas,
  takesUserToken: boolean,
): object {
  const name = id[0]!.toUpperCase() + id.slice(1);
  const data = schemas.refer(response, `${name}${route.streams ? 'Event' : 'Response'}`);
  // Client generators type a response as the union of all its media types. So the event stream of a
  // live route is given the same schema as its JSON, which keeps that union a single type.
  const content = route.streams
    ? { 'text/event-stream': { schema: { type: 'string' }, 'x-event-data': data } }
    : {
        'application/json': { schema: data },
        ...(route.live !== undefined && { 'text/event-stream': { schema: data } }),
      };
  const types = consumes ?? (body === undefined ? [] : ['application/json']);
  const accepted = Object.fromEntries(
    types.map((type) => [
      type,
      { schema: body === undefined ? {} : schemas.refer(body, `${name}Request`) },
    ]),
  );
  return {
    operationId: id,
    summary,
    ...(route.live !== undefined && { description: LIVE }),
    tags: [path.split('/')[1]],
    security: [
      ...(role === 'anyone' || role === 'user' ? [] : [{ bearer: [role] }]),
      ...(takesUserToken ? [{ userToken: [] }] : []),
    ],
    parameters: [
      ...describeParameters(params, 'path'),
      ...describeParameters(query, 'query'),
      ...describeParameters(headers, 'header'),
    ],
    ...(types.length === 0
      ? {}
      : {
          requestBody: {
            required: ((body as TObject | undefined)?.required?.length ?? 0) > 0,
            content: accepted,
          },
        }),
    responses: {
      ...Object.fromEntries(
        (route.statuses ?? [200]).map((status) => [
          status,
          { description: STATUS_CODES[status], content },
        ]),
      ),
      default: { $ref: '#/components/responses/Problem' },
    },
  };
}

function describeParameters(fields: TObject | undefined, place: string): object[] {
  const required: readonly string[] = fields?.required ?? [];
  return Object.entries(fields?.properties ?? {}).map(([name, schema]) => ({
    name,
    in: place,
    required: required.includes(name),
    schema,
  }));
}
