/**
 * Reads the path parameters, query, headers and body of an HTTP request, and validates them against
 * a route's schemas.
 */
import type { HttpBindings } from '@hono/node-server';
import type { Context } from 'hono';
import type { TObject, TSchema } from 'typebox';
import { parseExactJson } from '../../core/kernel/exact-json.ts';
import { errorMessage } from '../../core/kernel/index.ts';
import { toFieldErrors } from '../../core/protocol/schemas/field-errors.ts';
import { schemaLibrary } from '../../platform/index.ts';
import { hint } from '../shared/nearest.ts';
import { ApiError } from './errors.ts';

export interface HttpEnv {
  readonly Bindings: HttpBindings;
  readonly Variables: { body?: Promise<string> };
}
export type Http = Context<HttpEnv>;

const BODY_BYTES_MAX = 1024 * 1024;
const checkers = new WeakMap<TSchema, { Check(value: unknown): boolean }>();
const UTF8 = new TextDecoder('utf-8', { fatal: true });

/** One line for each way in which the value violates the schema. */
export function violations(schema: TSchema, value: unknown): string[] {
  const { Compile, Errors } = schemaLibrary();
  if (!checkers.has(schema)) checkers.set(schema, Compile(schema));
  if (checkers.get(schema)!.Check(value)) return [];
  return Errors(schema, value)[1].map(
    ({ instancePath, message }) => `${instancePath || '/'} ${message}`,
  );
}

/**
 * Returns the value if it matches the schema, and otherwise throws an `ApiError`. `what` names the
 * value in the error.
 */
export function validated(schema: TSchema, value: unknown, what: string, status = 400): unknown {
  const details = violations(schema, value);
  if (details.length === 0) return value;
  const fields = toFieldErrors(schemaLibrary().Errors(schema, value)[1]);
  throw new ApiError(status, 'invalid-request', `${what} is invalid: ${details[0]}`, {
    details,
    fields,
  });
}

/**
 * Reads and validates the query. Unknown parameters are rejected, and only array parameters may be
 * repeated.
 */
export function readQuery(http: Http, schema: TObject | undefined): unknown {
  const fields: Readonly<Record<string, Shape>> = schema?.properties ?? {};
  const entries = Object.entries(http.req.queries()).map(([name, values = []]) => {
    const field = Object.hasOwn(fields, name) ? fields[name]! : null;
    if (field === null) {
      throw new ApiError(
        400,
        'invalid-request',
        `unknown parameter "${name}"${hint(name, Object.keys(fields))}`,
      );
    }
    if (field.type === 'array') return [name, values.map((text) => coerce(field.items, text))];
    if (values.length > 1) {
      throw new ApiError(400, 'invalid-request', `the parameter ${name} is given twice`);
    }
    return [name, coerce(field, values[0] ?? '')];
  });
  return schema && validated(schema, Object.fromEntries(entries), 'the query');
}

/** Reads and validates the path parameters or the headers that the schema names. */
export function readFields(
  schema: TObject | undefined,
  what: string,
  read: (name: string) => string | undefined,
): unknown {
  if (schema === undefined) return undefined;
  const fields: Record<string, unknown> = {};
  for (const [name, field] of Object.entries<Shape>(schema.properties)) {
    const text = read(name);
    if (text !== undefined) fields[name] = coerce(field, text);
  }
  return validated(schema, fields, what);
}

/** The media type of a `Content-Type` header, in lower case and without parameters. */
export function mediaType(header: string | undefined): string {
  return (header ?? '').split(';')[0]!.trim().toLowerCase();
}

/**
 * Reads the body as text. The result is cached, because the body is read twice: first by the
 * passkey check, and then by the route.
 */
export function readBody(http: Http, bytesMax = BODY_BYTES_MAX): Promise<string> {
  const body = http.get('body') ?? receiveBody(http, bytesMax);
  http.set('body', body);
  return body;
}

async function receiveBody(http: Http, bytesMax: number): Promise<string> {
  const tooLarge = (): ApiError =>
    new ApiError(
      413,
      'payload-too-large',
      `the request is too large; the limit is ${bytesMax / 2 ** 20} MiB`,
    );
  if (Number(http.req.header('content-length')) > bytesMax) throw tooLarge();
  const parts: Buffer[] = [];
  let bytes = 0;
  for await (const part of http.env.incoming.iterator({
    destroyOnReturn: false,
  }) as AsyncIterable<Buffer>) {
    if ((bytes += part.length) > bytesMax) throw tooLarge();
    parts.push(part);
  }
  try {
    return UTF8.decode(Buffer.concat(parts));
  } catch {
    throw new ApiError(400, 'invalid-request', 'the request body is not UTF-8');
  }
}

export async function readJson(http: Http, schema: TSchema, bytesMax?: number): Promise<unknown> {
  const text = await readBody(http, bytesMax);
  if (text !== '' && mediaType(http.req.header('content-type')) !== 'application/json') {
    throw new ApiError(
      415,
      'unsupported-media-type',
      'send the body with Content-Type: application/json',
    );
  }
  return validated(schema, text === '' ? {} : parseBodyJson(text), 'the request body', 422);
}

export function parseBodyJson(text: string): unknown {
  try {
    return parseExactJson(text);
  } catch (error) {
    throw new ApiError(
      400,
      'invalid-request',
      `the request body cannot be read as JSON: ${errorMessage(error)}`,
    );
  }
}

/** The part of a field's JSON Schema that is needed to convert its text. */
interface Shape {
  readonly type?: unknown;
  readonly items?: Shape;
  readonly '~kind'?: unknown;
}

/**
 * Converts text to the number or boolean that the schema asks for. Text that cannot be converted
 * stays text, which validation then reports.
 */
function coerce(shape: Shape | undefined, text: string): unknown {
  if (shape?.type === 'integer' || shape?.type === 'number') {
    return /^-?\d{1,15}(\.\d+)?$/.test(text) ? Number(text) : text;
  }
  return shape?.type === 'boolean' && ['true', 'false'].includes(text) ? text === 'true' : text;
}
