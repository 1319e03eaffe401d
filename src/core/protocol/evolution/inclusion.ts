/**
 * Tries to prove that every document of one JSON Schema (`inner`) is valid under another (`outer`).
 * The proof is sound but incomplete. If it fails, the result is the first place where no rule
 * applied, which does not disprove inclusion; `samples.ts` searches for counterexamples. Recursive
 * schemas are handled by induction on the depth of the document.
 *
 * The proof uses the normal form of `clauses.ts`:
 * - A `Part` is a subschema together with the document (`of`) that resolves its references. A list
 *   of parts is their conjunction.
 * - `inner` is split into *clauses*. Each is a single value, or one JSON type with its bounds
 *   (`min` and `max`).
 * - A clause's `origin` lists the parts that it came from.
 * - A *goal* is a part of `outer` that a clause must satisfy.
 *
 * Methods that return `NotShown | null` return null if the proof succeeded. Their `path` and
 * `depth` locate the value in the document, and `splits` counts the enclosing case splits.
 * `Undecided` is thrown when a limit is reached. `stringsIncluded(languages, null)` answers `yes`
 * if no string is in all the languages.
 */
import { canonicalJson } from '../../kernel/index.ts';
import { isSchemaObject, type JsonSchema, type SchemaObject } from '../schemas/json-schema.ts';
import {
  type ArrayClause,
  baseSchema,
  type Clause,
  toClauses,
  deref,
  type Effort,
  itemAt,
  declaredNames,
  NO_BUNDLE,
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
  type Language,
  compilePattern,
  lengthLanguage,
  exactStringsPattern,
  stringsIncluded,
} from './pattern.ts';

/** Where a proof failed, and the schema rule that could not be proven. */
export interface NotShown {
  /**
   * The location in the document, such as `/order/lines/0/price`. `*` stands for any item or
   * property.
   */
  readonly path: string;
  readonly rule: string;
}

const DEPTH_MAX = 48; // the deepest document level before the answer is "unsure"
/** How many document levels to descend when proving that a schema accepts nothing. */
const EMPTY_DEPTH_MAX = 6;
const NESTING_MAX = 500; // nested goals; well below the stack limit and well above real schemas
const SPLITS_MAX = 3; // nested case splits to prove one union
const SPLIT_CASES_MAX = 64;
const PATTERNS_MAX = 4; // property name patterns per object, giving up to 16 combinations

export class Inclusion {
  readonly #effort: Effort;
  /**
   * The inclusions being proven, each with the document depth at which its proof began. If the same
   * inclusion comes up again at a greater depth, it is assumed to hold, as the induction
   * hypothesis.
   */
  readonly #inProgress = new Map<string, number>();
  readonly #ids = new Map<object, number>();
  #nesting = 0;

  constructor(effort: Effort) {
    this.#effort = effort;
  }

