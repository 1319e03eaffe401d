/** The metadata of a memory, and the filters that select memories by it. */
import { isPlainObject, isWellFormed, type Json } from '../kernel/index.ts';

export const JSON_CHARS_MAX = 16_384;
const DEPTH_MAX = 16;
const LOGIC = ['$and', '$or', '$not'];
const RANGES = ['$gt', '$gte', '$lt', '$lte'];
const COMPARISONS = ['$eq', '$ne', '$in', '$nin', ...RANGES];

/**
 * An application's own data about a memory: a JSON object of at most 16,384 characters and 16
 * levels.
 */
export type Metadata = Readonly<Record<string, Json>>;

type Scalar = string | number | boolean | null;

/**
 * Comparisons that must all hold. A range compares two numbers or two strings, such as ISO 8601
 * times.
 */
export interface MetadataComparison {
  readonly $eq?: Scalar;
  /** Also holds if the field is missing. */
  readonly $ne?: Scalar;
  readonly $in?: readonly Scalar[];
  /** Also holds if the field is missing. */
  readonly $nin?: readonly Scalar[];
  readonly $gt?: string | number;
  readonly $gte?: string | number;
  readonly $lt?: string | number;
  readonly $lte?: string | number;
}

/**
 * Conditions on metadata that must all hold. A key is a field, a path such as `trip.city`, or one
 * of `$and`, `$or` and `$not`. A field with a list matches if one of its elements does.
 *
 * @example
 * { topic: 'food', $or: [{ stars: { $gte: 4 } }, { source: { $in: ['chat', 'form'] } }] }
 */
export interface MetadataFilter {
  readonly [field: string]:
    | Scalar
    | MetadataComparison
    | MetadataFilter
    | readonly MetadataFilter[];
}

/** Returns why the value is not valid metadata, or null. */
export function metadataProblem(value: unknown, name = 'metadata'): string | null {
  if (!isObject(value)) return `"${name}" must be a plain object`;
  const problem = jsonProblem(value, name, 0);
  if (problem !== null) return problem;
  const { length } = JSON.stringify(value);
  return length > JSON_CHARS_MAX
    ? `"${name}" has ${length} characters as JSON; the limit is ${JSON_CHARS_MAX}`
    : null;
}

/** Returns why the value is not a valid filter, or null. */
export function filterProblem(filter: unknown, name = 'filter'): string | null {
  // This also refuses a condition that is undefined, which would otherwise match everything.
  return jsonProblem(filter, name, 0) ?? conditionsProblem(filter, name);
}

/** Whether the metadata passes a valid filter. */
export function matches(
  filter: Readonly<Record<string, unknown>>,
  metadata: Metadata = {},
): boolean {
  const passes = (inner: unknown): boolean => matches(inner as MetadataFilter, metadata);
  return Object.entries(filter).every(([key, condition]) => {
    if (key === '$and') return (condition as unknown[]).every(passes);
    if (key === '$or') return (condition as unknown[]).some(passes);
    if (key === '$not') return !passes(condition);
    const values = valuesAt(metadata, key);
    return isObject(condition) ? compare(values, condition) : values.includes(condition);
  });
}

function compare(values: readonly unknown[], comparison: MetadataComparison): boolean {
  const { $eq, $ne, $in, $nin, $gt, $gte, $lt, $lte } = comparison;
  if (values.some((value) => value === $ne || $nin?.includes(value as Scalar) === true)) {
    return false;
  }
  if (Object.keys(comparison).every((operator) => operator === '$ne' || operator === '$nin')) {
    return true;
  }
  return (values as readonly Scalar[]).some((value) => {
    const holds = (
      bound: string | number | undefined,
      test: (a: string | number, b: string | number) => boolean,
    ): boolean =>
      bound === undefined ||
      (typeof value === typeof bound && test(value as string | number, bound));
    return (
      ($eq === undefined || value === $eq) &&
      $in?.includes(value) !== false &&
      holds($gt, (a, b) => a > b) &&
      holds($gte, (a, b) => a >= b) &&
      holds($lt, (a, b) => a < b) &&
      holds($lte, (a, b) => a <= b)
    );
  });
}

