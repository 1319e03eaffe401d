/**
 * Structural helpers for JSON Schema. They serve the code that drops unknown fields from messages
 * (`contract-projection.ts`) and the checker that compares versions of a contract (`evolution.ts`).
 * This module does not validate documents.
 *
 * `bundle` copies a schema so that every reference has the form `#/$defs/<key>`, and reports the
 * references that it cannot resolve.
 */

export type JsonSchema = boolean | SchemaObject;
export interface SchemaObject {
  readonly [keyword: string]: unknown;
}

/** A schema (`root`), with the targets of all its references in `defs`. */
export interface Bundle {
  readonly root: JsonSchema;
  readonly defs: Readonly<Record<string, JsonSchema>>;
  /**
   * Features that make the schema's meaning uncertain, such as remote or dynamic references and
   * nested base URIs. Empty if there are none.
   */
  readonly trouble: readonly string[];
  /** Why the schema is invalid and must not be compiled, or null if it is valid. */
  readonly malformed: string | null;
}

/**
 * Far deeper than any real schema, and shallow enough that recursive walks cannot overflow the
 * stack.
 */
const DEPTH_MAX = 200;

/** Keywords whose value is one schema. */
export const SCHEMA_KEYWORDS: readonly string[] = [
  'items',
  'additionalProperties',
  'propertyNames',
  'contains',
  'not',
  'if',
  'then',
  'else',
  'unevaluatedItems',
  'unevaluatedProperties',
  'additionalItems',
];
/** Keywords whose value is an array of schemas. */
export const SCHEMA_LIST_KEYWORDS: readonly string[] = ['allOf', 'anyOf', 'oneOf', 'prefixItems'];
/** Keywords whose value maps property names or patterns to schemas. */
export const SCHEMA_MAP_KEYWORDS: readonly string[] = [
  'properties',
  'patternProperties',
  'dependentSchemas',
];
export const DEFINITION_KEYWORDS: readonly string[] = ['$defs', 'definitions'];

export function isSchemaObject(value: unknown): value is SchemaObject {
  return typeof value === 'object' && value !== null && !Array.isArray(value);
}

const isSchema = (value: unknown): value is JsonSchema =>
  typeof value === 'boolean' || isSchemaObject(value);

/**
 * The names of the top-level fields, including those in the branches of a union or an intersection.
 */
export function schemaFieldNames(schema: unknown): readonly string[] {
  const visit = (part: unknown, refsLeft: number): readonly string[] => {
    if (!isSchemaObject(part)) return [];
    const { properties, $ref, allOf, anyOf, oneOf } = part;
    const defs = (schema as SchemaObject).$defs;
    const target =
      typeof $ref === 'string' && isSchemaObject(defs) && refsLeft > 0
        ? defs[$ref.replace('#/$defs/', '')]
        : null;
    return [
      ...(isSchemaObject(properties) ? Object.keys(properties) : []),
      ...[allOf, anyOf, oneOf].flat().flatMap((branch) => visit(branch, refsLeft)),
      ...visit(target, refsLeft - 1),
    ];
  };
  return visit(schema, 3);
}

/**
 * Copies `schema`, applying `map` to each direct subschema. Older forms (`items: [..]`,
 * `dependencies`) are converted to their 2020-12 keywords.
 */
export function mapSchemas(
  schema: SchemaObject,
  map: (part: JsonSchema, keyword: string) => JsonSchema,
): SchemaObject {
  const out: Record<string, unknown> = {};
  const set = (key: string, value: unknown): void => {
    // A property may be called `__proto__`; assignment would lose it.
    Object.defineProperty(out, key, {
      value,
      enumerable: true,
      configurable: true,
      writable: true,
    });
  };
  const mapValues = (value: SchemaObject, keyword: string): SchemaObject => {
    const entries = Object.entries(value).map(([name, part]) => [
      name,
      isSchema(part) ? map(part, keyword) : part,
    ]);
    return Object.fromEntries(entries) as SchemaObject;
  };
  for (const [keyword, value] of Object.entries(schema)) {
    if (DEFINITION_KEYWORDS.includes(keyword)) continue;
    if (keyword === 'items' && Array.isArray(value)) {
      set(
        'prefixItems',
        (value as JsonSchema[]).map((part) => map(part, 'prefixItems')),
      );
      set('items', isSchema(schema.additionalItems) ? map(schema.additionalItems, 'items') : true);
    } else if (keyword === 'additionalItems') {
      continue;
    } else if (keyword === 'dependencies' && isSchemaObject(value)) {
      const lists = Object.entries(value).filter(([, each]) => Array.isArray(each));
      const schemas = Object.entries(value).filter(([, each]) => !Array.isArray(each));
      if (lists.length > 0) set('dependentRequired', Object.fromEntries(lists));
      if (schemas.length > 0) {
        set('dependentSchemas', mapValues(Object.fromEntries(schemas), 'dependentSchemas'));
      }
    } else if (SCHEMA_KEYWORDS.includes(keyword) && isSchema(value)) {
      set(keyword, map(value, keyword));
    } else if (SCHEMA_LIST_KEYWORDS.includes(keyword) && Array.isArray(value)) {
      set(
        keyword,
        value.map((part) => (isSchema(part) ? map(part, keyword) : part)),
      );
    } else if (SCHEMA_MAP_KEYWORDS.includes(keyword) && isSchemaObject(value)) {
      set(keyword, mapValues(value, keyword));
    } else {
      set(keyword, value);
    }
  }
  return out;
}

