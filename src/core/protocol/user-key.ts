/** The form in which the id of an end user travels with messages. */
import { sha256Hex } from '../kernel/index.ts';

const JSON_CHARS_MAX = 512; // fits into an envelope's `session`
const SHORTENED = /…[0-9a-f]{64}$/;

/** A long id is shortened with its hash. So is one that only looks shortened, which could otherwise pass for another. */
export function userKey(id: string): string {
  const json = JSON.stringify(id);
  return json.length <= JSON_CHARS_MAX && !SHORTENED.test(id)
    ? id
    : `${Array.from(id.slice(0, 64)).slice(0, 32).join('')}…${sha256Hex(json)}`;
}

export function looksShortened(id: string): boolean {
  return SHORTENED.test(id);
}

/** Stands for a `userKey` in names and indexes. It hashes JSON, because UTF-8 would make all lone surrogates equal. */
export function userHash(key: string): string {
  return sha256Hex(JSON.stringify(key)).slice(0, 40);
}

/** The error for such an id if nothing is stored under it. */
export const SHORTENED_ID = 'nothing is stored for this id, which looks like a shortened ctx.message.user: pass the whole id';
