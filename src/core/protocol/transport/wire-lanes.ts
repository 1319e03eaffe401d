/**
 * The low-level writer and reader of message payloads. A payload has two sections, called *lanes*.
 * The *number lane* holds numbers, lengths and tags, and the *text lane* holds the concatenated
 * characters of all strings. A message thus needs only one UTF-8 conversion, which is the dominant
 * cost. Both classes record a problem in their `problem` field instead of throwing.
 *
 * Unsigned integers are canonical LEB128 varints: seven bits per byte, least significant first,
 * without a redundant last byte.
 */
import { fromUtf8, isWellFormed, utf8Into } from '../../kernel/index.ts';
import { FRAME_BYTES_MAX, fitsStringLimit, utf8Length } from '../limits.ts';

const INITIAL_BUFFER_BYTES = 64 * 1024;
/**
 * Written in place of the length of a string that has a lone surrogate, which UTF-8 cannot encode.
 * The string then follows as an escaped JSON literal. No real length is this large.
 */
const ESCAPED_STRING_MARKER = 2 ** 21;
const PATH_SEGMENT_MAX = 100;
// `reset` releases a buffer larger than this, because there is one writer for each peer.
const RETAINED_BUFFER_BYTES_MAX: number = 256 * 1024;

/** Writes a payload. Each write method returns false on failure and sets `problem`. */
export class Writer {
  bytes: Uint8Array = new Uint8Array(INITIAL_BUFFER_BYTES);
  /** The offset of the next byte. */
  at = 0;
  /** The text lane's content so far. */
  text = '';
  /** Why the last write failed. */
  problem = '';
  /** The location of the problem in the payload, such as `/orders/3/total`, or '' for the root. */
  path = '';
  /**
   * True if the write failed because of the size limit. The message may then still fit into a new,
   * empty batch.
   */
  overflow = false;
  readonly #bytesMax: number;
  #view = new DataView(this.bytes.buffer);

  constructor(bytesMax: number = FRAME_BYTES_MAX) {
    this.#bytesMax = bytesMax;
  }

  /** Discards what was written and continues at offset `at`. */
  reset(at: number): void {
    if (this.bytes.length > RETAINED_BUFFER_BYTES_MAX) {
      this.#setBuffer(new Uint8Array(INITIAL_BUFFER_BYTES));
    }
    this.at = at;
    this.text = '';
  }

  refuse(problem: string): false {
    this.problem = problem;
    this.path = '';
    return false;
  }

  /** Prepends a property name or index to the path of the problem. */
  within(name: string | number): false {
    this.path = `/${String(name).slice(0, PATH_SEGMENT_MAX)}${this.path}`;
    return false;
  }

  /** The problem, prefixed with its path. */
  explain(): string {
    return this.path === '' ? this.problem : `${this.path}: ${this.problem}`;
  }

  /**
   * Ensures space for `count` more bytes, doubling the buffer as needed. Returns false if that
   * would exceed the limit.
   */
  reserve(count: number): boolean {
    const needed = this.at + count;
    if (needed <= this.bytes.length) return true;
    if (needed > this.#bytesMax) {
      this.overflow = true;
      return this.refuse(`it does not fit into ${this.#bytesMax} bytes`);
    }
    const larger = new Uint8Array(
      Math.min(this.#bytesMax, Math.max(needed, this.bytes.length * 2)),
    );
    larger.set(this.bytes.subarray(0, this.at));
    this.#setBuffer(larger);
    return true;
  }

  #setBuffer(bytes: Uint8Array): void {
    this.bytes = bytes;
    this.#view = new DataView(bytes.buffer);
  }

  byte(value: number): boolean {
    if (!this.reserve(1)) return false;
    this.bytes[this.at++] = value;
    return true;
  }

  /** Writes an integer from 0 to 2^53 - 1 as a varint. */
  varint(value: number): boolean {
    if (!this.reserve(8)) return false;
    let rest = value;
    while (rest > 0x7fff_ffff) {
      this.bytes[this.at++] = (rest % 128) | 128;
      rest = Math.floor(rest / 128);
    }
    while (rest > 127) {
      this.bytes[this.at++] = (rest & 127) | 128;
      rest >>>= 7;
    }
    this.bytes[this.at++] = rest;
    return true;
  }

  /**
   * Writes a safe integer. The first byte has six value bits, the sign (64) and the continuation
   * flag (128).
   */
  signed(value: number): boolean {
    const size = Math.abs(value);
    const first = (size % 64) | (value < 0 ? 64 : 0);
    if (size < 64) return this.byte(first);
    return this.byte(first | 128) && this.varint(Math.floor(size / 64));
  }

  double(value: number): boolean {
    if (!this.reserve(8)) return false;
    this.#view.setFloat64(this.at, value + 0); // turns -0 into 0, as JSON does
    this.at += 8;
    return true;
  }

  string(value: string): boolean {
    if (value === '') return this.byte(0);
    if (!fitsStringLimit(value)) return this.refuse('a string is longer than 256 KiB');
    if (!isWellFormed(value)) {
      const literal = JSON.stringify(value);
      this.text += literal;
      return this.varint(ESCAPED_STRING_MARKER) && this.varint(literal.length);
    }
    this.text += value;
    return this.varint(value.length);
  }

