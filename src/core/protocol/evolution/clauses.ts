/**
 * Normalizes a JSON Schema for the compatibility checker into a union of *clauses*. A clause is a
 * single value, or one JSON type with its bounds. For example,
 * `{ type: ['string', 'null'], maxLength: 5 }` has two clauses: the value null, and strings of 0 to
 * 5 characters.
 *
 * References and `allOf` are flattened, while `anyOf`, `oneOf`, `if` and dependencies become
 * alternatives. Bounds cannot express every constraint, so a clause's bounds may accept more than
 * its schema, but never less. The clause's `origin` keeps the exact constraints. This is the normal
 * form of Habib et al., 2021, except that nested schemas are normalized only when they are needed.
 */
import {
  isSchemaObject,
  type Bundle,
  type JsonSchema,
  type SchemaObject,
  standalone,
} from '../schemas/json-schema.ts';
import { validatorLibrary } from '../schemas/schema.ts';

/**
 * A subschema, and in `of` the whole schema document (bundle) that resolves its references. A list
 * of parts means that all of them must hold.
 */
export interface Part {
  readonly schema: JsonSchema;
  readonly of: Bundle;
}

interface ClauseBase {
  /**
   * The schemas that the clause was derived from, with all alternatives resolved. A value belongs
   * to the clause exactly if it satisfies all of them.
   */
  readonly origin: readonly Part[];
}

export type Clause =
  | (ClauseBase & { readonly kind: 'value'; readonly value: unknown })
  | (ClauseBase & NumberClause)
  | (ClauseBase & {
      readonly kind: 'string';
      readonly min: number;
      readonly max: number;
      readonly patterns: readonly string[];
    })
  | (ClauseBase & ArrayClause)
  | (ClauseBase & ObjectClause);

/**
 * `minOpen` and `maxOpen` mark exclusive bounds, and `multiples` holds every `multipleOf` value.
 */
export interface NumberClause {
  readonly kind: 'number';
  readonly min: number;
  readonly minOpen: boolean;
  readonly max: number;
  readonly maxOpen: boolean;
  readonly integer: boolean;
  readonly multiples: readonly number[];
}

/**
 * `min` and `max` bound the length. `layers` are the schemas that constrain the items, all of which
 * apply.
 */
export interface ArrayClause {
  readonly kind: 'array';
  readonly min: number;
  readonly max: number;
  readonly unique: boolean;
  readonly layers: readonly Part[];
}

/**
 * `min` and `max` bound the number of properties. `layers` are the schemas that constrain the
 * properties, all of which apply.
 */
export interface ObjectClause {
  readonly kind: 'object';
  readonly min: number;
  readonly max: number;
  readonly required: ReadonlySet<string>;
  readonly layers: readonly Part[];
}

/**
 * Thrown if a comparison is too large or uses an unsupported feature. The checker catches it and
 * answers `unsure`.
 */
export class Undecided extends Error {}

/** The most clauses for one schema. Beyond that, the answer is `unsure`. */
const CLAUSES_MAX = 256;
/**
 * The most references to follow without descending into the document. A longer chain is treated as
 * a cycle.
 */
const REFS_MAX = 64;

/** The step budget of one comparison (about a second), shared by all the code that works on it. */
export class Effort {
  #left: number;

  constructor(steps: number) {
    this.#left = steps;
  }

  spend(steps = 1): void {
    this.#left -= steps;
    if (this.#left < 0) {
      throw new Undecided('the schemas are too large to compare: compare their parts');
    }
  }
}

/**
 * Keywords that combine schemas for the same value, and that are expanded here. A schema's other
 * keywords are its *base*.
 */
export const COMBINATORS: readonly string[] = [
  'allOf',
  'anyOf',
  'oneOf',
  'not',
  'if',
  'then',
  'else',
  '$ref',
  'dependentRequired',
  'dependentSchemas',
];
const TYPES = ['null', 'boolean', 'number', 'string', 'array', 'object'];

export function satisfies(parts: readonly Part[], value: unknown): boolean {
  return parts.every(({ schema, of }) => {
    if (typeof schema === 'boolean') return schema;
    return validatorLibrary().Check(standalone(schema, of.defs), value);
  });
}

export function deref(part: Part): Part {
  const key = String((part.schema as SchemaObject).$ref).slice('#/$defs/'.length);
  const target = part.of.defs[key];
  if (target === undefined) throw new Undecided('a reference points outside the document');
  return { schema: target, of: part.of };
}

