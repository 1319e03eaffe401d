/**
 * Removes from a user's export who of the staff has acted on their messages, and what they wrote
 * for each other.
 */
import { getField, isPlainObject, type Json } from '../../../core/kernel/index.ts';
import { isEndUser, withoutPerson, withoutStaffText } from '../engine/core/index.ts';

type Fields = Readonly<Record<string, unknown>>;

/**
 * The fields of a ledger entry that name the person who has sent, cancelled, retried or dropped a
 * message.
 */
const PERSON_FIELDS: ReadonlySet<string> = new Set(['by', 'sent_by']);

export function withoutStaff<T extends { readonly entries: readonly Json[] }>(stored: T): T {
  const entries = stored.entries.map((entry) => {
    const body = getField(entry, 'body');
    if (!isPlainObject(body)) return entry;
    const kept = Object.entries(filterFields(body) as Fields).filter(
      ([name, value]) => !PERSON_FIELDS.has(name) || isOwn(value),
    );
    return { ...(entry as Fields), body: Object.fromEntries(kept) };
  });
  return withoutStaffText(filterFields({ ...stored, entries }) as T);
}

function filterFields(value: unknown): unknown {
  if (Array.isArray(value)) return value.map(filterFields);
  if (!isPlainObject(value)) return value;

  const { earlierRejections: _history, retryBy: _retrier, ...fields } = value as Fields;
  const isDecision = ['decision', 'by', 'comment', 'publicKey', 'signature'].every(
    (name) => typeof fields[name] === 'string',
  );
  if (isDecision && !isOwn(fields['by'])) {
    const { by: _by, comment, publicKey: _key, signature: _signature, ...decision } = fields;
    return fields['tellUser'] === true ? { ...decision, comment } : decision;
  }
  const isEnvelope =
    typeof fields['session'] === 'string' && typeof fields['audience'] === 'string';
  const kept = isEnvelope
    ? { ...fields, session: withoutPerson(fields['session'] as string) }
    : fields;
  return Object.fromEntries(
    Object.entries(kept).map(([name, child]) => [name, filterFields(child)]),
  );
}

function isOwn(person: unknown): boolean {
  return typeof person === 'string' && isEndUser(person);
}
