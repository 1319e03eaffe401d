/**
 * A byte writer and reader for the memory's binary formats. Unsigned integers are canonical LEB128
 * varints: seven bits per byte, least significant first, without a redundant last byte. The reader
 * never throws. At the first error it sets `failed`, moves to the end, and returns zeros from then
 * on.
 */
export class ByteWriter {
  bytes: Uint8Array = new Uint8Array(256);
  at = 0;

  reserve(count: number): void {
    if (this.at + count <= this.bytes.length) return;
    const larger = new Uint8Array(Math.max(this.at + count, this.bytes.length * 2));
    larger.set(this.bytes.subarray(0, this.at));
    this.bytes = larger;
  }

  byte(value: number): void {
    if (this.at === this.bytes.length) this.reserve(1);
    this.bytes[this.at++] = value;
  }

  /** Writes a varint from 0 to 2^53 - 1. */
  varint(value: number): void {
    this.reserve(8);
    let rest = value;
    for (; rest > 0x7fff_ffff; rest = Math.floor(rest / 128)) {
      this.bytes[this.at++] = (rest % 128) | 128;
    }
    for (; rest > 127; rest >>>= 7) this.bytes[this.at++] = rest | 128;
    this.bytes[this.at++] = rest;
  }

  raw(bytes: Uint8Array): void {
    this.reserve(bytes.length);
    this.bytes.set(bytes, this.at);
    this.at += bytes.length;
  }

  /** Returns a copy of the bytes written. */
  toBytes(): Uint8Array {
    return this.bytes.slice(0, this.at);
  }
}

const POOLED_BYTES_MAX = 1_048_576;
const writers: ByteWriter[] = [];

/**
 * Lends an empty writer from a pool. Pooling avoids allocating buffers, which can stall while the
 * garbage collector is marking.
 */
export function withWriter<T>(write: (to: ByteWriter) => T): T {
  const to = writers.pop() ?? new ByteWriter();
  to.at = 0;
  const result = write(to);
  if (to.bytes.length <= POOLED_BYTES_MAX) writers.push(to);
  return result;
}

export class ByteReader {
  bytes: Uint8Array;
  at: number;
  end: number;
  failed = false;

  constructor(bytes: Uint8Array, at = 0, end: number = bytes.length) {
    this.bytes = bytes;
    this.at = at;
    this.end = end;
  }

  /** Marks the input as malformed and skips the rest of it. */
  fail(): 0 {
    this.failed = true;
    this.at = this.end;
    return 0;
  }

  byte(): number {
    return this.at < this.end ? this.bytes[this.at++]! : this.fail();
  }

  /** Reads a varint of at most eight bytes (the largest scale is 2^49). */
  varint(): number {
    const first = this.byte();
    if (first < 128) return first;
    let value = first & 127;
    for (let scale = 128; scale <= 562_949_953_421_312; scale *= 128) {
      const byte = this.byte();
      value += (byte & 127) * scale;
      if (byte < 128) return byte === 0 || value > Number.MAX_SAFE_INTEGER ? this.fail() : value;
    }
    return this.fail();
  }

  /** Reads `count` bytes, as a view of the input. */
  raw(count: number): Uint8Array {
    if (count > this.end - this.at) {
      this.fail();
      return this.bytes.subarray(0, 0);
    }
    this.at += count;
    return this.bytes.subarray(this.at - count, this.at);
  }

  rest(): Uint8Array {
    return this.raw(this.end - this.at);
  }

  skip(count: number): void {
    if (count > this.end - this.at) this.fail();
    else this.at += count;
  }
}
