/**
 * Contracts: what may be said on the bus. One definition gives the static type, the JSON Schema 2020-12 document,
 * the compiled checker, the topic and the hash by which two hosts find out whether they mean the same thing.
 */
import type { Static, TSchema } from 'typebox';
import { assert, canonicalJson, is, type Millis, type OptionRule, sha256Hex } from '../kernel/index.ts';
import type { StandardSchema } from './standard-schema.ts';
import { type Validator, validatorOf } from './validator.ts';

export type ContractKind = 'intent' | 'event' | 'state' | 'audit' | 'dlq';

/** The delivery options of a contract. All of them are part of its hash. */
export interface ContractTerms {
  /** Raise it for each compatible change within one version. Default: 0. */
  readonly minor: number;
  /** `durable` (default): kept in the sender's outbox until acknowledged. `ephemeral`: delivered while the sender runs. */
  readonly durability: 'ephemeral' | 'durable';
  /** How much the journal keeps of these messages for replay. Default: `full`. */
  readonly journal: 'full' | 'window' | 'none';
  /** `each`: every message carries its author's signature. Otherwise only its frame is authenticated. Default: `frame`. */
  readonly signing: 'each' | 'frame' | 'session';
  /** `gated`: rejected unless it carries an approval from the active policy. Default: `open`. */
  readonly risk: 'open' | 'gated';
  /** The payload field by which messages are kept in order. Default: null. */
  readonly orderingKey: string | null;
  /** The payload field that identifies duplicates if the sender gives no idempotency key. Default: `id`, the message id. */
  readonly idempotency: string;
  /** The shortest allowed time to live, in ms. Default: 1. */
  readonly ttlMin: Millis;
  /** The longest allowed time to live, in ms. Default: 24 hours. */
  readonly ttlMax: Millis;
  /** Target median handling latency, in ms. Default: 1. */
  readonly p50: Millis;
  /** Target 95th-percentile handling latency, in ms. Default: 10. */
  readonly p95: Millis;
}

/** The options of `defineContract`. */
export interface ContractOptions<R = TSchema | StandardSchema> extends Partial<ContractTerms> {
  /** The schema of the value that an agent which `offers` this contract returns. Default: any JSON. */
  readonly result?: R;
}

/**
 * A message type: its name, schema and delivery options. Create one with `defineContract`. `T` is the type of its data, `R` that of
 * its result, and `I` that of its data before defaults are applied.
 */
export interface Contract<T = unknown, R = unknown, I = never> extends ContractTerms, Validator<T, I> {
  /** `domain.kind.name.vN`. */
  readonly type: string;
  readonly domain: string;
  readonly kind: ContractKind;
  readonly name: string;
  readonly version: number;
  /** SHA-256 of the schema and options, without annotations such as `description`, as 64 hexadecimal digits. */
  readonly hash: string;
  /** Validates the result, or null if the contract declares none. */
  readonly result: Validator<R> | null;
}

/** The type of a contract's data. */
export type DataOf<C> = C extends Contract<infer T> ? T : never;
/** The type of a contract's result. */
export type ResultOf<C> = C extends Contract<unknown, infer R> ? R : never;

type OutputOf<S> = S extends StandardSchema<unknown, infer O> ? O : S extends TSchema ? Static<S> : unknown;
type InputOf<S> = S extends StandardSchema<infer I, unknown> ? I : never;

const DEFAULTS: ContractTerms = {
  minor: 0,
  durability: 'durable',
  journal: 'full',
  signing: 'frame',
  risk: 'open',
  orderingKey: null,
  idempotency: 'id',
  ttlMin: 1,
  ttlMax: 24 * 60 * 60 * 1000,
  p50: 1,
  p95: 10,
};

const NAME = /^([a-z][a-z0-9-]*)\.(intent|event|state|audit|dlq)\.([a-z][a-z0-9-]*)\.v([1-9][0-9]*)$/;

/**
 * Defines a message type. Call it once, when the module loads.
 *
 * @param type - `domain.kind.name.vN`, where kind is `intent`, `event`, `state`, `audit` or `dlq`.
 * @param schema - The JSON Schema of the payload, usually built with `Type`.
 * @param options - Delivery options. By default messages are durable and live for up to 24 hours.
 * @throws `InvariantError` if the name, the schema or an option is invalid.
 * @example
 * ```ts
 * const Order = Type.Object({ order_id: Type.String() }, { additionalProperties: false });
 * const Ship = defineContract('shop.intent.ship.v1', Order, { idempotency: 'order_id' });
 * ```
 */
