/**
 * The hash of an operation's data, such as that of a call. The step log keeps it, so that a replay can tell whether the handler
 * still passes the data for which the stored result was made. It is deleted and erased with the rest of the log.
 *
 * A hash would let anyone who reads the store confirm a guess of an encrypted value, so it leaves out encrypted fields. Their
 * names follow the hash as a JSON array. A replay leaves out the same fields, whichever are encrypted by then.
 */
import { hash } from 'node:crypto';
import type { Json } from '../../../../core/kernel/index.ts';

const HASH_CHARS = 8; // 48 bits

/** `salt` makes equal data of two messages look different. */
export function hashData(data: Json, salt: string, encryptedFields: readonly string[]): string {
  const omitted = new Set<string>();
  const digest = hash('sha256', salt + serialize(data, encryptedFields, omitted), 'base64url').slice(0, HASH_CHARS);
  return omitted.size === 0 ? digest : digest + JSON.stringify([...omitted].toSorted());
}

export function matchesHash(data: Json, salt: string, stored: string): boolean {
  const omitted = stored.length > HASH_CHARS ? (JSON.parse(stored.slice(HASH_CHARS)) as string[]) : [];
  return hashData(data, salt, omitted).slice(0, HASH_CHARS) === stored.slice(0, HASH_CHARS);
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
