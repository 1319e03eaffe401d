/**
 * Converts between envelopes and CloudEvents 1.0.2 in JSON format, for exchanging messages with
 * other programs. The conversion is lossless in both directions. Anything that an envelope cannot
 * represent, such as an unknown attribute or binary data, is rejected instead of dropped.
 *
 * An event is *foreign* if an envelope cannot hold its id or time directly: the id is not 32
 * hexadecimal digits, or the time is missing or more precise than a millisecond. `foreign-event.ts`
 * packs the original id and the details of the time into the envelope's id and idempotency key.
 * Writing that envelope restores the original event.
 *
 * `id`, `source`, `type`, `time`, `subject`, `dataschema` and `data` are standard attributes, and
 * `traceparent` and `sequence` are documented extensions. The rest are Skein's extensions, with
 * lower-case names as the specification requires. CloudEvents has only 32-bit integers and no
 * lists, so counters and durations are sent as decimal strings, and lists as JSON strings. An
 * absent attribute means null, empty or the field's default.
 */
import { findInexactNumber } from '../../kernel/exact-json.ts';
import {
  type Id,
  isId,
  type Json,
  type Millis,
  type Priority,
  utf8,
  fromUtf8,
} from '../../kernel/index.ts';
import { findJsonLimitProblem, parseForeignJson } from '../untrusted-json.ts';
import type { Coordination, Envelope } from './envelope.ts';
import { recoverForeignEvent, foreignEventIds } from './foreign-event.ts';
import { ROUTINGS, TRINARIES, COMMANDS } from './envelope-wire.ts';
import { LIST_MAX, NAME_UNITS_MAX, UINT48_MAX } from '../limits.ts';
import type { Refusal } from '../refusal.ts';
import { ANY_SHAPE } from './wire.ts';
import { Writer } from './wire-lanes.ts';
import type { Result } from './wire-table.ts';

const TIME_MAX = 253_402_300_799_999; // RFC 3339 ends with the year 9999
const SCHEMA_PREFIX = 'nih:sha-256;'; // RFC 6920: a name made of a hexadecimal hash

/** Pairs of attribute name and envelope field, for the optional string fields. */
const STRING_ATTRIBUTES = [
  ['subject', 'subject'],
  ['audience', 'audience'],
  ['keyid', 'keyId'],
  ['session', 'session'],
  ['traceparent', 'traceparent'],
] as const satisfies readonly (readonly [string, keyof Envelope])[];
/** The same pairs for the envelope's integer fields, which are omitted when they are 0. */
const COUNTER_ATTRIBUTES = [
  ['ttl', 'ttl'],
  ['sequence', 'sequence'],
  ['haltepoch', 'haltEpoch'],
  ['dependson', 'dependsOn'],
] as const satisfies readonly (readonly [string, keyof Envelope])[];
/**
 * The same pairs for the integer fields of `Coordination`, the timing attributes that only mesh
 * messages have.
 */
const COORDINATION_ATTRIBUTES = [
  ['arrivalwindow', 'window'],
  ['payloadweight', 'payloadWeight'],
  ['lead', 'lead'],
  ['processing', 'expectedProcessing'],
] as const satisfies readonly (readonly [string, keyof Coordination])[];

/**
 * Serializes an envelope. Fails with `invalid` if a CloudEvent cannot represent it, or if it
 * exceeds the limits that `readCloudEvent` applies.
 */
export function writeCloudEvent(envelope: Envelope): Result<Uint8Array> {
  const problem = findUnrepresentable(envelope);
  if (problem !== null) {
    return refused(`message ${envelope.id} cannot be written as a CloudEvent: ${problem}`);
  }
  const bytes = utf8(JSON.stringify(toAttributes(envelope)));
  const limitProblem = findJsonLimitProblem(bytes);
  return limitProblem === null
    ? { ok: true, value: bytes }
    : refused(`message ${envelope.id} cannot be written as a CloudEvent: ${limitProblem}`);
}

