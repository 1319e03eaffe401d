/**
 * The binary encoding of a memory's field values. It is canonical (equal values have equal bytes),
 * so replicas can compare values as bytes. Values from peers are validated with `skipValue` before
 * they are stored. Text that is not valid UTF-8 is decoded as bytes.
 *
 * Each value starts with a tag:
 *
 *   0 null · 1 false · 2 true
 *   3 integer, as a zigzag varint
 *   4 any other number, as a 64-bit float
 *   5 short decimal: the number of decimal places, then the scaled integer as a zigzag varint
 *   6 bytes · 7 list
 *   128..254 text of (tag - 128) bytes · 255 longer text, with its length
 */
import { assert, fromUtf8, utf8Into } from '../../../../core/kernel/index.ts';
import type { ByteReader, ByteWriter } from './byte-codec.ts';

export type Value = null | boolean | number | string | Uint8Array | readonly Value[];

// A memory is a sentence or a page; larger data belongs in files.
export const VALUE_BYTES_MAX = 1_048_576;
export const VALUE_DEPTH_MAX = 8;
const SHORT_TEXT_BYTES_MAX = 126;
const DIGITS_MAX = 6;
const POWERS = [1, 10, 100, 1000, 10_000, 100_000, 1_000_000];
const HALF_MAX = 4_503_599_627_370_495; // 2^52 - 1, because zigzag encoding doubles the value

const float = new DataView(new ArrayBuffer(8));

/** Returns why the value cannot be stored, or null if it can. */
export function valueProblem(value: unknown, depth = 0): string | null {
  if (value === null || typeof value === 'boolean') return null;
  if (typeof value === 'number') {
    return Number.isFinite(value) ? null : `${value} is not a finite number`;
  }
  if (typeof value === 'string') {
    return value.length * 3 > VALUE_BYTES_MAX ? 'the text is too long: keep it in a file' : null;
  }
  if (value instanceof Uint8Array) {
    return value.length > VALUE_BYTES_MAX
      ? 'the binary value is too large: keep it in a file'
      : null;
  }
  if (!Array.isArray(value)) return `a value of type ${typeof value} cannot be stored`;
  if (depth >= VALUE_DEPTH_MAX) return `lists may be nested at most ${VALUE_DEPTH_MAX} deep`;
  for (const each of value) {
    const problem = valueProblem(each, depth + 1);
    if (problem !== null) return problem;
  }
  return null;
}

/** Encodes a value, which must have passed `valueProblem`. */
export function writeValue(writer: ByteWriter, value: Value): void {
  if (value === null) {
    writer.byte(0);
  } else if (typeof value === 'boolean') {
    writer.byte(value ? 2 : 1);
  } else if (typeof value === 'number') {
    writeNumber(writer, value);
  } else if (typeof value === 'string') {
    writeText(writer, value);
  } else if (value instanceof Uint8Array) {
    writer.byte(6);
    writer.varint(value.length);
    writer.raw(value);
  } else {
    writer.byte(7);
    writer.varint(value.length);
    for (const each of value) writeValue(writer, each);
  }
}

function writeNumber(writer: ByteWriter, value: number): void {
  if (!Object.is(value, -0)) {
    for (let digits = 0; digits <= DIGITS_MAX; digits++) {
      const integer = Math.round(value * POWERS[digits]!);
      if (integer > HALF_MAX || integer < -HALF_MAX) break;
      if (integer / POWERS[digits]! !== value) continue;
      writer.byte(digits === 0 ? 3 : 5);
      if (digits > 0) writer.byte(digits);
      writer.varint(integer < 0 ? -integer * 2 - 1 : integer * 2);
      return;
    }
  }
  float.setFloat64(0, value);
  writer.byte(4);
  for (let i = 0; i < 8; i++) writer.byte(float.getUint8(i));
}

function writeText(writer: ByteWriter, text: string): void {
  writer.reserve(text.length * 3 + 9);
  if (text.length * 3 <= SHORT_TEXT_BYTES_MAX) {
    const written = utf8Into(text, writer.bytes.subarray(writer.at + 1));
    writer.bytes[writer.at] = 128 + written;
    writer.at += 1 + written;
    return;
  }
  const start = writer.at + 9; // leave space for the length, which is known only after encoding
  const written = utf8Into(text, writer.bytes.subarray(start));
  if (written <= SHORT_TEXT_BYTES_MAX) {
    writer.byte(128 + written);
  } else {
    writer.byte(255);
    writer.varint(written);
  }
  writer.bytes.copyWithin(writer.at, start, start + written);
  writer.at += written;
}

/** Skips one value, and marks the reader as failed if it is malformed. */
export function skipValue(reader: ByteReader, depth = 0): void {
  const tag = reader.byte();
  if (tag >= 128) {
    reader.skip(tag === 255 ? reader.varint() : tag - 128);
  } else if (tag === 3) {
    reader.varint();
  } else if (tag === 4) {
    reader.skip(8);
  } else if (tag === 5) {
    const digits = reader.byte();
    if (digits < 1 || digits > DIGITS_MAX) reader.fail();
    reader.varint();
  } else if (tag === 6) {
    reader.skip(reader.varint());
  } else if (tag === 7) {
    const count = reader.varint();
    if (depth >= VALUE_DEPTH_MAX || count > reader.end - reader.at) reader.fail();
    for (let i = 0; i < count && !reader.failed; i++) skipValue(reader, depth + 1);
  } else if (tag > 2) {
    reader.fail();
  }
}

/** Decodes a value that `skipValue` has validated. */
export function readValue(reader: ByteReader): Value {
  const tag = reader.byte();
  if (tag >= 128) return decodeText(reader.raw(tag === 255 ? reader.varint() : tag - 128));
  if (tag === 0) return null;
  if (tag <= 2) return tag === 2;
  if (tag === 3) return unzigzag(reader.varint());
  if (tag === 4) {
    for (let i = 0; i < 8; i++) float.setUint8(i, reader.byte());
    return float.getFloat64(0);
  }
  if (tag === 5) {
    const power = POWERS[reader.byte()]!;
    return unzigzag(reader.varint()) / power;
  }
  if (tag === 6) return reader.raw(reader.varint()).slice();
  assert(tag === 7, `a stored value has the unknown tag ${tag}`);
  return Array.from({ length: reader.varint() }, () => readValue(reader));
}

function decodeText(bytes: Uint8Array): Value {
  try {
    return fromUtf8(bytes);
  } catch {
    return bytes.slice();
  }
}

function unzigzag(integer: number): number {
  return integer % 2 === 0 ? integer / 2 : -(integer + 1) / 2;
}
