/**
 * The hash of an operation's data, such as that of a call. The step log keeps it, so that a replay
 * can tell whether the handler still passes the data for which the stored result was made. It is
 * deleted and erased with the rest of the log.
 *
 * A hash would let anyone who reads the store confirm a guess of an encrypted value, so it leaves
 * out encrypted fields. Their names follow the hash as a JSON array. A replay leaves out the same
 * fields, whichever are encrypted by then.
 *
 * The data is hashed as its contract has parsed it. But a default is not the handler's choice: a
 * deploy may add or change it, and it may be the time or a random id. So the array ends with `=`,
 * followed by a second hash if the handler gave other data.
 */
import { hash } from 'node:crypto';
import { isDeepStrictEqual } from 'node:util';
import { copyJson, type Json } from '../../../../core/kernel/index.ts';
import { matchesHashWithDefaults } from '../../../../migrations/features/fleet/engine/hashed-defaults.ts';

const HASH_CHARS = 8; // 48 bits
const SECOND_HASH_PREFIX = '=';

/** What a handler gave, and the function that applies the contract to it. */
interface DataOrigin {
  readonly given: unknown;
  readonly parse: () => unknown;
}

const origins = new WeakMap<object, DataOrigin>();

/**
 * Returns the result of `parse`, and notes that a contract has made it of `given`. If `given` is
 * itself such a result, its origin is noted. Hash the data before the handler can change what it
 * gave.
 */
export function parseGivenData<T>(given: unknown, parse: () => T): T {
  const parsed = parse();
  if (typeof parsed === 'object' && parsed !== null) {
    origins.set(parsed, origins.get(given as object) ?? { given, parse });
  }
  return parsed;
}

/** `salt` makes equal data of two messages look different. */
export function hashData(data: Json, salt: string, encryptedFields: readonly string[]): string {
  const omitted = new Set<string>();
  const first = digest(data, salt, encryptedFields, omitted);
  const given = findGiven(data);
  const second = given === undefined ? '' : digest(given, salt, encryptedFields, omitted);
  return first + JSON.stringify([...[...omitted].toSorted(), SECOND_HASH_PREFIX + second]);
}

export function matchesHash(data: Json, salt: string, stored: string): boolean {
  const { omitted, givenHash } = readNotes(stored);
  const matches = (form: Json | undefined): boolean => {
    const found = form === undefined ? null : digest(form, salt, omitted);
    return found === stored.slice(0, HASH_CHARS) || found === givenHash;
  };
  if (matches(data) || matches(findGiven(data))) return true;

  const origin = origins.get(data as object);
  return (
    givenHash === undefined &&
    origin !== undefined &&
    matchesHashWithDefaults(data, origin, matches)
  );
}

/** What follows a stored hash. */
function readNotes(stored: string): {
  readonly omitted: string[];
  readonly givenHash: string | undefined;
} {
  const notes =
    stored.length > HASH_CHARS ? (JSON.parse(stored.slice(HASH_CHARS)) as string[]) : [];
  const last = notes.at(-1)?.startsWith(SECOND_HASH_PREFIX) === true ? notes.pop() : undefined;
  return { omitted: notes, givenHash: last?.slice(SECOND_HASH_PREFIX.length) };
}

/** The data as the handler gave it, if the contract has changed it. */
function findGiven(data: Json): Json | undefined {
  const given = origins.get(data as object)?.given;
  if (given === undefined || isDeepStrictEqual(given, data)) return undefined;
  try {
    return copyJson(given, 'the data');
  } catch {
    return undefined; // it is larger than what the contract has left of it
  }
}

function digest(
  data: Json,
  salt: string,
  encryptedFields: readonly string[],
  omitted = new Set<string>(),
): string {
  return hash('sha256', salt + serialize(data, encryptedFields, omitted), 'base64url').slice(
    0,
    HASH_CHARS,
  );
}

/**
 * A text that does not depend on the order of fields. Adds to `omitted` the encrypted fields that
 * it finds.
 */
function serialize(value: Json, encryptedFields: readonly string[], omitted: Set<string>): string {
  if (typeof value === 'string') {
    // The store also encrypts such a field in JSON text that is nested in a string.
    for (const name of encryptedFields) {
      if (value.includes(`${name}"`) || value.includes(`${name}\\`)) {
        omitted.add(name);
        return '?';
      }
    }
  }
  if (typeof value !== 'object' || value === null) return JSON.stringify(value);
  if (Array.isArray(value)) {
    return `[${value.map((item: Json) => serialize(item, encryptedFields, omitted)).join()}]`;
  }
  let text = '{';
  for (const key of Object.keys(value).toSorted()) {
    if (encryptedFields.includes(key)) {
      omitted.add(key);
    } else {
      text += `${JSON.stringify(key)}:${serialize((value as Record<string, Json>)[key]!, encryptedFields, omitted)},`;
    }
  }
  return `${text}}`;
}
