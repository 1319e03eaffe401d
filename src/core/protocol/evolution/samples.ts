/**
 * Generates boundary-value documents for a JSON Schema, as candidate counterexamples for the
 * compatibility checker. The documents satisfy one schema (`inner`), and try to violate a second
 * one (`outer`). They are minimal, or have every property, or lie just outside a bound of `outer`.
 * The subschemas of `outer` that apply to the current value are called *hints*. The caller tests
 * each candidate with the compiled validators. Generation is deterministic.
 *
 * The types come from `clauses.ts`. A `Part` is a subschema with the document (`of`) that resolves
 * its references, and a list of parts is their conjunction. A `Clause` is one alternative of a
 * schema: a single value, or one JSON type with its bounds. `Effort` is a step budget, which throws
 * `Undecided` when it runs out.
 */
import { isSchemaObject, type JsonSchema, type SchemaObject } from '../schemas/json-schema.ts';
import {
  type ArrayClause,
  type Clause,
  toClauses,
  type Effort,
  itemAt,
  matches,
  declaredNames,
  type NumberClause,
  type ObjectClause,
  type Part,
  propertyPatterns,
  prefixLength,
  propertyConstraints,
  satisfies,
  Undecided,
} from './clauses.ts';
import {
  compilePattern,
  type Language,
  lengthLanguage,
  exactStringsPattern,
  stringsIncluded,
} from './pattern.ts';

type Fields = Record<string, unknown>;
/** Returns undefined if no value was found for the property. */
type PropertySample = (name: string) => unknown;

const DEPTH_MAX = 6;
const VARIED_ITEMS_MAX = 4;
/**
 * How many samples to keep. The checker tries `FEW` first, which finds most counterexamples, and
 * then `MANY`.
 */
export interface SampleLimits {
  readonly perNestedValue: number;
  readonly documents: number;
}
export const FEW: SampleLimits = { perNestedValue: 10, documents: 250 };
export const MANY: SampleLimits = { perNestedValue: 40, documents: 1500 };
const STRING_MAX = 4096;
const ITEMS_MAX = 300;
/** Property names that a schema is unlikely to declare, for testing `additionalProperties`. */
const NEW_NAMES = ['extra', 'x-1', 'Extra', '0', '_', ''];

/** Samples for a value without constraints. */
const ANYTHING: readonly unknown[] = [0, '', null, true, [], {}, 1.5, 'a', [0, 0], { a: 0 }];

/** A valid example of each format. Each also serves as an invalid example of the other formats. */
const FORMATS: Readonly<Record<string, string>> = {
  'date-time': '2026-01-02T03:04:05Z',
  date: '2026-01-02',
  time: '03:04:05Z',
  duration: 'P1D',
  email: 'a@example.com',
  'idn-email': 'a@example.com',
  hostname: 'example.com',
  'idn-hostname': 'example.com',
  ipv4: '192.0.2.1',
  ipv6: '2001:db8::1',
  uri: 'https://example.com/a',
  'uri-reference': '/a',
  iri: 'https://example.com/a',
  'iri-reference': '/a',
  url: 'https://example.com/a',
  uuid: '2b1f2a3c-0d4e-4f5a-8b6c-7d8e9f0a1b2c',
  'uri-template': '/a/{b}',
  'json-pointer': '/a/0',
  'relative-json-pointer': '1/a',
  regex: '^a$',
};

export class Samples {
  readonly #effort: Effort;
  readonly #limits: SampleLimits;

  constructor(effort: Effort, limits: SampleLimits) {
    this.#effort = effort;
    this.#limits = limits;
  }

