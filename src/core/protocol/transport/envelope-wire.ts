/**
 * The binary encoding of an envelope. The fields that decide whether a message is processed at all
 * (contract, time, TTL and priority) are at fixed offsets, so they can be read without decoding a
 * string. The payload is decoded only on demand. `wire.ts` encodes it in two parts: a numeric
 * section, and its concatenated strings.
 *
 * *Names* are the envelope's own string fields, such as `source` and `audience`. A contract is
 * *negotiated* if the two hosts gave it a number in their `WireTable` when they connected.
 * `envelope.ts` describes the fields.
 *
 * A message starts with a 49-byte big-endian header:
 *
 *   offset  type  field
 *   0       u32   total length, including this header
 *   4       u16   contract number; 0 if not negotiated, in which case the type is sent by name and the payload is generic
 *   6       u8    bits 0-1 priority, 2-3 routing; presence bits: 4 causation, 5 coordination, 6 idempotency key, 7 place
 *   7       u8    presence bits: 0 correlation, 1 sequence, 2 halt epoch, 3 dependsOn, 4 key id, 5 session, 6 traceparent,
 *                 7 lists (approvals or required capabilities)
 *   8       u16   byte length of the names
 *   10      u32   byte length of the payload's numeric section
 *   14      u48   time
 *   20      u48   TTL
 *   26      u16   three lengths in UTF-16 code units: source, subject, and the audience after its shared prefix
 *   32      u8    length of the prefix that the audience shares with the source
 *   33      16 B  id
 *
 * The optional fields that are present follow in this order. The correlation and the idempotency
 * key are omitted if they equal the id.
 *
 *   16 B each     correlation, causation
 *   u48 each      sequence, halt epoch, dependsOn
 *   u16 each      lengths of the idempotency key, key id, session and traceparent
 *   lists         u8 number of approvals, u8 number of required capabilities, u16 length of each approval
 *   coordination  u48 each: target arrival, window, payload weight, lead, expected processing;
 *                 u16 confidence, u8 `verb`, u8 expectation, u16 length of each required capability
 *   place         u48 epoch, u16 length of the host
 *   contract 0    u16 lengths of the type and the schema hash
 *
 * Then come the payload's numeric section, the names in the same order as their lengths, and the
 * payload's strings.
 */
import { fromUtf8, hexInto, type Id, type Priority } from '../../kernel/index.ts';
import type { Contract } from '../schemas/contract.ts';
import type { Coordination, Envelope, Place, Routing, Trinary, Command } from './envelope.ts';
import { LIST_MAX, NAME_UNITS_MAX, NAMES_BYTES_MAX, utf8Length, UINT48_MAX } from '../limits.ts';
import type { Refusal } from '../refusal.ts';
import { ANY_SHAPE } from './wire.ts';
import { splitsSurrogatePair, Reader, Writer } from './wire-lanes.ts';
import { type Result, WireTable } from './wire-table.ts';

export const MESSAGE_BYTES_MIN = 49;
const ID_AT = 33;
const COORDINATION_BYTES = 34;
/** The presence bits of header byte 6, called `flags` below. */
const HAS_CAUSE = 16;
const HAS_COORDINATION = 32;
const HAS_KEY = 64;
const HAS_PLACE = 128;
/** The presence bits of header byte 7, called `moreFlags` below. */
const HAS_CORRELATION = 1;
const HAS_SEQUENCE = 2;
const HAS_HALT_EPOCH = 4;
const HAS_DEPENDENCY = 8;
const HAS_KEY_ID = 16;
const HAS_SESSION = 32;
const HAS_TRACE = 64;
const HAS_LISTS = 128;
/**
 * Lookup tables from the value of `flags`, and of `moreFlags`, to the total size of the optional
 * fields that are present. Each argument list gives the bytes that bits 0 to 7 add. The entries of
 * lists are not included.
 */
