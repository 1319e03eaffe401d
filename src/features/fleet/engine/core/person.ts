/**
 * Encodes the person on whose behalf a message, a signal or a cancellation is sent, for the ledger.
 * The name travels in the envelope's `session` field, which is otherwise empty within one host. The
 * `source` field must stay the host's own address, because it is the policy principal and the scope
 * of idempotency keys.
 */
import { host } from '../../../../core/contracts/index.ts';
import type { Envelope } from '../../../../core/protocol/index.ts';

const PREFIX = 'person:';

export function personSession(person: string | undefined): string {
  return person === undefined ? '' : PREFIX + person;
}

/** A session without the person who has sent or retried its message. */
export function withoutPerson(session: string): string {
  return session.startsWith(PREFIX) ? '' : host.withoutRetrier(session);
}

/**
 * The person named in an envelope. It is only trusted if the envelope comes from the host's own
 * process.
 */
export function sendingPerson({ session, source }: Envelope, address: string): string | undefined {
  return source === address && session.startsWith(PREFIX)
    ? session.slice(PREFIX.length)
    : undefined;
}