export const negation = (part: Part): Part => ({ schema: { not: part.schema }, of: part.of });

/**
 * The schema without its combinators and the keywords in `omitted`, or `true` if nothing remains.
 */
export function baseSchema(schema: SchemaObject, omitted: readonly string[] = []): JsonSchema {
  const entries = Object.entries(schema).filter(
    ([keyword]) => !COMBINATORS.includes(keyword) && !omitted.includes(keyword),
  );
  return entries.length === 0 ? true : Object.fromEntries(entries);
}

/**
 * Returns the choices in a schema. A *choice* is a keyword that can be satisfied in several ways,
 * such as `anyOf` or `if`. The result is indexed as `[choice][alternative][part]`, and an
 * alternative holds if all its parts do.
 *
 * A dependency is a choice too: either the property is absent, or it is present along with what it
 * requires.
 */
export function schemaChoices({ schema, of }: Part): Part[][][] {
  if (typeof schema === 'boolean') return [];
  const part = (each: unknown): Part => ({ schema: each as JsonSchema, of });
  const out: Part[][][] = [];
  if (Array.isArray(schema.anyOf)) out.push(schema.anyOf.map((each) => [part(each)]));
  if (Array.isArray(schema.oneOf)) {
    const all = schema.oneOf.map(part);
    out.push(all.map((each) => [each, ...all.filter((other) => other !== each).map(negation)]));
  }
  if (schema.if !== undefined && (schema.then !== undefined || schema.else !== undefined)) {
    const test = part(schema.if);
    out.push([
      [test, part(schema.then ?? true)],
      [negation(test), part(schema.else ?? true)],
    ]);
  }
  for (const [name, names] of Object.entries(schema.dependentRequired ?? {})) {
    out.push([
      [part({ properties: { [name]: false } })],
      [part({ required: [name, ...(names as string[])] })],
    ]);
  }
  for (const [name, each] of Object.entries(schema.dependentSchemas ?? {})) {
    out.push([[part({ properties: { [name]: false } })], [part({ required: [name] }), part(each)]]);
  }
  return out;
}

/**
 * Converts the conjunction of `parts` to a union of clauses. Throws `Undecided` when there are too
 * many.
 */
export function toClauses(parts: readonly Part[], effort: Effort): Clause[] {
  const out: Clause[] = [];
  // Flattens the schemas in `todo`. Their plain constraints are added to `origin`, and their
  // choices to `choices`. If a choice remains, it recurses once for each alternative of the first
  // one. Otherwise it emits the clauses. `refs` counts the references followed.
  const expand = (
    todo: readonly Part[],
    origin: readonly Part[],
    choices: readonly Part[][][],
    refs: number,
  ): void => {
    effort.spend();
    const queue = [...todo];
    const base = [...origin];
    const unresolvedChoices = [...choices];
    while (queue.length > 0) {
      const part = queue.pop()!;
      const { schema, of } = part;
      if (schema === true) continue;
      if (schema === false) return;
      if (schema.$ref !== undefined) {
        refs += 1;
        if (refs > REFS_MAX) throw new Undecided('a reference is circular');
        queue.push(deref(part));
      }
      if (Array.isArray(schema.allOf)) {
        queue.push(...schema.allOf.map((each) => ({ schema: each as JsonSchema, of })));
      }
      if (schema.not !== undefined) base.push({ schema: { not: schema.not }, of });
      unresolvedChoices.push(...schemaChoices(part));
      // `unevaluated*` depends on the sibling keywords that are expanded here. Dropping it only
      // makes the clause accept more.
      const rest = baseSchema(schema, ['unevaluatedProperties', 'unevaluatedItems']);
      if (rest !== true) base.push({ schema: rest, of });
    }
    const [choice, ...later] = unresolvedChoices;
    if (choice === undefined) {
      addLeafClauses(base, out);
      if (out.length > CLAUSES_MAX) {
        throw new Undecided(`more than ${CLAUSES_MAX} alternatives in one place`);
      }
    } else {
      for (const alternative of choice) expand(alternative, base, later, refs);
    }
  };
  expand(parts, [], [], 0);
  return out;
}

/**
 * Adds the clauses of a conjunction without alternatives: one for each allowed value, or else one
 * for each allowed type.
 */
