/**
 * Maps the identity of a CloudEvent from another program (a *foreign* event) onto an envelope, and
 * back. The event's id becomes the idempotency key, and the envelope's id is a hash of it, so a
 * redelivered event is the same message.
 *
 * The mapping is reversible. The hash also encodes whether the event had a time, and any
 * sub-millisecond digits of that time are appended to the key.
 */
import { type Id, sha256Hex } from '../../kernel/index.ts';

/** The fields of an envelope that identify an event. */
interface EventNames {
  readonly id: Id;
  readonly idempotencyKey: string;
}

export interface ForeignEvent {
  /** The id that the other program gave it. */
  readonly id: string;
  /** Whether the event had a `time` attribute. */
  readonly isTimed: boolean;
  /** The sub-millisecond digits of its time, without trailing zeros. */
  readonly finer: string;
}

/** Derives the envelope id and idempotency key for a foreign event from `source`. */
export function foreignEventIds(source: string, { id, isTimed, finer }: ForeignEvent): EventNames {
  const key = finer === '' ? id : `${id}+${finer}`;
  const hashed = JSON.stringify([source, key, finer === '' ? isTimed : 'finer']);
  return { id: sha256Hex(hashed).slice(0, 32) as Id, idempotencyKey: key };
}

/**
 * Recovers the foreign event behind an envelope, by trying each event that could have produced its
 * idempotency key until one hashes to the envelope's id. Returns null for a message that Skein
 * created.
 */
export function recoverForeignEvent({
  id,
  source,
  idempotencyKey: key,
}: EventNames & { readonly source: string }): ForeignEvent | null {
  if (key === id) return null;
  const separator = key.lastIndexOf('+');
  const candidates = [
    { id: key, isTimed: true, finer: '' },
    { id: key, isTimed: false, finer: '' },
    { id: key.slice(0, separator), isTimed: true, finer: key.slice(separator + 1) },
  ];
  return candidates.find((each) => foreignEventIds(source, each).id === id) ?? null;
}