/**
 * Copies a TypeBox schema or a parsed schema file, with all reference targets collected in `defs`.
 * The input is not modified.
 */
export function bundle(schema: unknown): Bundle {
  if (isTooDeep(schema, 0)) {
    return {
      root: true,
      defs: {},
      trouble: [],
      malformed: `it is nested deeper than ${DEPTH_MAX}`,
    };
  }
  const source = JSON.parse(JSON.stringify(schema ?? true)) as JsonSchema;
  const trouble = new Set<string>();
  const keys = new Map<JsonSchema | string, string>();
  const defs: Record<string, JsonSchema> = {};
  const names = namedParts(source, trouble);

  let malformed = isSchema(source) ? null : 'it is not a schema: expected an object, true or false';
  const copy = (part: JsonSchema): JsonSchema => {
    if (typeof part === 'boolean') return part;
    malformed ??= findMalformedKeyword(part);
    for (const keyword of ['$dynamicRef', '$recursiveRef']) {
      if (part[keyword] !== undefined) {
        trouble.add(`${keyword} is resolved dynamically and cannot be compared`);
      }
    }
    const out = simplifyUnevaluated(mapSchemas(part, copy));
    if (typeof part.$ref !== 'string') {
      return without(out, ['$id', '$anchor', '$dynamicAnchor', '$schema']);
    }
    const siblings = Object.keys(out).length > 1;
    if (siblings && /draft-0[3-7]/.test(String(isSchemaObject(source) ? source.$schema : ''))) {
      trouble.add('keywords beside $ref are ignored in drafts before 2019-09');
    }
    const target = resolve(part.$ref);
    if (target === undefined) {
      trouble.add(`$ref ${part.$ref} points outside the document`);
      return without(out, ['$id', '$anchor', '$dynamicAnchor', '$schema']);
    }
    let key = keys.get(target);
    if (key === undefined) {
      key = `d${keys.size}`;
      keys.set(target, key);
      defs[key] = true; // a placeholder, because the target may refer to itself
      defs[key] = copy(target);
    }
    return {
      ...without(out, ['$id', '$anchor', '$dynamicAnchor', '$schema']),
      $ref: `#/$defs/${key}`,
    };
  };

  const resolve = (ref: string): JsonSchema | undefined => {
    if (ref === '#') return source;
    if (!ref.startsWith('#/')) return names.get(ref);
    let at: unknown = source;
    for (const token of ref.slice(2).split('/')) {
      const key = decodePointerToken(token);
      if (key === null || at === null || typeof at !== 'object' || !Object.hasOwn(at, key)) {
        return undefined;
      }
      at = (at as Record<string, unknown>)[key];
    }
    return isSchema(at) ? at : undefined;
  };

  const root = isSchema(source) ? copy(source) : true;
  if (malformed === null && hasReferenceCycle(root, defs)) malformed = 'a $ref is circular';
  return { root, defs, trouble: [...trouble], malformed };
}

/** Keywords that apply further schemas to the same value, instead of to its items or properties. */
const SAME_VALUE_KEYWORDS = [
  'allOf',
  'anyOf',
  'oneOf',
  'if',
  'dependentSchemas',
  '$ref',
  '$dynamicRef',
  '$recursiveRef',
];

/**
 * Rewrites `unevaluatedProperties` as `additionalProperties`, and `unevaluatedItems` as `items`,
 * which the checker supports. That keeps the meaning only if the schema has none of
 * `SAME_VALUE_KEYWORDS`, so any other schema is left unchanged.
 */
function simplifyUnevaluated(schema: SchemaObject): SchemaObject {
  if (SAME_VALUE_KEYWORDS.some((keyword) => schema[keyword] !== undefined)) return schema;
  const { unevaluatedProperties, unevaluatedItems, ...rest } = schema;
  const out: Record<string, unknown> = rest;
  if (unevaluatedProperties !== undefined) out['additionalProperties'] ??= unevaluatedProperties;
  if (unevaluatedItems === undefined) return out;
  // Items that match `contains` count as evaluated.
  if (schema.contains !== undefined) return { ...out, unevaluatedItems };
  out['items'] ??= unevaluatedItems;
  return out;
}

