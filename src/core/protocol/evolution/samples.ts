/**
 * Generates boundary-value documents for a JSON Schema, as candidate counterexamples for the compatibility checker. The documents
 * satisfy one schema (`inner`), and try to violate a second one (`outer`). They are minimal, or have every property, or lie just
 * outside a bound of `outer`. The subschemas of `outer` that apply to the current value are called *hints*. The caller tests each
 * candidate with the compiled validators. Generation is deterministic.
 *
 * The types come from `clauses.ts`. A `Part` is a subschema with the document (`of`) that resolves its references, and a list of
 * parts is their conjunction. A `Clause` is one alternative of a schema: a single value, or one JSON type with its bounds.
 * `Effort` is a step budget, which throws `Undecided` when it runs out.
 *
 * `stringsIncluded(a, b)` serves to find strings. Its answer `no` has an `example` that matches all the patterns `a` but not `b`,
 * which may be null.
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
import { compilePattern, lengthLanguage, exactStringsPattern, stringsIncluded } from './pattern.ts';

const DEPTH_MAX = 6;
/**
 * How many samples to keep: `place` for each nested value, and `document` for the whole document. The checker tries `FEW` first,
 * which finds most counterexamples, and then `MANY`.
 */
export interface Size {
  readonly place: number;
  readonly document: number;
}
export const FEW: Size = { place: 10, document: 250 };
export const MANY: Size = { place: 40, document: 1500 };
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
  readonly #size: Size;

  constructor(effort: Effort, size: Size) {
    this.#effort = effort;
    this.#size = size;
  }

  /** Generates documents that satisfy `inner` and probe the bounds of `outer`, smallest first. */
  documents(inner: readonly Part[], outer: readonly Part[]): unknown[] {
    const all = this.#generate(inner, outer, 0, this.#size.document).map((value) => ({
      value,
      size: JSON.stringify(value)?.length ?? 0,
    }));
    return all.toSorted((a, b) => a.size - b.size).map(({ value }) => value);
  }

  /** Returns up to `limit` distinct values that satisfy `parts`. */
  #generate(parts: readonly Part[], hints: readonly Part[], depth: number, limit: number): unknown[] {
    if (depth > DEPTH_MAX || parts.some(({ schema }) => schema === false)) return [];
    if (depth > 0 && hints.length === 0 && parts.every(({ schema }) => schema === true)) return [...ANYTHING];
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

  /** Passes candidates to `add`: the constants that the hints mention, and then samples of each clause. */
  #collect(parts: readonly Part[], hints: readonly Part[], depth: number, limit: number, add: (value: unknown) => void): void {
    this.#effort.spend();
    const hintSchemas = flattenSchemas(hints);
    for (const schema of hintSchemas) {
      for (const value of Array.isArray(schema.enum) ? schema.enum : []) add(value);
      if (Object.hasOwn(schema, 'const')) add(schema.const);
    }
    const clauses = toClauses(parts, this.#effort);
    // Divide the limit among the clauses, so that one with many samples does not crowd out the others.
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
    // Try the array lengths at and next to the length bounds of the clause and the hints.
    const lengths = new Set([clause.min, clause.min + 1, prefixLength(clause), prefixLength(clause) + 1]);
    if (clause.max !== Infinity) lengths.add(clause.max);
    for (const schema of hintSchemas) {
      for (const bound of [schema.minItems, schema.maxItems, (schema.prefixItems as unknown[] | undefined)?.length]) {
        if (typeof bound === 'number') for (const itemSamples of [bound - 1, bound, bound + 1]) lengths.add(itemSamples);
      }
      if (schema.uniqueItems === true) lengths.add(2);
      for (const each of [schema.minContains, schema.maxContains]) if (typeof each === 'number') lengths.add(each + 1);
    }
    const out: unknown[] = [];
    const items = new Map<number, unknown[]>();
    // The sample values for index `i`, cached. Indexes far beyond `prefixItems` share their samples.
    const at = (i: number): unknown[] => {
      const place = Math.min(i, prefixLength(clause) + 8);
      let known = items.get(place);
      if (known === undefined) {
        const nestedHints = hints.flatMap((hint) =>
          childHints(hint, (schema) => [
            (schema.prefixItems as JsonSchema[] | undefined)?.[place],
            schema.items,
            schema.contains,
          ]),
        );
        known = this.#generate(itemAt(clause, place), nestedHints, depth + 1, this.#size.place);
        items.set(place, known);
      }
      return known;
    };
    const possible = [...lengths].filter((length) => {
      if (length < Math.max(0, clause.min) || length > Math.min(clause.max, ITEMS_MAX)) return false;
      return Array.from({ length }, (_, i) => i).every((i) => at(i).length > 0);
    });
    // First make two arrays of each length, one with the first sample at every index and one with mixed samples. The next loop
    // then varies one item at a time.
    for (const length of possible.toSorted((a, b) => a - b)) {
      const indexes = Array.from({ length }, (_, i) => i);
      out.push(
        indexes.map((i) => at(i)[0]),
        indexes.map((i) => at(i)[i % at(i).length]),
      );
    }
    for (const length of possible.filter((each) => each > 0).toSorted((a, b) => a - b)) {
      const indexes = Array.from({ length }, (_, i) => i);
      for (const i of indexes.slice(0, 4)) {
        for (const value of at(i)) {
          if (out.length > limit) return out;
          out.push(indexes.map((j) => (i === j ? value : at(j)[clause.unique ? (j + 1) % at(j).length : 0])));
        }
      }
    }
    return out;
  }

  /**
   * Generates a minimal object and one with all declared properties, and then variants of both with one property removed, added
   * or changed.
   */
  #sampleObjects(clause: Clause & ObjectClause, hints: readonly Part[], depth: number, limit: number): unknown[] {
    const named = declaredNames(clause);
    // Collect the property names and name patterns that the hints mention. `childHints` serves only as a visitor here.
    const outerNames = new Set<string>();
    const patterns = new Set(propertyPatterns(clause));
    let propertiesMax = 0;
    let newNames = NEW_NAMES;
    for (const hint of hints) {
      childHints(hint, (schema) => {
        for (const name of Object.keys((schema.properties as object | undefined) ?? {})) outerNames.add(name);
        for (const name of [
          ...((schema.required as string[] | undefined) ?? []),
          ...Object.keys(schema.dependentRequired ?? {}),
          ...Object.keys(schema.dependentSchemas ?? {}),
        ])
          outerNames.add(name);
        for (const pattern of Object.keys((schema.patternProperties as object | undefined) ?? {})) patterns.add(pattern);
        const names = schema.propertyNames;
        if (isSchemaObject(names) && typeof names.maxLength === 'number' && names.maxLength < STRING_MAX)
          newNames = [...newNames, 'x'.repeat(names.maxLength + 1)];
        if (isSchemaObject(names) && typeof names.pattern === 'string') patterns.add(names.pattern);
        if (typeof schema.maxProperties === 'number') propertiesMax = Math.max(propertiesMax, schema.maxProperties + 1);
        return [];
      });
    }
    for (const pattern of patterns) {
      // Add a property name that matches the pattern.
      const language = compilePattern(pattern);
      const found = language === null ? null : stringsIncluded([language], null);
      if (found?.answer === 'no') newNames = [...newNames, found.example];
    }
    const values = new Map<string, unknown[]>();
    const valuesFor = (name: string): unknown[] => {
      let known = values.get(name);
      if (known === undefined) {
        const nestedHints = hints.flatMap((hint) =>
          childHints(hint, (schema) => {
            const own = Object.hasOwn(schema.properties ?? {}, name)
              ? [(schema.properties as Record<string, JsonSchema>)[name]]
              : [];
            for (const [pattern, each] of Object.entries(
              (schema.patternProperties as Record<string, JsonSchema> | undefined) ?? {},
            ))
              if (matches(pattern, name)) own.push(each);
            return own.length > 0 ? own : [schema.additionalProperties];
          }),
        );
        known = this.#generate(propertyConstraints(clause, name, new Set()), nestedHints, depth + 1, this.#size.place);
        values.set(name, known);
      }
      return known;
    };
    const all = [...named, ...[...outerNames, ...newNames].filter((name) => !named.has(name))];
    const minimal = buildObject([...clause.required], (name) => valuesFor(name)[0]);
    if (minimal === null) return [];
    // Add optional properties until the minimal object meets `minProperties`.
    let count = clause.required.size;
    for (const name of all) {
      if (count >= clause.min || Object.hasOwn(minimal, name) || valuesFor(name).length === 0) continue;
      defineField(minimal, name, valuesFor(name)[0]);
      count += 1;
    }
    const present = [...named].filter((name) => valuesFor(name).length > 0);
    const full = buildObject(present, (name) => valuesFor(name)[0]) ?? minimal;
    const out: unknown[] = [minimal, full];
    for (const base of [minimal, full]) {
      for (const name of Object.keys(base)) {
        if (!clause.required.has(name))
          out.push(
            buildObject(
              Object.keys(base).filter((each) => each !== name),
              (each) => base[each],
            ),
          );
      }
    }
    // Try the first value of every property before the second value of any.
    for (let k = 0; k < this.#size.place && out.length <= limit; k++) {
      for (const name of all) {
        const value = valuesFor(name)[k];
        if (value === undefined) continue;
        out.push(withField(minimal, name, value));
        if (full !== minimal) out.push(withField(full, name, value));
      }
    }
    // Add an object with enough properties to exceed `maxProperties`.
    if (propertiesMax > 0 && propertiesMax <= ITEMS_MAX) {
      const many = { ...full };
      for (let i = 0; Object.keys(many).length < propertiesMax && i < propertiesMax; i++) {
        const name = all.find((each) => !Object.hasOwn(many, each) && valuesFor(each).length > 0) ?? `extra${i}`;
        if (valuesFor(name).length > 0) defineField(many, name, valuesFor(name)[0]);
      }
      out.push(many);
    }
    return out;
  }
}