/**
 * The values of a field or a dotted path, with a list replaced by its elements. Empty if there is
 * no such field.
 */
function valuesAt(value: unknown, path: string): readonly unknown[] {
  if (Array.isArray(value)) return value.flatMap((each: unknown) => valuesAt(each, path));
  if (!isObject(value)) return [];
  if (Object.hasOwn(value, path)) return [value[path]].flat();
  const dot = path.indexOf('.');
  return dot !== -1 && Object.hasOwn(value, path.slice(0, dot))
    ? valuesAt(value[path.slice(0, dot)], path.slice(dot + 1))
    : [];
}

function conditionsProblem(filter: unknown, name: string): string | null {
  if (!isObject(filter)) return `"${name}" must be a plain object`;
  return firstProblem(filter, name, (key, condition, path) => {
    if (key === '$not') return conditionsProblem(condition, path);
    if (LOGIC.includes(key)) {
      return Array.isArray(condition)
        ? firstProblem(condition, path, (_, inner, innerPath) =>
            conditionsProblem(inner, innerPath),
          )
        : `"${path}" must be a list of filters`;
    }
    if (key.startsWith('$')) return `"${path}" is not a field or one of ${LOGIC.join(', ')}`;
    if (isScalar(condition)) return null;
    if (!isObject(condition) || Object.keys(condition).length === 0) {
      return `"${path}" must be a string, a number, a boolean, null or a comparison such as { $in: [1, 2] }`;
    }
    return firstProblem(condition, path, comparisonProblem);
  });
}

function comparisonProblem(operator: string, operand: unknown, path: string): string | null {
  if (!COMPARISONS.includes(operator)) {
    return `"${path}" is not one of ${COMPARISONS.join(', ')}; name a nested field by its path, such as "trip.city"`;
  }
  if (RANGES.includes(operator)) {
    return typeof operand === 'string' || typeof operand === 'number'
      ? null
      : `"${path}" must be a number or a string`;
  }
  if (operator === '$in' || operator === '$nin') {
    return Array.isArray(operand) && operand.every(isScalar)
      ? null
      : `"${path}" must be a list of strings, numbers or booleans`;
  }
  return isScalar(operand) ? null : `"${path}" must be a string, a number, a boolean or null`;
}

function jsonProblem(value: unknown, name: string, depth: number): string | null {
  if (typeof value === 'string') {
    return isWellFormed(value) ? null : `"${name}" contains half of a surrogate pair`;
  }
  if (isScalar(value)) return null;
  if (!Array.isArray(value) && !isObject(value)) {
    return `"${name}" must be JSON: a string, a finite number, a boolean, null, a list or a plain object`;
  }
  if (depth === DEPTH_MAX) return `"${name}" is nested more than ${DEPTH_MAX} levels deep`;
  return firstProblem(
    value,
    name,
    (key, inner, path) => jsonProblem(key, name, 0) ?? jsonProblem(inner, path, depth + 1),
  );
}

function firstProblem(
  parent: object,
  name: string,
  check: (key: string, value: unknown, path: string) => string | null,
): string | null {
  // `entries` of a list includes its holes.
  for (const [key, value] of Array.isArray(parent)
    ? (parent as unknown[]).entries()
    : Object.entries(parent)) {
    const problem = check(
      String(key),
      value,
      `${name}.${String(key)
        .slice(0, 64)
        .replaceAll(/\p{Cs}/gu, '\uFFFD')}`,
    );
    if (problem !== null) return problem;
  }
  return null;
}

function isScalar(value: unknown): value is Scalar {
  return (
    value === null ||
    typeof value === 'string' ||
    typeof value === 'boolean' ||
    Number.isFinite(value)
  );
}

function isObject(value: unknown): value is Readonly<Record<string, unknown>> {
  return (
    typeof value === 'object' && value !== null && !Array.isArray(value) && isPlainObject(value)
  );
}
