/**
 * Runs the code that gives a run its settings and tools. Every replay repeats that code, because it
 * makes clients and functions.
 */
import type { StepOptions } from '../engine/definition/context.ts';
import { isFinal } from '../engine/failures.ts';
import { findRethrown } from '../engine/execution/failed-operations.ts';
import type { DurableContext } from './durable-calls.ts';
import { isToolRetryable, STEP_DEFAULTS } from './retries.ts';
import { contextItem, runServices } from '../engine/execution/context-services.ts';
import { predates } from '../../../migrations/features/fleet/llm/step-log-markers.ts';

/**
 * Calls the settings function of a chat. Its steps are matched by name, so a deploy can add and
 * remove some.
 */
export async function prepareTurn<T>(
  ctx: DurableContext,
  modelStep: StepOptions | undefined,
  prepare: () => T,
): Promise<Awaited<T>> {
  const execution = runServices(ctx)?.execution;
  execution?.matchByName(predates(ctx, 'unorderedSettings') ? 'new' : 'all');
  try {
    return await prepare();
  } catch (error) {
    return await retryOutage(ctx, modelStep, error);
  } finally {
    execution?.matchByName(undefined);
  }
}

/**
 * Retries the run like a model call if the error is an outage, as that of an MCP server, and
 * otherwise throws it. A step that fails with the error counts the attempts. After its pause the
 * handler runs from the top, and gets here again only if the outage lasts.
 */
export function retryOutage(
  ctx: DurableContext,
  modelStep: StepOptions | undefined,
  error: unknown,
): Promise<never> {
  const execution = runServices(ctx)?.execution;
  if (execution?.canSuspend !== true || execution.isReplaying || contextItem(ctx) !== undefined) {
    throw error;
  }
  if (
    isFinal(error) ||
    !isToolRetryable(error) ||
    findRethrown(error, execution.log) !== undefined
  ) {
    throw error;
  }
  const { reserve: _reserve, ...options } = { ...STEP_DEFAULTS, ...modelStep };
  // An outage after further progress gets its own attempts.
  const progress = [...execution.log.operations.values()].filter(
    ({ endedWith }) => endedWith === 'value',
  ).length;
  execution.isSpoiled = true;
  execution.matchByName('all');
  try {
    return ctx.step(`load tools ${progress}`, () => Promise.reject(error), options);
  } finally {
    execution.matchByName(undefined);
  }
}
