/**
 * Contracts, the named and versioned message types. One definition provides the static type, the
 * JSON Schema 2020-12 document, the compiled validator, the topic, and a hash with which two hosts
 * check that their definitions agree.
 */
import type { Static, TSchema } from 'typebox';
import {
  canonicalJson,
  checkArgument,
  checkOptions,
  InvalidOptionError,
  is,
  type Millis,
  type OptionRule,
  type OptionRules,
  sha256Hex,
} from '../../kernel/index.ts';
import { schemaFieldNames } from './json-schema.ts';
import { UINT48_MAX } from '../limits.ts';
import type { StandardSchema } from './standard-schema.ts';
import { jsonSchemaValidator, type Validator, createValidator } from './validator.ts';

export type ContractKind = 'intent' | 'event' | 'state' | 'audit' | 'dlq';

/** The delivery options of a contract. All of them are part of its hash. */
export interface ContractTerms {
  /** Raise it for each compatible change within one version. Default: 0. */
  readonly minor: number;
  /**
   * `durable` (default): kept in the sender's outbox until acknowledged. `ephemeral`: delivered
   * while the sender runs.
   */
  readonly durability: 'ephemeral' | 'durable';
  /**
   * How much the journal keeps of these messages for replay: all of them (`full`), only recent ones
   * (`window`), or `none`. Default: `full`.
   */
  readonly journal: 'full' | 'window' | 'none';
  /**
   * `each`: every message carries its author's signature. Otherwise only the frame, the batch of
   * messages in which it travels between hosts, is authenticated. Default: `frame`.
   */
  readonly signing: 'each' | 'frame' | 'session';
  /**
   * `gated`: a message is rejected unless the policy gate has approved it. `open` (default): it
   * needs no approval.
   */
  readonly risk: 'open' | 'gated';
  /** The payload field by which messages are kept in order. Default: null. */
  readonly orderingKey: string | null;
  /**
   * The payload field that identifies duplicates among emitted messages, and among sent ones
   * without an idempotency key. Write `data.id` for a field called `id`. Default: none, which is
   * stored as `id`, for the message's own id.
   */
  readonly idempotency: string;
  /** The shortest allowed time to live, in ms. Default: 1. */
  readonly ttlMin: Millis;
  /**
   * The longest allowed time to live between hosts, in ms. If you set it, it is also the default
   * `ttl` of the contract's messages in a fleet. Default: 24 hours between hosts, and no limit in a
   * queue.
   */
  readonly ttlMax: Millis;
  /** Target median handling latency, in ms. Default: 1. */
  readonly p50: Millis;
  /** Target 95th-percentile handling latency, in ms. Default: 10. */
  readonly p95: Millis;
}

/** The options of `defineContract`. */
export interface ContractOptions<R = TSchema | StandardSchema> extends Partial<ContractTerms> {
  /**
   * The schema of the result that a handler returns to its caller, for an agent that lists this
   * contract in `offers`. It is not part of the hash. Default: any JSON.
   */
  readonly result?: R;
  /**
   * The fields of the data or the result that a cluster stores only as ciphertext. It is not part
   * of the hash. Default: none.
   */
  readonly encrypted?: readonly string[];
  /**
   * The field that identifies the end user. Handlers then use that user's own memory. It is not
   * part of the hash. Default: none.
   */
  readonly user?: string;
  /**
   * Gives each end user their own ordering keys, and so their own state. Without an `orderingKey`,
   * each user has one state. It is not part of the hash. With false, users with the same ordering
   * key share a state. An agent with state needs one or the other if the contract has a `user` and
   * another `orderingKey`, or once two users whom its messages inherit have the same key.
   */
  readonly statePerUser?: boolean;
  /**
   * Declares that senders never reuse an id or idempotency key for other work. The idempotency keys
   * of steps then derive from it, so a message that is sent again after a restore gets the same
   * ones. It is not part of the hash. Default: false.
   */
  readonly stableKeys?: boolean;
  /**
   * The field that receives the policy gate's signed approval, in a contract with `risk: 'gated'`.
   * Senders set it to `PENDING_APPROVAL`, and receivers check it with `verifyApproval`. It is not
   * part of the hash. Default: none.
   */
  readonly approval?: string;
}

/**
 * A message type: its name, schema and delivery options. Create one with `defineContract`. `T` is
 * the type of its data, `R` that of its result, `I` that of its data before defaults are applied,
 * and `N` its `type`.
 */