function addLeafClauses(base: readonly Part[], out: Clause[]): void {
  let values: readonly unknown[] | null = null;
  let types = new Set(TYPES);
  for (const { schema } of base as readonly { schema: SchemaObject }[]) {
    if (schema.type !== undefined) {
      const named = ([schema.type].flat() as string[]).map((type) =>
        type === 'integer' ? 'number' : type,
      );
      types = new Set([...types].filter((type) => named.includes(type)));
    }
    if (schema.const !== undefined || Object.hasOwn(schema, 'const')) values = [schema.const];
    if (Array.isArray(schema.enum)) values ??= schema.enum;
  }
  const addValueClause = (value: unknown): void => {
    if (!satisfies(base, value)) return;
    out.push({
      kind: 'value',
      value,
      origin: [{ schema: { const: value }, of: base[0]?.of ?? NO_BUNDLE }],
    });
  };
  if (values !== null) {
    for (const value of values) addValueClause(value);
    return;
  }
  if (types.has('null')) addValueClause(null);
  if (types.has('boolean')) for (const value of [false, true]) addValueClause(value);
  for (const kind of ['number', 'string', 'array', 'object'] as const) {
    if (!types.has(kind)) continue;
    const origin = [...base, { schema: { type: kind }, of: NO_BUNDLE }];
    const clause = {
      number: numberClause,
      string: stringClause,
      array: arrayClause,
      object: objectClause,
    }[kind](base);
    if (!hasEmptyRange(clause)) out.push({ ...clause, origin });
  }
}

/** An empty bundle, for generated schemas that contain no references. */
export const NO_BUNDLE: Bundle = { root: true, defs: {}, trouble: [], malformed: null };

type Bounds =
  | NumberClause
  | Omit<Extract<Clause, { kind: 'string' }>, 'origin'>
  | ArrayClause
  | ObjectClause;

function hasEmptyRange(clause: Bounds): boolean {
  if (clause.min > clause.max) return true;
  if (clause.kind === 'number' && clause.min === clause.max) {
    return clause.minOpen || clause.maxOpen;
  }
  return clause.kind === 'object' && clause.required.size > clause.max;
}

const schemas = (base: readonly Part[]): readonly SchemaObject[] =>
  base.map(({ schema }) => schema).filter(isSchemaObject);
const greatestLowerBound = (base: readonly Part[], keyword: string): number =>
  schemas(base).reduce(
    (most, { [keyword]: value }) => (typeof value === 'number' && value > most ? value : most),
    0,
  );
const leastUpperBound = (base: readonly Part[], keyword: string): number =>
  schemas(base).reduce(
    (least, { [keyword]: value }) => (typeof value === 'number' && value < least ? value : least),
    Infinity,
  );

function numberClause(base: readonly Part[]): NumberClause {
  let min = -Infinity;
  let minOpen = false;
  let max = Infinity;
  let maxOpen = false;
  let integer = false;
  const multiples: number[] = [];
  for (const schema of schemas(base)) {
    const { minimum, exclusiveMinimum, maximum, exclusiveMaximum, multipleOf } = schema;
    if (typeof minimum === 'number' && minimum > min) {
      min = minimum;
      minOpen = false;
    }
    if (typeof exclusiveMinimum === 'number' && exclusiveMinimum >= min) {
      min = exclusiveMinimum;
      minOpen = true;
    }
    if (typeof maximum === 'number' && maximum < max) {
      max = maximum;
      maxOpen = false;
    }
    if (typeof exclusiveMaximum === 'number' && exclusiveMaximum <= max) {
      max = exclusiveMaximum;
      maxOpen = true;
    }
    if (typeof multipleOf === 'number') multiples.push(multipleOf);
    const types = [schema.type].flat();
    if (types.includes('integer') && !types.includes('number')) integer = true;
  }
  if (integer) {
    if (Number.isFinite(min)) {
      min = minOpen ? Math.floor(min) + 1 : Math.ceil(min);
      minOpen = false;
    }
    if (Number.isFinite(max)) {
      max = maxOpen ? Math.ceil(max) - 1 : Math.floor(max);
      maxOpen = false;
    }
  }
  return { kind: 'number', min, minOpen, max, maxOpen, integer, multiples };
}

function stringClause(base: readonly Part[]): Omit<Extract<Clause, { kind: 'string' }>, 'origin'> {
  const patterns = schemas(base).flatMap(({ pattern }) =>
    typeof pattern === 'string' ? [pattern] : [],
  );
  return {
    kind: 'string',
    min: Math.ceil(greatestLowerBound(base, 'minLength')),
    max: Math.floor(leastUpperBound(base, 'maxLength')),
    patterns,
  };
}

