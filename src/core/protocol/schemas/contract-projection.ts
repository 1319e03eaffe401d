/**
 * *Projects* a message onto the consumer's schema, which means dropping the properties that the
 * schema does not allow. This lets a consumer read messages of a newer minor version of a contract,
 * in which the producer has declared more fields.
 *
 * A message that is already valid is left unchanged. For a union, a branch that accepts the value
 * as it is wins, and otherwise the branch that keeps the most data. Projection never adds, renames
 * or converts anything.
 *
 * A `Bundle` is a schema (`root`) together with the definitions that its references point to
 * (`defs`). A *closed* object is one with `additionalProperties: false`, and *opening* it removes
 * that keyword.
 */
import type { Contract } from './contract.ts';
import { type Checker, validatorLibrary } from './schema.ts';
import {
  bundle,
  type Bundle,
  isSchemaObject,
  type JsonSchema,
  mapSchemas,
  type SchemaObject,
  standalone,
} from './json-schema.ts';

export type Projected<T> =
  | {
      readonly ok: true;
      readonly value: T;
      /** Paths that were dropped, at most `DROPPED_MAX`. */ readonly dropped: readonly string[];
    }
  | { readonly ok: false; readonly findings: readonly string[] };

/** The most dropped paths to report for one message. They are only a sample for auditing. */
const DROPPED_MAX = 16;
/** The maximum nesting depth of a message on the wire. */
const DEPTH_MAX = 64;

const projectors = new WeakMap<object, Projector>();

/**
 * Projects `value` onto the contract's schema and validates the result. The input is never mutated,
 * and is returned as is if nothing must be dropped.
 */
export function projectMessage<T>(contract: Contract<T>, value: unknown): Projected<T> {
  if (contract.check(value)) return { ok: true, value, dropped: [] };
  const { value: kept, dropped } = cachedProjector(contract.schema).project(value);
  return contract.check(kept)
    ? { ok: true, value: kept, dropped }
    : { ok: false, findings: contract.explain(kept) };
}

export function cachedProjector(schema: object): Projector {
  let known = projectors.get(schema);
  if (known === undefined) projectors.set(schema, (known = new Projector(bundle(schema))));
  return known;
}

/**
 * The cached result of projecting a value onto a union at one path. `parts` are the union's
 * branches, `kept` is the projected value, and `dropped` lists the removed paths.
 */
interface Choice {
  readonly parts: readonly JsonSchema[];
  readonly path: string;
  readonly kept: unknown;
  readonly dropped: readonly string[];
}

export class Projector {
  readonly #bundle: Bundle;
  readonly #checks = new Map<JsonSchema, Checker>();
  /**
   * Caches union choices by value during one projection. Without it, nested unions would take
   * exponential time.
   */
  readonly #unionChoices = new Map<unknown, readonly Choice[]>();
  #dropped: string[] = [];

  constructor(schemaBundle: Bundle) {
    this.#bundle = schemaBundle;
  }

  project(value: unknown): { readonly value: unknown; readonly dropped: readonly string[] } {
    this.#dropped = [];
    try {
      return { value: this.#projectValue(this.#bundle.root, value, '', 0), dropped: this.#dropped };
    } finally {
      this.#unionChoices.clear();
    }
  }

  /**
   * Projects `value` onto `schema` recursively. Returns the same object if nothing was dropped from
   * it.
   */
  #projectValue(schema: JsonSchema, value: unknown, path: string, depth: number): unknown {
    if (
      typeof schema === 'boolean' ||
      value === null ||
      typeof value !== 'object' ||
      depth > DEPTH_MAX
    ) {
      return value;
    }
    let out: unknown = value;
    // References are not followed if the schema is malformed, because they could form a cycle and
    // recurse forever.
    if (typeof schema.$ref === 'string' && this.#bundle.malformed === null) {
      const target = this.#bundle.defs[schema.$ref.slice('#/$defs/'.length)];
      if (target !== undefined) out = this.#projectValue(target, out, path, depth);
    }
    if (Array.isArray(schema.allOf)) {
      for (const part of schema.allOf as JsonSchema[]) {
        out = this.#projectValue(part, out, path, depth);
      }
    }
    for (const keyword of ['anyOf', 'oneOf']) {
      if (Array.isArray(schema[keyword])) {
        out = this.#projectUnion(schema[keyword] as JsonSchema[], out, path, depth);
      }
    }
    return Array.isArray(out)
      ? this.#projectArray(schema, out, path, depth)
      : this.#projectObject(schema, out as object, path, depth);
  }

