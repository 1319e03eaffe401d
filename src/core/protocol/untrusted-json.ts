/**
 * Parses untrusted JSON. A scan of the bytes rejects excessive depth, key counts and string
 * lengths, and duplicate keys, before `JSON.parse` allocates anything. The scan takes linear time,
 * and memory only for the keys of the currently open objects. Errors are returned, never thrown.
 */
import { fromUtf8, type Json } from '../kernel/index.ts';
import { DEPTH_MAX, FRAME_BYTES_MAX, KEYS_MAX, STRING_BYTES_MAX } from './limits.ts';
import type { Result } from './transport/wire-table.ts';

const QUOTE = 0x22;
const BACKSLASH = 0x5c;
const OPEN_ARRAY = 0x5b;
const CLOSE_ARRAY = 0x5d;
const OPEN_OBJECT = 0x7b;
const CLOSE_OBJECT = 0x7d;
const COMMA = 0x2c;
const LETTER_U = 0x75;

/**
 * Fails with `invalid` if the input exceeds a limit or is not JSON. As with `JSON.parse`, a number
 * too large for a double becomes infinite.
 */
export function parseForeignJson(bytes: Uint8Array): Result<Json> {
  const problem = findJsonLimitProblem(bytes);
  if (problem !== null) return refused(problem);
  try {
    return { ok: true, value: JSON.parse(fromUtf8(bytes)) as Json };
  } catch (error) {
    return refused(`it is not JSON: ${(error as Error).message.slice(0, 200)}`);
  }
}

function refused(detail: string): Result<never> {
  return { ok: false, refusal: { reason: 'invalid', detail: `invalid JSON document: ${detail}` } };
}

/**
 * Returns the first violated limit, or null. It does not validate the syntax, which is left to the
 * parser, but it is safe on any input.
 */
export function findJsonLimitProblem(bytes: Uint8Array): string | null {
  if (bytes.length > FRAME_BYTES_MAX) {
    return `it has ${bytes.length} bytes, the limit is ${FRAME_BYTES_MAX}`;
  }
  /** A stack with the keys of each open object, or null for an open array. */
  const open: (Set<string> | null)[] = [];
  let keyNext = false;
  for (let at = 0; at < bytes.length; at++) {
    switch (bytes[at]) {
      case OPEN_ARRAY:
      case OPEN_OBJECT:
        if (open.length === DEPTH_MAX) return `it is deeper than ${DEPTH_MAX} levels`;
        keyNext = bytes[at] === OPEN_OBJECT;
        open.push(keyNext ? new Set() : null);
        break;
      case CLOSE_ARRAY:
      case CLOSE_OBJECT:
        open.pop();
        keyNext = false;
        break;
      case COMMA:
        keyNext = (open.at(-1) ?? null) !== null;
        break;
      case QUOTE: {
        const end = findStringEnd(bytes, at);
        if (typeof end === 'string') return end;
        if (keyNext) {
          const problem = keyProblem(bytes.subarray(at, end + 1), open.at(-1)!);
          if (problem !== null) return problem;
        }
        keyNext = false;
        at = end;
        break;
      }
      default:
    }
  }
  return null;
}

/**
 * Returns the index of the closing quote, or an error message. The length limit applies to the
 * string's UTF-8 bytes after unescaping.
 */
function findStringEnd(bytes: Uint8Array, start: number): number | string {
  let length = 0;
  for (let at = start + 1; at < bytes.length; at++) {
    const byte = bytes[at]!;
    if (byte === QUOTE) {
      return length <= STRING_BYTES_MAX
        ? at
        : `a string has ${length} bytes, the limit is ${STRING_BYTES_MAX}`;
    }
    length += 1;
    if (byte !== BACKSLASH) continue;
    at += 1;
    if (bytes[at] !== LETTER_U) continue;
    const unit = hex4(bytes, at + 1);
    if (unit < 0) return 'it has an invalid escape sequence';
    // Add the further UTF-8 bytes of the escaped character. Each half of a surrogate pair counts as
    // two bytes in total.
    if (unit >= 0x80) length += unit < 0x800 || (unit & 0xf800) === 0xd800 ? 1 : 2;
    at += 4;
  }
  return 'a string is not terminated';
}

function hex4(bytes: Uint8Array, at: number): number {
  let value = 0;
  for (let i = at; i < at + 4; i++) {
    const byte = bytes[i] ?? 0;
    const digit =
      byte >= 0x30 && byte <= 0x39
        ? byte - 0x30
        : (byte | 32) >= 0x61 && (byte | 32) <= 0x66
          ? (byte | 32) - 0x57
          : -1;
    if (digit < 0) return -1;
    value = value * 16 + digit;
  }
  return value;
}

function keyProblem(literal: Uint8Array, keys: Set<string>): string | null {
  let key: unknown;
  try {
    // Unescapes the key, so that "\u0061" and "a" are duplicates.
    key = JSON.parse(fromUtf8(literal));
  } catch {
    return 'a key is not a valid string';
  }
  if (typeof key !== 'string') return 'a key is not a valid string';
  if (keys.has(key)) return `it has the key "${key.slice(0, 100)}" twice in one object`;
  if (keys.size === KEYS_MAX) return `an object has more than ${KEYS_MAX} keys`;
  keys.add(key);
  return null;
}