export interface Contract<T = unknown, R = unknown, I = never, N extends string = string>
  extends ContractTerms, Validator<T, I> {
  /** `domain.kind.name.vN`. */
  readonly type: N;
  readonly domain: string;
  readonly kind: ContractKind;
  readonly name: string;
  readonly version: number;
  /**
   * SHA-256 of the schema and options, without annotations such as `description`, as 64 hexadecimal
   * digits.
   */
  readonly hash: string;
  /**
   * @internal Identifies the type with its result schema, as 16 hexadecimal digits. Undefined if
   *   there is no such schema.
   */
  readonly resultHash?: string | undefined;
  /** Validates the result, or null if the contract declares none. */
  readonly result: Validator<R> | null;
  /** The fields that a cluster stores only as ciphertext, if there are any. */
  readonly encrypted?: readonly string[];
  /** The field that identifies the end user, if there is one. */
  readonly user?: string;
  /**
   * Whether each end user has their own ordering keys and state. Absent if the program has not
   * said.
   */
  readonly statePerUser?: boolean;
  /** Present if the idempotency keys of steps derive from the sender's id or key. */
  readonly stableKeys?: true;
  /** The field that receives the policy gate's signed approval, if there is one. */
  readonly approval?: string;
  /** @internal The payload field that `idempotency` names, or null if it names none. */
  readonly idempotencyField: string | null;
  /** @internal `ttlMax`, if the program has chosen it. */
  readonly defaultTtl?: Millis;
}

/** The type of a contract's data. */
export type DataOf<C> = C extends Contract<infer T> ? T : never;
/** The type of a contract's result. */
export type ResultOf<C> = C extends Contract<unknown, infer R> ? R : never;

type SchemaOutput<S> =
  S extends StandardSchema<unknown, infer O> ? O : S extends TSchema ? Static<S> : unknown;
type SchemaInput<S> = S extends StandardSchema<infer I, unknown> ? I : never;
/**
 * Expands a short name such as `ticket` to its full type, `app.event.ticket.v1`, as
 * `defineContract` does at run time.
 */
type FullTypeName<N extends string, Risk> = string extends N
  ? string
  : N extends `${string}.${string}.${string}`
    ? N
    : `app.${Risk extends 'gated' ? 'intent' : 'event'}.${N extends `${string}.${string}` ? N : `${N}.v1`}`;
type FieldName<T> = T extends unknown ? ([keyof T] extends [never] ? string : keyof T) : never;
/**
 * Makes it a compile error to name a key `K` that is not a field of the schema `S`. It requires the
 * string `K` to have a property named `KeyProblem`:
 * - For a valid key that name is `length`, which every string has.
 * - For an invalid key it is an error message, which the compiler then prints as the missing
 *   property.
 *
 * A plain conditional type would also reject callers whose `S` is generic.
 */
type Key<S, K extends string> = K & Record<KeyProblem<S, K>, unknown>;
type KeyProblem<S, K extends string> = S extends unknown
  ? K extends 'id' | 'data.id' | FieldName<SchemaOutput<S>>
    ? 'length'
    : string extends K
      ? 'length'
      : `${K} is not a field of the schema`
  : never;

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

/**
 * How `idempotency` names the payload's field `id`. A plain `id` is in the hash of every contract
 * that names no field.
 */
const ID_FIELD = 'data.id';

const NAME =
  /^([a-z][a-z0-9-]*)\.(intent|event|state|audit|dlq)\.([a-z][a-z0-9-]*)\.v([1-9][0-9]*)$/;
const SHORT_NAME = /^([a-z][a-z0-9-]*)(?:\.(v[1-9][0-9]*))?$/;
const NAME_CHARS_MAX = 200;

const contractNameRule = is.rule(
  'a short name such as "ticket" or "ticket.v2" (lower-case letters, digits and hyphens), or domain.kind.name.vN, where kind is intent, event, state, audit or dlq',
  (name) =>
    typeof name === 'string' &&
    name.length <= NAME_CHARS_MAX &&
    (NAME.test(name) || SHORT_NAME.test(name)),
);

