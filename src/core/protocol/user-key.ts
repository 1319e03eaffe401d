/** The form in which the id of an end user travels with messages. */
import { sha256Hex } from '../kernel/index.ts';

const JSON_CHARS_MAX = 512; // Short enough for the `session` field of an envelope, which carries it.
const SCOPE_PREFIX = '@user:';
const SCOPED_CHARS_MAX = 976; // With its prefix, such a key still fits into an envelope.
const SHORTENED = /…[0-9a-f]{64}$/;

/**
 * Returns the id unchanged if it is short, and otherwise a prefix of it followed by `…` and its hash. An id that already has this
 * shortened form is hashed too, so that it cannot impersonate the user whose long id shortens to it.
 */
export function userKey(id: string): string {
  const json = JSON.stringify(id);
  return json.length <= JSON_CHARS_MAX && !SHORTENED.test(id)
    ? id
    : `${Array.from(id.slice(0, 64)).slice(0, 32).join('')}…${sha256Hex(json)}`;
}

export function looksShortened(id: string): boolean {
  return SHORTENED.test(id);
}

/**
 * A fixed-length stand-in for a `userKey` in names and indexes. It hashes the JSON form, because UTF-8 would make all lone
 * surrogates equal.
 */
export function userHash(key: string): string {
  return sha256Hex(JSON.stringify(key)).slice(0, 40);
}

/**
 * Puts an idempotency key into the namespace of a user, who is given as a `userKey`. Without a user the key is unchanged, unless it
 * looks like a user's key.
 */
export function scopeKey(key: string, user: string | undefined): string {
  if (user === undefined && !key.startsWith(SCOPE_PREFIX)) return key;
  return `${SCOPE_PREFIX}${user === undefined ? '' : userHash(user)}/${key.length <= SCOPED_CHARS_MAX ? key : sha256Hex(key)}`;
}

/** Reverses `scopeKey`. `scope` is the hash of the user, or empty. */
export function splitScopedKey(stored: string): { readonly scope: string; readonly key: string } {
  const slash = stored.startsWith(SCOPE_PREFIX) ? stored.indexOf('/') : -1;
  return { scope: slash < 0 ? '' : stored.slice(SCOPE_PREFIX.length, slash), key: stored.slice(slash + 1) };
}

/** The error for a lookup that finds nothing under an id for which `looksShortened` is true. */
export const SHORTENED_ID = 'nothing is stored for this id, which looks like a shortened ctx.message.user: pass the whole id';
