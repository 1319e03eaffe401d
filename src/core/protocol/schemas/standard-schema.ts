/**
 * Schemas of Zod, Valibot, ArkType and other libraries that implement Standard Schema
 * (https://standardschema.dev).
 */
import {
  copyJson,
  type FieldError,
  getField,
  InvalidOptionError,
  isPlainObject,
  errorMessage,
  jsonPointer,
} from '../../kernel/index.ts';
import { WRONG_FORMAT } from './field-errors.ts';
import type { SchemaObject } from './json-schema.ts';

/**
 * The part of the Standard Schema interface, version 1, that a schema needs to be used in a
 * contract.
 */
export interface StandardSchema<I = unknown, O = I> {
  /** The validator and the types that the schema's library provides. */
  readonly '~standard': {
    readonly version: 1;
    readonly vendor: string;
    readonly validate: (value: unknown) => unknown;
    readonly types?: { readonly input: I; readonly output: O } | undefined;
  };
}

export interface Finding {
  readonly path: string;
  readonly message: string;
  /** What a form shows, if that differs from `path` and `message`. */
  readonly fields?: readonly FieldError[];
}

export type Validated =
  | { readonly value: unknown; readonly findings?: undefined }
  | { readonly findings: readonly Finding[] };

interface Issue {
  /** The regular expression that a text does not match, as Zod and as Valibot give it. */
  readonly pattern?: unknown;
  readonly requirement?: unknown;
  readonly message: string;
  readonly path?: readonly (PropertyKey | { readonly key: PropertyKey })[] | undefined;
}

/**
 * The optional Standard JSON Schema extension, with which a library converts its schemas to JSON
 * Schema.
 */
interface JsonSchemaConverter {
  readonly jsonSchema?: {
    readonly output: (options: { target: string; libraryOptions?: unknown }) => unknown;
  };
}

export const FINDINGS_MAX = 10;

/**
 * Conversion options, by library, that skip refinements (custom validation functions) instead of
 * failing on them. JSON Schema cannot express a refinement, but the library still enforces it.
 */
const WITHOUT_REFINEMENTS: ReadonlyMap<string, unknown> = new Map<string, unknown>([
  ['arktype', { fallback: { predicate: ({ base }: { readonly base: unknown }) => base } }],
  ['valibot', { errorMode: 'ignore' }],
]);

/**
 * Whether the value is a Standard Schema. The output of `z.toJSONSchema()` also has a hidden
 * `~standard` property, but it is JSON Schema and must be treated and hashed as such. It is
 * recognized by its `$schema`.
 */
export function isStandardSchema(schema: unknown): schema is StandardSchema {
  if (
    (typeof schema !== 'object' && typeof schema !== 'function') ||
    schema === null ||
    !('~standard' in schema)
  ) {
    return false;
  }
  return !isPlainObject(schema) || !Object.hasOwn(schema, '$schema');
}

/**
 * Runs the library's validator. Never throws: a validator that fails has not accepted the value.
 */
export function validateStandard(schema: StandardSchema, value: unknown): Validated {
  try {
    const result = schema['~standard'].validate(value) as {
      readonly value?: unknown;
      readonly issues?: Iterable<Issue>;
    };
    if ('then' in result) {
      // Swallow a rejection, which would otherwise be unhandled.
      (result as PromiseLike<unknown>).then(undefined, () => {});
      return {
        findings: [{ path: '/', message: 'a refinement of the schema threw, or is asynchronous' }],
      };
    }
    if (result.issues === undefined) return { value: result.value };
    return { findings: Array.from(result.issues).slice(0, FINDINGS_MAX).map(toFinding) };
  } catch (error) {
    return { findings: [{ path: '/', message: `the schema threw: ${errorMessage(error)}` }] };
  }
}

/**
 * The JSON Schema of the values that the schema outputs. If the library provides none, the result
 * only lists the field names.
 *
 * @throws InvalidOptionError if the schema is asynchronous, or its library says that it does not
 *   output JSON.
 */
export function describeStandard(owner: string, schema: StandardSchema): SchemaObject {
  const { version, vendor, validate, jsonSchema } = schema[
    '~standard'
  ] as StandardSchema['~standard'] & JsonSchemaConverter;
  if (version !== 1 || typeof validate !== 'function') {
    throw new InvalidOptionError(
      `${owner}: the schema does not implement version 1 of Standard Schema`,
    );
  }
  if (getField(schema, 'async') === true) {
    throw new InvalidOptionError(
      `${owner}: the schema is asynchronous; do asynchronous checks in the handler`,
    );
  }
  if (jsonSchema === undefined) {
    const fields = librarySchemaFields(schema);
    const $comment = `Validated by ${vendor}, which provides no JSON Schema for it.`;
    if (fields.length === 0) return { $comment };
    return {
      $comment,
      type: 'object',
      properties: Object.fromEntries(fields.map((name) => [name, {}])),
    };
  }
  try {
    const converted = jsonSchema.output({
      target: 'draft-2020-12',
      libraryOptions: WITHOUT_REFINEMENTS.get(vendor),
    });
    const { $schema: _, ...described } = copyJson(converted, 'its JSON Schema') as SchemaObject;
    return described;
  } catch (error) {
    const advice =
      'messages are JSON, so describe the JSON value (a date as a string) and convert it in the handler';
    throw new InvalidOptionError(
      `${owner}: ${vendor} cannot describe the schema as JSON (${errorMessage(error)}); ${advice}`,
      {
        cause: error,
      },
    );
  }
}

/**
 * Reads the field names from the documented properties of object and union schemas in Zod 3, Zod
 * Mini and Valibot.
 */
function librarySchemaFields(schema: unknown): readonly string[] {
  const { shape, entries, options, innerType, type } = schema as Readonly<Record<string, unknown>>;
  const fields = shape ?? (String(type).endsWith('object') ? entries : undefined);
  if (isPlainObject(fields)) return Object.keys(fields);
  if (typeof innerType === 'function') return librarySchemaFields(innerType.call(schema));
  const each = Array.isArray(options)
    ? options.map((one) => (isStandardSchema(one) ? librarySchemaFields(one) : []))
    : [];
  return each.every((names) => names.length > 0) ? [...new Set(each.flat())] : [];
}

function toFinding({ message, path: parts = [], pattern, requirement }: Issue): Finding {
  const path = jsonPointer(
    Array.from(parts, (part) => (typeof part === 'object' ? part.key : part)),
  );
  // The libraries' default message quotes the expression. One that the schema's author wrote is
  // meant for people.
  const expression = requirement instanceof RegExp ? String(requirement) : pattern;
  const quotesPattern = typeof expression === 'string' && message.includes(expression);
  return { path, message, ...(quotesPattern && { fields: [{ path, problem: WRONG_FORMAT }] }) };
}
