/** The server signs only with the key of its state directory, so a role never replaces the key of a named operator. */
import { ProblemError } from '../../../platform/index.ts';
import { ApiError } from '../errors.ts';

/** For an approval or a resume. */
export function signed<T>(operation: Promise<T>): Promise<T> {
  return operation.catch((error: unknown) => {
    if (!(error instanceof ProblemError && error.problem.next.endsWith('--key FILE'))) throw error;
    const detail = "this needs an operator's own key, which the server does not have: use the command line";
    throw new ApiError(403, 'operator-key-required', detail, { details: [error.message], next: error.problem.next });
  });
}
