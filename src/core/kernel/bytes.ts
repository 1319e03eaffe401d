/**
 * Conversions between bytes and text (UTF-8, hexadecimal and base64), and operations on byte
 * arrays. They use no Node or DOM APIs.
 */
declare const TextEncoder: new () => {
  encode(text: string): Uint8Array;
  encodeInto(text: string, into: Uint8Array): { readonly read: number; readonly written: number };
};
declare const TextDecoder: new (
  label: string,
  options: { fatal: boolean; ignoreBOM: boolean },
) => { decode(bytes: Uint8Array): string };

const encoder = new TextEncoder();
// Keeps a leading U+FEFF.
const decoder = new TextDecoder('utf-8', { fatal: true, ignoreBOM: true });

export function utf8(text: string): Uint8Array {
  return encoder.encode(text);
}

/**
 * Encodes as many whole characters as fit, and returns the number of bytes written. A lone
 * surrogate becomes U+FFFD.
 */
export function utf8Into(text: string, into: Uint8Array): number {
  return encoder.encodeInto(text, into).written;
}

/** Whether the text has a UTF-8 form, which is so unless it has an unpaired surrogate. */
export function isWellFormed(text: string): boolean {
  // In Node 20, but not in the ES2023 typings.
  return (text as string & { isWellFormed(): boolean }).isWellFormed();
}

/** Throws `TypeError` on bytes that are not UTF-8. */
export function fromUtf8(bytes: Uint8Array): string {
  return decoder.decode(bytes);
}

const HEX = Array.from({ length: 256 }, (_, i) => i.toString(16).padStart(2, '0'));

export function hex(bytes: Uint8Array): string {
  let out = '';
  for (let i = 0; i < bytes.length; i++) out += HEX[bytes[i]!];
  return out;
}

/** Returns null when the text is not an even number of lower-case hexadecimal digits. */
export function fromHex(text: string): Uint8Array | null {
  if (text.length % 2 !== 0) return null;
  const out = new Uint8Array(text.length / 2);
  return hexInto(text, out, 0) ? out : null;
}

const DIGITS = new Int8Array(128).fill(-1);
for (let i = 0; i < 16; i++) DIGITS[i.toString(16).charCodeAt(0)] = i;

/**
 * Decodes lower-case hexadecimal into `into` at offset `at`. Returns false for invalid text, in
 * which case the written bytes are garbage.
 */
export function hexInto(text: string, into: Uint8Array, at: number): boolean {
  let codes = 0;
  let invalid = 0;
  for (let i = 0; i < text.length; i += 2) {
    const high = text.charCodeAt(i);
    const low = text.charCodeAt(i + 1);
    const byte = (DIGITS[high & 127]! << 4) | DIGITS[low & 127]!;
    into[at++] = byte;
    invalid |= byte; // an invalid digit is -1, which sets the sign bit
    codes |= high | low;
  }
  // `codes` combines all character codes, so it is below 128 only if the text is ASCII.
  return text.length % 2 === 0 && invalid >= 0 && codes < 128;
}

const BASE64 = utf8('ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789+/');
const PADDING = 61; // the code of '='
/**
 * Lookup tables between 12 bits and their two base64 characters, packed as a native-endian uint16.
 * `BITS_BY_PAIR` has -1 for invalid pairs.
 */
const PAIR_BY_BITS = new Uint16Array(
  new Uint8Array(8192).map((_, i) => BASE64[i % 2 === 0 ? i >> 7 : (i >> 1) & 63]!).buffer,
);
const BITS_BY_PAIR = new Int16Array(65_536).fill(-1);
for (const [bits, characters] of PAIR_BY_BITS.entries()) BITS_BY_PAIR[characters] = bits;

/** RFC 4648, with padding. */
export function base64(bytes: Uint8Array): string {
  const { length } = bytes;
  const out = new Uint16Array(Math.ceil(length / 3) * 2);
  for (let i = 0, at = 0; i < length; i += 3) {
    const triplet =
      (bytes[i]! << 16) |
      ((i + 1 < length ? bytes[i + 1]! : 0) << 8) |
      (i + 2 < length ? bytes[i + 2]! : 0);
    out[at++] = PAIR_BY_BITS[triplet >> 12]!;
    out[at++] = PAIR_BY_BITS[triplet & 4095]!;
  }
  const codes = new Uint8Array(out.buffer);
  if (length % 3 > 0) codes.fill(PADDING, codes.length - 3 + (length % 3));
  return decoder.decode(codes);
}

/** Decodes canonical base64. Returns null for any text that `base64` would not produce. */
export function fromBase64(text: string): Uint8Array | null {
  const { length } = text;
  if (length % 4 !== 0) return null;
  const codes = new Uint8Array(length);
  if (encoder.encodeInto(text, codes).read !== length) return null; // not ASCII
  const missing = text.endsWith('==') ? 2 : text.endsWith('=') ? 1 : 0;
  if (missing > 0) codes.fill(BASE64[0]!, length - missing);
  const pairs = new Uint16Array(codes.buffer);
  const whole = new Uint8Array((length / 4) * 3);
  let invalid = 0;
  for (let i = 0, at = 0; i < pairs.length; i += 2) {
    const high = BITS_BY_PAIR[pairs[i]!]!;
    const low = BITS_BY_PAIR[pairs[i + 1]!]!;
    const triplet = (high << 12) | low;
    invalid |= high | low; // an invalid pair is -1, which sets the sign bit
    whole[at++] = triplet >> 16;
    whole[at++] = triplet >> 8;
    whole[at++] = triplet;
  }
  const bytes = whole.subarray(0, whole.length - missing);
  // The unused bits before the padding must be zero.
  for (let i = bytes.length; i < whole.length; i++) invalid |= -whole[i]!;
  return invalid < 0 ? null : bytes;
}

export function concat(...parts: readonly Uint8Array[]): Uint8Array {
  let length = 0;
  for (const part of parts) length += part.length;
  const out = new Uint8Array(length);
  let at = 0;
  for (const part of parts) {
    out.set(part, at);
    at += part.length;
  }
  return out;
}

export function equalBytes(a: Uint8Array, b: Uint8Array): boolean {
  if (a.length !== b.length) return false;
  for (let i = 0; i < a.length; i++) if (a[i] !== b[i]) return false;
  return true;
}

/** Lexicographic order, which matches the order of the hexadecimal forms. */
export function compareBytes(a: Uint8Array, b: Uint8Array): number {
  const length = Math.min(a.length, b.length);
  for (let i = 0; i < length; i++) if (a[i] !== b[i]) return a[i]! - b[i]!;
  return a.length - b.length;
}