  /**
   * Appends the text lane as UTF-8 and empties it. Returns the number of bytes written, or -1 on
   * failure.
   */
  flushText(): number {
    const { text } = this;
    this.text = '';
    if (text === '') return 0;
    // Three bytes per code unit always suffice, so the exact length is needed only if the buffer is
    // nearly full.
    if (this.at + text.length * 3 > this.bytes.length && !this.reserve(utf8Length(text))) return -1;
    const written = utf8Into(text, this.bytes.subarray(this.at));
    if (written !== text.length && /\p{Surrogate}/u.test(text)) {
      this.refuse('a name contains an unpaired surrogate');
      return -1;
    }
    this.at += written;
    return written;
  }
}

/** Whether a non-empty string starts or ends in the middle of a surrogate pair. */
export function splitsSurrogatePair(text: string): boolean {
  return (
    (text.charCodeAt(0) & 0xfc00) === 0xdc00 ||
    (text.charCodeAt(text.length - 1) & 0xfc00) === 0xd800
  );
}

const DOUBLE_BYTES: Uint8Array = new Uint8Array(8);
const DOUBLE_VIEW: DataView = new DataView(DOUBLE_BYTES.buffer);

export class Reader {
  readonly #bytes: Uint8Array;
  readonly #end: number;
  readonly #text: string;
  /**
   * True if the text has non-ASCII characters. Only then can a string end inside a surrogate pair.
   */
  readonly #hasNonAscii: boolean;
  #at: number;
  #textAt = 0;
  /**
   * The first problem, or '' if there is none. Values read after a problem are meaningless, so
   * loops must check it.
   */
  problem = '';

  /** The number lane is the bytes [start, end), and the text lane is [textStart, textEnd). */
  constructor(bytes: Uint8Array, start: number, end: number, textStart: number, textEnd: number) {
    this.#bytes = bytes;
    this.#at = start;
    this.#end = end;
    let text = '';
    if (textEnd > textStart) {
      try {
        text = fromUtf8(bytes.subarray(textStart, textEnd));
      } catch {
        this.problem = 'its text is not UTF-8';
      }
    }
    this.#text = text;
    this.#hasNonAscii = text.length !== textEnd - textStart;
  }

  refuse(problem: string): void {
    if (this.problem === '') this.problem = problem;
    this.#at = this.#end;
  }

  /** True if both lanes were read completely and without a problem. */
  get isDone(): boolean {
    return this.problem === '' && this.#at === this.#end && this.#textAt === this.#text.length;
  }

  /** The number of unread bytes in the number lane. */
  get left(): number {
    return this.#end - this.#at;
  }

  byte(): number {
    if (this.#at < this.#end) return this.#bytes[this.#at++]!;
    this.refuse('it ends too early');
    return 0;
  }

  varint(): number {
    let byte = this.byte();
    if (byte < 128) return byte;
    let value = byte & 127;
    let scale = 1;
    do {
      scale *= 128;
      byte = this.byte();
      value += (byte & 127) * scale;
      if (scale > 2 ** 49 || value > Number.MAX_SAFE_INTEGER) {
        this.refuse('a number is too large');
        return 0;
      }
    } while (byte >= 128);
    if (byte === 0) this.refuse('a number has a superfluous byte');
    return value;
  }

  signed(): number {
    const first = this.byte();
    const low = first & 63;
    const high = first < 128 ? 0 : this.varint();
    const size = low + high * 64;
    if (
      size > Number.MAX_SAFE_INTEGER ||
      (first >= 128 && high === 0) ||
      (first === 64 && size === 0)
    ) {
      this.refuse('a number is too large or not canonically encoded');
      return 0;
    }
    return (first & 64) === 0 ? size : -size;
  }

  double(): number {
    if (this.#at + 8 > this.#end) {
      this.refuse('it ends too early');
      return 0;
    }
    for (let i = 0; i < 8; i++) DOUBLE_BYTES[i] = this.#bytes[this.#at++]!;
    const value = DOUBLE_VIEW.getFloat64(0);
    if (!Number.isFinite(value) || Object.is(value, -0)) {
      this.refuse('a number is not finite, or -0');
    }
    return value;
  }

  string(): string {
    const length = this.varint();
    const value =
      length === ESCAPED_STRING_MARKER
        ? this.#unescape(this.#readText(this.varint()))
        : this.#readText(length);
    if (!fitsStringLimit(value)) this.refuse('a string is longer than 256 KiB');
    return value;
  }

  #unescape(literal: string): string {
    try {
      const value: unknown = literal.startsWith('"') ? JSON.parse(literal) : null;
      if (typeof value === 'string' && !isWellFormed(value) && JSON.stringify(value) === literal) {
        return value;
      }
    } catch {
      // Invalid JSON is refused below.
    }
    this.refuse('an escaped string is not canonically encoded');
    return '';
  }

  #readText(length: number): string {
    const start = this.#textAt;
    if (length > this.#text.length - start) {
      this.refuse('a string is longer than the text');
      return '';
    }
    if (length === 0) return '';
    this.#textAt = start + length;
    const value = this.#text.substring(start, this.#textAt);
    if (this.#hasNonAscii && splitsSurrogatePair(value)) {
      this.refuse('a string ends inside a character');
    }
    return value;
  }
}
