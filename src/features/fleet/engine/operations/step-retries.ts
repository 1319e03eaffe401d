/**
 * Decides what follows a failed attempt of a step: a pause before the next one, or the step's final
 * error.
 */
import { errorMessage, seededRandom } from '../../../../core/kernel/index.ts';
import type { RetryPolicy } from '../../../../core/structures/retry.ts';
import { nextAttempt, outlastsOutages } from '../core/handlers/retries.ts';
import type { FlowAgent, LoggedOperation, StoredError } from '../core/index.ts';
import type { StepOptions } from '../definition/context.ts';
import { retryPolicy } from '../definition/retry-options.ts';
import {
  type ErrorClass,
  httpStatus,
  NonRetryableError,
  showsOutage,
  storedError,
} from '../failures.ts';

/**
 * The client errors after which the same request can succeed: a timeout, a conflict, too early, and
 * too many requests.
 */
const PASSING_CLIENT_ERRORS: ReadonlySet<number> = new Set([408, 409, 425, 429]);

export interface StepRetries {
  readonly policy: RetryPolicy;
  readonly shouldRetry: StepOptions['shouldRetry'];
  /** Whether the step has neither `maxAttempts` nor `backoff`. */
  readonly hasAgentPolicy: boolean;
  /** Whether neither the step nor its agent has any retry option, so that Skein judges errors. */
  readonly isDefault: boolean;
  readonly outlastsOutages: boolean;
}

export function stepRetries(
  agent: FlowAgent,
  { maxAttempts, backoff, shouldRetry }: StepOptions,
): StepRetries {
  const hasAgentPolicy = maxAttempts === undefined && backoff === undefined;
  const hasNoOption = hasAgentPolicy && shouldRetry === undefined;
  // The policy of an at-most-once agent is a single attempt.
  const attempts = hasAgentPolicy && agent.kind === 'once' ? 1 : maxAttempts;
  return {
    policy:
      hasAgentPolicy && attempts === undefined
        ? agent.retry
        : retryPolicy(agent.retry, attempts, backoff),
    shouldRetry,
    hasAgentPolicy,
    isDefault: hasNoOption && agent.hasDefaultRetry === true,
    outlastsOutages: hasNoOption && agent.kind !== 'once' && outlastsOutages(agent),
  };
}

/**
 * The stored form of what a step threw. A step that has called a model may have paid for it, so it
 * does not outlast an outage.
 */
export async function classifyError(
  step: { readonly name: string; readonly retries: StepRetries; readonly hasCalledModel: boolean },
  thrown: unknown,
  classes: readonly ErrorClass[],
): Promise<StoredError> {
  const { shouldRetry, isDefault } = step.retries;
  const error = storedError(thrown, classes);
  if (error.isFinal === true) return error;
  if (isDefault && isClientError(httpStatus(thrown))) return { ...error, isFinal: true };
  if (step.retries.outlastsOutages && !step.hasCalledModel && showsOutage(thrown)) {
    return { ...error, isOutage: true };
  }
  if (shouldRetry === undefined) return error;

  try {
    return (await shouldRetry(thrown)) ? error : { ...error, isFinal: true };
  } catch (problem) {
    const message = `the shouldRetry of step "${step.name}" threw: ${errorMessage(problem)}`;
    return storedError(new NonRetryableError(message, { cause: thrown }));
  }
}

/**
 * The backoff before the step's next attempt, or null if there is none. `earlier` does not count
 * the current failure.
 */
export function pauseBeforeRetry(
  idempotencyKey: string,
  policy: RetryPolicy,
  earlier: Pick<LoggedOperation, 'failures' | 'outage'> | undefined,
  { isFinal, isOutage, retryAfterMs }: StoredError,
  now = 0,
): number | null {
  if (isFinal === true) return null;
  const { failures = 0, outage = { failures: 0, since: now, until: now } } = earlier ?? {};
  const failed = {
    failures,
    outageFailures: outage.failures,
    // The circuit breaker may have held this attempt back, and the clock may have been set back.
    outageMs: isOutage === true ? Math.max(now, outage.until) - outage.since : null,
    retryAfterMs: retryAfterMs ?? null,
  };
  const next = nextAttempt(policy, failed, 0, seededRandom(`${idempotencyKey} ${failures}`));
  return next.ok ? next.waitMs : null;
}

function isClientError(status: number | undefined): boolean {
  return (
    status !== undefined && status >= 400 && status <= 499 && !PASSING_CLIENT_ERRORS.has(status)
  );
}
