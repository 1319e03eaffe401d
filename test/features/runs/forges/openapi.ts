/** Checks REST requests and responses against GitHub's published OpenAPI description. */
import { existsSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { Ajv } from 'ajv';
import { SCHEMAS } from './local-server.ts';

const FILE = join(SCHEMAS, 'api.github.com.json');
export const hasOpenApi: boolean = existsSync(FILE);

const ajv = new Ajv({ strict: false, validateFormats: false, code: { optimize: false } });
const operations = new Map();
let description;

/**
 * Whether an empty body lacks a field that the route requires, and the route can answer that
 * with 422.
 */
export function rejectsEmptyBody(route: string): boolean {
  const { requestBody, responses } = operation(route);
  return (
    requestBody?.content['application/json'].schema.required?.length > 0 &&
    responses[422] !== undefined
  );
}

/**
 * Throws for a violation. `request` is the body or, for GET, the query. Returns `fields`, completed
 * with a value for everything else that the response requires.
 */
export function checkExchange(
  route: string,
  request: object | undefined,
  status: number,
  fields: object | undefined,
): unknown {
  const { requestBody, responses, parameters = [] } = operation(route);
  const input = requestBody?.content['application/json'].schema;
  const unknown = Object.keys(request ?? {}).filter(
    (name) =>
      (input?.anyOf?.[1] ?? input)?.properties[name] === undefined &&
      !parameters.some((each) => each.in === 'query' && each.name === name),
  );
  if (unknown.length > 0) throw new Error(`${route} does not take ${unknown.join(', ')}`);
  if (input !== undefined && !ajv.validate(input, request)) {
    throw new Error(`${route}: ${ajv.errorsText()}`);
  }
  if (responses[status] === undefined) throw new Error(`${route} never answers ${status}`);
  const output = responses[status].content?.['application/json'].schema;
  if (output === undefined) return fields;
  const body = complete(output, fields);
  if (!ajv.validate(output, body)) throw new Error(`the response to ${route}: ${ajv.errorsText()}`);
  return body;
}

function operation(route: string) {
  description ??= JSON.parse(readFileSync(FILE, 'utf8'));
  const [method, path] = route.split(' ');
  if (!operations.has(route)) {
    operations.set(route, resolve(description.paths[path][method.toLowerCase()]));
  }
  return operations.get(route);
}

/** Adds the required fields to an object, and to the objects in its lists. */
function complete(schema, value) {
  if (Array.isArray(value)) {
    return schema?.items === undefined ? value : value.map((item) => complete(schema.items, item));
  }
  if (typeof value !== 'object' || value === null || schema === undefined) return value;
  const fields = Object.entries(value).map(([key, field]) => [
    key,
    complete(schema.properties?.[key], field),
  ]);
  return { ...sample(schema), ...Object.fromEntries(fields) };
}

/** Follows references, and turns OpenAPI's `nullable` into JSON Schema. */
function resolve(node) {
  if (Array.isArray(node)) return node.map(resolve);
  if (typeof node !== 'object' || node === null) return node;
  if (typeof node.$ref === 'string') {
    const keys = node.$ref.split('/').slice(1);
    return resolve(keys.reduce((parent, key) => parent[key], description));
  }
  const { nullable, example: _, examples: __, ...rest } = node;
  const resolved = Object.fromEntries(
    Object.entries(rest).map(([key, value]) => [key, resolve(value)]),
  );
  return nullable === true ? { anyOf: [{ type: 'null' }, resolved] } : resolved;
}

function sample(schema) {
  if (schema.allOf) return Object.assign({}, ...schema.allOf.map(sample));
  if (schema.anyOf ?? schema.oneOf) return sample((schema.anyOf ?? schema.oneOf)[0]);
  if (schema.enum) return schema.enum[0];
  if (schema.type === 'object') {
    return Object.fromEntries(
      (schema.required ?? []).map((key) => [key, sample(schema.properties[key])]),
    );
  }
  return { null: null, string: 'text', integer: 1, number: 1, boolean: false, array: [] }[
    schema.type
  ];
}