  /** Generates documents that satisfy `inner` and probe the bounds of `outer`, smallest first. */
  documents(inner: readonly Part[], outer: readonly Part[]): unknown[] {
    const all = this.#generate(inner, outer, 0, this.#limits.documents).map((value) => ({
      value,
      size: JSON.stringify(value)?.length ?? 0,
    }));
    return all.toSorted((a, b) => a.size - b.size).map(({ value }) => value);
  }

  /** Returns up to `limit` distinct values that satisfy `parts`. */
  #generate(
    parts: readonly Part[],
    hints: readonly Part[],
    depth: number,
    limit: number,
  ): unknown[] {
    if (depth > DEPTH_MAX || parts.some(({ schema }) => schema === false)) return [];
    if (depth > 0 && hints.length === 0 && parts.every(({ schema }) => schema === true)) {
      return [...ANYTHING];
    }
    const out = new Map<string, unknown>();
    const add = (value: unknown): void => {
      if (out.size >= limit) return;
      const key = JSON.stringify(value);
      if (key !== undefined && !out.has(key) && satisfies(parts, value)) out.set(key, value);
    };
    try {
      this.#collect(parts, hints, depth, limit, add);
    } catch (error) {
      // If the step budget runs out, keep the samples so far. They may include a counterexample.
      if (!(error instanceof Undecided)) throw error;
    }
    return [...out.values()];
  }

  /**
   * Passes candidates to `add`: the constants that the hints mention, and then samples of each
   * clause.
   */
  #collect(
    parts: readonly Part[],
    hints: readonly Part[],
    depth: number,
    limit: number,
    add: (value: unknown) => void,
  ): void {
    this.#effort.spend();
    const hintSchemas = flattenSchemas(hints);
    for (const schema of hintSchemas) {
      for (const value of Array.isArray(schema.enum) ? schema.enum : []) add(value);
      if (Object.hasOwn(schema, 'const')) add(schema.const);
    }
    const clauses = toClauses(parts, this.#effort);
    // Divide the limit among the clauses, so that one with many samples does not crowd out the
    // others.
    const share = Math.max(12, Math.ceil(limit / Math.max(1, clauses.length)));
    for (const clause of clauses) {
      for (const value of this.#sampleClause(clause, hints, hintSchemas, depth, share)) add(value);
      this.#effort.spend();
    }
  }

  #sampleClause(
    clause: Clause,
    hints: readonly Part[],
    hintSchemas: readonly SchemaObject[],
    depth: number,
    limit: number,
  ): unknown[] {
    switch (clause.kind) {
      case 'value':
        return [clause.value];
      case 'number':
        return boundaryNumbers(clause, hintSchemas);
      case 'string':
        return boundaryStrings(clause, hintSchemas);
      case 'array':
        return this.#sampleArrays(clause, hints, hintSchemas, depth, limit);
      case 'object':
        return this.#sampleObjects(clause, hints, depth, limit);
    }
  }

  #sampleArrays(
    clause: Clause & ArrayClause,
    hints: readonly Part[],
    hintSchemas: readonly SchemaObject[],
    depth: number,
    limit: number,
  ): unknown[] {
    const cachedSamples = memoize((index: number) =>
      this.#generate(
        itemAt(clause, index),
        itemHints(hints, index),
        depth + 1,
        this.#limits.perNestedValue,
      ),
    );
    // Indexes far beyond `prefixItems` share their samples.
    const samplesAt = (index: number): unknown[] =>
      cachedSamples(Math.min(index, prefixLength(clause) + 8));
    const cyclicSample = (index: number, position: number): unknown =>
      samplesAt(index)[position % samplesAt(index).length];
    const indexLists = boundaryLengths(clause, hintSchemas)
      .map((length) => Array.from({ length }, (_, index) => index))
      .filter((indexes) => indexes.every((index) => samplesAt(index).length > 0))
      .toSorted((a, b) => a.length - b.length);

    const arrays: unknown[] = [];
    for (const indexes of indexLists) {
      const uniform = indexes.map((index) => samplesAt(index)[0]);
      const mixed = indexes.map((index) => cyclicSample(index, index));
      arrays.push(uniform, mixed);
    }
    for (const indexes of indexLists) {
      const base = indexes.map((index) => cyclicSample(index, clause.unique ? index + 1 : 0));
      for (const variedIndex of indexes.slice(0, VARIED_ITEMS_MAX)) {
        for (const value of samplesAt(variedIndex)) {
          if (arrays.length > limit) return arrays;
          arrays.push(base.with(variedIndex, value));
        }
      }
    }
    return arrays;
  }

  /**
   * Generates a minimal object and one with all declared properties, and then variants of both with
   * one property removed, added or changed.
   */
  #sampleObjects(
    clause: Clause & ObjectClause,
    hints: readonly Part[],
    depth: number,
    limit: number,
  ): unknown[] {
    const { perNestedValue } = this.#limits;
    const hintSchemas = hints.flatMap((hint) => flattenSchemas([hint]));
    const declared = declaredNames(clause);
    const names = [
      ...declared,
      ...probingNames(clause, hintSchemas).filter((name) => !declared.has(name)),
    ];
    const samplesFor = memoize((name: string) =>
      this.#generate(
        propertyConstraints(clause, name, new Set()),
        propertyHints(hints, name),
        depth + 1,
        perNestedValue,
      ),
    );
    const firstSample = (name: string): unknown => samplesFor(name)[0];

    const minimal = minimalObject(clause, names, firstSample);
    if (minimal === null) return [];
    const satisfiable = [...declared].filter((name) => samplesFor(name).length > 0);
    const full = buildObject(satisfiable, firstSample) ?? minimal;
    const objects = [
      minimal,
      full,
      ...withoutEachOptional(minimal, clause),
      ...withoutEachOptional(full, clause),
    ];
    // Try the first value of every property before the second value of any.
    for (let position = 0; position < perNestedValue && objects.length <= limit; position++) {
      for (const name of names) {
        const value = samplesFor(name)[position];
        if (value === undefined) continue;
        objects.push(withField(minimal, name, value));
        if (full !== minimal) objects.push(withField(full, name, value));
      }
    }
    const tooMany = Math.max(
      0,
      ...hintSchemas.map(({ maxProperties }) =>
        typeof maxProperties === 'number' ? maxProperties + 1 : 0,
      ),
    );
    if (tooMany > 0 && tooMany <= ITEMS_MAX) {
      objects.push(padObject(full, tooMany, names, firstSample));
    }
    return objects;
  }
}

