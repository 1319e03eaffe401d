/**
 * Validates the options of a flow's `send` and `call`. A message has an id that Skein assigns (its
 * own id), and may also have an id that its sender chose, from which the own id is then derived.
 */
import {
  checkArgument,
  checkOptions,
  type Id,
  InvalidOptionError,
  is,
  type OptionRule,
  type OptionRules,
  parseDuration,
  sha256Hex,
  SkeinError,
} from '../../../../core/kernel/index.ts';
import { activeTrace } from '../../../../platform/tracing/spans.ts';
import { NO_TRACE, parseTrace, type TraceContext } from '../../../../core/ports/trace-context.ts';
import { NAME_UNITS_MAX } from '../../../../core/protocol/limits.ts';
import { userHash } from '../../../../core/protocol/user-key.ts';
import {
  type MessageMetadata,
  pickMetadata,
} from '../../../../core/structures/message-metadata.ts';
import { type AttributeChanges, changeAttributes, someAttributes } from './attributes.ts';
import { type InputOptions, encodeInputOptions, type Origin } from '../core/input-options.ts';
import type { Duration } from '../definition/duration.ts';
import type { PostgresTransaction } from '../transactions/caller-transaction.ts';

const ID_CHARS_MAX = 200;
const PRIORITY_MAX = 1_000_000;
export const aPriority: OptionRule = is.integer(-PRIORITY_MAX, PRIORITY_MAX);
const DELAY_MS_MAX = 1e13; // three centuries

/** The options of `ctx.emit`. */
export interface EmitOptions {
  /**
   * A message that has not started this long after it was sent becomes a dead letter with the
   * reason `expired`. It is in milliseconds or a duration such as `'5m'`, and includes any delay.
   * Default: the `ttlMax` that the contract declares, or no limit.
   */
  readonly ttl?: number | Duration | undefined;
}

/** When and how urgently a message is handled, and what it can be found by. */
export interface DeliveryOptions extends EmitOptions, Omit<MessageMetadata, 'attributes'> {
  /**
   * Values by which `find` selects the message, such as `{ customer: 'acme' }`. Together with the
   * id, they may have about 950 characters as JSON. Default: none.
   */
  readonly attributes?: AttributeChanges | undefined;
  /**
   * The message joins its queue after this many milliseconds, and holds no ordering key until then.
   * Default: 0.
   */
  readonly delayMs?: number | undefined;
  /** In place of `delayMs`: a date, or milliseconds since the epoch. */
  readonly at?: Date | number | undefined;
  /**
   * An integer. Queued messages with a higher priority start first, but never overtake a message
   * with the same ordering key. The messages that the handler emits or calls inherit the priority.
   * Default: 0.
   */
  readonly priority?: number | undefined;
}

/** The options of `send` and `call`. A string in their place is the `key`. */
export interface SendOptions extends DeliveryOptions {
  /**
   * An id of your choice, such as `order-17`, for `signal`, `result`, `cancel`, `describe` and
   * `stream`. It is also an idempotency key. A second message with this id is ignored as long as
   * any of these holds: the first is unfinished, it is less than a day old, or its result is still
   * kept. Each end user has their own ids.
   */
  readonly id?: string | undefined;
  /** The idempotency key. Each end user has their own keys. */
  readonly key?: string | undefined;
  /**
   * What happens if an earlier message has this id or key, but different data: `throw`, or drop the
   * new data and return the `first` message's receipt or result. Default: `throw`.
   */
  readonly onConflict?: 'throw' | 'first' | undefined;
  /**
   * The W3C `traceparent` to continue. An invalid one starts a new trace. Default: the active
   * OpenTelemetry span, if any.
   */
  readonly traceparent?: string | undefined;
  /** The W3C `tracestate` that came with `traceparent`. */
  readonly tracestate?: string | undefined;
  /**
   * For `send` to a fleet in PostgreSQL: an open transaction of `pg`, Drizzle, Knex or Prisma in
   * the fleet's database. The message is sent if and only if that transaction commits.
   */
  readonly transaction?: PostgresTransaction | undefined;
  /** @internal In place of `ttl`, for a message from the backlog: milliseconds since the epoch. */
  readonly expiresAt?: number | undefined;
  /** @internal The person on whose behalf the message is sent, for the ledger. */
  readonly person?: string | undefined;
  /** @internal The `userKey` of the message, unless its data names a user. */
  readonly user?: string;
  /** @internal Refuses data that names another user than `user`. */
  readonly isUserFixed?: true | undefined;
  /**
   * @internal For a call from another fleet: the calling agent, as `agent:<fleet>/<agent>`. It
   *   becomes the message's `source`.
   */
  readonly caller?: string | undefined;
  /**
   * @internal For such a call: the id of that fleet's input, by which `skein explain` connects the
   *   two.
   */
  readonly cause?: string | undefined;
  /** @internal The record of a source that the message is made from. */
  readonly origin?: Origin;
  /** @internal The work id of that record. */
  readonly workId?: string | undefined;
}