  /** Proves that `inner` is included in `outer`. Returns null on success. */
  prove(inner: readonly Part[], outer: readonly Part[], path = '', depth = 0): NotShown | null {
    this.#effort.spend();
    const goals = outer.filter(
      (part) => part.schema !== true && !inner.some((each) => this.#isSameSchema(each, part)),
    );
    if (goals.length === 0) return null;
    if (depth > DEPTH_MAX) {
      throw new Undecided(`${path || '/'}: the schema is nested too deeply to compare`);
    }
    const key = `${this.#cacheKey(inner)}<${this.#cacheKey(goals)}`;
    const before = this.#inProgress.get(key);
    if (before !== undefined && before < depth) return null;
    if (before === undefined) this.#inProgress.set(key, depth);
    try {
      for (const clause of toClauses(inner, this.#effort)) {
        if (this.#isEmpty(clause, 0)) continue;
        for (const goal of goals) {
          const failure = this.#proveGoal(clause, goal, path, depth, 0);
          if (failure !== null) return failure;
        }
      }
      return null;
    } finally {
      if (before === undefined) this.#inProgress.delete(key);
    }
  }

  /** Proves that every document of `clause` satisfies `goal`. Returns null on success. */
  #proveGoal(
    clause: Clause,
    goal: Part,
    path: string,
    depth: number,
    splits: number,
  ): NotShown | null {
    this.#effort.spend();
    if (this.#nesting > NESTING_MAX) throw new Undecided(`${path || '/'}: a reference is circular`);
    this.#nesting += 1;
    try {
      return this.#proveKeywords(clause, goal, path, depth, splits);
    } finally {
      this.#nesting -= 1;
    }
  }

  /**
   * Proves each combinator of the goal (`$ref`, `allOf`, `anyOf`, `oneOf`, `not`, `if` and
   * dependencies), and then its other keywords.
   */
  #proveKeywords(
    clause: Clause,
    goal: Part,
    path: string,
    depth: number,
    splits: number,
  ): NotShown | null {
    const { schema, of } = goal;
    if (schema === true || clause.origin.some((each) => this.#isSameSchema(each, goal))) {
      return null;
    }
    if (schema === false) return { path, rule: 'no value is allowed here any more' };
    if (clause.kind === 'value') {
      return satisfies([goal], clause.value)
        ? null
        : { path, rule: `${JSON.stringify(clause.value)?.slice(0, 80)} is not allowed` };
    }
    const part = (each: unknown): Part => ({ schema: each as JsonSchema, of });
    const fitsGoal = (each: Part): NotShown | null =>
      this.#proveGoal(clause, each, path, depth, splits);
    let failure: NotShown | null = null;
    if (schema.$ref !== undefined) failure ??= fitsGoal(deref(goal));
    if (Array.isArray(schema.allOf)) {
      for (const each of schema.allOf) failure ??= fitsGoal(part(each));
    }
    if (Array.isArray(schema.anyOf)) {
      failure ??= this.#proveUnion(clause, schema.anyOf.map(part), path, depth, splits, false);
    }
    if (Array.isArray(schema.oneOf)) {
      failure ??= this.#proveUnion(clause, schema.oneOf.map(part), path, depth, splits, true);
    }
    if (
      schema.not !== undefined &&
      failure === null &&
      !this.#isDisjoint(clause, part(schema.not), depth)
    ) {
      failure = { path, rule: 'not' };
    }
    if (schema.if !== undefined) {
      const condition = part(schema.if);
      const branch = (assumption: Part, then: unknown): NotShown | null =>
        then === undefined
          ? null
          : this.#proveAllClauses([...clause.origin, assumption], part(then), path, depth, splits);
      failure ??= branch(condition, schema.then);
      failure ??= branch(part({ not: schema.if }), schema.else);
    }
    if (clause.kind === 'object') {
      failure ??= this.#proveDependencies(clause, schema, part, path, depth, splits);
    }
    if (failure !== null) return failure;
    const base = baseSchema(schema);
    return base === true
      ? null
      : this.#proveBaseSchema(clause, { schema: base, of }, path, depth, splits);
  }

  #proveAllClauses(
    inner: readonly Part[],
    goal: Part,
    path: string,
    depth: number,
    splits: number,
  ): NotShown | null {
    for (const clause of toClauses(inner, this.#effort)) {
      if (this.#isEmpty(clause, 0)) continue;
      const failure = this.#proveGoal(clause, goal, path, depth, splits);
      if (failure !== null) return failure;
    }
    return null;
  }

  /**
   * Proves that the clause satisfies a union of `parts`. One branch must cover the whole clause,
   * and for `oneOf` all other branches must be disjoint from it. Failing that, a case split is
   * tried.
   */
  #proveUnion(
    clause: Clause,
    parts: readonly Part[],
    path: string,
    depth: number,
    splits: number,
    isOneOf: boolean,
  ): NotShown | null {
    let first: NotShown | null = null;
    for (const part of parts) {
      const failure = this.#proveGoal(clause, part, path, depth, splits);
      if (failure === null) {
        if (
          !isOneOf ||
          parts.every((other) => other === part || this.#isDisjoint(clause, other, depth))
        ) {
          return null;
        }
        first = { path, rule: 'oneOf: two alternatives could both match' };
      } else {
        first ??= failure;
      }
    }
    const goal: Part = {
      schema: { [isOneOf ? 'oneOf' : 'anyOf']: parts.map(({ schema }) => schema) },
      of: parts[0]?.of ?? NO_BUNDLE,
    };
    return this.#proveByCases(clause, goal, parts, path, depth, splits)
      ? null
      : { path, rule: parts.length === 1 ? first!.rule : isOneOf ? 'oneOf' : 'anyOf' };
  }

  #proveDependencies(
    clause: Clause & ObjectClause,
    schema: SchemaObject,
    part: (each: unknown) => Part,
    path: string,
    depth: number,
    splits: number,
  ): NotShown | null {
    const present = (name: string): readonly Part[] => [
      ...clause.origin,
      part({ required: [name] }),
    ];
    for (const [name, names] of Object.entries(schema.dependentRequired ?? {})) {
      const failure = this.#proveAllClauses(
        present(name),
        part({ required: names }),
        path,
        depth,
        splits,
      );
      if (failure !== null) return { path, rule: `dependentRequired ${name}` };
    }
    for (const [name, each] of Object.entries(schema.dependentSchemas ?? {})) {
      const failure = this.#proveAllClauses(present(name), part(each), path, depth, splits);
      if (failure !== null) return { path, rule: `dependentSchemas ${name}` };
    }
    return null;
  }

  /** True if it is proven that no document satisfies both `clause` and `other`. */
  #isDisjoint(clause: Clause, other: Part, depth: number): boolean {
    // They are disjoint if one of the clause's `not` constraints already covers `other`.
    for (const each of clause.origin) {
      if (isSchemaObject(each.schema) && each.schema.not !== undefined) {
        const excluded: Part = { schema: each.schema.not as JsonSchema, of: each.of };
        if (
          this.#isSameSchema(excluded, other) ||
          this.prove([other], [excluded], '', depth) === null
        ) {
          return true;
        }
      }
    }
    return toClauses([...clause.origin, other], this.#effort).every((both) =>
      this.#isEmpty(both, 0),
    );
  }

  // ---- case splits ----

  /**
   * Proves a union when no single branch covers the whole clause. It splits the clause into cases,
   * each of which may fit a different branch, and returns true if all cases of some split fit.
   * - A number is split by range.
   * - A short array is split by length.
   * - An object is split on one property. An optional property is present or absent. A required one
   *   is split by its value or type.
   */
  #proveByCases(
    clause: Clause,
    goal: Part,
    parts: readonly Part[],
    path: string,
    depth: number,
    splits: number,
  ): boolean {
    if (splits >= SPLITS_MAX) return false;
    const allCasesFit = (pieces: readonly SchemaObject[]): boolean =>
      pieces.length > 0 &&
      pieces.every(
        (piece) =>
          this.#proveAllClauses(
            [...clause.origin, { schema: piece, of: NO_BUNDLE }],
            goal,
            path,
            depth,
            splits + 1,
          ) === null,
      );
    if (clause.kind === 'number') return allCasesFit(this.#splitRange(clause, parts));
    if (clause.kind === 'array' && clause.max <= 8) {
      if (clause.max === clause.min) return false;
      return allCasesFit(
        Array.from({ length: clause.max - clause.min + 1 }, (_, i) => ({
          minItems: clause.min + i,
          maxItems: clause.min + i,
        })),
      );
    }
    if (clause.kind !== 'object') return false;
    for (const name of declaredNames(clause)) {
      const own = propertyConstraints(clause, name, new Set());
      if (!clause.required.has(name)) {
        if (own.some((each) => each.schema === false)) continue;
        if (allCasesFit([{ required: [name] }, { properties: { [name]: false } }])) return true;
        continue;
      }
      const alternatives = toClauses(own, this.#effort);
      const kinds = new Set(
        alternatives.map((alternative) =>
          alternative.kind === 'value' ? jsonType(alternative.value) : alternative.kind,
        ),
      );
      if (
        alternatives.length > 1 &&
        alternatives.length <= SPLIT_CASES_MAX &&
        alternatives.every((alternative) => alternative.kind === 'value')
      ) {
        if (
          allCasesFit(
            alternatives.map((alternative) => ({
              properties: { [name]: { const: alternative.value } },
            })),
          )
        ) {
          return true;
        }
      } else if (
        kinds.size > 1 &&
        allCasesFit([...kinds].map((type) => ({ properties: { [name]: { type } } })))
      ) {
        return true;
      }
    }
    return false;
  }

  /**
   * Splits a small integer range into its values. Any other range is cut in two at the first bound
   * of `parts` that lies inside it.
   */
  #splitRange(clause: NumberClause, parts: readonly Part[]): SchemaObject[] {
    if (clause.integer && clause.max - clause.min < SPLIT_CASES_MAX) {
      return Array.from({ length: clause.max - clause.min + 1 }, (_, i) => ({
        const: clause.min + i,
      }));
    }
    // Maps each bound to whether the cut lies just below it, so that the bound itself belongs to
    // the upper half.
    const boundaries = new Map<number, boolean>();
    for (const part of parts) {
      for (const each of toClauses([part], this.#effort)) {
        if (each.kind !== 'number') continue;
        if (Number.isFinite(each.max)) boundaries.set(each.max, each.maxOpen);
        if (Number.isFinite(each.min)) boundaries.set(each.min, !each.minOpen);
      }
    }
    for (const [at, cutsBelow] of boundaries) {
      if (at <= clause.min || at >= clause.max) continue;
      return cutsBelow
        ? [{ exclusiveMaximum: at }, { minimum: at }]
        : [{ maximum: at }, { exclusiveMinimum: at }];
    }
    return [];
  }

  // ---- schemas without combinators ----

  /**
   * Proves a goal that has no combinators: first its type, then `const` or `enum`, and then the
   * keywords of the clause's type.
   */
  #proveBaseSchema(
    clause: Exclude<Clause, { kind: 'value' }>,
    goal: Part,
    path: string,
    depth: number,
    splits: number,
  ): NotShown | null {
    const schema = goal.schema as SchemaObject;
    const failWith = (rule: string): NotShown => ({ path, rule });
    if (schema.type !== undefined) {
      const types = [schema.type].flat() as string[];
      const fits =
        types.includes(clause.kind) ||
        (clause.kind === 'number' && types.includes('integer') && clause.integer);
      if (!fits) return failWith(`type: ${clause.kind} is not ${types.join(' or ')}`);
    }
    // These depend on all sibling keywords, and the validator also applies them to other types, so
    // no proof is attempted.
    for (const keyword of ['unevaluatedProperties', 'unevaluatedItems']) {
      if (schema[keyword] !== undefined) return failWith(keyword);
    }
    const allowedValues = Object.hasOwn(schema, 'const')
      ? [schema.const]
      : Array.isArray(schema.enum)
        ? schema.enum
        : null;
    if (allowedValues !== null) {
      const parts = allowedValues.map((value) => ({ schema: { const: value }, of: NO_BUNDLE }));
      const { const: _const, enum: _enum, ...rest } = schema;
      if (
        allowedValues.length === 0 ||
        splits >= SPLITS_MAX ||
        !this.#isWithinEnum(clause, parts)
      ) {
        return failWith('enum');
      }
      return Object.keys(rest).length === 0
        ? null
        : this.#proveGoal(clause, { schema: rest, of: goal.of }, path, depth, splits);
    }
    switch (clause.kind) {
      case 'number':
        return this.#proveNumber(clause, schema, failWith);
      case 'string':
        return this.#proveString(clause, schema, failWith);
      case 'array':
        return this.#proveArray(clause, goal, path, depth);
      case 'object':
        return this.#proveObject(clause, goal, path, depth);
    }
  }