const OPTIONS: OptionRules<ContractOptions> = {
  minor: is.rule(
    'a non-negative integer',
    (value) => Number.isSafeInteger(value) && (value as number) >= 0,
  ),
  durability: is.oneOf('durable', 'ephemeral'),
  journal: is.oneOf('full', 'window', 'none'),
  signing: is.oneOf('each', 'frame', 'session'),
  risk: is.oneOf('open', 'gated'),
  orderingKey: is.nullable(is.string),
  idempotency: is.string,
  ttlMin: is.integer(1, UINT48_MAX),
  ttlMax: is.integer(1, UINT48_MAX),
  p50: is.number(0),
  p95: is.number(0),
  result: is.anything,
  encrypted: is.listOf(is.text),
  user: is.text,
  statePerUser: is.boolean,
  stableKeys: is.boolean,
  approval: is.text,
};

/**
 * Defines a message type. Call it once, when the module loads.
 *
 * @param name - A short name such as `ticket`, which stands for `app.event.ticket.v1`, or
 *   `domain.kind.name.vN`, where kind is `intent`, `event`, `state`, `audit` or `dlq`.
 * @param schema - The schema of the data: Zod, Valibot, ArkType or another Standard Schema, or JSON
 *   Schema, such as from `Type`.
 * @param options - The schema of the result, and delivery options. By default messages are durable
 *   and live for up to 24 hours.
 * @throws InvalidOptionError if the name or an option is invalid, or the schema cannot be enforced.
 * @example
 * ```ts
 * const Ticket = defineContract('ticket', z.object({ customer: z.string(), text: z.string() }), { orderingKey: 'customer' });
 * const Quote = defineContract('shop.intent.quote.v1', z.object({ text: z.string() }), { result: z.number() });
 * ```
 */
export function defineContract<
  S extends TSchema | StandardSchema,
  R extends TSchema | StandardSchema | undefined = undefined,
  const N extends string = string,
  const K extends string = string,
  const Risk extends ContractTerms['risk'] = string extends N ? ContractTerms['risk'] : 'open',
>(
  name: N,
  schema: S,
  options?: ContractOptions<R> & {
    readonly orderingKey?: Key<S, K> | null;
    readonly idempotency?: Key<S, K>;
    readonly user?: Key<S, K>;
    readonly approval?: Key<S, K>;
    readonly risk?: Risk;
  },
): Contract<SchemaOutput<S>, SchemaOutput<R>, SchemaInput<S>, NoInfer<FullTypeName<N, Risk>>>;
export function defineContract(
  name: string,
  schema: TSchema | StandardSchema,
  options: ContractOptions<TSchema | StandardSchema | undefined> = {},
): Contract {
  checkArgument('defineContract', 'name', name, contractNameRule);
  checkOptions<ContractOptions>(name, options, OPTIONS);
  const short = SHORT_NAME.exec(name);
  // A gated contract with a short name gets the kind `intent`, because only then must each message
  // carry its author's own signature.
  const kind = options.risk === 'gated' ? 'intent' : 'event';
  const type = short === null ? name : `app.${kind}.${short[1]}.${short[2] ?? 'v1'}`;
  const { result, encrypted, user, statePerUser, stableKeys, approval, ...terms } = options;
  const data = createValidator<unknown>(type, schema);
  if (terms.idempotency === 'id' && schemaFieldNames(data.schema).includes('id')) {
    throw new InvalidOptionError(
      `${type}: idempotency: 'id' is ambiguous, because the data has a field id. Write idempotency: '${ID_FIELD}' to drop messages that repeat that field, or remove the option to identify each message by its own id`,
    );
  }
  const resultValidator =
    result === undefined ? null : createValidator(`the result of ${type}`, result);
  const contract = buildContract(type, data, resultValidator, terms, {
    encrypted,
    user,
    statePerUser,
    stableKeys,
    approval,
    defaultTtl: terms.ttlMax,
  });
  if (user !== undefined) withUserField.set(`${type}/${user}`, contract);
  return contract;
}

const withUserField = new Map<string, Contract>();

/**
 * The contracts with a `user` field that this process has defined. A fleet does not declare the
 * contracts of its signals, so only this list tells whose a signal is if it is sent by name before
 * a handler has waited for it.
 */
export function contractsWithUser(): Contract[] {
  return [...withUserField.values()];
}

/**
 * Defines one of Skein's own contracts. It skips the checks for schema mistakes to save start-up
 * time in every process. A test runs those checks on all built-in contracts instead.
 */