function toAttributes(envelope: Envelope): Record<string, unknown> {
  const { coordination } = envelope;
  const foreign = recoverForeignEvent(envelope);
  const out: Record<string, unknown> = {
    specversion: '1.0',
    id: foreign?.id ?? envelope.id,
    source: envelope.source,
    type: envelope.type,
    ...(foreign?.isTimed === false ? {} : { time: rfc3339(envelope.time, foreign?.finer) }),
    datacontenttype: 'application/json',
  };
  if (envelope.dataschema !== '') out.dataschema = SCHEMA_PREFIX + envelope.dataschema;
  if (envelope.correlation !== envelope.id) out.correlation = envelope.correlation;
  if (envelope.causation !== null) out.causation = envelope.causation;
  if (foreign === null && envelope.idempotencyKey !== envelope.id) {
    out.idempotencykey = envelope.idempotencyKey;
  }
  out.priority = envelope.priority;
  if (envelope.place !== null) {
    out.place = envelope.place.host;
    out.placeepoch = String(envelope.place.epoch);
  }
  out.routing = envelope.routing;
  for (const [attribute, field] of STRING_ATTRIBUTES) {
    if (envelope[field] !== '') out[attribute] = envelope[field];
  }
  for (const [attribute, field] of COUNTER_ATTRIBUTES) {
    if (envelope[field] !== 0) out[attribute] = String(envelope[field]);
  }
  if (envelope.approvals.length > 0) out.approvals = JSON.stringify(envelope.approvals);
  if (coordination !== null) {
    out.arrival = rfc3339(coordination.targetArrival);
    for (const [attribute, field] of COORDINATION_ATTRIBUTES) {
      out[attribute] = String(coordination[field]);
    }
    out.requires = JSON.stringify(coordination.requires);
    out.verb = coordination.verb;
    out.confidence = coordination.confidence;
    out.expectation = coordination.expectation;
  }
  out.data = envelope.data;
  return out;
}

/** The specification allows no control characters and no noncharacters in an attribute. */
// oxlint-disable-next-line no-control-regex -- they are what is looked for
const FORBIDDEN_CHARACTER = /[\u0000-\u001f\u007f-\u009f\p{Surrogate}\p{Noncharacter_Code_Point}]/u;

/**
 * Describes the first part of the envelope that a CloudEvent cannot represent. Returns null if
 * there is none.
 */
function findUnrepresentable(envelope: Envelope): string | null {
  const {
    id,
    correlation,
    causation,
    source,
    type,
    dataschema,
    idempotencyKey,
    approvals,
    coordination,
    place,
  } = envelope;
  if (![id, correlation, causation ?? id].every(isId)) return 'an id is not 32 hexadecimal digits';
  if ([source, type, idempotencyKey, place?.host].includes('')) {
    return 'its source, type, place or idempotency key is empty';
  }
  if (dataschema !== '' && !/^[0-9a-f]{64}$/.test(dataschema)) {
    return 'its dataschema is not a SHA-256 hash';
  }
  const names = [
    source,
    type,
    idempotencyKey,
    place?.host ?? '',
    ...STRING_ATTRIBUTES.map(([, field]) => envelope[field]),
  ];
  if (names.some((name) => name.length > NAME_UNITS_MAX)) {
    return `a name is longer than ${NAME_UNITS_MAX} characters`;
  }
  if (names.some((name) => FORBIDDEN_CHARACTER.test(name))) {
    return 'a name contains a control character or an unpaired surrogate';
  }
  for (const list of [approvals, coordination?.requires ?? []]) {
    if (!isNameList(list)) return `a list has more than ${LIST_MAX} names, or an invalid name`;
  }
  const times = [envelope.time, coordination?.targetArrival ?? 0];
  if (!times.every((time) => isUint48(time) && time <= TIME_MAX)) {
    return 'a time is not in the years 1970 to 9999';
  }
  const counters = [place?.epoch ?? 0, ...COUNTER_ATTRIBUTES.map(([, field]) => envelope[field])];
  const integers = [
    ...counters,
    ...COORDINATION_ATTRIBUTES.map(([, field]) => coordination?.[field] ?? 0),
  ];
  if (!integers.every(isUint48)) return 'a counter or duration is not an integer in 0..2^48 - 1';
  if (![0, 1, 2, 3].includes(envelope.priority) || !ROUTINGS.includes(envelope.routing)) {
    return 'its priority or routing is invalid';
  }
  if (coordination !== null && !isValidCoordination(coordination)) {
    return 'its coordination attributes are invalid';
  }
  // `JSON.stringify` silently drops or changes some values. Skein's binary encoder rejects those,
  // so a trial encoding finds them.
  const probe = new Writer();
  if (!ANY_SHAPE.write(envelope.data, probe) || probe.flushText() < 0) return probe.explain();
  return null;
}

function isUint48(value: number): boolean {
  return Number.isInteger(value) && value >= 0 && value <= UINT48_MAX;
}

function isNameList(value: unknown): value is readonly string[] {
  return (
    Array.isArray(value) &&
    value.length <= LIST_MAX &&
    value.every(
      (name) =>
        typeof name === 'string' && name.length <= NAME_UNITS_MAX && !/\p{Surrogate}/u.test(name),
    )
  );
}