  /**
   * Whether the clause allows only finitely many values, all of which satisfy one of the `const`
   * schemas in `parts`.
   */
  #isWithinEnum(clause: Clause, parts: readonly Part[]): boolean {
    const pieces = clause.kind === 'number' && clause.integer ? this.#splitRange(clause, []) : [];
    if (clause.kind === 'array' && clause.max === 0) pieces.push({ const: [] });
    if (clause.kind === 'string') {
      const words = parts
        .map(({ schema }) => (schema as SchemaObject).const)
        .filter((each) => typeof each === 'string');
      const pattern = exactStringsPattern(words);
      return (
        words.length > 0 &&
        this.#proveString(clause, { pattern }, (rule) => ({ path: '', rule })) === null
      );
    }
    return (
      pieces.length > 0 &&
      pieces.every(
        ({ const: value }) =>
          !satisfies(clause.origin, value) || parts.some((part) => satisfies([part], value)),
      )
    );
  }

  #proveNumber(
    clause: NumberClause,
    schema: SchemaObject,
    failWith: (rule: string) => NotShown,
  ): NotShown | null {
    const { minimum, exclusiveMinimum, maximum, exclusiveMaximum, multipleOf } = schema;
    if (typeof minimum === 'number' && clause.min < minimum) return failWith(`minimum ${minimum}`);
    if (typeof maximum === 'number' && clause.max > maximum) return failWith(`maximum ${maximum}`);
    if (
      typeof exclusiveMinimum === 'number' &&
      (clause.min < exclusiveMinimum || (clause.min === exclusiveMinimum && !clause.minOpen))
    ) {
      return failWith(`exclusiveMinimum ${exclusiveMinimum}`);
    }
    if (
      typeof exclusiveMaximum === 'number' &&
      (clause.max > exclusiveMaximum || (clause.max === exclusiveMaximum && !clause.maxOpen))
    ) {
      return failWith(`exclusiveMaximum ${exclusiveMaximum}`);
    }
    if (typeof multipleOf !== 'number') return null;
    // The validator tests fractional multiples with rounding, so divisibility is trusted only for
    // integers. A fractional `multipleOf` must be identical.
    const divides = clause.multiples.some(
      (each) =>
        each === multipleOf ||
        (Number.isSafeInteger(each) && Number.isSafeInteger(multipleOf) && each % multipleOf === 0),
    );
    return divides || (multipleOf === 1 && clause.integer)
      ? null
      : failWith(`multipleOf ${multipleOf}`);
  }

  #proveString(
    clause: Extract<Clause, { kind: 'string' }>,
    schema: SchemaObject,
    failWith: (rule: string) => NotShown,
  ): NotShown | null {
    const { minLength, maxLength, pattern, format } = schema;
    // Patterns and length bounds become regular languages, whose inclusion can be decided.
    const own = clause.patterns.map(compilePattern);
    const languages = own.filter((each) => each !== null);
    const lengthConstraint = lengthLanguage(clause.min, clause.max);
    const inner = [
      ...languages,
      ...(lengthConstraint === null || (clause.min === 0 && clause.max === Infinity)
        ? []
        : [lengthConstraint]),
    ];
    const implied = (outer: Language | null): boolean =>
      outer !== null && stringsIncluded(inner, outer).answer === 'yes';
    if (
      typeof minLength === 'number' &&
      clause.min < minLength &&
      !implied(lengthLanguage(Math.ceil(minLength), Infinity))
    ) {
      return failWith(`minLength ${minLength}`);
    }
    if (
      typeof maxLength === 'number' &&
      clause.max > maxLength &&
      !implied(lengthLanguage(0, Math.floor(maxLength)))
    ) {
      return failWith(`maxLength ${maxLength}`);
    }
    if (
      typeof pattern === 'string' &&
      !clause.patterns.includes(pattern) &&
      !implied(compilePattern(pattern))
    ) {
      return failWith(`pattern ${pattern}`);
    }
    if (
      typeof format === 'string' &&
      !clause.origin.some(({ schema: each }) => isSchemaObject(each) && each.format === format)
    ) {
      return failWith(`format ${format}`);
    }
    return null;
  }

  #proveArray(
    clause: Clause & ArrayClause,
    goal: Part,
    path: string,
    depth: number,
  ): NotShown | null {
    const schema = goal.schema as SchemaObject;
    const { minItems, maxItems, uniqueItems, prefixItems = [], items = true } = schema;
    if (typeof minItems === 'number' && clause.min < minItems) {
      return { path, rule: `minItems ${minItems}` };
    }
    if (typeof maxItems === 'number' && clause.max > maxItems) {
      return { path, rule: `maxItems ${maxItems}` };
    }
    if (uniqueItems === true && !clause.unique && clause.max > 1) {
      return { path, rule: 'uniqueItems' };
    }
    if (
      schema.contains !== undefined &&
      !clause.origin.some((part) => containsAsMany(part.schema, schema))
    ) {
      return this.#matchesVerbatim(clause, goal, path, 'contains');
    }
    const prefix = prefixItems as readonly JsonSchema[];
    const length = Math.max(prefix.length, prefixLength(clause));
    // The last index, `length`, stands for all items after the prefix.
    for (let i = 0; i <= length && i < clause.max; i++) {
      const outer: Part = { schema: prefix[i] ?? (items as JsonSchema), of: goal.of };
      const inner = itemAt(clause, i);
      // If no item is possible at this index, the array ends before it and later indexes do not
      // matter.
      if (this.#isEmptyPart(inner, 0)) return null;
      const failure = this.prove(inner, [outer], `${path}/${i < length ? i : '*'}`, depth + 1);
      if (failure !== null) return failure;
    }
    return null;
  }

  #proveObject(
    clause: Clause & ObjectClause,
    goal: Part,
    path: string,
    depth: number,
  ): NotShown | null {
    const schema = goal.schema as SchemaObject;
    const { required = [], minProperties, maxProperties } = schema;
    for (const name of required as string[]) {
      if (!clause.required.has(name)) return { path, rule: `required ${name}` };
    }
    if (typeof minProperties === 'number' && clause.min < minProperties) {
      return { path, rule: `minProperties ${minProperties}` };
    }
    if (typeof maxProperties === 'number' && clause.max > maxProperties) {
      return { path, rule: `maxProperties ${maxProperties}` };
    }
    if (schema.propertyNames !== undefined) {
      return this.#matchesVerbatim(clause, goal, path, 'propertyNames');
    }
    const outer: ObjectClause = {
      kind: 'object',
      min: 0,
      max: Infinity,
      required: new Set(),
      layers: [goal],
    };
    const names = new Set([...declaredNames(clause), ...declaredNames(outer)]);
    const proveProperty = (
      inner: readonly Part[],
      to: readonly Part[],
      name: string,
    ): NotShown | null =>
      to.length === 0 || this.#isEmptyPart(inner, 0)
        ? null
        : this.prove(inner, to, `${path}/${name}`, depth + 1);
    for (const name of names) {
      const failure = proveProperty(
        propertyConstraints(clause, name, new Set()),
        propertyConstraints(outer, name, new Set()),
        name,
      );
      if (failure !== null) return failure;
    }
    // The constraints on an undeclared property depend only on which name patterns it matches, so
    // check every subset of the patterns.
    const patterns = [...new Set([...propertyPatterns(clause), ...propertyPatterns(outer)])];
    if (patterns.length > PATTERNS_MAX) {
      throw new Undecided(`${path || '/'}: more than ${PATTERNS_MAX} property name patterns`);
    }
    for (let bits = 0; bits < 1 << patterns.length; bits++) {
      const matched = new Set(patterns.filter((_, i) => (bits & (1 << i)) !== 0));
      if (!this.#isPossibleName(matched, patterns)) continue;
      const failure = proveProperty(
        propertyConstraints(clause, null, matched),
        propertyConstraints(outer, null, matched),
        [...matched][0] ?? '*',
      );
      if (failure !== null) return failure;
    }
    return null;
  }

  /**
   * Whether a property name could match all the patterns in `matched` and none of the others. A
   * wrong `true` is harmless, because the caller then only proves an unnecessary case.
   */
  #isPossibleName(matched: ReadonlySet<string>, patterns: readonly string[]): boolean {
    const inner = [...matched].map(compilePattern);
    if (inner.length === 0 || inner.includes(null)) return true;
    const unmatched = patterns.filter((each) => !matched.has(each));
    // The combination is impossible if every such name also matches a pattern outside `matched`.
    for (const each of unmatched) {
      const language = compilePattern(each);
      if (language !== null && stringsIncluded(inner as Language[], language).answer === 'yes') {
        return false;
      }
    }
    return stringsIncluded(inner as Language[], null).answer !== 'yes';
  }

  /**
   * For a keyword without a proof rule: succeeds only if one of the clause's parts is identical to
   * the goal.
   */
  #matchesVerbatim(clause: Clause, goal: Part, path: string, keyword: string): NotShown | null {
    return clause.origin.some((each) => this.#isSameSchema(each, goal))
      ? null
      : { path, rule: keyword };
  }

  // ---- emptiness ----

  /** True only if it is proven that no document satisfies the clause. */
  #isEmpty(clause: Clause, depth: number): boolean {
    this.#effort.spend();
    if (clause.kind === 'value') return false;
    if (clause.kind === 'object') {
      for (const name of clause.required) {
        if (this.#isEmptyPart(propertyConstraints(clause, name, new Set()), depth + 1)) return true;
      }
    }
    if (clause.kind === 'array') {
      for (let i = 0; i < Math.min(clause.min, 8); i++) {
        if (this.#isEmptyPart(itemAt(clause, i), depth + 1)) return true;
      }
    }
    if (clause.kind === 'string' && clause.patterns.length > 0) {
      const languages = clause.patterns.map(compilePattern).filter((each) => each !== null);
      const lengthConstraint = lengthLanguage(clause.min, clause.max);
      const all = [
        ...languages,
        ...(lengthConstraint === null || (clause.min === 0 && clause.max === Infinity)
          ? []
          : [lengthConstraint]),
      ];
      if (all.length > 1 && stringsIncluded(all, null).answer === 'yes') return true;
    }
    // The clause is also empty if one of its `not` constraints covers all the rest of it.
    if (depth > 1) return false;
    return clause.origin.some(({ schema, of }) => {
      if (!isSchemaObject(schema) || schema.not === undefined) return false;
      if (schema.not === true) return true;
      const rest = clause.origin.filter((each) => each.schema !== schema);
      return this.#isCoveredBy(clause, rest, { schema: schema.not as JsonSchema, of });
    });
  }

  /**
   * Whether every value of the clause's type that satisfies `rest` also satisfies `excluded`. The
   * proof starts at `SPLITS_MAX`, so that it makes no case splits.
   */
  #isCoveredBy(clause: Clause, rest: readonly Part[], excluded: Part): boolean {
    const plain = toClauses(rest, this.#effort).filter((each) => each.kind === clause.kind);
    return plain.every((each) => this.#proveGoal(each, excluded, '', 0, SPLITS_MAX) === null);
  }

  #isEmptyPart(parts: readonly Part[], depth: number): boolean {
    if (parts.some(({ schema }) => schema === false)) return true;
    if (parts.length === 0 || depth > EMPTY_DEPTH_MAX) return false;
    return toClauses(parts, this.#effort).every((clause) => this.#isEmpty(clause, depth));
  }

  // ---- schema identity ----

  #isSameSchema(a: Part, b: Part): boolean {
    if (a.schema === b.schema && a.of === b.of) return true;
    if (typeof a.schema === 'boolean' || typeof b.schema === 'boolean') {
      return a.schema === b.schema;
    }
    const text = canonicalSchemaText(a);
    return text !== null && text === canonicalSchemaText(b);
  }

  #cacheKey(parts: readonly Part[]): string {
    return parts
      .map(({ schema, of }) =>
        typeof schema === 'boolean' ? String(schema) : `${this.#id(schema)}@${this.#id(of)}`,
      )
      .toSorted()
      .join('&');
  }

  #id(object: object): number {
    let id = this.#ids.get(object);
    if (id === undefined) this.#ids.set(object, (id = this.#ids.size));
    return id;
  }
}

