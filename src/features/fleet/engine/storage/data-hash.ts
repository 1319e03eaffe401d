/**
 * The hash of an operation's data, such as that of a call. The step log keeps it, so that a replay can tell whether the handler
 * still passes the data for which the stored result was made. It is deleted and erased with the rest of the log.
 *
 * A hash would let anyone who reads the store confirm a guess of an encrypted value, so it leaves out encrypted fields. Their
 * names follow the hash as a JSON array. A replay leaves out the same fields, whichever are encrypted by then.
 *
 * The data is hashed as its contract has parsed it. But a default is not the handler's choice: a deploy may add or change it, and
 * it may be the time or a random id. So the array may also have `=` and a second hash, of the data as the handler gave it.
 */
import { hash } from 'node:crypto';
import { isDeepStrictEqual } from 'node:util';
import { copyJson, getField, isPlainObject, type Json, jsonPointer } from '../../../../core/kernel/index.ts';

const HASH_CHARS = 8; // 48 bits
const SECOND_HASH_PREFIX = '=';
/** How many combinations of defaults are tried as those that a contract has gained. */
const COMBINATIONS_MAX = 256;

const givenData = new WeakMap<object, unknown>();

/**
 * Returns `parsed`, and notes that a contract has made it of `given`. If `given` is itself such a result, its origin is noted.
 * Hash the data before the handler can change what it gave.
 */
export function withGivenData<T>(parsed: T, given: unknown): T {
  if (typeof parsed === 'object' && parsed !== null) givenData.set(parsed, givenData.get(given as object) ?? given);
  return parsed;
}

/** `salt` makes equal data of two messages look different. */
export function hashData(data: Json, salt: string, encryptedFields: readonly string[]): string {
  const omitted = new Set<string>();
  const first = digest(data, salt, encryptedFields, omitted);
  const given = findGiven(data);
  const second = given === undefined ? [] : [SECOND_HASH_PREFIX + digest(given, salt, encryptedFields, omitted)];
  const notes = [...[...omitted].toSorted(), ...second];
  return notes.length === 0 ? first : first + JSON.stringify(notes);
}

export function matchesHash(data: Json, salt: string, stored: string): boolean {
  const notes = stored.length > HASH_CHARS ? (JSON.parse(stored.slice(HASH_CHARS)) as string[]) : [];
  const omitted = notes.filter((note) => !note.startsWith(SECOND_HASH_PREFIX));
  for (const form of earlierForms(data)) {
    const found = digest(form, salt, omitted);
    if (stored.startsWith(found) || notes.includes(SECOND_HASH_PREFIX + found)) return true;
  }
  return false;
}

/** The data as the handler gave it, if the contract has changed it. */
function findGiven(data: Json): Json | undefined {
  const given = givenData.get(data as object);
  if (given === undefined || isDeepStrictEqual(given, data)) return undefined;
  try {
    return copyJson(given, 'the data');
  } catch {
    return undefined; // it is larger than what the contract has left of it
  }
}

/** The values that the user's contract may have parsed from the same input before a deploy, the likeliest first. */
function* earlierForms(data: Json): Generator<Json> {
  yield data;
  const given = findGiven(data);
  if (given === undefined) return;
  yield given;

  // Any of the defaults may be new. Smaller combinations come first.
  const found = new Set<string>();
  withoutDefaults(data, given, (path) => found.add(path).has(path));
  const defaults = [...found];
  const combinations: number[][] = [[]];
  for (const combination of combinations) {
    for (let next = (combination.at(-1) ?? -1) + 1; next < defaults.length; next++) {
      const gained = [...combination, next];
      if (combinations.push(gained) > COMBINATIONS_MAX) return;
      yield withoutDefaults(data, given, (path) => gained.includes(defaults.indexOf(path)));
    }
  }
}

/** Copies `parsed` without the fields that `given` lacks and `isDropped` selects. The items of an array share their path. */
function withoutDefaults(parsed: Json, given: unknown, isDropped: (path: string) => boolean, path = ''): Json {
  if (Array.isArray(parsed) && Array.isArray(given) && parsed.length === given.length) {
    return parsed.map((item: Json, index) => withoutDefaults(item, given[index], isDropped, `${path}/*`));
  }
  if (!isPlainObject(parsed) || !isPlainObject(given)) return parsed;

  const fields: [string, Json][] = [];
  for (const [key, value] of Object.entries(parsed as Record<string, Json>)) {
    const fieldPath = path + jsonPointer([key]);
    const givenValue = getField(given, key);
    if (givenValue === undefined && isDropped(fieldPath)) continue;
    fields.push([key, withoutDefaults(value, givenValue, isDropped, fieldPath)]);
  }
  return Object.fromEntries(fields);
}

function digest(data: Json, salt: string, encryptedFields: readonly string[], omitted = new Set<string>()): string {
  return hash('sha256', salt + serialize(data, encryptedFields, omitted), 'base64url').slice(0, HASH_CHARS);
}

/** A text that does not depend on the order of fields. Adds to `omitted` the encrypted fields that it finds. */
function serialize(value: Json, encryptedFields: readonly string[], omitted: Set<string>): string {
  if (typeof value === 'string')
  // The store also encrypts such a field in JSON text that is nested in a string.
  {
    for (const name of encryptedFields) {
      if (value.includes(`${name}"`) || value.includes(`${name}\\`)) {
        omitted.add(name);
        return '?';
      }
    }
  }
  if (typeof value !== 'object' || value === null) return JSON.stringify(value);
  if (Array.isArray(value)) return `[${value.map((item: Json) => serialize(item, encryptedFields, omitted)).join()}]`;
  let text = '{';
  for (const key of Object.keys(value).toSorted()) {
    if (encryptedFields.includes(key)) omitted.add(key);
    else text += `${JSON.stringify(key)}:${serialize((value as Record<string, Json>)[key]!, encryptedFields, omitted)},`;
  }
  return `${text}}`;
}
