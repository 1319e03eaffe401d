/**
 * The binary encoding of commits. The main thread packs them into one transferable buffer, which
 * the commit thread reads without copying. The journal stores writes in this form too, but the rest
 * never reaches the disk. All numbers are little endian and unaligned.
 *
 *   commit   u32 write count, u32 entry count, u32 lengths of the two `JournalTexts` (0xffffffff for none),
 *            both of those as UTF-8, then the writes, then the entries
 *   write    u32 version, u32 lengths of actor, table, key and value (0xffffffff for a delete), then their UTF-8
 *   entries  the u32 lengths of all bodies, all 96 B headers, then all bodies, as the ledger's table stores them
 */
import { InvariantError } from '../../../core/kernel/assert.ts';
import { hexInto } from '../../../core/kernel/bytes.ts';
import type { Commit, RecordWrite } from '../../../core/ports/index.ts';
import {
  LEDGER_BODY_BYTES_MAX,
  LEDGER_HEADER_BYTES,
  LEDGER_KINDS,
  LedgerWriter,
} from '../../../core/protocol/ledger.ts';
import { sha256 } from '../crypto/sha256.ts';
import type { EntryBlock } from './ledger/segment.ts';

const NONE = 0xffffffff;
const DELETE = NONE;
const COMMIT_BYTES = 16;
const WRITE_BYTES = 20;
const ENTRY_BYTES = 4 + LEDGER_HEADER_BYTES;
const UTF8_BYTES_MAX = 3; // for each UTF-16 code unit
const SHORT_NAME_CHARS = 32;
export const LARGE_VALUE_BYTES = 4096;
const FIRST_BYTES = 64 * 1024;

/**
 * The inputs that led to a commit, as JSON for its two journal rows. The `full` inputs are kept
 * until they are pruned. The `window` inputs are kept only up to a size limit. Each is null if the
 * commit has no such row.
 */
export interface JournalTexts {
  readonly full: string | null;
  readonly window: string | null;
}

const NO_JOURNAL: JournalTexts = { full: null, window: null };

/** Creates the writer of ledger entry headers for one incarnation. */
export function ledgerWriter(
  { realm, host }: { readonly realm: string; readonly host: string },
  incarnation: number,
): LedgerWriter {
  return new LedgerWriter({ incarnation, host, realmHash: sha256(Buffer.from(realm)) });
}

/**
 * Where the ledger continues: the writer of its entry headers, and its length, which `Packet`
 * advances as it packs entries.
 */
export interface LedgerEnd {
  readonly writer: LedgerWriter;
  length: number;
}

/** A reused buffer for the id and the causation id of the entry being packed, 16 bytes each. */
const ids = Buffer.alloc(32);

/**
 * Packs commits into one growing buffer. `buffer` may be a recycled one that the commit thread
 * returned.
 */
export class Packet {
  readonly #ledger: LedgerEnd;
  #bytes: Buffer;
  #at = 0;

  constructor(ledger: LedgerEnd, buffer: ArrayBuffer | null) {
    this.#ledger = ledger;
    this.#bytes = Buffer.from(buffer ?? new ArrayBuffer(FIRST_BYTES));
  }

  get length(): number {
    return this.#at;
  }

  /** Returns the buffer for transfer. The packet cannot be used afterwards. */
  take(): ArrayBuffer {
    return this.#bytes.buffer as ArrayBuffer;
  }