function arrayClause(base: readonly Part[]): ArrayClause {
  const layers = base.filter(
    ({ schema }) =>
      isSchemaObject(schema) && (schema.items !== undefined || schema.prefixItems !== undefined),
  );
  let max = Math.floor(leastUpperBound(base, 'maxItems'));
  for (const { schema } of layers as { schema: SchemaObject }[]) {
    const prefix = (schema.prefixItems ?? []) as readonly unknown[];
    if (schema.items === false) max = Math.min(max, prefix.length);
    const firstForbiddenIndex = prefix.indexOf(false);
    if (firstForbiddenIndex !== -1) max = Math.min(max, firstForbiddenIndex);
  }
  const unique = schemas(base).some(({ uniqueItems }) => uniqueItems === true);
  return {
    kind: 'array',
    min: Math.ceil(greatestLowerBound(base, 'minItems')),
    max,
    unique,
    layers,
  };
}

function objectClause(base: readonly Part[]): ObjectClause {
  const required = new Set(
    schemas(base).flatMap((schema) =>
      Array.isArray(schema.required) ? (schema.required as string[]) : [],
    ),
  );
  const layers = base.filter(
    ({ schema }) =>
      isSchemaObject(schema) &&
      ['properties', 'patternProperties', 'additionalProperties'].some(
        (key) => schema[key] !== undefined,
      ),
  );
  let max = Math.floor(leastUpperBound(base, 'maxProperties'));
  for (const { schema } of layers as { schema: SchemaObject }[]) {
    if (
      schema.additionalProperties === false &&
      Object.keys(schema.patternProperties ?? {}).length === 0
    ) {
      max = Math.min(max, Object.keys(schema.properties ?? {}).length);
    }
  }
  return {
    kind: 'object',
    min: Math.max(Math.ceil(greatestLowerBound(base, 'minProperties')), required.size),
    max,
    required,
    layers,
  };
}

// ---- items and properties of a clause ----

/** The schemas that the array item at `index` must satisfy. */
export function itemAt({ layers }: ArrayClause, index: number): Part[] {
  return layers.flatMap(({ schema, of }) => {
    const prefix = ((schema as SchemaObject).prefixItems ?? []) as readonly JsonSchema[];
    const item = prefix[index] ?? (((schema as SchemaObject).items ?? true) as JsonSchema);
    return item === true ? [] : [{ schema: item, of }];
  });
}

/** The number of leading items that have a schema of their own in `prefixItems`. */
export function prefixLength({ layers }: ArrayClause): number {
  return layers.reduce(
    (most, { schema }) =>
      Math.max(most, ((schema as SchemaObject).prefixItems as unknown[] | undefined)?.length ?? 0),
    0,
  );
}

export function declaredNames({ layers, required }: ObjectClause): Set<string> {
  const names = new Set(required);
  for (const { schema } of layers) {
    for (const name of Object.keys((schema as SchemaObject).properties ?? {})) names.add(name);
  }
  return names;
}

export function propertyPatterns({ layers }: ObjectClause): Set<string> {
  return new Set(
    layers.flatMap(({ schema }) => Object.keys((schema as SchemaObject).patternProperties ?? {})),
  );
}

/**
 * The schemas that the property `name` must satisfy. A null `name` stands for any undeclared
 * property whose name matches the patterns in `matched`, and no others.
 */
export function propertyConstraints(
  { layers }: ObjectClause,
  name: string | null,
  matched: ReadonlySet<string>,
): Part[] {
  return layers.flatMap(({ schema, of }) => {
    const whole = schema as SchemaObject;
    const properties = (whole.properties ?? {}) as Readonly<Record<string, JsonSchema>>;
    const patternProperties = (whole.patternProperties ?? {}) as Readonly<
      Record<string, JsonSchema>
    >;
    const additionalProperties = (whole.additionalProperties ?? true) as JsonSchema;
    const own: JsonSchema[] =
      name !== null && Object.hasOwn(properties, name) ? [properties[name]!] : [];
    for (const [pattern, each] of Object.entries(patternProperties)) {
      if (name === null ? matched.has(pattern) : matches(pattern, name)) own.push(each);
    }
    return (own.length === 0 ? [additionalProperties] : own)
      .filter((each) => each !== true)
      .map((each) => ({ schema: each, of }));
  });
}

export function matches(pattern: string, name: string): boolean {
  try {
    return new RegExp(pattern, 'u').test(name);
  } catch {
    throw new Undecided(`${pattern} is not a valid pattern`);
  }
}
