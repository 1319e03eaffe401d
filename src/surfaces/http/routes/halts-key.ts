/** The server signs only with the key of its state directory, so a role never replaces the key of a named operator. */
import type { Outcome } from '../../../platform/index.ts';
import { ApiError, unwrap } from '../errors.ts';

/** Like `unwrap`, for an approval or a resume. */
export function unwrapSigned<T>(outcome: Outcome<T>): T {
  if (outcome.ok || !outcome.problem.next.endsWith('--key FILE')) return unwrap(outcome);
  const { what, next } = outcome.problem;
  const detail = "this needs an operator's own key, which the server does not have: use the command line";
  throw new ApiError(403, 'operator-key-required', detail, { details: [what], next });
}