function memoize<Key>(generate: (key: Key) => unknown[]): (key: Key) => unknown[] {
  const cache = new Map<Key, unknown[]>();
  return (key) => {
    if (!cache.has(key)) cache.set(key, generate(key));
    return cache.get(key)!;
  };
}

/**
 * The array lengths that the clause allows, at and next to its own bounds and those of the hints.
 */
function boundaryLengths(
  clause: Clause & ArrayClause,
  hintSchemas: readonly SchemaObject[],
): number[] {
  const lengths = new Set([
    clause.min,
    clause.min + 1,
    prefixLength(clause),
    prefixLength(clause) + 1,
    clause.max,
  ]);
  for (const schema of hintSchemas) {
    for (const bound of [
      schema.minItems,
      schema.maxItems,
      (schema.prefixItems as unknown[] | undefined)?.length,
    ]) {
      if (typeof bound === 'number') {
        for (const length of [bound - 1, bound, bound + 1]) lengths.add(length);
      }
    }
    if (schema.uniqueItems === true) lengths.add(2);
    for (const bound of [schema.minContains, schema.maxContains]) {
      if (typeof bound === 'number') lengths.add(bound + 1);
    }
  }
  return [...lengths].filter(
    (length) => length >= Math.max(0, clause.min) && length <= Math.min(clause.max, ITEMS_MAX),
  );
}

/** The property names that may violate a hint. */
function probingNames(
  clause: Clause & ObjectClause,
  hintSchemas: readonly SchemaObject[],
): string[] {
  const mentioned = hintSchemas.flatMap((schema) => [
    ...Object.keys(schema.properties ?? {}),
    ...((schema.required as string[] | undefined) ?? []),
    ...Object.keys(schema.dependentRequired ?? {}),
    ...Object.keys(schema.dependentSchemas ?? {}),
  ]);
  const tooLong: string[] = [];
  const patterns = new Set(propertyPatterns(clause));
  for (const { patternProperties, propertyNames } of hintSchemas) {
    for (const pattern of Object.keys(patternProperties ?? {})) patterns.add(pattern);
    if (!isSchemaObject(propertyNames)) continue;
    const { maxLength, pattern } = propertyNames;
    if (typeof maxLength === 'number' && maxLength < STRING_MAX) {
      tooLong.push('x'.repeat(maxLength + 1));
    }
    if (typeof pattern === 'string') patterns.add(pattern);
  }
  const languages = [...patterns].map(compilePattern).filter((language) => language !== null);
  const matching = languages.flatMap((language) => exampleString([language]));
  return [...new Set(mentioned), ...NEW_NAMES, ...tooLong, ...matching];
}