function isValidCoordination({
  confidence,
  verb,
  expectation,
}: Pick<Coordination, 'confidence' | 'verb' | 'expectation'>): boolean {
  return (
    Number.isInteger(confidence) &&
    confidence >= 0 &&
    confidence <= 1000 &&
    COMMANDS.includes(verb) &&
    TRINARIES.includes(expectation)
  );
}

/** Formats a time in ms as RFC 3339. `finer` holds any sub-millisecond digits to append. */
function rfc3339(time: number, finer = ''): string {
  return new Date(time).toISOString().replace('Z', `${finer}Z`);
}

// ---- reading
// ---------------------------------------------------------------------------------------------------------

/**
 * Parses one CloudEvent. `now` is used if it has no time. The host validates the data against the
 * contract later, as for any message.
 */
export function readCloudEvent(bytes: Uint8Array, now: Millis): Result<Envelope> {
  const parsed = parseForeignJson(bytes);
  if (!parsed.ok) return parsed;
  const event = parsed.value;
  if (typeof event !== 'object' || event === null || Array.isArray(event)) {
    return refused('a CloudEvent must be a JSON object');
  }
  const attributes = new AttributeReader(event as Readonly<Record<string, Json>>);
  const envelope = readEnvelope(attributes, now);
  const problem =
    attributes.problem ??
    attributes.findUnreadAttribute() ??
    findUnrepresentable(envelope) ??
    findInexactNumber(fromUtf8(bytes));
  return problem === null
    ? { ok: true, value: envelope }
    : refused(`invalid CloudEvent: ${problem}`);
}

function readEnvelope(attributes: AttributeReader, now: Millis): Envelope {
  if (attributes.text('specversion') !== '1.0') attributes.refuse('its specversion is not 1.0');
  if (
    !/^application\/json(\s*;\s*charset=utf-8)?$/i.test(
      attributes.text('datacontenttype', 'application/json'),
    )
  ) {
    attributes.refuse('its datacontenttype is not application/json');
  }
  const eventId = attributes.text('id');
  const source = attributes.text('source');
  const isTimed = attributes.has('time');
  const { time, finer } = isTimed ? attributes.instant('time') : { time: now, finer: '' };
  const isNativeEvent = isId(eventId) && isTimed && finer === '';
  const foreign = isNativeEvent ? null : foreignEventIds(source, { id: eventId, isTimed, finer });
  const id = foreign?.id ?? (eventId as Id);
  if (foreign !== null && attributes.has('idempotencykey')) {
    attributes.refuse(
      'idempotencykey requires an id of 32 hexadecimal digits and a time in whole milliseconds; omit it to use the id as the key',
    );
  }
  const schema = attributes.text('dataschema', '');
  if (schema !== '' && !schema.startsWith(SCHEMA_PREFIX)) {
    attributes.refuse(`its dataschema does not begin with ${SCHEMA_PREFIX}`);
  }
  return {
    id,
    source,
    type: attributes.text('type'),
    time,
    subject: attributes.text('subject', ''),
    dataschema: schema.slice(SCHEMA_PREFIX.length),
    data: attributes.any('data'),
    correlation: attributes.text('correlation', id) as Id,
    causation: attributes.has('causation') ? (attributes.text('causation') as Id) : null,
    idempotencyKey: foreign?.idempotencyKey ?? attributes.text('idempotencykey', eventId),
    ttl: attributes.counter('ttl'),
    priority: attributes.number('priority', 1) as Priority,
    audience: attributes.text('audience', ''),
    place: attributes.has('place')
      ? { host: attributes.text('place'), epoch: attributes.counter('placeepoch') }
      : null,
    routing: attributes.oneOf('routing', ROUTINGS, 'direct'),
    keyId: attributes.text('keyid', ''),
    session: attributes.text('session', ''),
    sequence: attributes.counter('sequence'),
    haltEpoch: attributes.counter('haltepoch'),
    approvals: attributes.list('approvals'),
    traceparent: attributes.text('traceparent', ''),
    coordination: attributes.has('arrival') ? readCoordination(attributes) : null,
    dependsOn: attributes.counter('dependson'),
  };
}

function readCoordination(attributes: AttributeReader): Coordination {
  return {
    targetArrival: attributes.time('arrival'),
    window: attributes.counter('arrivalwindow'),
    payloadWeight: attributes.counter('payloadweight'),
    requires: attributes.list('requires'),
    verb: attributes.oneOf('verb', COMMANDS),
    lead: attributes.counter('lead'),
    expectedProcessing: attributes.counter('processing'),
    confidence: attributes.number('confidence', -1),
    expectation: attributes.oneOf('expectation', TRINARIES),
  };
}