const FLAG_BYTES = sizesByFlags([0, 0, 0, 0, 16, COORDINATION_BYTES, 2, 8]);
const MORE_FLAG_BYTES = sizesByFlags([16, 6, 6, 6, 2, 2, 2, 2]);
/**
 * The header size with every optional field, including the name lengths of a contract that was not
 * negotiated.
 */
const HEAD_BYTES_MAX = MESSAGE_BYTES_MIN + FLAG_BYTES[255]! + MORE_FLAG_BYTES[255]! + 4;
const SHARED_PREFIX_MAX = 255;

function sizesByFlags(bytes: readonly number[]): Uint8Array {
  return Uint8Array.from({ length: 256 }, (_, flags) =>
    bytes.reduce((sum, each, bit) => sum + ((flags >> bit) & 1) * each, 0),
  );
}

// The values of the envelope's `routing`. This list and the next two, for the coordination's `verb`
// and `expectation`, are encoded by index, so only append to them.
export const ROUTINGS: readonly Routing[] = ['direct', 'broadcast', 'scatter-gather', 'pipeline'];
export const COMMANDS: readonly Command[] = [
  'observe',
  'orient',
  'decide',
  'act',
  'record',
  'sync',
];
export const TRINARIES: readonly Trinary[] = ['ready', 'conflict', 'transit'];

// ---- writing ----

/**
 * Appends one message to the writer. If it cannot be encoded, appends nothing and returns an
 * `invalid` refusal.
 */
export function writeEnvelope(to: Writer, envelope: Envelope, table: WireTable): Refusal | null {
  const start = to.at;
  to.text = '';
  if (writeMessage(to, envelope, table, start)) return null;
  to.at = start;
  to.text = '';
  return {
    reason: 'invalid',
    detail: `message ${envelope.id} (${envelope.type}) cannot be sent: ${to.explain()}`,
  };
}

/**
 * A scratch writer without a size limit, because a local message can be large: a run starts with
 * thousands of tasks.
 */
const validationWriter = new Writer(Infinity);
const EMPTY_WIRE_TABLE = new WireTable([]);

/**
 * Checks that an envelope is valid for delivery within one host. Returns null if so, and otherwise
 * a refusal that locates the value which is not JSON or exceeds a limit.
 */
export function findEncodingProblem(envelope: Envelope): Refusal | null {
  validationWriter.reset(0);
  return writeEnvelope(validationWriter, envelope, EMPTY_WIRE_TABLE);
}

/**
 * Writes the layout described at the top of this file. Numbers go directly into `to.bytes`, at the
 * offset `to.at`. Strings collect in `to.text` and are flushed at the end. On failure, this
 * function and the helpers below record the problem with `to.refuse` and return false.
 */
