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
