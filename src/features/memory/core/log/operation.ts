/**
 * The binary format of an operation: one author's atomic change to one record (a memory) of a
 * memory scope.
 *
 * An operation has up to 32 changes, each to one field. A change is also called an item, and a mask
 * is a bit set of one operation's items. An operation lists explicitly every earlier item that it
 * supersedes (overwrites). Its timestamp is a hybrid logical clock: milliseconds (`ms`) and a
 * counter (`count`).
 *
 * An operation's id (author, epoch, sequence) is implied by its position in its log, and its
 * timestamp is relative to the previous operation. Another log is named in full on first use and by
 * number afterwards, so the bytes stay the same however they are split and forwarded. The log's
 * hash chain covers the header and only a hash of the payload, so a payload can be erased.
 *
 * The header has, in this order:
 *
 *   flags       u8: the kind (3 bits), and `CREATES`, `MS`, `COUNT`, `SOURCES` and `ENCRYPTED`
 *   ms          if `MS`: the milliseconds since the previous operation
 *   count       if `COUNT`; otherwise it is 0 in a new millisecond, or else the previous count + 1
 *   record      unless `CREATES`: log and sequence of the record's creation · mask of the creation's superseded items
 *   supersedes  the number of other superseded operations, each: log, sequence, mask
 *   sources     if `SOURCES`: their number, each: log, sequence
 *   changes     their number, each a u8 with the field (low 5 bits) and the action
 *   length      the size of the payload
 *
 * The payload has the values of the changes that have one, encrypted by `group-keys.ts` if flagged.
 * A log is written as 0 for this log, as number * 2 if it is already named, or on first use as
 * number * 2 + 1, followed by author (32 bytes) and epoch.
 */
import { ByteReader, type ByteWriter } from './byte-codec.ts';
import { skipValue, VALUE_BYTES_MAX } from './value-codec.ts';

// An Ed25519 public key, so authorship can be verified without a lookup.
export const AUTHOR_BYTES = 32;
export const CHANGES_MAX = 32; // a mask has 32 bits
// A delete lists every live write of its record, so this is far above the usual number of
// concurrent writes.
export const SUPERSEDES_MAX = 4096;
export const SOURCES_MAX = 256;
export const SEQUENCE_MAX = 0xffff_ffff;
export const EPOCH_MAX = 0xffff_ffff;
export const PAYLOAD_BYTES_MAX: number = VALUE_BYTES_MAX;
export const FIELDS_MAX = 30; // 30 and 31 are reserved for the deleted and archived flags
export const FIELD_DELETED = 30;
export const FIELD_ARCHIVED = 31;

/** Operation kinds. The header stores the index, so this list is append only. */
export const KINDS = ['set', 'delete', 'archive', 'resolve', 'erase'] as const;
export type Kind = (typeof KINDS)[number];
export const ACTIONS = { set: 0, add: 1, remove: 2, count: 3, delete: 4 } as const;
const ACTION_MAX = 4;

const CREATES = 8;
const MS = 16;
const COUNT = 32;
const SOURCES = 64;
const ENCRYPTED = 128;
const ENCRYPTED_BYTES_MIN = 18; // a key number, an authentication tag and one value

/**
 * Identifies a log within a scope. An author starts a new log, with a new `epoch`, each time it
 * opens the scope.
 */
export interface LogName {
  /** The author's 32-byte public key. */
  readonly author: Uint8Array;
  readonly epoch: number;
}

/**
 * A reusable operation decoder: each read overwrites its fields. Logs are given by their reference
 * numbers in the operation's own log.
 */
export class OperationReader {
  kind = 0;
  creates = false;
  ms = 0;
  count = 0;
  /**
   * `recordLog` and `recordSeq` identify the operation that created the target record.
   * `creationMask` has the items of that operation which this one supersedes.
   */
  recordLog = 0;
  recordSeq = 0;
  creationMask = 0;
  /** Flattened triples of log, sequence and mask. */
  readonly supersedes: number[] = [];
  /** Flattened pairs of log and sequence. */
  readonly sources: number[] = [];
  /**
   * The number of changes. `fields` and `actions` describe them, and have a fixed size to avoid an
   * allocation per read.
   */
  changes = 0;
  readonly fields: Uint8Array = new Uint8Array(CHANGES_MAX);
  readonly actions: Uint8Array = new Uint8Array(CHANGES_MAX);
  /** The logs that this operation refers to for the first time, in order. */
  readonly names: LogName[] = [];
  /** `start` and `payload` are the offsets of the header and the payload in the reader's bytes. */
  start = 0;
  payload = 0;
  payloadLength = 0;
  /** Whether the payload is encrypted. */
  sealed = false;
  /** The key number of the last encrypted payload that `skipPayload` passed. */
  key = 0;
  #namedLogCount = 0;