/** Collects the schemas that constrain the same value: each part, and those reachable through its combinators and references. */
function flattenSchemas(parts: readonly Part[]): SchemaObject[] {
  const out: SchemaObject[] = [];
  const seen = new Set<unknown>();
  const visit = (schema: unknown, of: Part['of']): void => {
    if (!isSchemaObject(schema) || seen.has(schema) || seen.size > 200) return;
    seen.add(schema);
    out.push(schema);
    for (const keyword of ['allOf', 'anyOf', 'oneOf'])
      if (Array.isArray(schema[keyword])) for (const each of schema[keyword]) visit(each, of);
    for (const keyword of ['not', 'if', 'then', 'else']) visit(schema[keyword], of);
    for (const each of Object.values(schema.dependentSchemas ?? {})) visit(each, of);
    if (typeof schema.$ref === 'string') visit(of.defs[schema.$ref.slice('#/$defs/'.length)], of);
  };
  for (const { schema, of } of parts) visit(schema, of);
  return out;
}

/** The hints for a nested value: the subschemas that `pick` selects from each schema that constrains the parent value. */
function childHints(hint: Part, pick: (schema: SchemaObject) => readonly unknown[]): Part[] {
  return flattenSchemas([hint]).flatMap((schema) =>
    pick(schema)
      .filter((each) => isSchemaObject(each))
      .map((each) => ({ schema: each, of: hint.of })),
  );
}

