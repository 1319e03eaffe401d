/**
 * Reports operations that the server cannot sign. Approvals and resumes must be signed, and the
 * server has only the key of its state directory. If an operation needs the personal key of a named
 * operator, no HTTP role can stand in for that key.
 */
import { ProblemError } from '../../../platform/index.ts';
import { ApiError } from '../errors.ts';

/**
 * Awaits an operation that signs. If it fails for lack of an operator's key, this throws a 403 that
 * points to the command line. That failure is recognized by its suggested command, which ends in
 * `--key FILE`.
 */
export function explainMissingKey<T>(operation: Promise<T>): Promise<T> {
  return operation.catch((error: unknown) => {
    if (!(error instanceof ProblemError && error.problem.next.endsWith('--key FILE'))) throw error;
    const detail =
      "this needs an operator's own key, which the server does not have: use the command line";
    throw new ApiError(403, 'operator-key-required', detail, {
      details: [error.message],
      next: error.problem.next,
    });
  });
}