/**
 * The last argument of `signal` and `cancel`, with which the command socket names the person who
 * made the request. It is an object and not a string, so that the array index in
 * `ids.map(flow.cancel)` is not mistaken for a person.
 */
export interface OnBehalf {
  readonly person?: string | undefined;
  /** For a signal: the `userKey` of the end user who sends it. */
  readonly user?: string | undefined;
  /** Refuses a signal whose data names another user than `user`. */
  readonly isUserFixed?: true | undefined;
  /** For a signal that arrives by name: the `encrypted` fields of its sender's contract. */
  readonly encrypted?: readonly string[] | undefined;
}

/** The rule for the id of a message: its own, or the one that its sender chose. */
export const aMessageId: OptionRule = is.rule(
  `the id of a message: a string of 1 to ${ID_CHARS_MAX} characters`,
  (value) =>
    typeof value === 'string' &&
    value !== '' &&
    value.length <= ID_CHARS_MAX &&
    value.isWellFormed(),
);

const EMIT_RULES: OptionRules<EmitOptions> = {
  ttl: is.rule("a positive number of milliseconds, or a duration such as '30s'", (value) => {
    const ms = typeof value === 'string' ? parseDuration(value) : value;
    return typeof ms === 'number' && ms > 0 && ms <= DELAY_MS_MAX;
  }),
};
const START_RULES: OptionRules<DeliveryOptions> = {
  ...EMIT_RULES,
  attributes: someAttributes,
  delayMs: is.number(0, DELAY_MS_MAX),
  at: is.rule('a valid Date, or milliseconds since the epoch', (value) => {
    const ms = value instanceof Date ? value.getTime() : value;
    return typeof ms === 'number' && Math.abs(ms) <= DELAY_MS_MAX;
  }),
  priority: aPriority,
};
const RULES = {
  ...START_RULES,
  id: aMessageId,
  key: is.string,
  traceparent: is.string,
  tracestate: is.string,
  person: is.string,
  user: is.text,
  isUserFixed: is.boolean,
  caller: is.matching(/^agent:[a-z\d-]+\/[\w.-]+$/, 'the address of an agent'),
  cause: is.matching(/^[\da-f]{32}$/, 'the id of a message'),
  origin: is.rule(
    'the position of a record',
    (value) =>
      Array.isArray(value) &&
      value.length === 4 &&
      typeof value[0] === 'string' &&
      /^\w{16}\/\d{1,9}$/.test(value[0]) &&
      value.slice(1).every(Number.isSafeInteger),
  ),
  workId: is.matching(/^[\da-f]{32}$/, 'a work id'),
  onConflict: is.oneOf('throw', 'first'),
  expiresAt: is.number(0),
  // The methods that support it take it out first.
  transaction: () =>
    '"transaction" works only with send, and only for a fleet that is opened or connected with "store"',
};

export const DELIVERY_NAMES = Object.keys(START_RULES) as readonly (keyof DeliveryOptions)[];

/**
 * The delivery options among the fields of a request from another process. `send` and `start`
 * validate them.
 */
export function pickDeliveryOptions(request: DeliveryOptions): DeliveryOptions {
  const options: Record<string, unknown> = {};
  for (const name of DELIVERY_NAMES) if (request[name] !== undefined) options[name] = request[name];
  return options;
}

export interface AcceptedSendOptions {
  readonly key: string | undefined;
  readonly trace: TraceContext;
  /** Undefined if none is set. */
  readonly options: InputOptions | undefined;
  readonly isUserFixed: true | undefined;
}

/**
 * Validates the options. `isTraced` says whether to continue the active span, and is false in a
 * simulation.
 */
