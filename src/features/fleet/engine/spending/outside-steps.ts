/**
 * Refuses a model call that a handler makes outside a step, where no result is stored and nothing
 * is reserved. Such a call is safe only if no budget applies and no replay can repeat it: in an
 * at-most-once handler, or in one without durable operations.
 */
import { AsyncLocalStorage } from 'node:async_hooks';
import type { SpendReport } from '../definition/context.ts';
import type { Execution } from '../execution/execution.ts';
import type { RunEnvironment } from '../execution/run-environment.ts';
import { NonRetryableError } from '../failures.ts';

const REMEDY =
  'write generateText(durable(ctx, { model, prompt })) with the AI SDK, or durableRun(ctx, agent, input) with the OpenAI Agents ' +
  "SDK, or put the call into ctx.step('model', async () => ...)";

interface HandlerSpending {
  readonly environment: () => RunEnvironment;
  report(step: null, report: SpendReport): void;
}

const handlers = new AsyncLocalStorage<OutsideSteps>();

/**
 * Undefined once the run has ended, because a connection or a timer that the handler has started
 * keeps its context.
 */
export function runningHandler(): OutsideSteps | undefined {
  const handler = handlers.getStore();
  return handler?.isRunning === true ? handler : undefined;
}

/** The code of one run of a handler that is in no step. */
export class OutsideSteps {
  readonly spending: HandlerSpending;
  /** Set once that code has used a model SDK. */
  calls: object | undefined;
  readonly #execution: Execution;
  #calledModel: string | undefined;

  constructor(execution: Execution, spending: HandlerSpending) {
    this.#execution = execution;
    this.spending = spending;
  }

  get isRunning(): boolean {
    return !this.#execution.isOver;
  }

  run<T>(handler: () => T): T {
    return handlers.run(this, handler);
  }

  /** Call before the request is sent. */
  checkModelCall(model: string): void {
    const { canSuspend, started } = this.#execution;
    const problem = `the model ${model} is called outside a step`;
    if (canSuspend && started.size > 0) {
      this.#refuse(`${problem}, so each replay would pay for it again: ${REMEDY}`);
    }
    if (this.spending.environment().flow?.hasBudget === true) {
      this.#refuse(`${problem}, where the budget cannot reserve for it: ${REMEDY}`);
    }
    if (canSuspend) this.#calledModel = model;
  }

  /** Call before a durable operation starts. */
  checkOperation(method: string): void {
    if (this.#calledModel === undefined) return;
    this.#refuse(
      `the model ${this.#calledModel} was called outside a step, so a replay after ${method} would pay for it again: ${REMEDY}`,
    );
  }

  /** The handler may catch the error, and an SDK passes a tool's error to the model. */
  #refuse(problem: string): never {
    const error = new NonRetryableError(problem);
    this.#execution.fail(error);
    throw error;
  }
}
