/**
 * Finds mistakes in a JSON Schema that a validator would silently ignore, with the result that it
 * accepts any value. The most common mistake is a plain object of fields in place of a schema.
 */
import { describeValue, isPlainObject, nearest, jsonPointer } from '../../kernel/index.ts';
import {
  COUNT_KEYWORDS,
  DEFINITION_KEYWORDS,
  SCHEMA_LIST_KEYWORDS,
  SCHEMA_MAP_KEYWORDS,
  NUMBER_KEYWORDS,
  SCHEMA_KEYWORDS,
  findMalformedKeyword,
} from './json-schema.ts';
import { isStandardSchema } from './standard-schema.ts';

/** The keywords that constrain a value, as opposed to those that only document it. */
const ASSERTIONS: readonly string[] = [
  ...[
    SCHEMA_KEYWORDS,
    SCHEMA_LIST_KEYWORDS,
    SCHEMA_MAP_KEYWORDS,
    COUNT_KEYWORDS,
    NUMBER_KEYWORDS,
  ].flat(),
  ...'type const enum required multipleOf pattern format uniqueItems dependentRequired dependencies'.split(
    ' ',
  ),
  ...'$ref $dynamicRef $recursiveRef'.split(' '),
];
const TEXT_KEYWORDS: ReadonlySet<string> = new Set([
  'title',
  'description',
  'contentEncoding',
  'contentMediaType',
]);
const KNOWN_KEYWORDS: ReadonlySet<string> = new Set([
  ...ASSERTIONS,
  ...DEFINITION_KEYWORDS,
  ...TEXT_KEYWORDS,
  ...'default examples deprecated readOnly writeOnly contentSchema'.split(' '),
]);
const DEPTH_MAX = 200;
const WRAP_FIELDS_ADVICE = 'to describe an object, wrap its fields in Type.Object() or z.object()';

/**
 * Describes what is wrong with the schema, or returns null. An unknown keyword is allowed as an
 * annotation if the schema also has a known keyword, unless it looks like a typo.
 */
export function findSchemaMistake(schema: unknown, path: readonly string[] = []): string | null {
  if (typeof schema === 'boolean') return null;
  const withPath = (problem: string): string =>
    path.length === 0 ? problem : `${jsonPointer(path)}: ${problem}`;
  if (path.length > DEPTH_MAX) return `it is circular or nested more than ${DEPTH_MAX} levels deep`;
  if (isStandardSchema(schema)) {
    return withPath(`a ${schema['~standard'].vendor} schema cannot be part of a JSON Schema`);
  }
  if (!isPlainObject(schema)) {
    return withPath(
      `expected JSON Schema or a Standard Schema (Zod 3.24 or later, Valibot, ArkType), got ${describeValue(schema)}`,
    );
  }
  for (const [keyword, value] of Object.entries(schema)) {
    if (value === undefined) continue;
    const problem = KNOWN_KEYWORDS.has(keyword)
      ? invalidValue(keyword, value)
      : unknownKeyword(schema, keyword, value);
    if (problem !== null) return withPath(problem);
    for (const [names, part] of subschemas(keyword, value)) {
      const inner = findSchemaMistake(part, [...path, ...names]);
      if (inner !== null) return inner;
    }
  }
  return null;
}

function subschemas(
  keyword: string,
  value: unknown,
): readonly (readonly [readonly string[], unknown])[] {
  const takesOneSchema = SCHEMA_KEYWORDS.includes(keyword);
  if (takesOneSchema && !Array.isArray(value)) return [[[keyword], value]];
  if (
    !takesOneSchema &&
    !SCHEMA_LIST_KEYWORDS.includes(keyword) &&
    !SCHEMA_MAP_KEYWORDS.includes(keyword) &&
    !DEFINITION_KEYWORDS.includes(keyword)
  ) {
    return [];
  }
  return Object.entries(value as object).map(([name, part]) => [[keyword, name], part]);
}

function invalidValue(keyword: string, value: unknown): string | null {
  // Allow the TypeBox extensions that work for JSON values.
  if (
    (keyword === 'pattern' && value instanceof RegExp) ||
    (keyword === 'type' && value === 'undefined')
  ) {
    return null;
  }
  if (typeof value === 'number' && !Number.isFinite(value)) {
    return `${keyword} must be a finite number, got ${value}`;
  }
  if ((TEXT_KEYWORDS.has(keyword) || keyword === 'type') && isBuiltSchema(value)) {
    return `"${keyword}" is not a field; ${WRAP_FIELDS_ADVICE}`;
  }
  const fault = findMalformedKeyword({ [keyword]: value });
  if (fault !== null) return fault;
  const patterns =
    keyword === 'pattern'
      ? [value as string]
      : keyword === 'patternProperties'
        ? Object.keys(value as object)
        : [];
  const broken = patterns.find((pattern) => !isPattern(pattern));
  return broken === undefined
    ? null
    : `${describeValue(broken)} is not a regular expression (with the u flag)`;
}

/**
 * Describes the problem with a keyword that JSON Schema does not define. Returns null if it can
 * pass as an annotation.
 */
function unknownKeyword(schema: object, keyword: string, value: unknown): string | null {
  if (/^(x-|\$|~)/.test(keyword)) return null;
  const isSchema = '~kind' in schema || ASSERTIONS.some((known) => Object.hasOwn(schema, known));
  if (!isSchema || isBuiltSchema(value)) {
    return `${describeValue(keyword)} is not a JSON Schema keyword; ${WRAP_FIELDS_ADVICE}`;
  }
  const suggestion = nearest(keyword, ASSERTIONS);
  return suggestion === null
    ? null
    : `unknown keyword "${keyword}"; did you mean "${suggestion}"? Start your own keywords with "x-"`;
}

/** Whether a schema library made the value. TypeBox marks its schemas with a `~kind` property. */
function isBuiltSchema(value: unknown): boolean {
  return isStandardSchema(value) || (isPlainObject(value) && '~kind' in value);
}

function isPattern(pattern: string): boolean {
  try {
    return new RegExp(pattern, 'u').unicode;
  } catch {
    return false;
  }
}