function writeMessage(to: Writer, envelope: Envelope, table: WireTable, start: number): boolean {
  const { coordination, approvals, id, idempotencyKey, place, correlation, causation } = envelope;
  const entry = table.find(envelope.type, envelope.dataschema);
  const capabilityCount = coordination === null ? 0 : coordination.requires.length;
  if (approvals.length > LIST_MAX || capabilityCount > LIST_MAX) {
    return to.refuse(
      `it has ${approvals.length} approvals and ${capabilityCount} capabilities, the limit is ${LIST_MAX} each`,
    );
  }
  const routing = ROUTINGS.indexOf(envelope.routing);
  const { priority } = envelope;
  if (routing < 0 || !(priority === 0 || priority === 1 || priority === 2 || priority === 3)) {
    return to.refuse(`its routing (${envelope.routing}) or priority (${priority}) is invalid`);
  }
  if (!to.reserve(HEAD_BYTES_MAX + 2 * (approvals.length + capabilityCount))) return false;
  const { bytes } = to;
  const { source, subject, audience, keyId, session, traceparent, sequence, haltEpoch, dependsOn } =
    envelope;
  const moreFlags =
    (correlation === id ? 0 : HAS_CORRELATION) |
    (sequence === 0 ? 0 : HAS_SEQUENCE) |
    (haltEpoch === 0 ? 0 : HAS_HALT_EPOCH) |
    (dependsOn === 0 ? 0 : HAS_DEPENDENCY) |
    (keyId === '' ? 0 : HAS_KEY_ID) |
    (session === '' ? 0 : HAS_SESSION) |
    (traceparent === '' ? 0 : HAS_TRACE) |
    (approvals.length + capabilityCount === 0 ? 0 : HAS_LISTS);
  putU16(bytes, start + 4, entry?.number ?? 0);
  bytes[start + 6] =
    priority |
    (routing << 2) |
    (causation === null ? 0 : HAS_CAUSE) |
    (coordination === null ? 0 : HAS_COORDINATION) |
    (idempotencyKey === id ? 0 : HAS_KEY) |
    (place === null ? 0 : HAS_PLACE);
  bytes[start + 7] = moreFlags;
  const shared = sharedPrefixLength(source, audience);
  const rest = shared === 0 ? audience : audience.slice(shared);
  bytes[start + 32] = shared;
  if (
    !putUint48(to, start + 14, envelope.time) ||
    !putUint48(to, start + 20, envelope.ttl) ||
    !putLength(to, start + 26, source) ||
    !putLength(to, start + 28, subject) ||
    !putLength(to, start + 30, audience) ||
    !putId(to, start + ID_AT, id)
  ) {
    return false;
  }
  // `putLength` has validated the whole audience, but only the length after the shared prefix is
  // sent.
  putU16(bytes, start + 30, rest.length);
  to.text = source + subject + rest;
  to.at = start + MESSAGE_BYTES_MIN;
  if (
    !(correlation === id || appendId(to, correlation)) ||
    !(causation === null || appendId(to, causation)) ||
    !(sequence === 0 || appendUint48(to, sequence)) ||
    !(haltEpoch === 0 || appendUint48(to, haltEpoch)) ||
    !(dependsOn === 0 || appendUint48(to, dependsOn)) ||
    !(idempotencyKey === id || appendName(to, idempotencyKey)) ||
    !(keyId === '' || appendName(to, keyId)) ||
    !(session === '' || appendName(to, session)) ||
    !(traceparent === '' || appendName(to, traceparent))
  ) {
    return false;
  }
  if ((moreFlags & HAS_LISTS) !== 0) {
    bytes[to.at] = approvals.length;
    bytes[to.at + 1] = capabilityCount;
    to.at += 2;
  }
  for (const approval of approvals) if (!appendName(to, approval)) return false;
  if (coordination !== null && !putCoordination(to, coordination)) return false;
  if (place !== null && !(appendUint48(to, place.epoch) && appendName(to, place.host))) {
    return false;
  }
  if (
    entry === undefined &&
    !(appendName(to, envelope.type) && appendName(to, envelope.dataschema))
  ) {
    return false;
  }
  const nameCodeUnits = to.text.length;
  const payloadAt = to.at;
  if (!(entry?.shape ?? ANY_SHAPE).write(envelope.data, to)) return false;
  const { text } = to;
  const numbers = to.at - payloadAt;
  const written = to.flushText(); // one UTF-8 conversion for both the names and the payload
  if (written < 0) return false;
  // If the byte count equals the character count, the text is ASCII, and the names need not be
  // measured again.
  const names = written === text.length ? nameCodeUnits : utf8Length(text.slice(0, nameCodeUnits));
  if (names > NAMES_BYTES_MAX) {
    return to.refuse(`its names take ${names} bytes, the limit is ${NAMES_BYTES_MAX}`);
  }
  // Use `to.bytes` again, because the buffer may have grown while the payload was written.
  putU16(to.bytes, start + 8, names);
  putU32(to.bytes, start + 10, numbers);
  putU32(to.bytes, start, to.at - start);
  return true;
}

let lastSource = '';
let lastAudience = '';
let lastShared = 0;

/**
 * The length of the common prefix of source and audience, which is sent only once. It is usually
 * long, because both name the realm. Only ASCII counts, so that no character is split. The last
 * result is cached, because consecutive messages often have the same addresses.
 */
