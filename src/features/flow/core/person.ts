/**
 * The person on whose behalf a message, a signal or a cancellation is sent. It travels in the envelope's `session`, which is otherwise
 * empty within one host. The `source` must stay the host's own: it is the policy principal, and the scope of idempotency keys.
 */
import type { Envelope } from '../../../core/protocol/index.ts';

const PREFIX = 'person:';

export function sessionOf(person: string | undefined): string {
  return person === undefined ? '' : PREFIX + person;
}

/** Only the host's own process can name one. */
export function personOf({ session, source }: Envelope, address: string): string | undefined {
  return source === address && session.startsWith(PREFIX) ? session.slice(PREFIX.length) : undefined;
}
