/**
 * The envelope, the decoded and immutable form in which hosts and actors see a message. It is a
 * CloudEvent 1.0.2 with Skein's extension attributes. `envelope-wire.ts` and `frame.ts` encode it.
 */
import {
  getField,
  type Id,
  type Millis,
  type Priority,
  sha256Hex,
  sortedJson,
} from '../../kernel/index.ts';
import type { Contract } from '../schemas/contract.ts';
import { recoverForeignEvent } from './foreign-event.ts';

export type Routing = 'direct' | 'broadcast' | 'scatter-gather' | 'pipeline';
/** The kind of step that a coordinated mesh message asks for. */
export type Command = 'observe' | 'orient' | 'decide' | 'act' | 'record' | 'sync';
/**
 * An agent's state in a coordinated mesh operation: it is `ready`, cannot carry out the instruction
 * (`conflict`), or has not answered yet (`transit`).
 */
export type Trinary = 'ready' | 'conflict' | 'transit';

/**
 * The extra attributes of a mesh message that many agents must act on at one target time. Times are
 * in ms of host time.
 */
export interface Coordination {
  /** The target time T. */
  readonly targetArrival: Millis;
  /** The tolerance around the target time. */
  readonly window: Millis;
  readonly payloadWeight: number;
  /** The capabilities that a receiver needs. */
  readonly requires: readonly string[];
  readonly verb: Command;
  /** How long before the target time the message is sent. */
  readonly lead: Millis;
  readonly expectedProcessing: Millis;
  /** In thousandths. */
  readonly confidence: number;
  readonly expectation: Trinary;
}

/**
 * The host on which an agent runs, according to the directory that maps agents to hosts. `epoch`
 * increases whenever the agent moves. A host refuses a message with the reason `moved` if this
 * information is outdated.
 */
export interface Place {
  /** `host:<realm>/<host>` */
  readonly host: string;
  readonly epoch: number;
}

/**
 * A message as an actor receives it: the payload in `data`, and CloudEvents 1.0.2 attributes with
 * extensions.
 */
export interface Envelope<T = unknown> {
  readonly id: Id;
  /** The sender: `agent:<realm>/<path>` or `host:<realm>/<host>`. */
  readonly source: string;
  /** The contract, `domain.kind.name.vN`. */
  readonly type: string;
  /** When it was sent, in ms since the Unix epoch. */
  readonly time: Millis;
  readonly subject: string;
  /** Hash of the contract that the producer used. */
  readonly dataschema: string;
  readonly data: T;
  /** Shared by all messages that stem from the same original message. */
  readonly correlation: Id;
  /** The id of the message that caused this one, or null. */
  readonly causation: Id | null;
  /** The sender's key for deduplication. Equal to `id` if the sender gave none. */
  readonly idempotencyKey: string;
  /** Time to live, in ms. */
  readonly ttl: Millis;
  /** 0 (control and replies) to 3 (bulk). */
  readonly priority: Priority;
  /** The receiver: a host, an agent or a group. */
  readonly audience: string;
  /**
   * The host where the sender expects the audience to be; null if the audience is itself an
   * address.
   */
  readonly place: Place | null;
  readonly routing: Routing;
  /** The id of the key with which the author signed this message, or empty. */
  readonly keyId: string;
  readonly session: string;
  readonly sequence: number;
  /** A halt epoch that the sender may attach. Hosts send 0, which means none. */
  readonly haltEpoch: number;
  /** Policy decision ids, each with the hash of the policy that made it. */
  readonly approvals: readonly string[];
  /** The W3C Trace Context header, or empty. */
  readonly traceparent: string;
  readonly coordination: Coordination | null;
  /**
   * The commit of the sending host that must be durable before the message leaves it; 0 for none.
   */
  readonly dependsOn: number;
}

/** The fields for `makeEnvelope`. Those that are optional have defaults. */
export type EnvelopeFields<T> = Pick<
  Envelope<T>,
  'id' | 'source' | 'time' | 'subject' | 'audience'
> &
  Partial<Envelope<T>>;

/**
 * Builds an envelope. By default it is routed directly, has priority 1 and the contract's longest
 * TTL, and uses its id as idempotency key.
 */
export function makeEnvelope<T>(
  contract: Contract<T>,
  data: T,
  fields: EnvelopeFields<T>,
): Envelope<T> {
  const { id } = fields;
  return {
    // The order of the fields matches the envelopes that the host builds, so that all share one
    // hidden class in V8.
    type: fields.type ?? contract.type,
    dataschema: fields.dataschema ?? contract.hash,
    data: fields.data === undefined ? data : fields.data,
    correlation: fields.correlation ?? id,
    causation: fields.causation ?? null,
    idempotencyKey: fields.idempotencyKey ?? id,
    ttl: fields.ttl ?? contract.ttlMax,
    priority: fields.priority ?? 1,
    place: fields.place ?? null,
    routing: fields.routing ?? 'direct',
    keyId: fields.keyId ?? '',
    session: fields.session ?? '',
    sequence: fields.sequence ?? 0,
    haltEpoch: fields.haltEpoch ?? 0,
    approvals: fields.approvals ?? [],
    traceparent: fields.traceparent ?? '',
    coordination: fields.coordination ?? null,
    dependsOn: fields.dependsOn ?? 0,
    id,
    source: fields.source,
    time: fields.time,
    subject: fields.subject,
    audience: fields.audience,
  };
}

export const IDENTITY_KEY_CHARS_MAX = 1024;

/**
 * The key by which a message is deduplicated: a JSON array of its type, sender, audience and
 * idempotency key. If the sender gave no idempotency key, the payload field named by the contract's
 * `idempotency` option takes its place.
 *
 * With `pipeline` routing, any of several interchangeable workers may forward the same item, so the
 * correlation id replaces the sender. A key of more than 1,024 characters is replaced by its hash.
 */
export function messageIdentityKey(
  { idempotencyField }: Pick<Contract, 'idempotencyField'>,
  envelope: Envelope,
): string {
  const { id, type, source, audience, idempotencyKey, data, routing, correlation } = envelope;
  const sender = routing === 'pipeline' && correlation !== id ? correlation : source;
  const field =
    idempotencyField === null || hasExplicitKey(envelope)
      ? undefined
      : getField(data, idempotencyField);
  const parts = [type, sender, audience, field ?? idempotencyKey];
  const key = typeof field === 'object' ? sortedJson(parts) : JSON.stringify(parts);
  return key.length <= IDENTITY_KEY_CHARS_MAX ? key : `["${sha256Hex(key)}"]`;
}

/**
 * Whether the sender set an idempotency key. A message from another program's CloudEvent may use
 * `idempotencyKey` to carry that event's id, which does not count.
 */
function hasExplicitKey(envelope: Envelope): boolean {
  return envelope.idempotencyKey !== envelope.id && recoverForeignEvent(envelope) === null;
}

/** The address to which the bus delivers the message. */
export function deliveryAddress({ audience, place }: Pick<Envelope, 'audience' | 'place'>): string {
  return place === null ? audience : place.host;
}
