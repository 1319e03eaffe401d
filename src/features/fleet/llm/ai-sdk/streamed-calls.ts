/**
 * Keeps a message from completing without the answer of a streamed model call. The SDK tells the
 * handler of a failure only if the result is read in certain ways, and Skein cannot see the result.
 * So the handler's return waits for these calls, and fails with them.
 */
import { setImmediate as nextTurn } from 'node:timers/promises';
import { errorMessage } from '../../../../core/kernel/index.ts';
import { NonRetryableError } from '../../engine/definition/agent.ts';
import { runningStep } from '../../engine/operations/step-runner.ts';
import type { DurableContext } from '../durable-calls.ts';
import { runServices } from '../../engine/execution/context-services.ts';
import { type RunState, runState } from '../run-state.ts';
import { predates } from '../../../../migrations/features/fleet/llm/step-log-markers.ts';

interface State extends RunState {
  streamedCalls?: StreamedCalls;
}

/** The streamed calls of one run of a handler. */
export class StreamedCalls {
  /**
   * The settings whose model has not been called. `streamText` calls it only after it has returned.
   */
  readonly unused: Set<object> = new Set();
  readonly #ctx: DurableContext;
  readonly #open = new Set<Promise<unknown>>();
  #failure: Error | undefined;

  /** Undefined inside a step, which a replay skips. */
  static of(ctx: DurableContext): StreamedCalls | undefined {
    const state: State = runState(ctx);
    return runningStep() === undefined
      ? (state.streamedCalls ??= new StreamedCalls(ctx))
      : undefined;
  }

  private constructor(ctx: DurableContext) {
    this.#ctx = ctx;
    const services = runServices(ctx);
    if (services === undefined) return;
    services.beforeReturn = (): Promise<void> | undefined =>
      this.unused.size + this.#open.size > 0 || this.#failure !== undefined
        ? this.#finish()
        : undefined;
  }

  /**
   * Starts a call and returns its own promise. `isAborted` is given for a streamed call, and tells
   * whether the application has stopped it.
   */
  track<T>(ctx: DurableContext, start: () => Promise<T>, isAborted?: () => boolean): Promise<T> {
    if (runningStep() !== undefined) return start();
    const isRequired = isAborted !== undefined && !predates(ctx, 'requiredAnswers');
    const call = start();
    if (!isRequired) return call;
    const end = (): boolean => this.#open.delete(ended);
    const ended: Promise<unknown> = call.then(end, (cause: unknown) => {
      end();
      const problem = `a streamed model call failed: ${errorMessage(cause)}; if the handler has a fallback, pass requireAnswer: false to durable for this call`;
      if (!isAborted()) this.#failure ??= new NonRetryableError(problem, { cause });
    });
    this.#open.add(ended);
    return call;
  }

  async #finish(): Promise<void> {
    if (this.unused.size > 0) await this.#ctx.busy(nextTurn());
    while (this.#open.size > 0) await Promise.all(this.#open);
    if (this.#failure !== undefined) throw this.#failure;
  }
}
