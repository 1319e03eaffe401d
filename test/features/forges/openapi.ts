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

/** Throws for a violation. Returns `fields`, completed with a value for everything else that the response requires. */
export function checkExchange(route: string, request: object | undefined, status: number, fields: object | undefined): unknown {
  description ??= JSON.parse(readFileSync(FILE, 'utf8'));
  const [method, path] = route.split(' ');
  if (!operations.has(route)) operations.set(route, resolve(description.paths[path][method.toLowerCase()]));
  const { requestBody, responses } = operations.get(route);
  const input = requestBody?.content['application/json'].schema;
  const unknown = Object.keys(request ?? {}).filter((name) => (input?.anyOf?.[1] ?? input)?.properties[name] === undefined);
  if (unknown.length > 0) throw new Error(`${route} does not take ${unknown.join(', ')}`);
  if (input !== undefined && !ajv.validate(input, request)) throw new Error(`${route}: ${ajv.errorsText()}`);
  if (responses[status] === undefined) throw new Error(`${route} never answers ${status}`);
  const output = responses[status].content?.['application/json'].schema;
  if (output === undefined) return fields;
  const body = { ...sample(output), ...fields };
  if (!ajv.validate(output, body)) throw new Error(`the response to ${route}: ${ajv.errorsText()}`);
  return body;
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
  const resolved = Object.fromEntries(Object.entries(rest).map(([key, value]) => [key, resolve(value)]));
  return nullable === true ? { anyOf: [{ type: 'null' }, resolved] } : resolved;
}

function sample(schema) {
  if (schema.allOf) return Object.assign({}, ...schema.allOf.map(sample));
  if (schema.anyOf ?? schema.oneOf) return sample((schema.anyOf ?? schema.oneOf)[0]);
  if (schema.enum) return schema.enum[0];
  if (schema.type === 'object')
    return Object.fromEntries((schema.required ?? []).map((key) => [key, sample(schema.properties[key])]));
  return { null: null, string: 'text', integer: 1, number: 1, boolean: false, array: [] }[schema.type];
}