function boundaryNumbers(clause: NumberClause, hintSchemas: readonly SchemaObject[]): number[] {
  const out = new Set<number>();
  const addNeighbours = (at: unknown): void => {
    if (typeof at !== 'number' || !Number.isFinite(at)) return;
    for (const value of [at, at + 1, at - 1, at + 0.5, at - 0.5]) out.add(value);
  };
  for (const schema of hintSchemas) {
    for (const keyword of ['minimum', 'maximum', 'exclusiveMinimum', 'exclusiveMaximum', 'multipleOf'])
      addNeighbours(schema[keyword]);
  }
  addNeighbours(clause.min);
  addNeighbours(clause.max);
  addNeighbours(0);
  for (const value of [2, 3, 7, 100, -100, 0.1, 1e9, -1e9, 1e21, -1e21, Number.MAX_SAFE_INTEGER]) out.add(value);
  const steps = clause.multiples.filter((each) => each > 0);
  const borders = [...out];
  for (const step of steps) {
    for (const value of borders)
      for (const k of [Math.floor(value / step), Math.ceil(value / step)])
        for (const more of [-1, 0, 1]) out.add((k + more) * step);
    for (let k = 1; k <= 8; k++) out.add(k * step);
  }
  return [...out].map((value) => (value === 0 ? 0 : value)); // normalizes -0
}

