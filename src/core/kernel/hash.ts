/**
 * A pure JavaScript SHA-256 for the deterministic core, which cannot use Node's. It computes contract hashes, record and plan
 * fingerprints, and ledger leaves in simulations.
 */
import { sha256 as noble } from '@noble/hashes/sha2.js';
import { hex, isWellFormed, utf8 } from './bytes.ts';

/** 32 bytes. */
export function sha256(bytes: Uint8Array): Uint8Array {
  return noble(bytes);
}

/** 64 lower-case hexadecimal digits. */
export function sha256Hex(content: string | Uint8Array): string {
  return hex(noble(typeof content === 'string' ? utf8(content) : content));
}

const KEY_UNITS_MAX = 1024; // the length limit of a name in an envelope

/** Any string as a key that can be sent and stored: the string itself, or its hash if it is long or has no UTF-8 form. */
export function boundedKey(key: string): string {
  return key.length <= KEY_UNITS_MAX && isWellFormed(key) ? key : `sha256:${sha256Hex(JSON.stringify(key))}`;
}