export function builtInContract<S extends TSchema>(
  type: string,
  schema: S,
  { approval, ...terms }: Partial<ContractTerms> & Pick<ContractOptions, 'approval'> = {},
): Contract<SchemaOutput<S>, SchemaOutput<undefined>, SchemaInput<S>> {
  // Their ordering keys, such as a trading symbol, belong to no user.
  const statePerUser = terms.orderingKey == null ? undefined : false;
  const data = jsonSchemaValidator<SchemaOutput<S>, SchemaInput<S>>(type, schema);
  return buildContract(type, data, null, terms, { statePerUser, approval });
}

/**
 * A contract from a stored document. Its schema is taken as it is, because it was accepted when the
 * document was written.
 */
export function restoreContract(
  type: string,
  schema: TSchema,
  terms: Partial<ContractTerms> = {},
): Contract {
  checkArgument('contract', 'type', type, is.matching(NAME, 'domain.kind.name.vN'));
  checkOptions<ContractOptions>(type, terms, OPTIONS);
  return buildContract(type, jsonSchemaValidator(type, schema), null, terms);
}

/** The options that are not part of a contract's hash. */
interface UnhashedOptions {
  readonly encrypted?: readonly string[] | undefined;
  readonly user?: string | undefined;
  readonly statePerUser?: boolean | undefined;
  readonly stableKeys?: boolean | undefined;
  readonly approval?: string | undefined;
  readonly defaultTtl?: Millis | undefined;
}

/**
 * Applies the default options, checks that every field which an option names exists in the schema,
 * and builds the frozen contract.
 */
function buildContract<T, R, I>(
  type: string,
  data: Validator<T, I>,
  result: Validator<R> | null,
  given: Partial<ContractTerms>,
  { encrypted = [], user, statePerUser, stableKeys, approval, defaultTtl }: UnhashedOptions = {},
): Contract<T, R, I> {
  const terms = {
    ...DEFAULTS,
    ...Object.fromEntries(
      Object.entries<unknown>(given).filter(([, value]) => value !== undefined),
    ),
  };
  if (terms.ttlMin > terms.ttlMax) {
    throw new InvalidOptionError(
      `${type}: ttlMin (${terms.ttlMin} ms) must be between 1 and ttlMax (${terms.ttlMax} ms)`,
    );
  }
  const idempotencyField = findIdempotencyField(terms.idempotency, data.schema);
  for (const field of [terms.orderingKey === 'id' ? null : terms.orderingKey, idempotencyField]) {
    if (field === null) continue;
    const fields = schemaFieldNames(data.schema);
    if (fields.includes(field)) continue;
    const known =
      fields.length === 0
        ? 'it declares no fields'
        : `its fields are ${[...new Set(fields)].join(', ')}`;
    throw new InvalidOptionError(
      `${type}: ${field} is not a field of its schema, so it cannot be the ordering or idempotency key; ${known}`,
    );
  }
  if (user !== undefined && !schemaFieldNames(data.schema).includes(user)) {
    throw new InvalidOptionError(
      `${type}: ${user} is not a field of its schema, so it cannot identify the user`,
    );
  }
  if (approval !== undefined && !schemaFieldNames(data.schema).includes(approval)) {
    throw new InvalidOptionError(
      `${type}: ${approval} is not a field of its schema, so it cannot hold the approval`,
    );
  }
  if (approval !== undefined && terms.risk !== 'gated') {
    throw new InvalidOptionError(
      `${type}: approval needs risk: 'gated', because only the policy gate signs one`,
    );
  }
  for (const field of encrypted) {
    if (field === user) {
      throw new InvalidOptionError(
        `${type}: ${field} identifies the user, which is stored unencrypted`,
      );
    }
    if (
      ![data, result].some((one) => one !== null && schemaFieldNames(one.schema).includes(field))
    ) {
      throw new InvalidOptionError(
        `${type}: ${field} is not a field of its schema or its result, so it cannot be encrypted`,
      );
    }
    if (field === terms.orderingKey || field === idempotencyField) {
      throw new InvalidOptionError(
        `${type}: ${field} is the ordering or idempotency key, which is stored unencrypted`,
      );
    }
  }
  const protection = encrypted.length === 0 ? {} : { encrypted: Object.freeze([...encrypted]) };
  const [, domain, kind, name, version] = NAME.exec(type)!;
  const named = {
    type,
    domain: domain!,
    kind: kind as ContractKind,
    name: name!,
    version: Number(version),
    result,
    ...protection,
    ...(user !== undefined && { user }),
    ...(statePerUser !== undefined && { statePerUser }),
    ...(stableKeys === true && { stableKeys }),
    ...(approval !== undefined && { approval }),
    idempotencyField,
    ...(defaultTtl !== undefined && { defaultTtl }),
  };
  return Object.freeze(Object.assign(new LazyHash(type, data.schema, terms), data, terms, named));
}