/** The required properties, and as many of `names` as `minProperties` demands. */
function minimalObject(
  clause: ObjectClause,
  names: readonly string[],
  sample: PropertySample,
): Fields | null {
  const minimal = buildObject([...clause.required], sample);
  if (minimal === null) return null;
  let count = clause.required.size;
  for (const name of names) {
    if (count >= clause.min || Object.hasOwn(minimal, name) || sample(name) === undefined) continue;
    defineField(minimal, name, sample(name));
    count += 1;
  }
  return minimal;
}

function withoutEachOptional(object: Fields, { required }: ObjectClause): Fields[] {
  const optional = Object.keys(object).filter((name) => !required.has(name));
  return optional.map((removed) =>
    Object.fromEntries(Object.entries(object).filter(([name]) => name !== removed)),
  );
}

function padObject(
  base: Fields,
  size: number,
  names: readonly string[],
  sample: PropertySample,
): Fields {
  const padded = { ...base };
  for (let i = 0; Object.keys(padded).length < size && i < size; i++) {
    const name =
      names.find((unused) => !Object.hasOwn(padded, unused) && sample(unused) !== undefined) ??
      `extra${i}`;
    if (sample(name) !== undefined) defineField(padded, name, sample(name));
  }
  return padded;
}

/**
 * Collects the schemas that constrain the same value: each part, and those reachable through its
 * combinators and references.
 */
function flattenSchemas(parts: readonly Part[]): SchemaObject[] {
  const out: SchemaObject[] = [];
  const seen = new Set<unknown>();
  const visit = (schema: unknown, of: Part['of']): void => {
    if (!isSchemaObject(schema) || seen.has(schema) || seen.size > 200) return;
    seen.add(schema);
    out.push(schema);
    for (const keyword of ['allOf', 'anyOf', 'oneOf']) {
      if (Array.isArray(schema[keyword])) for (const each of schema[keyword]) visit(each, of);
    }
    for (const keyword of ['not', 'if', 'then', 'else']) visit(schema[keyword], of);
    for (const each of Object.values(schema.dependentSchemas ?? {})) visit(each, of);
    if (typeof schema.$ref === 'string') visit(of.defs[schema.$ref.slice('#/$defs/'.length)], of);
  };
  for (const { schema, of } of parts) visit(schema, of);
  return out;
}

/**
 * The hints for a nested value: the subschemas that `pick` selects from each schema that constrains
 * the parent value.
 */
function childHints(hint: Part, pick: (schema: SchemaObject) => readonly unknown[]): Part[] {
  return flattenSchemas([hint]).flatMap((schema) =>
    pick(schema)
      .filter((each) => isSchemaObject(each))
      .map((each) => ({ schema: each, of: hint.of })),
  );
}

function itemHints(hints: readonly Part[], index: number): Part[] {
  const pick = ({ prefixItems, items, contains }: SchemaObject): unknown[] => [
    (prefixItems as JsonSchema[] | undefined)?.[index],
    items,
    contains,
  ];
  return hints.flatMap((hint) => childHints(hint, pick));
}

function propertyHints(hints: readonly Part[], name: string): Part[] {
  const pick = ({
    properties,
    patternProperties,
    additionalProperties,
  }: SchemaObject): unknown[] => {
    const applying = Object.hasOwn(properties ?? {}, name) ? [(properties as Fields)[name]] : [];
    for (const [pattern, schema] of Object.entries(patternProperties ?? {})) {
      if (matches(pattern, name)) applying.push(schema);
    }
    return applying.length > 0 ? applying : [additionalProperties];
  };
  return hints.flatMap((hint) => childHints(hint, pick));
}