/**
 * Generates strings for a clause: examples of its formats, strings that match or violate the patterns of the hints, and strings
 * just outside their length bounds.
 */
function boundaryStrings(clause: Extract<Clause, { kind: 'string' }>, hintSchemas: readonly SchemaObject[]): string[] {
  const lengths = new Set<number>();
  const out: string[] = [];
  const formats = clause.origin.flatMap(({ schema }) =>
    isSchemaObject(schema) && typeof schema.format === 'string' ? [schema.format] : [],
  );
  for (const format of formats) if (FORMATS[format] !== undefined) out.push(FORMATS[format]);
  const own = clause.patterns.map(compilePattern).filter((each) => each !== null);
  const lengthConstraint = lengthLanguage(clause.min, clause.max);
  const inner = lengthConstraint === null ? own : [...own, lengthConstraint];
  const shortest = own.length === 0 ? null : stringsIncluded(inner, null);
  if (shortest?.answer === 'no') out.push(shortest.example);
  for (const schema of hintSchemas) {
    if (typeof schema.minLength === 'number') lengths.add(schema.minLength - 1);
    if (typeof schema.maxLength === 'number') lengths.add(schema.maxLength + 1);
    const words = [schema.enum, schema.const].flat().filter((each) => typeof each === 'string');
    const pattern = typeof schema.pattern === 'string' ? schema.pattern : words.length > 0 ? exactStringsPattern(words) : null;
    const language = pattern === null ? null : compilePattern(pattern);
    for (const each of [
      language === null ? null : stringsIncluded(inner, language),
      language === null ? null : stringsIncluded([...inner, language], null),
    ])
      if (each?.answer === 'no') out.push(each.example);
  }
  for (const length of new Set([...lengths, clause.min, clause.max, 1, 2])) {
    if (length < clause.min || length > clause.max || length > STRING_MAX || length < 0) continue;
    if (own.length === 0) {
      out.push('x'.repeat(length), '0'.repeat(length), ' '.repeat(length));
      continue;
    }
    const exact = lengthLanguage(length, length);
    const found = exact === null ? null : stringsIncluded([...own, exact], null);
    if (found?.answer === 'no') out.push(found.example);
  }
  if (own.length === 0) out.push(...Object.values(FORMATS), 'a', 'A', 'no such format', '-1', 'é', '😀');
  return out;
}

function buildObject(names: readonly string[], value: (name: string) => unknown): Record<string, unknown> | null {
  const out: Record<string, unknown> = {};
  for (const name of names) {
    const each = value(name);
    if (each === undefined) return null;
    defineField(out, name, each);
  }
  return out;
}

/** A property may be called `__proto__`: assignment would lose it. */
function defineField(object: Record<string, unknown>, name: string, value: unknown): void {
  Object.defineProperty(object, name, { value, enumerable: true, configurable: true, writable: true });
}

function withField(base: Readonly<Record<string, unknown>>, name: string, value: unknown): Record<string, unknown> {
  const out = { ...base };
  defineField(out, name, value);
  return out;
}