  add(commit: Commit, journal: JournalTexts = NO_JOURNAL): void {
    this.#reserve(commit, journal);
    const bytes = this.#bytes;
    let at = this.#at;
    at = bytes.writeUInt32LE(commit.writes.length, at);
    at = bytes.writeUInt32LE(commit.entries.length, at);
    let lengthsOffset = at;
    at += 8;
    for (const text of [journal.full, journal.window]) {
      const length = text === null ? NONE : bytes.write(text, at);
      if (text !== null) at += length;
      lengthsOffset = bytes.writeUInt32LE(length, lengthsOffset);
    }
    for (const write of commit.writes) {
      lengthsOffset = bytes.writeUInt32LE(write.version, at);
      at += WRITE_BYTES;
      const actor = writeName(bytes, write.actor, at);
      const table = writeName(bytes, write.table, at + actor);
      const key = writeName(bytes, write.key, at + actor + table);
      at += actor + table + key;
      const value = write.value === null ? DELETE : bytes.write(write.value, at);
      if (value !== DELETE) at += value;
      bytes.writeUInt32LE(actor, lengthsOffset);
      bytes.writeUInt32LE(table, lengthsOffset + 4);
      bytes.writeUInt32LE(key, lengthsOffset + 8);
      bytes.writeUInt32LE(value, lengthsOffset + 12);
    }
    this.#at = this.#addEntries(commit, at);
  }

