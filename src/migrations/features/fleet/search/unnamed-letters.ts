/**
 * Until 0.2.0, a dead letter did not name its message in `resume`. It is one of those that ended in
 * the same journaled commit.
 */
import type { DeadLetter } from '../../../../core/contracts/host.ts';
import type { Entry } from '../../../../features/fleet/search/entry.ts';

/**
 * The id of the message of such a letter, whose entry is `failure`. Undefined for a letter that
 * names it.
 */
export function findFailedMessage(
  letter: DeadLetter,
  failure: Entry,
  ended: () => readonly { readonly id: string; readonly entry: Entry }[],
): string | undefined {
  if (letter.resume !== undefined) return undefined;
  const candidates = ended().filter(
    ({ id, entry }) =>
      entry.agent === failure.agent &&
      (entry.correlation ?? id) === failure.correlation &&
      entry.state !== 'failed',
  );
  // Prefer a message that ended without a result, which the index has marked as cancelled. If there
  // is none and the letter's reason is `invalid`, the handler did return, but its result was
  // invalid.
  const cancelled = candidates.find(({ entry }) => entry.state === 'cancelled');
  return (cancelled ?? (letter.reason === 'invalid' ? candidates[0] : undefined))?.id;
}