  /**
   * Reads a header and leaves the reader at the payload. Returns false if it is malformed. `ms` and
   * `count` are the previous operation's timestamp. `logs` is how many logs have been named so far,
   * including this one, or Infinity to skip that check.
   */
  readHeader(reader: ByteReader, ms: number, count: number, logs: number): boolean {
    this.start = reader.at;
    this.#namedLogCount = logs;
    if (this.supersedes.length > 0) this.supersedes.length = 0;
    if (this.sources.length > 0) this.sources.length = 0;
    if (this.names.length > 0) this.names.length = 0;
    const flags = reader.byte();
    this.kind = flags & 7;
    this.creates = (flags & CREATES) !== 0;
    this.sealed = (flags & ENCRYPTED) !== 0;
    if (this.kind >= KINDS.length) return this.#fail(reader);
    const elapsed = (flags & MS) === 0 ? 0 : reader.varint();
    this.ms = ms + elapsed;
    this.count = (flags & COUNT) === 0 ? (elapsed > 0 ? 0 : count + 1) : reader.varint();
    // The milliseconds must fit into 48 bits and the count into 16. Timestamps must increase within
    // a log.
    if (
      ((flags & MS) !== 0 && elapsed === 0) ||
      this.ms > 281_474_976_710_655 ||
      this.count > 65_535
    ) {
      return this.#fail(reader);
    }
    if (elapsed === 0 && this.count <= count) return this.#fail(reader);
    this.recordLog = 0;
    this.recordSeq = 0;
    this.creationMask = 0;
    if (!this.creates) {
      this.recordLog = this.#readLogReference(reader);
      this.recordSeq = this.#readSequence(reader);
      this.creationMask = mask(reader);
    }
    const supersedes = reader.varint();
    if (supersedes > SUPERSEDES_MAX || (this.creates && supersedes > 0)) return this.#fail(reader);
    for (let i = 0; i < supersedes && !reader.failed; i++) {
      this.supersedes.push(
        this.#readLogReference(reader),
        this.#readSequence(reader),
        mask(reader),
      );
    }
    if ((flags & SOURCES) !== 0) {
      const sources = reader.varint();
      if (sources === 0 || sources > SOURCES_MAX) return this.#fail(reader);
      for (let i = 0; i < sources && !reader.failed; i++) {
        this.sources.push(this.#readLogReference(reader), this.#readSequence(reader));
      }
    }
    const changes = reader.varint();
    if (changes > CHANGES_MAX || (this.creates && changes === 0)) return this.#fail(reader);
    for (let i = 0; i < changes && !reader.failed; i++) {
      const change = reader.byte();
      this.fields[i] = change & 31;
      this.actions[i] = change >> 5;
      if (change >> 5 > ACTION_MAX) return this.#fail(reader);
    }
    this.changes = changes;
    this.payloadLength = reader.varint();
    if (
      this.payloadLength > PAYLOAD_BYTES_MAX ||
      (this.sealed && this.payloadLength < ENCRYPTED_BYTES_MIN)
    ) {
      return this.#fail(reader);
    }
    this.payload = reader.at;
    return !reader.failed;
  }

  /**
   * Skips the payload and returns whether it has exactly the values that the changes need. An
   * encrypted payload is checked only for its length.
   */
  skipPayload(reader: ByteReader): boolean {
    if (this.payloadLength > reader.end - reader.at) return this.#fail(reader);
    if (this.sealed) {
      const end = reader.at + this.payloadLength;
      this.key = reader.varint();
      reader.at = end;
      return !reader.failed;
    }
    const { end } = reader;
    reader.end = reader.at + this.payloadLength;
    const isValid = this.skipValues(reader);
    reader.end = end;
    return isValid || this.#fail(reader);
  }

  /**
   * Skips the values and returns whether the reader had exactly one for each change that needs one.
   */
  skipValues(reader: ByteReader): boolean {
    for (let i = 0; i < this.changes; i++) {
      if (this.actions[i] !== ACTIONS.delete) skipValue(reader);
    }
    return !reader.failed && reader.at === reader.end;
  }

  #readLogReference(reader: ByteReader): number {
    const number = reader.varint();
    const log = Math.floor(number / 2);
    if (number % 2 === 0) return log < this.#namedLogCount ? log : reader.fail();
    const author = reader.raw(AUTHOR_BYTES);
    const epoch = reader.varint();
    if (
      epoch > EPOCH_MAX ||
      reader.failed ||
      (this.#namedLogCount !== Infinity && log !== this.#namedLogCount)
    ) {
      return reader.fail();
    }
    this.names.push({ author: author.slice(), epoch });
    this.#namedLogCount += 1;
    return log;
  }

  #readSequence(reader: ByteReader): number {
    const sequence = reader.varint();
    return sequence > SEQUENCE_MAX ? reader.fail() : sequence;
  }