function boundaryNumbers(clause: NumberClause, hintSchemas: readonly SchemaObject[]): number[] {
  const out = new Set<number>();
  const addNeighbours = (at: unknown): void => {
    if (typeof at !== 'number' || !Number.isFinite(at)) return;
    for (const value of [at, at + 1, at - 1, at + 0.5, at - 0.5]) out.add(value);
  };
  for (const schema of hintSchemas) {
    for (const keyword of [
      'minimum',
      'maximum',
      'exclusiveMinimum',
      'exclusiveMaximum',
      'multipleOf',
    ]) {
      addNeighbours(schema[keyword]);
    }
  }
  addNeighbours(clause.min);
  addNeighbours(clause.max);
  addNeighbours(0);
  for (const value of [2, 3, 7, 100, -100, 0.1, 1e9, -1e9, 1e21, -1e21, Number.MAX_SAFE_INTEGER]) {
    out.add(value);
  }
  const steps = clause.multiples.filter((each) => each > 0);
  const borders = [...out];
  for (const step of steps) {
    for (const value of borders) {
      for (const k of [Math.floor(value / step), Math.ceil(value / step)]) {
        for (const more of [-1, 0, 1]) out.add((k + more) * step);
      }
    }
    for (let k = 1; k <= 8; k++) out.add(k * step);
  }
  return [...out].map((value) => (value === 0 ? 0 : value)); // normalizes -0
}

/**
 * Generates strings for a clause: examples of its formats, strings that match or violate the
 * patterns of the hints, and strings just outside their length bounds.
 */
function boundaryStrings(
  clause: Extract<Clause, { kind: 'string' }>,
  hintSchemas: readonly SchemaObject[],
): string[] {
  const lengths = new Set<number>();
  const out: string[] = [];
  const formats = clause.origin.flatMap(({ schema }) =>
    isSchemaObject(schema) && typeof schema.format === 'string' ? [schema.format] : [],
  );
  for (const format of formats) if (FORMATS[format] !== undefined) out.push(FORMATS[format]);
  const patterns = clause.patterns.map(compilePattern).filter((each) => each !== null);
  const lengthConstraint = lengthLanguage(clause.min, clause.max);
  const inner = lengthConstraint === null ? patterns : [...patterns, lengthConstraint];
  if (patterns.length > 0) out.push(...exampleString(inner));
  for (const schema of hintSchemas) {
    if (typeof schema.minLength === 'number') lengths.add(schema.minLength - 1);
    if (typeof schema.maxLength === 'number') lengths.add(schema.maxLength + 1);
    const words = [schema.enum, schema.const].flat().filter((each) => typeof each === 'string');
    const pattern =
      typeof schema.pattern === 'string'
        ? schema.pattern
        : words.length > 0
          ? exactStringsPattern(words)
          : null;
    const language = pattern === null ? null : compilePattern(pattern);
    if (language !== null) {
      out.push(...exampleString(inner, language), ...exampleString([...inner, language]));
    }
  }
  for (const length of new Set([...lengths, clause.min, clause.max, 1, 2])) {
    if (length < clause.min || length > clause.max || length > STRING_MAX || length < 0) continue;
    if (patterns.length === 0) {
      out.push('x'.repeat(length), '0'.repeat(length), ' '.repeat(length));
      continue;
    }
    const exact = lengthLanguage(length, length);
    if (exact !== null) out.push(...exampleString([...patterns, exact]));
  }
  if (patterns.length === 0) {
    out.push(...Object.values(FORMATS), 'a', 'A', 'no such format', '-1', 'é', '😀');
  }
  return out;
}

/** One string that is in all the `languages` but not in `excluded`, or none. */
function exampleString(languages: readonly Language[], excluded: Language | null = null): string[] {
  const inclusion = stringsIncluded(languages, excluded);
  return inclusion.answer === 'no' ? [inclusion.example] : [];
}

function buildObject(names: readonly string[], value: PropertySample): Fields | null {
  const out: Fields = {};
  for (const name of names) {
    const each = value(name);
    if (each === undefined) return null;
    defineField(out, name, each);
  }
  return out;
}

/** A property may be called `__proto__`: assignment would lose it. */
function defineField(object: Fields, name: string, value: unknown): void {
  Object.defineProperty(object, name, {
    value,
    enumerable: true,
    configurable: true,
    writable: true,
  });
}

function withField(base: Readonly<Fields>, name: string, value: unknown): Fields {
  const out = { ...base };
  defineField(out, name, value);
  return out;
}
