/**
 * Continues the steps of a message that began under release 0.1.0 or 0.2.0. Their idempotency keys
 * derive from their positions, and each attempt at a step and each backoff is an operation of its
 * own in the step log.
 */
import type { RetryPolicy } from '../../../../core/structures/retry.ts';
import type { AgentPayload, StoredError } from '../../../../features/fleet/engine/core/index.ts';
import type { ActiveRun } from '../../../../features/fleet/engine/execution/execution-types.ts';
import { isFinal, storedError } from '../../../../features/fleet/engine/failures.ts';

interface Attempts {
  /** Starts one attempt as a step. `failures` is the number of attempts before it. */
  start(failures: number, isLast: boolean): Promise<unknown>;
  /** Sleeps durably after a failed attempt. */
  backOff(failures: number, error: StoredError): Promise<unknown>;
}

export function hasPositionalSteps({ named }: Pick<AgentPayload, 'named'>): boolean {
  return named !== true;
}

/**
 * Up to release 0.7.0, a step without retry options stored its first failure, which the handler's
 * next attempt discarded.
 */
export function isRetriedByHandler({ kind, isFinal: wasFinal, isExhausted }: StoredError): boolean {
  return kind === 'step' && wasFinal !== true && isExhausted !== true;
}

/** The idempotency key of the step that starts next. */
export function positionalKey(handlerKey: string, execution: ActiveRun, label: string): string {
  return `${handlerKey}/${execution.started.size}-${label}`;
}

/** Runs a step that has its own retry policy. */
export function retryAsSeparateSteps(retry: RetryPolicy, attempts: Attempts): Promise<unknown> {
  const attempt = (failures: number): Promise<unknown> => {
    if (failures + 1 >= retry.triesMax) return attempts.start(failures, true);
    return attempts.start(failures, false).catch(async (error: unknown) => {
      if (isFinal(error)) throw error;
      await attempts.backOff(failures, storedError(error));
      return attempt(failures + 1);
    });
  };
  const result = attempt(0);
  result.catch(() => {}); // the handler may never await it
  return result;
}
