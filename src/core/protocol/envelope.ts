/**
 * The message as hosts and rooms see it: a CloudEvent 1.0.2 with the attributes a fleet needs.
 * Frozen and decoded; bytes, signatures and frames belong to the codec.
 */
import { getField, type Id, type Millis, type Priority, sha256Hex, sortedJson } from '../kernel/index.ts';
import type { Contract } from './contract.ts';
import { foreignOf } from './foreign-event.ts';

export type Routing = 'direct' | 'broadcast' | 'scatter-gather' | 'pipeline';
export type Verb = 'observe' | 'orient' | 'decide' | 'act' | 'record' | 'sync';
export type Trinary = 'ready' | 'conflict' | 'transit';

/** What a coordinated arrival adds to a message. All times in milliseconds of host time. */
export interface Coordination {
  readonly targetArrival: Millis;
  readonly window: Millis;
  readonly payloadWeight: number;
  readonly requires: readonly string[];
  readonly verb: Verb;
  readonly lead: Millis;
  readonly expectedProcessing: Millis;
  /** 0..1000: integers only, because envelopes are signed. */
  readonly confidence: number;
  readonly expectation: Trinary;
}

/** Where an agent is, since which of its moves. Who has moved answers `moved` to an older one. */
export interface Place {
  /** `host:<realm>/<host>` */
  readonly host: string;
  readonly epoch: number;
}

/** A message as an actor receives it: the payload in `data`, and CloudEvents 1.0.2 attributes with extensions. */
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
  /** Shared by all messages of one operation. */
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
  /** The host where the sender expects the audience to be; null if the audience is itself an address. */
  readonly place: Place | null;
  readonly routing: Routing;
  readonly keyId: string;
  readonly session: string;
  readonly sequence: number;
  readonly haltEpoch: number;
  /** Policy decision ids, each with the hash of the policy that made it. */
  readonly approvals: readonly string[];
  readonly traceparent: string;
  readonly coordination: Coordination | null;
  /** The commit of the sending host that must be durable before the message leaves it; 0 for none. */
  readonly dependsOn: number;
}

/** What every message has to say; the rest of an envelope has a meaning when it is left out. */
export type Spoken<T> = Pick<Envelope<T>, 'id' | 'source' | 'time' | 'subject' | 'audience'> & Partial<Envelope<T>>;

/** A message under a contract: direct, of priority 1, as long-lived as the contract allows, a deed of its own. Field by field, so that
 *  all messages have one shape for the engine, and the one that a host gives its own. */
export function makeEnvelope<T>(contract: Contract<T>, data: T, spoken: Spoken<T>): Envelope<T> {
  const { id } = spoken;
  return {
    type: spoken.type ?? contract.type,
    dataschema: spoken.dataschema ?? contract.hash,
    data: spoken.data === undefined ? data : spoken.data,
    correlation: spoken.correlation ?? id,
    causation: spoken.causation ?? null,
    idempotencyKey: spoken.idempotencyKey ?? id,
    ttl: spoken.ttl ?? contract.ttlMax,
    priority: spoken.priority ?? 1,
    place: spoken.place ?? null,
    routing: spoken.routing ?? 'direct',
    keyId: spoken.keyId ?? '',
    session: spoken.session ?? '',
    sequence: spoken.sequence ?? 0,
    haltEpoch: spoken.haltEpoch ?? 0,
    approvals: spoken.approvals ?? [],
    traceparent: spoken.traceparent ?? '',
    coordination: spoken.coordination ?? null,
    dependsOn: spoken.dependsOn ?? 0,
    id,
    source: spoken.source,
    time: spoken.time,
    subject: spoken.subject,
    audience: spoken.audience,
  };
}

export const DEED_CHARS_MAX = 1024;

/**
 * The name of one deed, as JSON: what is asked for, by whom, of whom, and the sender's own word for it. That is its idempotency key
 * or, where it gave none, the field that the contract names. A piece in a pipeline is passed on by any member of a pool: there the
 * piece stands for who asks. At most 1,024 characters; a longer one is its hash.
 */
export function deedOf({ idempotency }: Pick<Contract, 'idempotency'>, envelope: Envelope): string {
  const { id, type, source, audience, idempotencyKey, data, routing, correlation } = envelope;
  const by = routing === 'pipeline' && correlation !== id ? correlation : source;
  const field = idempotency === 'id' || hasKey(envelope) ? undefined : getField(data, idempotency);
  const named = [type, by, audience, field ?? idempotencyKey];
  const deed = typeof field === 'object' ? sortedJson(named) : JSON.stringify(named);
  return deed.length <= DEED_CHARS_MAX ? deed : `["${sha256Hex(deed)}"]`;
}

/** Whether its sender named the deed; the id of another program's event names the event. */
function hasKey(envelope: Envelope): boolean {
  return envelope.idempotencyKey !== envelope.id && foreignOf(envelope) === null;
}

/** The address that a bus brings it to. */
export function addressOf({ audience, place }: Pick<Envelope, 'audience' | 'place'>): string {
  return place === null ? audience : place.host;
}
