/**
 * A pure JavaScript SHA-256 for the deterministic core, which cannot use Node's. It computes
 * contract hashes, record and plan fingerprints, and ledger leaves in simulations.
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

/**
 * Any string as a key that can be sent and stored: the string itself, or its hash if it is long or
 * has no UTF-8 form.
 */
export function boundedKey(key: string): string {
  return key.length <= KEY_UNITS_MAX && isWellFormed(key)
    ? key
    : `sha256:${sha256Hex(JSON.stringify(key))}`;
}

/**
 * The start of an idempotency key in a user's namespace. The user's hash, a slash and the key
 * follow.
 */
export const SCOPED_KEY_PREFIX = '@user:';

/** Reverses the protocol's `scopeKey`. `scope` is the hash of the user, or empty. */
export function splitScopedKey(stored: string): { readonly scope: string; readonly key: string } {
  const slash = stored.startsWith(SCOPED_KEY_PREFIX) ? stored.indexOf('/') : -1;
  return {
    scope: slash < 0 ? '' : stored.slice(SCOPED_KEY_PREFIX.length, slash),
    key: stored.slice(slash + 1),
  };
}

/**
 * The name of an agent's state in indexes. Its `owner` is the agent and the ordering key, which may
 * be a user's id.
 */
export function hashStateOwner(owner: string): string {
  return sha256Hex(owner).slice(0, 40);
}