export function defineContract<S extends TSchema | StandardSchema, R extends TSchema | StandardSchema | undefined = undefined>(
  type: string,
  schema: S,
  options: ContractOptions<R> = {},
): Contract<OutputOf<S>, OutputOf<R>, InputOf<S>> {
  const { result: resultSchema, ...terms } = options;
  const match = NAME.exec(type);
  assert(
    match,
    `invalid contract name "${type}": expected domain.kind.name.vN, where kind is intent, event, state, audit or dlq`,
  );
  const [, domain, kind, name, version] = match;
  const full = { ...DEFAULTS, ...terms };
  assert(
    full.ttlMin >= 1 && full.ttlMin <= full.ttlMax,
    `${type}: ttlMin (${full.ttlMin} ms) must be between 1 and ttlMax (${full.ttlMax} ms)`,
  );
  for (const field of [full.orderingKey, full.idempotency]) {
    const known = field === null || field === 'id' || Object.hasOwn((schema as { properties?: object }).properties ?? {}, field);
    assert(known, `${type}: ${field} is not a field of its schema, so it cannot be the ordering or idempotency key`);
  }
  assert(Number.isSafeInteger(full.minor) && full.minor >= 0, `${type}: minor must be a non-negative integer, got ${full.minor}`);
  const data = validatorOf<OutputOf<S>, InputOf<S>>(type, schema);
  const result = resultSchema === undefined ? null : validatorOf<OutputOf<R>>(`the result of ${type}`, resultSchema);
  const named = { type, domain: domain!, kind: kind as ContractKind, name: name!, version: Number(version), result };
  return Object.freeze(Object.assign(new Meaning(type, data.schema, full), data, full, named));
}

/** By shape, because a fleet's file may have loaded another copy of this package. */
export function isContract(value: unknown): value is Contract {
  const { type, check, explain } = (value ?? {}) as Partial<Contract>;
  return typeof type === 'string' && NAME.test(type) && typeof check === 'function' && typeof explain === 'function';
}

/** The rule for an option or argument that is a contract. */
export const aContract: OptionRule = is.rule('a contract from defineContract()', isContract);

/** What is worked out when it is first asked for. Not in a literal: with a getter of its own an object is a table of names to an engine,
 *  and every message looks into its contract. */
class Meaning {
  readonly #type: string;
  readonly #schema: TSchema;
  readonly #terms: ContractTerms;
  #digest: string | null = null;

  constructor(type: string, schema: TSchema, terms: ContractTerms) {
    this.#type = type;
    this.#schema = schema;
    this.#terms = terms;
  }

  get hash(): string {
    if (this.#digest !== null) return this.#digest;
    const { minor, ...terms } = this.#terms; // minor 0 is not in the hash: it is what a contract has that never changed
    const type = minor === 0 ? this.#type : `${this.#type}.${minor}`;
    return (this.#digest = sha256Hex(canonicalJson({ type, schema: meaningOf(this.#schema), terms })));
  }
}

/** Words for people: they may be corrected without anybody noticing on the wire. */
const ANNOTATIONS = new Set(['title', 'description', '$comment', 'examples', 'default', 'deprecated', 'readOnly', 'writeOnly']);
/** Under these, keys are names that the author chose, and under those, data. */
const NAMED = new Set([
  'properties',
  'patternProperties',
  '$defs',
  'definitions',
  'dependentSchemas',
  'dependentRequired',
  'dependencies',
]);
const DATA = new Set(['const', 'enum']);

/** The schema as the hash sees it: without annotations, `required` as the set that it is. */
export function meaningOf(schema: unknown): unknown {
  const walk = (value: unknown, names: boolean): unknown => {
    if (Array.isArray(value)) return value.map((each) => walk(each, false));
    if (value === null || typeof value !== 'object') return value;
    const out: Record<string, unknown> = {};
    for (const [key, each] of Object.entries(value)) {
      if (!names && ANNOTATIONS.has(key)) continue;
      let kept: unknown;
      if (!names && DATA.has(key)) kept = each;
      else if (!names && key === 'required' && Array.isArray(each))
        kept = (each as string[]).toSorted((a, b) => (a < b ? -1 : 1));
      else kept = walk(each, !names && NAMED.has(key));
      // A property may be called `__proto__`; assignment would lose it.
      Object.defineProperty(out, key, { value: kept, enumerable: true });
    }
    return out;
  };
  return walk(JSON.parse(JSON.stringify(schema ?? true)), false);
}