function sharedPrefixLength(source: string, audience: string): number {
  if (source === lastSource && audience === lastAudience) return lastShared;
  const most = Math.min(source.length, audience.length, SHARED_PREFIX_MAX);
  let shared = 0;
  while (
    shared < most &&
    source.charCodeAt(shared) === audience.charCodeAt(shared) &&
    source.charCodeAt(shared) < 0x80
  ) {
    shared += 1;
  }
  lastSource = source;
  lastAudience = audience;
  return (lastShared = shared);
}

function putCoordination(to: Writer, coordination: Coordination): boolean {
  const { at, bytes } = to;
  const { confidence } = coordination;
  const command = COMMANDS.indexOf(coordination.verb);
  const expectation = TRINARIES.indexOf(coordination.expectation);
  if (command < 0 || expectation < 0) {
    return to.refuse(
      `its verb (${coordination.verb}) or expectation (${coordination.expectation}) is invalid`,
    );
  }
  if (!Number.isInteger(confidence) || confidence < 0 || confidence > 1000) {
    return to.refuse(`its confidence is ${confidence}, not an integer in 0..1000`);
  }
  putU16(bytes, at + 30, confidence);
  bytes[at + 32] = command;
  bytes[at + 33] = expectation;
  to.at += COORDINATION_BYTES;
  return (
    putUint48(to, at, coordination.targetArrival) &&
    putUint48(to, at + 6, coordination.window) &&
    putUint48(to, at + 12, coordination.payloadWeight) &&
    putUint48(to, at + 18, coordination.lead) &&
    putUint48(to, at + 24, coordination.expectedProcessing) &&
    coordination.requires.every((name) => appendName(to, name))
  );
}

/** Writes an id of 32 lower-case hexadecimal digits as 16 bytes. */
function putId(to: Writer, at: number, id: string): boolean {
  if (id.length === 32 && hexInto(id, to.bytes, at)) return true;
  return to.refuse(`"${id.slice(0, 40)}" is not an id of 32 hexadecimal digits`);
}

function appendId(to: Writer, id: string): boolean {
  to.at += 16;
  return putId(to, to.at - 16, id);
}

function appendUint48(to: Writer, value: number): boolean {
  to.at += 6;
  return putUint48(to, to.at - 6, value);
}

function putUint48(to: Writer, at: number, value: number): boolean {
  if (!Number.isInteger(value) || value < 0 || value > UINT48_MAX) {
    return to.refuse(`${value} is not an integer in 0..2^48 - 1`);
  }
  putU16(to.bytes, at, Math.floor(value / 0x1_0000_0000));
  putU32(to.bytes, at + 2, value >>> 0);
  return true;
}

/** Validates a name and writes its length. */
function putLength(to: Writer, at: number, name: string): boolean {
  putU16(to.bytes, at, name.length);
  if (name === '') return true;
  if (name.length > NAME_UNITS_MAX) {
    return to.refuse(`a name has ${name.length} characters, the limit is ${NAME_UNITS_MAX}`);
  }
  return !splitsSurrogatePair(name) || to.refuse('a name contains an unpaired surrogate');
}

function appendName(to: Writer, name: string): boolean {
  to.at += 2;
  to.text += name;
  return putLength(to, to.at - 2, name);
}

function putU16(bytes: Uint8Array, at: number, value: number): void {
  bytes[at] = value >>> 8;
  bytes[at + 1] = value;
}

function putU32(bytes: Uint8Array, at: number, value: number): void {
  bytes[at] = value >>> 24;
  bytes[at + 1] = value >>> 16;
  bytes[at + 2] = value >>> 8;
  bytes[at + 3] = value;
}

// ---- reading ----

export function u16(bytes: Uint8Array, at: number): number {
  return (bytes[at]! << 8) | bytes[at + 1]!;
}

export function u32(bytes: Uint8Array, at: number): number {
  return (
    ((bytes[at]! << 24) | (bytes[at + 1]! << 16) | (bytes[at + 2]! << 8) | bytes[at + 3]!) >>> 0
  );
}