  #projectArray(
    schema: SchemaObject,
    value: readonly unknown[],
    path: string,
    depth: number,
  ): readonly unknown[] {
    const prefix = Array.isArray(schema.prefixItems) ? (schema.prefixItems as JsonSchema[]) : [];
    const rest = (schema.items ?? true) as JsonSchema;
    let changed = false;
    const out = value.map((each, i) => {
      const kept = this.#projectValue(prefix[i] ?? rest, each, `${path}/${i}`, depth + 1);
      changed ||= kept !== each;
      return kept;
    });
    return changed ? out : value;
  }

  #projectObject(schema: SchemaObject, value: object, path: string, depth: number): unknown {
    const properties = isSchemaObject(schema.properties) ? schema.properties : {};
    const patterns = isSchemaObject(schema.patternProperties)
      ? Object.entries(schema.patternProperties)
      : [];
    const rest = (schema.additionalProperties ?? true) as JsonSchema;
    const out: Record<string, unknown> = {};
    let changed = false;
    for (const [name, each] of Object.entries(value)) {
      const propertySchemas = Object.hasOwn(properties, name)
        ? [properties[name] as JsonSchema]
        : [];
      for (const [pattern, part] of patterns) {
        if (new RegExp(pattern, 'u').test(name)) propertySchemas.push(part as JsonSchema);
      }
      if (propertySchemas.length === 0 && rest === false) {
        changed = true;
        if (this.#dropped.length < DROPPED_MAX) this.#dropped.push(`${path}/${name}`);
        continue;
      }
      let kept: unknown = each;
      for (const part of propertySchemas.length === 0 ? [rest] : propertySchemas) {
        kept = this.#projectValue(part, kept, `${path}/${name}`, depth + 1);
      }
      changed ||= kept !== each;
      Object.defineProperty(out, name, {
        value: kept,
        enumerable: true,
        configurable: true,
        writable: true,
      });
    }
    return changed ? out : value;
  }

  /**
   * Projects onto a union. Prefers a branch that accepts the value unchanged, and then the one that
   * keeps the most of it. If none fits, the value is returned unchanged and fails validation later.
   */
  #projectUnion(
    parts: readonly JsonSchema[],
    value: unknown,
    path: string,
    depth: number,
  ): unknown {
    if (parts.some((part) => this.#accepts(part, value))) return value;
    const before = this.#dropped;
    let choice = this.#unionChoices
      .get(value)
      ?.find((each) => each.parts === parts && each.path === path);
    if (choice === undefined) {
      choice = this.#chooseBranch(parts, value, path, depth);
      this.#unionChoices.set(value, [...(this.#unionChoices.get(value) ?? []), choice]);
    }
    this.#dropped = [...before, ...choice.dropped].slice(0, DROPPED_MAX);
    return choice.kept;
  }

  /** Projects the value onto each branch, and picks the valid result with the longest JSON text. */
  #chooseBranch(parts: readonly JsonSchema[], value: unknown, path: string, depth: number): Choice {
    let best: { readonly kept: unknown; readonly dropped: string[]; readonly size: number } | null =
      null;
    for (const part of parts) {
      this.#dropped = [];
      const kept = this.#projectValue(part, value, path, depth);
      const size = JSON.stringify(kept).length;
      if (this.#accepts(part, kept) && (best === null || size > best.size)) {
        best = { kept, dropped: this.#dropped, size };
      }
    }
    return { parts, path, kept: best?.kept ?? value, dropped: best?.dropped ?? [] };
  }

  #accepts(part: JsonSchema, value: unknown): boolean {
    let check = this.#checks.get(part);
    if (check === undefined) {
      this.#checks.set(
        part,
        (check = validatorLibrary().Compile(standalone(part, this.#bundle.defs))),
      );
    }
    return check.Check(value);
  }
}

/**
 * Keywords under which dropping a property can make a valid value invalid, or the other way round.
 */
const DROP_SENSITIVE_KEYWORDS = [
  'oneOf',
  'not',
  'if',
  'contains',
  'dependentRequired',
  'dependentSchemas',
  'minProperties',
  'maxProperties',
  'propertyNames',
  'unevaluatedProperties',
  'unevaluatedItems',
  'uniqueItems',
  'allOf',
];
/** Keywords that describe the properties of an object or the items of an array. */
const STRUCTURE_KEYWORDS = [
  'properties',
  'additionalProperties',
  'patternProperties',
  'required',
  'items',
  'prefixItems',
];

/**
 * Whether the schema is simple enough that a projecting consumer accepts exactly the messages that
 * the opened schema accepts. If so, the compatibility checker (`evolution.ts`) can compare opened
 * schemas. Otherwise it must use the original schema, and accepts fewer changes. Every built-in
 * contract is projectable.
 */
export function isProjectable(schemaBundle: Bundle): boolean {
  const isSimple = (part: JsonSchema): boolean => {
    if (typeof part === 'boolean') return true;
    const hasUnionOrRef = part.anyOf !== undefined || part.$ref !== undefined;
    const hasStructure = STRUCTURE_KEYWORDS.some((keyword) => part[keyword] !== undefined);
    // `uniqueItems` is harmless for an array of scalars, because projection never changes a scalar.
    const scalars =
      part.uniqueItems === true &&
      isSchemaObject(part.items) &&
      isScalar(part.items) &&
      part.prefixItems === undefined;
    if (
      DROP_SENSITIVE_KEYWORDS.some(
        (keyword) => part[keyword] !== undefined && !(keyword === 'uniqueItems' && scalars),
      )
    ) {
      return false;
    }
    // A closed object that requires an undeclared property accepts nothing, but its opened form
    // would accept values.
    const known = isSchemaObject(part.properties) ? part.properties : {};
    if (
      part.additionalProperties === false &&
      (part.required as string[] | undefined)?.some((name) => !Object.hasOwn(known, name))
    ) {
      return false;
    }
    // Projection applies `$ref`, `anyOf` and the schema's own properties one after another, so a
    // schema may use only one of the three.
    if ((hasUnionOrRef && hasStructure) || (part.anyOf !== undefined && part.$ref !== undefined)) {
      return false;
    }
    let fits = true;
    mapSchemas(part, (each) => ((fits &&= isSimple(each)), each));
    return fits;
  };
  // `trouble` lists the features of the schema that the compatibility checker cannot analyze.
  return (
    schemaBundle.trouble.length === 0 &&
    [schemaBundle.root, ...Object.values(schemaBundle.defs)].every(isSimple)
  );
}

const isScalar = (part: SchemaObject): boolean =>
  ['string', 'number', 'integer', 'boolean', 'null'].includes(part.type as string);

/**
 * Removes every `additionalProperties: false`. If `isProjectable` is true, the result describes
 * what a projecting consumer accepts.
 */
export function openClosedObjects(schemaBundle: Bundle): Bundle {
  const open = (part: JsonSchema): JsonSchema => {
    if (typeof part === 'boolean') return part;
    const { additionalProperties, ...rest } = mapSchemas(part, open);
    return additionalProperties === undefined || additionalProperties === false
      ? rest
      : { ...rest, additionalProperties };
  };
  return {
    root: open(schemaBundle.root),
    defs: Object.fromEntries(
      Object.entries(schemaBundle.defs).map(([key, part]) => [key, open(part)]),
    ),
    trouble: schemaBundle.trouble,
    malformed: schemaBundle.malformed,
  };
}