function findIdempotencyField(idempotency: string, schema: TSchema): string | null {
  if (idempotency === 'id') return null;
  return idempotency === ID_FIELD && !schemaFieldNames(schema).includes(ID_FIELD)
    ? 'id'
    : idempotency;
}

/**
 * Whether the value is a contract. It checks the shape instead of the class, because a fleet's file
 * may have loaded another copy of this package.
 */
export function isContract(value: unknown): value is Contract {
  const { type, check, explain } = (value ?? {}) as Partial<Contract>;
  return (
    typeof type === 'string' &&
    NAME.test(type) &&
    typeof check === 'function' &&
    typeof explain === 'function'
  );
}

/** The validation rule for an option or argument that must be a contract. */
export const aContract: OptionRule = is.rule('a contract from defineContract()', isContract);

/**
 * The base object of every contract, which computes its `hash` on first use. A getter defined on
 * the contract object itself would put it into V8's slow dictionary mode, and every message reads
 * its contract.
 */
class LazyHash {
  readonly #type: string;
  readonly #schema: TSchema;
  readonly #terms: ContractTerms;
  #digest: string | null = null;
  #resultDigest: string | null = null;

  constructor(type: string, schema: TSchema, terms: ContractTerms) {
    this.#type = type;
    this.#schema = schema;
    this.#terms = terms;
  }

  get hash(): string {
    if (this.#digest !== null) return this.#digest;
    // Minor 0 is left out, so that a contract that never changed keeps its hash.
    const { minor, ...terms } = this.#terms;
    const type = minor === 0 ? this.#type : `${this.#type}.${minor}`;
    return (this.#digest = sha256Hex(
      canonicalJson({ type, schema: normalizeSchema(this.#schema), terms }),
    ));
  }

  get resultHash(): string | undefined {
    const { result } = this as Partial<Pick<Contract, 'result'>>;
    if (result == null) return undefined;
    return (this.#resultDigest ??= sha256Hex(
      canonicalJson({ type: this.#type, result: normalizeSchema(result.schema) }),
    ).slice(0, 16));
  }
}

/**
 * Documentation keywords. They are not hashed, so they can be edited without affecting
 * compatibility.
 */
const ANNOTATIONS = new Set([
  'title',
  'description',
  '$comment',
  'examples',
  'default',
  'deprecated',
  'readOnly',
  'writeOnly',
]);
/**
 * Keywords whose value is an object keyed by user-chosen names. Such a name must not be mistaken
 * for a keyword.
 */
const NAME_MAP_KEYWORDS = new Set([
  'properties',
  'patternProperties',
  '$defs',
  'definitions',
  'dependentSchemas',
  'dependentRequired',
  'dependencies',
]);
/** Keywords whose value is literal data, which is hashed as it is. */
const LITERAL_KEYWORDS = new Set(['const', 'enum']);

/** Normalizes a schema for hashing: removes annotations and sorts `required`. */
export function normalizeSchema(schema: unknown): unknown {
  const walk = (value: unknown, keysAreNames: boolean): unknown => {
    if (Array.isArray(value)) return value.map((each) => walk(each, false));
    if (value === null || typeof value !== 'object') return value;
    const out: Record<string, unknown> = {};
    for (const [key, each] of Object.entries(value)) {
      if (!keysAreNames && ANNOTATIONS.has(key)) continue;
      let kept: unknown;
      if (!keysAreNames && LITERAL_KEYWORDS.has(key)) {
        kept = each;
      } else if (!keysAreNames && key === 'required' && Array.isArray(each)) {
        kept = (each as string[]).toSorted((a, b) => (a < b ? -1 : 1));
      } else {
        kept = walk(each, !keysAreNames && NAME_MAP_KEYWORDS.has(key));
      }
      // A property may be called `__proto__`; assignment would lose it.
      Object.defineProperty(out, key, { value: kept, enumerable: true });
    }
    return out;
  };
  return walk(JSON.parse(JSON.stringify(schema ?? true)), false);
}
