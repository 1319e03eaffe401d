/**
 * The form in which the id of an end user travels with messages, and appears in the names of keys
 * and scopes.
 */
import { SCOPED_KEY_PREFIX, sha256Hex } from '../kernel/index.ts';

// Short enough for the `session` field of an envelope, which carries it.
const JSON_CHARS_MAX = 512;
const SCOPED_CHARS_MAX = 976; // With its prefix, such a key still fits into an envelope.
const SHORTENED = /…[0-9a-f]{64}$/;

/**
 * Returns the id unchanged if it is short, and otherwise a prefix of it followed by `…` and its
 * hash. An id that already has this shortened form is hashed too, so that it cannot impersonate the
 * user whose long id shortens to it.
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
 * A fixed-length stand-in for a `userKey` in names and indexes. It hashes the JSON form, because
 * UTF-8 would make all lone surrogates equal.
 */
export function userHash(key: string): string {
  return sha256Hex(JSON.stringify(key)).slice(0, 40);
}

/**
 * Puts an idempotency key into the namespace of a user, who is given as a `userKey`. Without a user
 * the key is unchanged, unless it looks like a user's key.
 */
export function scopeKey(key: string, user: string | undefined): string {
  if (user === undefined && !key.startsWith(SCOPED_KEY_PREFIX)) return key;
  return `${SCOPED_KEY_PREFIX}${user === undefined ? '' : userHash(user)}/${key.length <= SCOPED_CHARS_MAX ? key : sha256Hex(key)}`;
}

/** The error for a lookup that finds nothing under an id for which `looksShortened` is true. */
export const SHORTENED_ID =
  'nothing is stored for this id, which looks like a shortened ctx.message.user: pass the whole id';

/** The start of the name of every memory scope of an end user. The user's hash follows. */
export const USER_SCOPE_PREFIX = 'instance/~user/';

/**
 * Whether the scope's entries link an end user to common memories. They are no memories, and are
 * neither listed nor embedded.
 */
export function isLinkScope(scope: string): boolean {
  return (
    scope.startsWith(USER_SCOPE_PREFIX) &&
    scope.slice(scope.indexOf('/', USER_SCOPE_PREFIX.length)) === '/common'
  );
}