/** Reads the attributes of one event, and records which were read and the first problem found. */
class AttributeReader {
  problem: string | null = null;
  readonly #event: Readonly<Record<string, Json>>;
  readonly #readNames = new Set<string>();

  constructor(event: Readonly<Record<string, Json>>) {
    this.#event = event;
  }

  refuse(problem: string): void {
    this.problem ??= problem;
  }

  /**
   * Describes the first attribute that was never read, or returns null. Such an attribute has no
   * field in an envelope, and would be lost.
   */
  findUnreadAttribute(): string | null {
    const name = Object.keys(this.#event).find((each) => !this.#readNames.has(each));
    return name === undefined
      ? null
      : `the attribute "${name.slice(0, 100)}" is not supported: remove it`;
  }

  any(name: string): Json {
    this.#readNames.add(name);
    return Object.hasOwn(this.#event, name) ? this.#event[name]! : null;
  }

  has(name: string): boolean {
    return this.any(name) !== null; // the JSON format treats null as an absent attribute
  }

  text(name: string, fallback?: string): string {
    const value = this.any(name);
    if (value === null && fallback !== undefined) return fallback;
    if (typeof value === 'string' && value !== '') return value;
    this.refuse(`its ${name} is ${value === null ? 'missing' : 'empty or not a string'}`);
    return '';
  }

  number(name: string, fallback: number): number {
    const value = this.any(name);
    if (value === null) return fallback;
    if (typeof value === 'number') return value;
    this.refuse(`its ${name} is not a number`);
    return fallback;
  }

  counter(name: string): number {
    const value = this.text(name, '0');
    if (/^(0|[1-9][0-9]{0,14})$/.test(value) && Number(value) <= UINT48_MAX) return Number(value);
    this.refuse(`its ${name} is not a decimal string in 0..2^48 - 1`);
    return 0;
  }

  instant(name: string): Instant {
    const instant = parseInstant(this.text(name));
    if (instant === null) {
      this.refuse(
        `its ${name} is not an RFC 3339 time from 1970 to 9999 with at most nanosecond precision`,
      );
    }
    return instant ?? { time: 0, finer: '' };
  }

  time(name: string): number {
    const { time, finer } = this.instant(name);
    if (finer !== '') this.refuse(`its ${name} is more precise than a millisecond`);
    return time;
  }

  list(name: string): readonly string[] {
    const text = this.text(name, '[]');
    const parsed = parseForeignJson(utf8(text));
    if (parsed.ok && isNameList(parsed.value)) return parsed.value;
    this.refuse(`its ${name} is not a JSON list of at most ${LIST_MAX} names`);
    return [];
  }

  oneOf<T extends string>(name: string, allowed: readonly T[], fallback?: T): T {
    const value = this.text(name, fallback);
    const found = allowed.find((each) => each === value);
    if (found === undefined) this.refuse(`its ${name} is not one of ${allowed.join(', ')}`);
    return found ?? allowed[0]!;
  }
}

const RFC_3339 =
  /^(\d{4})-(\d\d)-(\d\d)[Tt](\d\d):(\d\d):(\d\d)(?:\.(\d{1,3})(\d{0,6}?)0*)?(?:[Zz]|([+-])(\d\d):(\d\d))$/;

interface Instant {
  /** Whole milliseconds since the Unix epoch. */
  readonly time: Millis;
  /** The sub-millisecond digits, without trailing zeros. */
  readonly finer: string;
}

/**
 * Parses an RFC 3339 time. Returns null if it is malformed or out of range, or has an impossible
 * date, a leap second or more than nanosecond precision.
 */
function parseInstant(text: string): Instant | null {
  const match = RFC_3339.exec(text);
  if (match === null) return null;
  const [year, month, day, hour, minute, second] = match.slice(1, 7).map(Number) as [
    number,
    number,
    number,
    number,
    number,
    number,
  ];
  const millis = Number((match[7] ?? '').padEnd(3, '0'));
  const offsetHour = Number(match[10] ?? 0);
  const offsetMinute = Number(match[11] ?? 0);
  if (hour > 23 || minute > 59 || second > 59 || offsetHour > 23 || offsetMinute > 59) return null;
  const local = Date.UTC(year, month - 1, day, hour, minute, second, millis);
  if (new Date(local).toISOString().slice(0, 10) !== text.slice(0, 10)) return null;
  const time = local - (match[9] === '-' ? -1 : 1) * (offsetHour * 60 + offsetMinute) * 60_000;
  return time >= 0 && time <= TIME_MAX ? { time, finer: match[8] ?? '' } : null;
}

function refused(detail: string): { readonly ok: false; readonly refusal: Refusal } {
  return { ok: false, refusal: { reason: 'invalid', detail } };
}