/** Describes the first validation keyword whose value is malformed, or returns null. */
export function findMalformedKeyword(part: SchemaObject): string | null {
  for (const [keyword, value] of Object.entries(part)) {
    const list = Array.isArray(value);
    const record = isSchemaObject(value);
    let isValid = true;
    if (SCHEMA_KEYWORDS.includes(keyword)) {
      isValid =
        isSchema(value) || (keyword === 'items' && list && (value as unknown[]).every(isSchema));
    } else if (SCHEMA_LIST_KEYWORDS.includes(keyword)) {
      isValid = list && (value as unknown[]).every(isSchema);
    } else if (SCHEMA_MAP_KEYWORDS.includes(keyword) || DEFINITION_KEYWORDS.includes(keyword)) {
      isValid = record && Object.values(value as object).every(isSchema);
    } else if (keyword === 'required') {
      isValid = list && (value as unknown[]).every((name) => typeof name === 'string');
    } else if (keyword === 'enum') {
      isValid = list;
    } else if (COUNT_KEYWORDS.includes(keyword)) {
      isValid = typeof value === 'number' && value >= 0;
    } else if (NUMBER_KEYWORDS.includes(keyword)) {
      isValid = typeof value === 'number';
    } else if (keyword === 'multipleOf') {
      isValid = typeof value === 'number' && value > 0;
    } else if (STRING_KEYWORDS.includes(keyword)) {
      isValid = typeof value === 'string';
    } else if (keyword === 'type') {
      isValid = [value].flat().every((name) => TYPES.includes(name as string));
    }
    if (!isValid) {
      return `${keyword}: ${JSON.stringify(value)?.slice(0, 60)} is not a valid value for this keyword`;
    }
  }
  return null;
}

export const COUNT_KEYWORDS: readonly string[] = [
  'minLength',
  'maxLength',
  'minItems',
  'maxItems',
  'minProperties',
  'maxProperties',
  'minContains',
  'maxContains',
];
export const NUMBER_KEYWORDS: readonly string[] = [
  'minimum',
  'maximum',
  'exclusiveMinimum',
  'exclusiveMaximum',
];
const STRING_KEYWORDS = ['pattern', 'format', '$ref', '$anchor', '$id'];
const TYPES = ['null', 'boolean', 'integer', 'number', 'string', 'array', 'object'];

/**
 * Whether references form a cycle without descending into the value, which would make a validator
 * loop forever.
 */
function hasReferenceCycle(root: JsonSchema, defs: Bundle['defs']): boolean {
  const done = new Set<JsonSchema>();
  const inProgress = new Set<JsonSchema>();
  const visit = (part: JsonSchema): boolean => {
    if (typeof part === 'boolean' || done.has(part)) return false;
    if (inProgress.has(part)) return true;
    inProgress.add(part);
    const sameValueSchemas: JsonSchema[] = [];
    for (const keyword of ['allOf', 'anyOf', 'oneOf']) {
      sameValueSchemas.push(...((part[keyword] as JsonSchema[] | undefined) ?? []));
    }
    for (const keyword of ['not', 'if', 'then', 'else']) {
      if (isSchema(part[keyword])) sameValueSchemas.push(part[keyword]);
    }
    if (isSchemaObject(part.dependentSchemas)) {
      sameValueSchemas.push(...(Object.values(part.dependentSchemas) as JsonSchema[]));
    }
    const target =
      typeof part.$ref === 'string' ? defs[part.$ref.slice('#/$defs/'.length)] : undefined;
    if (target !== undefined) sameValueSchemas.push(target);
    const found = sameValueSchemas.some(visit);
    inProgress.delete(part);
    done.add(part);
    return found;
  };
  return [root, ...Object.values(defs)].some(visit);
}

function isTooDeep(value: unknown, depth: number): boolean {
  if (typeof value !== 'object' || value === null) return false;
  return depth >= DEPTH_MAX || Object.values(value).some((each) => isTooDeep(each, depth + 1));
}

/** Turns a part of a bundle into a self-contained schema. */
export function standalone(part: JsonSchema, defs: Bundle['defs']): SchemaObject {
  if (Object.keys(defs).length === 0) return typeof part === 'boolean' ? { allOf: [part] } : part;
  return typeof part === 'boolean' ? { allOf: [part], $defs: defs } : { ...part, $defs: defs };
}

function without(schema: SchemaObject, keywords: readonly string[]): SchemaObject {
  return Object.fromEntries(Object.entries(schema).filter(([key]) => !keywords.includes(key)));
}

function decodePointerToken(token: string): string | null {
  try {
    return decodeURIComponent(token).replaceAll('~1', '/').replaceAll('~0', '~');
  } catch {
    return null;
  }
}

/** Collects the subschemas that a reference can name by `$anchor` or `$id`. */
function namedParts(source: JsonSchema, trouble: Set<string>): Map<string, JsonSchema> {
  const names = new Map<string, JsonSchema>();
  const visit = (part: JsonSchema, isRoot: boolean): void => {
    if (typeof part === 'boolean') return;
    if (typeof part.$anchor === 'string') names.set(`#${part.$anchor}`, part);
    if (typeof part.$id === 'string') {
      names.set(part.$id, part);
      if (!isRoot && JSON.stringify(part).includes('"$ref":"#')) {
        trouble.add(`$id ${part.$id} changes the base of the references inside it`);
      }
    }
    mapSchemas(part, (each) => (visit(each, false), each));
    for (const holder of DEFINITION_KEYWORDS) {
      const held = part[holder];
      if (isSchemaObject(held)) {
        for (const each of Object.values(held)) if (isSchema(each)) visit(each, false);
      }
    }
  };
  visit(source, true);
  return names;
}