export function u48(bytes: Uint8Array, at: number): number {
  return u16(bytes, at) * 0x1_0000_0000 + u32(bytes, at + 2);
}

/** A lazily decoded view of one message in a larger buffer. */
export class WireMessage {
  readonly #bytes: Uint8Array;
  readonly #start: number;
  readonly #table: WireTable;

  /**
   * The message begins at `start`. The caller must have checked that its declared length is at
   * least `MESSAGE_BYTES_MIN` and fits in `bytes`.
   */
  constructor(bytes: Uint8Array, start: number, table: WireTable) {
    this.#bytes = bytes;
    this.#start = start;
    this.#table = table;
  }

  get length(): number {
    return u32(this.#bytes, this.#start);
  }

  /** A view of the raw bytes, for dead letters and the ledger. */
  get bytes(): Uint8Array {
    return this.#bytes.subarray(this.#start, this.#start + this.length);
  }

  get time(): number {
    return u48(this.#bytes, this.#start + 14);
  }

  get ttl(): number {
    return u48(this.#bytes, this.#start + 20);
  }

  get priority(): Priority {
    return (this.#bytes[this.#start + 6]! & 3) as Priority;
  }

  /** The message's contract, or null if it was not negotiated. */
  get contract(): Contract | null {
    return this.#table.at(u16(this.#bytes, this.#start + 4))?.contract ?? null;
  }

  /** Decodes everything except the payload, leaving `data` undefined. */
  head(): Result<Envelope> {
    const envelope = readHead(this.#bytes, this.#start, this.#table);
    return typeof envelope === 'string' ? corrupt(envelope) : { ok: true, value: envelope };
  }

  /** Decodes only the payload. Call it after `head` has succeeded. */
  data(): Result<unknown> {
    const start = this.#start;
    const number = u16(this.#bytes, start + 4);
    const numbers = numericSectionOffset(this.#bytes, start);
    const names = numbers + u32(this.#bytes, start + 10);
    const text = names + u16(this.#bytes, start + 8);
    const end = start + this.length;
    if (!(text <= end)) return corrupt('its parts exceed its declared length');
    const shape = number === 0 ? ANY_SHAPE : this.#table.at(number)?.shape;
    if (shape === undefined) return corrupt(`its contract number ${number} was not negotiated`);
    const from = new Reader(this.#bytes, numbers, names, text, end);
    const value = shape.read(from);
    return from.isDone
      ? { ok: true, value }
      : corrupt(from.problem === '' ? 'its payload has trailing data' : from.problem);
  }

  envelope(): Result<Envelope> {
    const head = this.head();
    if (!head.ok) return head;
    const data = this.data();
    if (!data.ok) return data;
    (head.value as { data: unknown }).data = data.value; // safe to mutate: it was just created
    return head;
  }
}

function corrupt(problem: string): { readonly ok: false; readonly refusal: Refusal } {
  return {
    ok: false,
    refusal: { reason: 'corrupt', detail: `a message cannot be read: ${problem}` },
  };
}

/** The offset of the payload's numeric section, or NaN if the list counts lie beyond the buffer. */
function numericSectionOffset(bytes: Uint8Array, start: number): number {
  const flags = bytes[start + 6]!;
  const moreFlags = bytes[start + 7]!;
  const end =
    start +
    MESSAGE_BYTES_MIN +
    FLAG_BYTES[flags]! +
    MORE_FLAG_BYTES[moreFlags]! +
    (u16(bytes, start + 4) === 0 ? 4 : 0);
  if ((moreFlags & HAS_LISTS) === 0) return end;
  const lists = listCountsOffset(start, flags, moreFlags);
  return end + 2 * (bytes[lists]! + bytes[lists + 1]!);
}

/** The offset of the two bytes that count the approvals and the required capabilities. */
function listCountsOffset(start: number, flags: number, moreFlags: number): number {
  return (
    start +
    MESSAGE_BYTES_MIN +
    FLAG_BYTES[flags & (HAS_CAUSE | HAS_KEY)]! +
    MORE_FLAG_BYTES[moreFlags & ~HAS_LISTS]!
  );
}

const IDS_BYTES = 96;
/**
 * A buffer into which `readHead` copies up to three ids, as hexadecimal digits, and then all names.
 * One UTF-8 decode then yields every string of the header.
 */
const scratch: Uint8Array = new Uint8Array(IDS_BYTES + NAMES_BYTES_MAX);
const HEX_DIGITS: Uint8Array = new Uint8Array(512);
for (let i = 0; i < 256; i++) {
  HEX_DIGITS[2 * i] = '0123456789abcdef'.charCodeAt(i >> 4);
  HEX_DIGITS[2 * i + 1] = '0123456789abcdef'.charCodeAt(i & 15);
}

/** Decodes the envelope without its payload, or returns an error message. */
function readHead(bytes: Uint8Array, start: number, table: WireTable): Envelope | string {
  const number = u16(bytes, start + 4);
  const flags = bytes[start + 6]!;
  const moreFlags = bytes[start + 7]!;
  const hasCause = (flags & HAS_CAUSE) !== 0;
  const hasCorrelation = (moreFlags & HAS_CORRELATION) !== 0;
  const hasCoordination = (flags & HAS_COORDINATION) !== 0;
  const entry = table.at(number);
  if (number !== 0 && entry === undefined) {
    return `its contract number ${number} was not negotiated`;
  }
  const lists = listCountsOffset(start, flags, moreFlags);
  const approvals = (moreFlags & HAS_LISTS) === 0 ? 0 : bytes[lists]!;
  const capabilityCount = (moreFlags & HAS_LISTS) === 0 ? 0 : bytes[lists + 1]!;
  if (!hasCoordination && capabilityCount > 0) {
    return 'it requires capabilities but has no coordination';
  }
  if (approvals > LIST_MAX || capabilityCount > LIST_MAX) {
    return `a list is longer than ${LIST_MAX}`;
  }
  const names = numericSectionOffset(bytes, start) + u32(bytes, start + 10);
  const length = u16(bytes, start + 8);
  if (!(names + length <= start + u32(bytes, start))) return 'its names exceed its declared length';
  const ids = 16 * (1 + (hasCorrelation ? 1 : 0) + (hasCause ? 1 : 0));
  for (let i = 0; i < ids; i++) {
    const byte = bytes[start + ID_AT + i]!;
    scratch[2 * i] = HEX_DIGITS[2 * byte]!;
    scratch[2 * i + 1] = HEX_DIGITS[2 * byte + 1]!;
  }
  scratch.set(bytes.subarray(names, names + length), 2 * ids);
  let text: string;
  try {
    text = fromUtf8(scratch.subarray(0, 2 * ids + length));
  } catch {
    return 'its names are not UTF-8';
  }
  const from = new NameReader(text, 2 * ids, text.length !== 2 * ids + length);
  const id = text.substring(0, 32) as Id;
  const source = from.next(u16(bytes, start + 26));
  const subject = from.next(u16(bytes, start + 28));
  const shared = bytes[start + 32]!;
  if (shared > source.length || (shared > 0 && source.charCodeAt(shared - 1) >= 0x80)) {
    return 'the prefix that its audience shares with its source is longer than the source';
  }
  const rest = from.next(u16(bytes, start + 30));
  const audience = shared === 0 ? rest : source.substring(0, shared) + rest;
  if (audience.length > NAME_UNITS_MAX) {
    return `its audience is longer than ${NAME_UNITS_MAX} characters`;
  }
  let at = start + ID_AT + ids;
  // These two read an optional field if it is present, and advance `at` past it.
  const readCounter = (bit: number): number =>
    (moreFlags & bit) === 0 ? 0 : u48(bytes, (at += 6) - 6);
  const readName = (isPresent: boolean): string =>
    isPresent ? from.next(u16(bytes, (at += 2) - 2)) : '';
  const sequence = readCounter(HAS_SEQUENCE);
  const haltEpoch = readCounter(HAS_HALT_EPOCH);
  const dependsOn = readCounter(HAS_DEPENDENCY);
  const key = readName((flags & HAS_KEY) !== 0);
  const keyId = readName((moreFlags & HAS_KEY_ID) !== 0);
  const session = readName((moreFlags & HAS_SESSION) !== 0);
  const traceparent = readName((moreFlags & HAS_TRACE) !== 0);
  if ((moreFlags & HAS_LISTS) !== 0) at += 2;
  const approved: string[] = [];
  for (let i = 0; i < approvals; i++) approved.push(readName(true));
  let coordination: Coordination | null = null;
  if (hasCoordination) {
    coordination = readCoordination(bytes, at, capabilityCount, from);
    if (coordination === null) return 'its coordination is invalid';
    at += COORDINATION_BYTES + 2 * capabilityCount;
  }
  let place: Place | null = null;
  if ((flags & HAS_PLACE) !== 0) {
    const epoch = u48(bytes, at);
    at += 6;
    place = { host: readName(true), epoch };
  }
  const type = entry === undefined ? readName(true) : entry.contract.type;
  const dataschema = entry === undefined ? readName(true) : entry.contract.hash;
  if (!from.isDone) return 'its names do not have their declared lengths';
  return {
    id,
    source,
    type,
    time: u48(bytes, start + 14),
    subject,
    dataschema,
    data: undefined,
    correlation: hasCorrelation ? (text.substring(32, 64) as Id) : id,
    causation: hasCause ? (text.substring(2 * ids - 32, 2 * ids) as Id) : null,
    idempotencyKey: (flags & HAS_KEY) === 0 ? id : key,
    ttl: u48(bytes, start + 20),
    priority: (flags & 3) as Priority,
    audience,
    place,
    routing: ROUTINGS[(flags >> 2) & 3]!,
    keyId,
    session,
    sequence,
    haltEpoch,
    approvals: approved,
    traceparent,
    coordination,
    dependsOn,
  };
}

function readCoordination(
  bytes: Uint8Array,
  at: number,
  capabilityCount: number,
  from: NameReader,
): Coordination | null {
  const confidence = u16(bytes, at + 30);
  const verb = COMMANDS[bytes[at + 32]!];
  const expectation = TRINARIES[bytes[at + 33]!];
  if (confidence > 1000 || verb === undefined || expectation === undefined) return null;
  const names: string[] = [];
  for (let i = 0; i < capabilityCount; i++) {
    names.push(from.next(u16(bytes, at + COORDINATION_BYTES + 2 * i)));
  }
  return {
    targetArrival: u48(bytes, at),
    window: u48(bytes, at + 6),
    payloadWeight: u48(bytes, at + 12),
    requires: names,
    verb,
    lead: u48(bytes, at + 18),
    expectedProcessing: u48(bytes, at + 24),
    confidence,
    expectation,
  };
}

/** Slices consecutive names out of their concatenated text. */
class NameReader {
  readonly #text: string;
  /**
   * True if the text has non-ASCII characters. Only then can a name end inside a surrogate pair.
   */
  readonly #hasNonAscii: boolean;
  #at: number;
  #isInvalid = false;

  constructor(text: string, at: number, hasNonAscii: boolean) {
    this.#text = text;
    this.#at = at;
    this.#hasNonAscii = hasNonAscii;
  }

  next(length: number): string {
    if (length === 0) return '';
    const name = this.#text.substring(this.#at, this.#at + length);
    this.#at += length;
    if (length > NAME_UNITS_MAX || (this.#hasNonAscii && splitsSurrogatePair(name))) {
      this.#isInvalid = true;
    }
    return name;
  }

  /** True if the names were valid and used up exactly the whole text. */
  get isDone(): boolean {
    return !this.#isInvalid && this.#at === this.#text.length;
  }
}
