/**
 * The server signs approvals and resumes only with the key of its state directory, so an HTTP role never replaces the key of a
 * named operator. This file reports the operations for which that key is not enough.
 */
import { ProblemError } from '../../../platform/index.ts';
import { ApiError } from '../errors.ts';

/** Awaits an operation that signs, and turns its demand for another key into a 403 that points to the command line. */
export function explainMissingKey<T>(operation: Promise<T>): Promise<T> {
  return operation.catch((error: unknown) => {
    if (!(error instanceof ProblemError && error.problem.next.endsWith('--key FILE'))) throw error;
    const detail = "this needs an operator's own key, which the server does not have: use the command line";
    throw new ApiError(403, 'operator-key-required', detail, { details: [error.message], next: error.problem.next });
  });
}