/**
 * The cache of `canonicalSchemaText`. An empty string means that the schema has no canonical text.
 */
const texts = new WeakMap<object, string>();
const TEXT_MAX = 20_000;

/**
 * A text by which two schemas can be compared for equality, with references inlined and
 * descriptions left out. Null if the schema is recursive or too large.
 */
function canonicalSchemaText({ schema, of }: Part): string | null {
  if (typeof schema === 'boolean') return String(schema);
  const known = texts.get(schema);
  if (known !== undefined) return known === '' ? null : known;
  let size = 0;
  const expand = (value: unknown, depth: number): unknown => {
    size += 1;
    if (depth > 40 || size > 2000) throw new Undecided('recursive');
    if (Array.isArray(value)) return value.map((each) => expand(each, depth + 1));
    // A prefix marks numbers (`n`), strings (`s`) and literal JSON (`j`), so that they cannot be
    // confused.
    if (typeof value === 'number') return `n${value}`;
    if (typeof value === 'string') return `s${value}`;
    if (!isSchemaObject(value)) return value;
    const out: Record<string, unknown> = {};
    for (const [key, each] of Object.entries(value)) {
      if (typeof each === 'string' && ['title', 'description', '$comment'].includes(key)) continue;
      if (key === 'const' || key === 'enum') {
        const data = JSON.stringify(each) ?? '';
        if (data.includes('"$ref"')) throw new Undecided('data that looks like a reference');
        out[key] = `j${data}`;
        continue;
      }
      const target =
        key === '$ref' && typeof each === 'string'
          ? of.defs[each.slice('#/$defs/'.length)]
          : undefined;
      out[key] = expand(target ?? each, depth + 1);
    }
    return out;
  };
  let text = '';
  try {
    text = canonicalJson(expand(schema, 0));
  } catch {
    // The schema is too deep or large for a text, so it is compared by object identity only.
  }
  if (text.length > TEXT_MAX) text = '';
  texts.set(schema, text);
  return text === '' ? null : text;
}

function jsonType(value: unknown): string {
  return value === null ? 'null' : Array.isArray(value) ? 'array' : typeof value;
}

/**
 * Whether the `contains` constraint of `known` implies that of `wanted`: the same item schema, with
 * counts that are at least as strict.
 */
function containsAsMany(known: JsonSchema, wanted: SchemaObject): boolean {
  if (!isSchemaObject(known) || known.contains === undefined) return false;
  const same = JSON.stringify(known.contains);
  // The same reference may resolve differently in the two bundles.
  if (same !== JSON.stringify(wanted.contains) || same.includes('"$ref"')) return false;
  const count = (schema: SchemaObject, keyword: string, none: number): number =>
    typeof schema[keyword] === 'number' ? schema[keyword] : none;
  return (
    count(known, 'minContains', 1) >= count(wanted, 'minContains', 1) &&
    count(known, 'maxContains', Infinity) <= count(wanted, 'maxContains', Infinity)
  );
}
