/**
 * Translates the JSON Schema of a contract into a type of the Cedar policy language, so that rules
 * which read a message's data can be type-checked.
 */

/** A type in Cedar's JSON schema format. */
export type CedarType =
  | { readonly type: 'String' | 'Long' | 'Boolean' }
  | { readonly type: 'Extension'; readonly name: 'decimal' }
  | { readonly type: 'Set'; readonly element: CedarType }
  | CedarRecord;

export interface CedarRecord {
  readonly type: 'Record';
  readonly attributes: Readonly<Record<string, CedarType & { readonly required?: boolean }>>;
}

interface Schema {
  readonly type?: string | readonly string[];
  readonly const?: unknown;
  readonly enum?: readonly unknown[];
  readonly anyOf?: readonly Schema[];
  readonly oneOf?: readonly Schema[];
  readonly allOf?: readonly Schema[];
  readonly items?: Schema;
  readonly properties?: Readonly<Record<string, Schema>>;
  readonly required?: readonly string[];
  readonly $ref?: string;
}

const DEPTH_MAX = 8; // ends recursive schemas
const DECIMAL: CedarType = { type: 'Extension', name: 'decimal' };
const SIMPLE = new Map<unknown, CedarType>([
  ['string', { type: 'String' }],
  ['integer', { type: 'Long' }],
  ['number', DECIMAL],
  ['boolean', { type: 'Boolean' }],
]);

/**
 * Returns one Cedar type that fits the values of all these schemas, or null if there is none, as
 * for a union of string and number. Object fields that have no Cedar type are left out.
 */
export function toCedarType(schemas: readonly unknown[]): CedarType | null {
  return commonType(
    schemas.flatMap((schema) => alternatives(schema as Schema, schema as Schema, 0)),
    0,
  );
}

/** One branch of a union. `root` is the whole schema, against which `$ref` is resolved. */
interface Alternative {
  readonly schema: Schema;
  readonly root: Schema;
}

/** Flattens references and unions, so that each result has at most one `type`. */
function alternatives(
  schema: Schema | undefined,
  root: Schema,
  depth: number,
): readonly Alternative[] {
  if (typeof schema !== 'object' || schema === null || depth > DEPTH_MAX) {
    return [{ schema: {}, root }];
  }
  const flattenAll = (all: readonly (Schema | undefined)[]): Alternative[] =>
    all.flatMap((one) => alternatives(one, root, depth + 1));
  if (schema.$ref !== undefined) return flattenAll([resolve(root, schema.$ref)]);
  if (Array.isArray(schema.type)) {
    return flattenAll((schema.type as string[]).map((type) => ({ ...schema, type })));
  }
  if (schema.type !== undefined) return [{ schema, root }];
  const union = schema.anyOf ?? schema.oneOf;
  if (union !== undefined) return flattenAll(union);
  if (schema.allOf !== undefined) {
    return [{ schema: intersection(schema.allOf.map((one) => flattenAll([one]))), root }];
  }
  const values = schema.enum ?? ('const' in schema ? [schema.const] : undefined);
  return (
    values?.map((value) => ({ schema: { type: jsonType(value) }, root })) ?? [{ schema, root }]
  );
}

/** Merges the parts of an `allOf`. Parts that are unions or have no type are ignored. */
function intersection(parts: readonly (readonly Alternative[])[]): Schema {
  const typedParts = parts.flatMap((part) =>
    part.length === 1 && part[0]!.schema.type !== undefined ? [part[0]!.schema] : [],
  );
  const properties = Object.fromEntries(
    typedParts.flatMap((one) => Object.entries(one.properties ?? {})),
  );
  return {
    ...typedParts[0],
    properties,
    required: typedParts.flatMap(({ required = [] }) => required),
  };
}

function resolve(root: Schema, pointer: string): Schema | undefined {
  if (!pointer.startsWith('#')) return undefined;
  let at: unknown = root;
  for (const name of pointer.split('/').slice(1)) {
    at = (at as Readonly<Record<string, unknown>> | undefined)?.[name];
  }
  return at as Schema | undefined;
}

function jsonType(value: unknown): string {
  return value === null ? 'null' : Number.isInteger(value) ? 'integer' : typeof value;
}

/**
 * Returns the Cedar type that all alternatives share, or null. `null` alternatives are ignored, and
 * integers merge into numbers.
 */
function commonType(all: readonly Alternative[], depth: number): CedarType | null {
  const present = all.filter(({ schema }) => schema.type !== 'null');
  const types = new Set(present.map(({ schema }) => schema.type));
  if (types.has('number')) types.delete('integer');
  const [type] = types;
  if (types.size !== 1 || depth > DEPTH_MAX) return null;
  if (type === 'object') return toCedarRecord(present, depth);
  if (type !== 'array') return SIMPLE.get(type) ?? null;
  const element = commonType(
    present.flatMap(({ schema, root }) => alternatives(schema.items, root, 0)),
    depth + 1,
  );
  return element === null ? null : { type: 'Set', element };
}

/** A field is required if every alternative requires it and it cannot be null. */
function toCedarRecord(objects: readonly Alternative[], depth: number): CedarRecord {
  const names = new Set(objects.flatMap(({ schema }) => Object.keys(schema.properties ?? {})));
  names.delete('__proto__');
  const attributes = [...names].flatMap((name) => {
    const field = objects.flatMap(({ schema: { properties = {} }, root }) =>
      Object.hasOwn(properties, name) ? alternatives(properties[name], root, 0) : [],
    );
    const type = commonType(field, depth + 1);
    const required =
      objects.every(({ schema }) => schema.required?.includes(name) === true) &&
      field.every(({ schema }) => schema.type !== 'null');
    return type === null ? [] : [[name, { ...type, required }] as const];
  });
  return { type: 'Record', attributes: Object.fromEntries(attributes) };
}

/**
 * Declares the string fields with these names as decimals, at any depth. Exact amounts are sent as
 * text.
 */
export function withDecimalFields(record: CedarRecord, names: ReadonlySet<string>): CedarRecord {
  const attributes = Object.entries(record.attributes).map(([name, type]) => {
    if (type.type === 'Record') {
      return [name, { ...type, ...withDecimalFields(type, names) }] as const;
    }
    return [
      name,
      type.type === 'String' && names.has(name) ? { ...type, ...DECIMAL } : type,
    ] as const;
  });
  return { ...record, attributes: Object.fromEntries(attributes) };
}
