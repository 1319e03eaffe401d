/**
 * The errors with which a handler's run ends, in the form that the host and the flow actor read.
 */
import { type Json, errorMessage } from '../../../../core/kernel/index.ts';
import { ActivityError, InterruptedError } from '../../../../runtime/embedded/activity.ts';
import type { RethrownFailure } from './failed-operations.ts';
import { errorInfo, type Failure } from '../core/index.ts';
import type { RunEnd } from './execution-types.ts';
import { isFinal, showsOutage, storedError } from '../failures.ts';

/**
 * Converts what a run threw into an `ActivityError`. A handler that passes on the final error of a
 * step is not retried, because it would only get that error again.
 */
export function toActivityError(
  { error, failed, isMismatch }: Extract<RunEnd, { is: 'threw' }>,
  rethrown?: RethrownFailure,
): unknown {
  try {
    if (error instanceof ActivityError) return error;
  } catch {
    // `instanceof` throws for a revoked proxy.
  }

  const stored = storedError(error);
  const retryAfterMs = stored.retryAfterMs ?? failed?.error?.retryAfterMs;
  const { entry, ...origin } = rethrown ?? {};
  const isExhausted = entry?.error?.isExhausted === true;
  const failure: Failure = {
    error: errorInfo(stored),
    ...(retryAfterMs === undefined ? {} : { retryAfterMs }),
    ...(failed === undefined ? origin : { step: failed.name }),
    ...(isMismatch === undefined ? {} : { isMismatch }),
    ...(isExhausted && entry.error.isFinal !== true && !isFinal(error) && { isExhausted: true }),
    ...((failed !== undefined || rethrown === undefined) &&
      showsOutage(error) && { isOutage: true }),
  };
  const retryable = !isFinal(error) && !isExhausted;
  return new ActivityError(errorMessage(error), {
    retryable,
    cause: error,
    data: failure as unknown as Json,
  });
}

/**
 * Ends a run because the host has reloaded or cannot store anything. The run is repeated, and uses
 * up no attempt.
 */
export function throwInterrupted(error: unknown): never {
  throw new InterruptedError(`a step could not be stored or read: ${errorMessage(error)}`);
}