  /** Packs a commit's ledger entries at the offset `from`, and returns the offset after them. */
  #addEntries({ entries, sequence }: Commit, from: number): number {
    const { writer, length: first } = this.#ledger;
    const bytes = this.#bytes;
    const headers = from + entries.length * 4;
    let at = headers + entries.length * LEDGER_HEADER_BYTES;
    for (let i = 0; i < entries.length; i++) {
      const { kind, time, id, causation, body } = entries[i]!;
      const length = bytes.write(body, at);
      if (length > LEDGER_BODY_BYTES_MAX) {
        throw new InvariantError(
          `a ledger body of ${length} bytes is over ${LEDGER_BODY_BYTES_MAX}`,
        );
      }
      writeId(id, 0);
      if (causation === null) ids.fill(0, 16);
      else writeId(causation, 16);
      const fact = { kind: LEDGER_KINDS[kind], time, ids, index: first + i, commit: sequence };
      bytes.set(writer.write(fact, length), headers + i * LEDGER_HEADER_BYTES);
      bytes.writeUInt32LE(length, from + i * 4);
      at += length;
    }
    this.#ledger.length = first + entries.length;
    return at;
  }

  /** Grows the buffer, if necessary, so that the commit fits even in the worst case. */
  #reserve(commit: Commit, { full, window }: JournalTexts): void {
    let bytesMax = COMMIT_BYTES + textBytesMax(full) + textBytesMax(window);
    for (const { actor, table, key, value } of commit.writes) {
      // A lone surrogate has no UTF-8 encoding, so two different keys could collide.
      if (!isWellFormed(key)) {
        throw new InvariantError(
          `key ${JSON.stringify(key)} of ${actor}/${table} is not well-formed Unicode`,
        );
      }
      bytesMax +=
        WRITE_BYTES +
        (actor.length + table.length + key.length) * UTF8_BYTES_MAX +
        textBytesMax(value);
    }
    for (const { body } of commit.entries) bytesMax += ENTRY_BYTES + body.length * UTF8_BYTES_MAX;
    if (this.#at + bytesMax <= this.#bytes.length) return;
    const grown = Buffer.from(
      new ArrayBuffer(Math.max(this.#bytes.length * 2, this.#at + bytesMax)),
    );
    grown.set(this.#bytes.subarray(0, this.#at));
    this.#bytes = grown;
  }
}

/**
 * A long text is measured, because three times its size would make the buffer too large to be
 * reused.
 */
function textBytesMax(text: string | null): number {
  if (text === null) return 0;
  return text.length < LARGE_VALUE_BYTES ? text.length * UTF8_BYTES_MAX : Buffer.byteLength(text);
}

/**
 * Writes a name as UTF-8, and returns the number of bytes. For short ASCII text, a loop is faster
 * than `Buffer.write`.
 */
function writeName(bytes: Buffer, name: string, at: number): number {
  if (name.length > SHORT_NAME_CHARS) return bytes.write(name, at);
  for (let i = 0; i < name.length; i++) {
    const code = name.charCodeAt(i);
    if (code > 0x7f) return bytes.write(name, at);
    bytes[at + i] = code;
  }
  return name.length;
}

function writeId(id: string, at: 0 | 16): void {
  if (id.length !== 32 || !hexInto(id, ids, at)) {
    throw new InvariantError(`"${id}" of a ledger entry is not 32 hexadecimal digits`);
  }
}

function isWellFormed(text: string): boolean {
  return !/\p{Surrogate}/u.test(text);
}

/**
 * A record write whose fields are views into the packet, valid only until its buffer is returned to
 * the main thread.
 */
export interface PackedWrite {
  readonly version: number;
  readonly actor: Uint8Array;
  readonly table: Uint8Array;
  readonly key: Uint8Array;
  readonly value: Uint8Array | null;
}

export interface Unpacked {
  readonly onWrite: (write: PackedWrite) => void;
  readonly onEntries: (entries: EntryBlock) => void;
  /**
   * Called after the writes of a commit that has journaled inputs. `commit` is its position in the
   * packet, from 0. `writes` is still in packed form.
   */
  readonly onJournal: (
    commit: number,
    full: Uint8Array | null,
    window: Uint8Array | null,
    writes: Uint8Array,
  ) => void;
}

/** Decodes a packet, invoking the callbacks commit by commit in the order of packing. */
export function unpack(
  buffer: ArrayBuffer,
  length: number,
  { onWrite, onEntries, onJournal }: Unpacked,
): void {
  const bytes = Buffer.from(buffer, 0, length);
  let at = 0;
  // Returns the next `size` bytes and advances past them. A plain view costs half as much as a
  // Buffer.
  const slice = (size: number): Uint8Array => new Uint8Array(buffer, (at += size) - size, size);
  for (let commit = 0; at < length; commit++) {
    const writes = bytes.readUInt32LE(at);
    const entries = bytes.readUInt32LE(at + 4);
    const fullBytes = bytes.readUInt32LE(at + 8);
    const windowBytes = bytes.readUInt32LE(at + 12);
    at += COMMIT_BYTES;
    const full = fullBytes === NONE ? null : slice(fullBytes);
    const window = windowBytes === NONE ? null : slice(windowBytes);
    const first = at;
    for (let i = 0; i < writes; i++) {
      const [write, end] = decodeWrite(bytes, at);
      at = end;
      onWrite(write);
    }
    if (full !== null || window !== null) {
      onJournal(commit, full, window, bytes.subarray(first, at));
    }
    if (entries === 0) continue;
    let bodyBytes = 0;
    for (let i = 0; i < entries; i++) bodyBytes += bytes.readUInt32LE(at + i * 4);
    onEntries({
      count: entries,
      lengths: slice(entries * 4),
      headers: slice(entries * LEDGER_HEADER_BYTES),
      bodies: slice(bodyBytes),
    });
  }
}

/** Decodes the writes of a journal row. `cipher` decrypts their values. */
export function unpackWrites(
  packed: Uint8Array,
  cipher?: { decrypt(text: string): string } | null,
): readonly RecordWrite[] {
  const bytes = Buffer.from(packed.buffer, packed.byteOffset, packed.byteLength);
  const writes: RecordWrite[] = [];
  for (let at = 0; at < bytes.length;) {
    const [{ version, actor, table, key, value }, end] = decodeWrite(bytes, at);
    const text = (one: Uint8Array): string => Buffer.from(one).toString();
    const plain = value === null ? null : (cipher?.decrypt(text(value)) ?? text(value));
    writes.push({ version, actor: text(actor), table: text(table), key: text(key), value: plain });
    at = end;
  }
  return writes;
}

export function packWrites(writes: readonly RecordWrite[]): Uint8Array {
  return Buffer.concat(
    writes.flatMap(({ version, actor, table, key, value }) => {
      const texts = [actor, table, key, value ?? ''].map((text) => Buffer.from(text));
      const head = Buffer.alloc(WRITE_BYTES);
      const numbers = [
        version,
        ...texts.map(({ length }, i) => (i === 3 && value === null ? DELETE : length)),
      ];
      for (const [i, number] of numbers.entries()) head.writeUInt32LE(number, i * 4);
      return [head, ...texts];
    }),
  );
}

/**
 * Whether values of several kilobytes, such as payloads, make up at least a third of a journal row.
 */
export function hasLargeValues(inputs: Uint8Array, writes: Uint8Array): boolean {
  const bytes = Buffer.from(writes.buffer, writes.byteOffset, writes.byteLength);
  let largeBytes = 0;
  for (let at = 0; at + WRITE_BYTES <= bytes.length;) {
    const stored = bytes.readUInt32LE(at + 16);
    const size = stored === DELETE ? 0 : stored;
    at +=
      WRITE_BYTES +
      bytes.readUInt32LE(at + 4) +
      bytes.readUInt32LE(at + 8) +
      bytes.readUInt32LE(at + 12) +
      size;
    if (size >= LARGE_VALUE_BYTES) largeBytes += size;
  }
  return largeBytes * 3 > inputs.length + writes.length;
}

/** Decodes only the writes to tables with these ASCII names, of any actor. */
export function unpackWritesTo(tables: readonly string[], packed: Uint8Array): RecordWrite[] {
  const bytes = Buffer.from(packed.buffer, packed.byteOffset, packed.byteLength);
  const writes: RecordWrite[] = [];
  for (let at = 0, end = 0; at < bytes.length; at = end) {
    const tableAt = at + WRITE_BYTES + bytes.readUInt32LE(at + 4);
    const keyAt = tableAt + bytes.readUInt32LE(at + 8);
    const valueAt = keyAt + bytes.readUInt32LE(at + 12);
    const size = bytes.readUInt32LE(at + 16);
    end = valueAt + (size === DELETE ? 0 : size);
    const table = tables.find(
      (name) =>
        name.length === keyAt - tableAt && name === bytes.toString('latin1', tableAt, keyAt),
    );
    if (table === undefined) continue;
    const actor = bytes.toString('utf8', at + WRITE_BYTES, tableAt);
    const key = bytes.toString('utf8', keyAt, valueAt);
    const value = size === DELETE ? null : bytes.toString('utf8', valueAt, end);
    writes.push({ version: bytes.readUInt32LE(at), actor, table, key, value });
  }
  return writes;
}

/** Visits the writes of a journal row, and decodes a value only on request. */
export function eachPackedWrite(
  packed: Uint8Array,
  visit: (table: string, key: string, readValue: () => string | null) => void,
): void {
  const bytes = Buffer.from(packed.buffer, packed.byteOffset, packed.byteLength);
  let valueAt = 0;
  let size = 0;
  const readValue = (): string | null =>
    size === DELETE ? null : bytes.toString('utf8', valueAt, valueAt + size);
  for (let at = 0; at < bytes.length; at = valueAt + (size === DELETE ? 0 : size)) {
    const tableAt = at + WRITE_BYTES + bytes.readUInt32LE(at + 4);
    const keyAt = tableAt + bytes.readUInt32LE(at + 8);
    valueAt = keyAt + bytes.readUInt32LE(at + 12);
    size = bytes.readUInt32LE(at + 16);
    visit(
      bytes.toString('latin1', tableAt, keyAt),
      bytes.toString('utf8', keyAt, valueAt),
      readValue,
    );
  }
}

function decodeWrite(bytes: Buffer, from: number): readonly [PackedWrite, end: number] {
  let at = from + WRITE_BYTES;
  const { buffer, byteOffset } = bytes;
  const slice = (size: number): Uint8Array => {
    if (at + size > bytes.length) {
      throw new RangeError('a packed write is longer than the data that holds it');
    }
    // A plain view costs half as much as a Buffer.
    return new Uint8Array(buffer, byteOffset + (at += size) - size, size);
  };
  const value = bytes.readUInt32LE(from + 16);
  const write = {
    version: bytes.readUInt32LE(from),
    actor: slice(bytes.readUInt32LE(from + 4)),
    table: slice(bytes.readUInt32LE(from + 8)),
    key: slice(bytes.readUInt32LE(from + 12)),
    value: value === DELETE ? null : slice(value),
  };
  return [write, at];
}