export function acceptSendOptions(
  given: string | SendOptions | undefined,
  isTraced = true,
): AcceptedSendOptions {
  if (typeof given !== 'object' || given === null) {
    checkArgument('send', 'key', given, is.optional(is.string));
    const trace = isTraced ? activeTrace() : NO_TRACE;
    return { key: given, trace, isUserFixed: undefined, options: undefined };
  }

  checkOptions<SendOptions>('send', given, RULES);
  if ('user' in given) checkArgument('send', 'user', given.user, is.text);
  const { id, key, traceparent, tracestate, isUserFixed } = given;
  if (id !== undefined && key !== undefined) {
    throw new InvalidOptionError(
      'send: pass either "id" or "key": an id is an idempotency key too',
    );
  }

  let trace = NO_TRACE;
  if (traceparent !== undefined) trace = parseTrace(traceparent, tracestate);
  else if (isTraced) trace = activeTrace();
  return { key, trace, isUserFixed, options: inputOptions('send', given) };
}

/** A number in place of the options is ignored, because `forEach` passes the array index. */
export function acceptEmitOptions(given: EmitOptions | undefined): Pick<InputOptions, 'ttl'> {
  if (given === undefined || typeof given === 'number') return {};
  checkOptions<EmitOptions>('emit', given, EMIT_RULES);
  return given.ttl === undefined ? {} : { ttl: ttlMs(given.ttl) };
}

function ttlMs(ttl: number | Duration): number {
  return Math.ceil(typeof ttl === 'string' ? parseDuration(ttl)! : ttl);
}

export function acceptDeliveryOptions(given: DeliveryOptions = {}): InputOptions {
  checkOptions<DeliveryOptions>('start', given, START_RULES);
  return inputOptions('start', given) ?? {};
}

/**
 * Converts validated options back into the argument of another `send`. The result can be serialized
 * as JSON.
 */
export function toSendOptions({ name, ...others }: InputOptions = {}): SendOptions {
  return name === undefined ? others : { ...others, id: name };
}

/**
 * Derives a message's own id from the id `name` that its sender chose. The last two digits are the
 * partition that keeps the result, as in the id of every input in a cluster. `user` is the
 * `userKey` of the end user whose namespace the name is in.
 */
export function deriveMessageId(name: string, partition = 0, user?: string): Id {
  const scope = user === undefined ? '' : `user ${userHash(user)} `;
  const stem = sha256Hex(`${scope}message ${name}`).slice(0, 30);
  return (stem + partition.toString(16).padStart(2, '0')) as Id;
}

function inputOptions(owner: string, given: SendOptions): InputOptions | undefined {
  const { id, attributes, delayMs, at, priority, ttl, expiresAt, user, origin, caller } = given;
  if (delayMs !== undefined && at !== undefined) {
    throw new InvalidOptionError(`${owner}: pass either "delayMs" or "at"`);
  }

  const converted = {
    name: id,
    ...pickMetadata(given),
    attributes: attributes && changeAttributes(owner, {}, attributes),
    delayMs: delayMs && Math.ceil(delayMs),
    at: at === undefined ? undefined : Math.ceil(Number(at)),
    priority: priority === 0 ? undefined : priority,
    ttl: ttl === undefined ? undefined : ttlMs(ttl),
    expiresAt,
    user,
    origin,
    caller,
  } satisfies Record<Exclude<keyof DeliveryOptions, keyof MessageMetadata>, unknown> &
    Record<string, unknown>;

  const fields = Object.entries(converted).filter(([, value]) => value !== undefined);
  if (fields.length === 0) return undefined;
  return checkOptionsSize(owner, Object.fromEntries(fields));
}

export function checkOptionsSize(owner: string, options: InputOptions): InputOptions {
  const { length } = encodeInputOptions(options);
  if (length <= NAME_UNITS_MAX) return options;
  throw new InvalidOptionError(
    `${owner}: the options have ${length} characters as JSON, and the limit is ${NAME_UNITS_MAX}: let the handler set some attributes with ctx.setAttributes()`,
  );
}

/**
 * Returns the receipt of a send. Throws if the data was not sent, unless the sender has chosen
 * `onConflict: 'first'`.
 */
export function refuseConflict<R extends { readonly id: string; readonly conflict?: boolean }>(
  type: string,
  receipt: R,
  options: string | SendOptions | undefined,
): R {
  if (receipt.conflict !== true) return receipt;
  if (typeof options === 'object' && options.onConflict === 'first') return receipt;
  throw new SkeinError(
    'idempotency-conflict',
    `a ${type} was not sent: message ${receipt.id} has its id or idempotency key, but different data`,
  );
}
