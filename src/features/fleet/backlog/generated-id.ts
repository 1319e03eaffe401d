/**
 * The id that a client with `queueWhenDown` gives to a message that has none. It stays the same
 * when the send is repeated, so the fleet recognises a message whose acknowledgement was lost.
 */
import { randomUUID } from 'node:crypto';
import { sha256Hex } from '../../../core/kernel/index.ts';

interface Identity {
  readonly type: string;
  readonly key: string | undefined;
  /** The value of the contract's idempotency field. */
  readonly field: unknown;
  /** A `userKey`. */
  readonly user: string | undefined;
}

export function generateId(identity: Identity): string {
  return idFromKey(identity) ?? `q-${randomUUID()}`;
}

export function isGeneratedId(id: string, identity: Identity): boolean {
  const derived = idFromKey(identity);
  return derived === null
    ? /^q-[0-9a-f]{8}(?:-[0-9a-f]{4}){3}-[0-9a-f]{12}$/.test(id)
    : id === derived;
}

function idFromKey({
  type,
  field,
  user,
  key = field === undefined ? undefined : `${type}/${JSON.stringify(field)}`,
}: Identity): string | null {
  if (key === undefined) return null;
  return `q-${sha256Hex(JSON.stringify(user === undefined ? [type, key] : [type, key, user])).slice(0, 32)}`;
}
