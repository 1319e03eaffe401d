/**
 * The store of Cedar entities, with their attributes, tags and transitive ancestors, and strict
 * readers for Cedar's JSON form of values and entities. Floats, nulls, cycles and conflicting
 * duplicates are rejected, and so is any use of Cedar's reserved keys other than a valid `__entity`
 * or `__extn`.
 */
import { EXTENSION_FUNCTIONS } from './extensions.ts';
import {
  decimalOfNumber,
  EntityRef,
  EvaluationError,
  fail,
  fitsLong,
  canonicalValueKey,
  long,
  type RecordValue,
  SetValue,
  type Value,
} from './values.ts';

const DEPTH_MAX = 64; // nesting of values; Cedar's own JSON reader stops at 128
const ENTITIES_MAX = 100_000; // three for each agent of a fleet of 30,000

export interface EntityData {
  readonly attributes: RecordValue;
  readonly tags: RecordValue;
  /** The keys of all ancestors, excluding the entity itself. */
  readonly ancestors: ReadonlySet<string>;
}

export interface EntityInput {
  readonly ref: EntityRef;
  readonly attributes: RecordValue;
  readonly tags: RecordValue;
  readonly parents: readonly EntityRef[];
}

const EMPTY_RECORD: RecordValue = new Map();
const NO_ANCESTORS: ReadonlySet<string> = new Set();

/** The entities of one request or of a whole policy set. Lookups fall back to `base`. */
export class EntityStore {
  readonly #entities = new Map<string, EntityData>();
  readonly #base: EntityStore | null;
  readonly #inputs: readonly EntityInput[];

  /**
   * Throws `EvaluationError` for conflicting duplicates and cycles. `typed` converts each entity's
   * values to the types that the schema declares, before they are stored.
   */
  constructor(
    entities: readonly EntityInput[] = [],
    base: EntityStore | null = null,
    typed?: (entity: EntityInput) => EntityInput,
  ) {
    if (entities.length > ENTITIES_MAX) {
      fail(
        `${entities.length} entities, at most ${ENTITIES_MAX}: pass only those that the request needs`,
      );
    }
    this.#base = base;
    this.#inputs = entities;
    const inputs = new Map<string, EntityInput>();
    for (const each of entities) {
      const before = inputs.get(each.ref.key);
      if (before !== undefined && !sameEntity(before, each)) {
        fail(`${each.ref.type}::"${each.ref.id}" is defined twice`);
      }
      inputs.set(each.ref.key, each);
    }
    // Compute each entity's ancestors by a depth-first walk of its parents. The ancestors of a
    // parent that is not in this store come from `base`.
    for (const [key, input] of inputs) {
      const { attributes, tags, parents } = typed?.(input) ?? input;
      const ancestors = new Set<string>();
      const unvisited = parents.map((each) => each.key);
      for (let next = unvisited.pop(); next !== undefined; next = unvisited.pop()) {
        if (next === key) fail(`${key.replace('\0', '::')} is its own ancestor`);
        if (ancestors.has(next)) continue;
        ancestors.add(next);
        const parent = inputs.get(next);
        if (parent === undefined) {
          for (const each of base?.get(next)?.ancestors ?? NO_ANCESTORS) ancestors.add(each);
        } else {
          unvisited.push(...parent.parents.map((each) => each.key));
        }
      }
      this.#entities.set(key, {
        attributes,
        tags,
        ancestors: ancestors.size === 0 ? NO_ANCESTORS : ancestors,
      });
    }
  }

  /** The entities that this store was built from, without those of `base`. */
  list(): readonly EntityInput[] {
    return this.#inputs;
  }

  get(key: string): EntityData | undefined {
    return this.#entities.get(key) ?? this.#base?.get(key);
  }
}

function sameEntity(a: EntityInput, b: EntityInput): boolean {
  const parents = (each: EntityInput): string => canonicalValueKey(new SetValue(each.parents));
  return (
    canonicalValueKey(a.attributes) === canonicalValueKey(b.attributes) &&
    canonicalValueKey(a.tags) === canonicalValueKey(b.tags) &&
    parents(a) === parents(b)
  );
}

export type Read<T> =
  | { readonly ok: true; readonly value: T }
  | { readonly ok: false; readonly problem: string };

/** Runs `read`, and returns an `EvaluationError` as a result instead of throwing it. */
function attempt<T>(read: () => T): Read<T> {
  try {
    return { ok: true, value: read() };
  } catch (error) {
    if (error instanceof EvaluationError) return { ok: false, problem: error.message };
    throw error;
  }
}

/** Reads a value in Cedar's JSON form. Integers beyond 2^53 must be bigints. */
export function readValue(json: unknown): Read<Value> {
  return attempt(() => parseValue(json, 0));
}