  #fail(reader: ByteReader): false {
    reader.fail();
    return false;
  }
}

function mask(reader: ByteReader): number {
  const bits = reader.varint();
  return bits > 0xffff_ffff ? reader.fail() : bits;
}

export interface OperationParts {
  readonly kind: Kind;
  /**
   * The target record and the mask of its creation's superseded items, or null if the operation
   * creates the record.
   */
  readonly record: { readonly log: number; readonly seq: number; readonly mask: number } | null;
  /**
   * Flattened triples of log, sequence and mask, with the reference numbers of the log being
   * written.
   */
  readonly supersedes: readonly number[];
  /** Flattened pairs of log and sequence. */
  readonly sources: readonly number[];
  readonly fields: readonly number[];
  readonly actions: readonly number[];
  readonly sealed?: boolean;
}

/**
 * Writes a header. `before` is the previous operation's timestamp. `nameOnFirstUse` takes a log's
 * number, and returns its full name on the first use and null afterwards.
 */
export function writeHeader(
  writer: ByteWriter,
  parts: OperationParts,
  stamp: { readonly ms: number; readonly count: number },
  before: { readonly ms: number; readonly count: number },
  payloadLength: number,
  nameOnFirstUse: (logNumber: number) => LogName | null,
): void {
  const { kind, record, supersedes, sources, fields, actions, sealed = false } = parts;
  const elapsed = stamp.ms - before.ms;
  const hasExplicitCount = stamp.count !== (elapsed > 0 ? 0 : before.count + 1);
  writer.byte(
    KINDS.indexOf(kind) +
      (record === null ? CREATES : 0) +
      (elapsed > 0 ? MS : 0) +
      (hasExplicitCount ? COUNT : 0) +
      (sources.length > 0 ? SOURCES : 0) +
      (sealed ? ENCRYPTED : 0),
  );
  if (elapsed > 0) writer.varint(elapsed);
  if (hasExplicitCount) writer.varint(stamp.count);
  const writeLog = (number: number): void => {
    const name = nameOnFirstUse(number);
    writer.varint(number * 2 + (name === null ? 0 : 1));
    if (name === null) return;
    writer.raw(name.author);
    writer.varint(name.epoch);
  };
  if (record !== null) {
    writeLog(record.log);
    writer.varint(record.seq);
    writer.varint(record.mask);
  }
  writer.varint(supersedes.length / 3);
  for (let i = 0; i < supersedes.length; i += 3) {
    writeLog(supersedes[i]!);
    writer.varint(supersedes[i + 1]!);
    writer.varint(supersedes[i + 2]!);
  }
  if (sources.length > 0) writer.varint(sources.length / 2);
  for (let i = 0; i < sources.length; i += 2) {
    writeLog(sources[i]!);
    writer.varint(sources[i + 1]!);
  }
  writer.varint(fields.length);
  for (let i = 0; i < fields.length; i++) writer.byte(fields[i]! | (actions[i]! << 5));
  writer.varint(payloadLength);
}
