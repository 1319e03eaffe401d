/** The OpenAPI 3.1 document of a route table. */
import { STATUS_CODES } from 'node:http';
import type { TObject } from 'typebox';
import { ProblemDetails } from './errors.ts';
import { API_PREFIX, type Route } from './route.ts';

export function openApiOf(routes: readonly Route[], version: string): object {
  const paths: Record<string, Record<string, object>> = {};
  for (const route of routes)
    (paths[API_PREFIX + route.path.replaceAll(/:(\w+)/g, '{$1}')] ??= {})[route.method.toLowerCase()] = operationOf(route);
  const problem = { 'application/problem+json': { schema: ProblemDetails } };
  return {
    openapi: '3.1.0',
    info: { title: 'Skein', version, description: 'The runs, fleets and records of one state directory or cluster.' },
    paths,
    components: {
      responses: { Problem: { description: 'An error, as RFC 9457 problem details', content: problem } },
      securitySchemes: { bearer: { type: 'http', scheme: 'bearer' } },
    },
  };
}

function operationOf({ id, path, summary, role, params, query, headers, body, consumes, response, ...route }: Route): object {
  const events = (description: string): object => ({ 'text/event-stream': { schema: { type: 'string', description } } });
  const content = route.streams
    ? { 'text/event-stream': { schema: { type: 'string' }, 'x-event-data': response } }
    : {
        'application/json': { schema: response },
        ...(route.live === undefined ? {} : events('A `snapshot` event with the same JSON, at once and on every change')),
      };
  const types = consumes ?? (body === undefined ? [] : ['application/json']);
  const accepted = Object.fromEntries(types.map((type) => [type, { schema: body ?? {} }]));
  return {
    operationId: id,
    summary,
    tags: [path.split('/')[1]],
    security: role === 'anyone' ? [] : [{ bearer: [role] }],
    parameters: [...parametersOf(params, 'path'), ...parametersOf(query, 'query'), ...parametersOf(headers, 'header')],
    ...(types.length === 0 ? {} : { requestBody: { content: accepted } }),
    responses: {
      ...Object.fromEntries((route.statuses ?? [200]).map((status) => [status, { description: STATUS_CODES[status], content }])),
      default: { $ref: '#/components/responses/Problem' },
    },
  };
}

function parametersOf(fields: TObject | undefined, place: string): object[] {
  const required: readonly string[] = fields?.required ?? [];
  return Object.entries(fields?.properties ?? {}).map(([name, schema]) => ({
    name,
    in: place,
    required: required.includes(name),
    schema,
  }));
}