/**
 * Reads a record, such as a request's context or an entity's attributes. Nulls are rejected,
 * because Cedar has none.
 */
export function readRecord(json: unknown): Read<RecordValue> {
  return attempt(() => parseRecord(json, 0));
}

/**
 * Reads a user's JSON leniently: nulls are dropped, and a number that is not a safe integer becomes
 * a decimal.
 */
export function readPayload(json: unknown): Read<RecordValue> {
  return attempt(() => parseRecord(json, 0, true));
}

/** Reads `{type, id}`, which may be wrapped in `__entity`. */
export function readEntityRef(json: unknown): Read<EntityRef> {
  return attempt(() => parseEntityRef(json));
}

/** Cedar's JSON form of a list of entities. */
export function readEntities(json: unknown): Read<readonly EntityInput[]> {
  return attempt(() => {
    if (!Array.isArray(json)) return fail('entities must be a list');
    return json.map((each: unknown) => {
      const { uid, attrs, tags, parents } = expectObject(each);
      if (!Array.isArray(parents ?? [])) return fail('the parents of an entity must be a list');
      return {
        ref: parseEntityRef(uid),
        attributes: attrs === undefined ? EMPTY_RECORD : parseRecord(attrs, 0),
        tags: tags === undefined ? EMPTY_RECORD : parseRecord(tags, 0),
        parents: ((parents ?? []) as unknown[]).map(parseEntityRef),
      };
    });
  });
}

function expectObject(json: unknown): Readonly<Record<string, unknown>> {
  if (typeof json !== 'object' || json === null || Array.isArray(json)) {
    return fail('expected an object');
  }
  return json as Readonly<Record<string, unknown>>;
}

const TYPE = /^[A-Za-z_][A-Za-z0-9_]*(::[A-Za-z_][A-Za-z0-9_]*)*$/;

function parseEntityRef(json: unknown): EntityRef {
  const outer = expectObject(json);
  const { type, id } = Object.hasOwn(outer, '__entity') ? expectObject(outer['__entity']) : outer;
  if (typeof type !== 'string' || typeof id !== 'string' || !TYPE.test(type)) {
    return fail('an entity needs a type and an id');
  }
  return new EntityRef(type, id);
}

function parseRecord(json: unknown, depth: number, isPayload = false): RecordValue {
  const object = expectObject(json);
  const prototype: unknown = Object.getPrototypeOf(object);
  if (prototype !== Object.prototype && prototype !== null) fail('a record must be a plain object');
  const record = new Map<string, Value>();
  for (const [name, each] of Object.entries(object)) {
    if (isPayload && (each === null || each === undefined)) continue;
    record.set(name, parseValue(each, depth + 1, isPayload));
  }
  return record;
}

function parseValue(json: unknown, depth: number, isPayload = false): Value {
  if (depth > DEPTH_MAX) fail(`values are nested deeper than ${DEPTH_MAX}`);
  switch (typeof json) {
    case 'boolean':
    case 'string':
      return json;
    case 'number':
      // The comparison with 0 turns -0 into 0.
      if (Number.isSafeInteger(json)) return json === 0 ? 0 : json;
      if (isPayload && Number.isFinite(json)) return decimalOfNumber(json);
      return fail(`${json} is not a 53-bit integer: write a decimal, or pass a bigint`);
    case 'bigint':
      return fitsLong(json) ? long(json, 'a value') : fail(`${json} is not a 64-bit integer`);
    default:
  }
  if (Array.isArray(json)) {
    const members = isPayload ? json.filter((each) => each !== null) : json;
    return new SetValue(members.map((each: unknown) => parseValue(each, depth + 1, isPayload)));
  }
  if (json === null || typeof json !== 'object') {
    return fail('a value must be a boolean, an integer, a string, a list or an object');
  }
  if (Object.hasOwn(json, '__entity')) return parseEntityRef(json);
  if (Object.hasOwn(json, '__extn')) {
    return parseExtension((json as { __extn: unknown }).__extn, depth);
  }
  if (Object.hasOwn(json, '__expr')) return fail('__expr is no longer a value in Cedar');
  return parseRecord(json, depth, isPayload);
}

function parseExtension(json: unknown, depth: number): Value {
  const { fn, arg, args } = expectObject(json);
  const called = typeof fn === 'string' ? EXTENSION_FUNCTIONS.get(fn) : undefined;
  const given: readonly unknown[] = Array.isArray(args) ? args : [arg];
  if (called === undefined || given.length !== called.arity) {
    return fail(`__extn names no extension function: ${String(fn)}`);
  }
  const [a, b] = given.map((each) => parseValue(each, depth + 1));
  return called.call(a!, b ?? false);
}
