/**
 * Skein 0.3.0 did not note in the user index that another fleet had called for a user. Only the
 * journal shows such a call.
 */
import {
  callingUser,
  isCallerId,
} from '../../../../features/fleet/engine/core/retention/user-index.ts';
import { findEnvelope } from '../../../../features/fleet/users/ownership.ts';
import type { JournalPartContent } from '../../../../runtime/embedded/store/history/journal-parts.ts';

/** Whether a part of the history is a call that another fleet made for the user with this hash. */
export function isUntracedCall(content: JournalPartContent, user: string): boolean {
  const envelope = findEnvelope(content);
  const caller = envelope === null ? undefined : callingUser(envelope);
  return caller !== undefined && isCallerId(caller, user);
}
