/**
 * Describes how a value violates a schema in words for the person who typed it, who has not seen
 * the schema.
 */
import type { FieldError } from '../../kernel/index.ts';

/** An error of the JSON Schema validator. */
interface SchemaError {
  readonly keyword: string;
  readonly instancePath: string;
  readonly schemaPath: string;
  readonly params: object;
  readonly message: string;
}

interface Params {
  readonly limit?: number;
  readonly pattern?: unknown;
  readonly format?: string;
  readonly type?: string | readonly string[];
  readonly allowedValue?: unknown;
  readonly allowedValues?: readonly unknown[];
  readonly requiredProperties?: readonly string[];
  readonly additionalProperties?: readonly string[];
}

export const WRONG_FORMAT = 'does not have the required format';
const EMPTY = 'must not be empty';
const NOT_ALLOWED = 'is not one of the allowed values';

const TYPE_NAMES: Readonly<Record<string, string>> = {
  string: 'text',
  number: 'a number',
  integer: 'a whole number',
  boolean: 'true or false',
  array: 'a list',
  object: 'an object',
};

const PROBLEMS: Readonly<Record<string, (params: Params) => string>> = {
  pattern: ({ pattern }) => (pattern === '\\S' ? EMPTY : WRONG_FORMAT),
  format: ({ format }) => `is not a valid ${format}`,
  type: ({ type = [] }) =>
    `must be ${[type]
      .flat()
      .map((name) => TYPE_NAMES[name] ?? name)
      .join(' or ')}`,
  minLength: ({ limit }) => (limit === 1 ? EMPTY : `must have at least ${limit} characters`),
  maxLength: ({ limit }) => `is too long; the limit is ${limit} characters`,
  minItems: ({ limit }) => (limit === 1 ? EMPTY : `must have at least ${limit} entries`),
  maxItems: ({ limit }) => `has too many entries; the limit is ${limit}`,
  uniqueItems: () => 'has the same entry twice',
  minimum: ({ limit }) => `must be at least ${limit}`,
  maximum: ({ limit }) => `must be at most ${limit}`,
  exclusiveMinimum: ({ limit }) => `must be more than ${limit}`,
  exclusiveMaximum: ({ limit }) => `must be less than ${limit}`,
  const: ({ allowedValue }) => `must be ${JSON.stringify(allowedValue)}`,
  enum: ({ allowedValues = [] }) =>
    `must be one of ${allowedValues.map((value) => JSON.stringify(value)).join(', ')}`,
  anyOf: () => NOT_ALLOWED,
  oneOf: () => NOT_ALLOWED,
  not: () => NOT_ALLOWED,
  boolean: () => 'is not a known field',
};

/** The first problem of each field. */
export function toFieldErrors(errors: readonly SchemaError[]): FieldError[] {
  // Why a value fails each alternative of a union says nothing that the union's own error does not.
  const unions = errors.filter(({ keyword }) => keyword === 'anyOf' || keyword === 'oneOf');
  const isAlternative = (error: SchemaError): boolean =>
    unions.some(({ schemaPath, keyword }) =>
      error.schemaPath.startsWith(`${schemaPath}/${keyword}/`),
    );

  const byPath = new Map<string, FieldError>();
  for (const field of errors.filter((error) => !isAlternative(error)).flatMap(describe)) {
    if (!byPath.has(field.path)) byPath.set(field.path, field);
  }
  return [...byPath.values()];
}

function describe({ keyword, instancePath, params, message }: SchemaError): FieldError[] {
  const { requiredProperties = [], additionalProperties = [] } = params as Params;
  if (keyword === 'required') {
    return requiredProperties.map((name) => ({
      path: `${instancePath}/${name}`,
      problem: 'is missing',
    }));
  }
  if (keyword === 'additionalProperties') {
    return additionalProperties.map((name) => ({
      path: `${instancePath}/${name}`,
      problem: 'is not a known field',
    }));
  }
  return [{ path: instancePath || '/', problem: PROBLEMS[keyword]?.(params) ?? message }];
}
