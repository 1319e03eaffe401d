/**
 * Tracks the durable steps that an external worker process is executing for one attempt. The worker
 * requests a step, the fleet answers with a `run` line if it has no stored result, and the worker
 * reports the outcome. Each try of a step is a separately numbered run.
 */
import { AsyncLocalStorage } from 'node:async_hooks';
import { describeValue, errorMessage, TimeoutError } from '../../../core/kernel/index.ts';
import { NonRetryableError } from '../engine/definition/agent.ts';
import type { AgentContext, Step } from '../engine/index.ts';
import { traceFor } from './answer.ts';
import { type Line, pickFields, type Send } from './worker-line.ts';

export interface StepRun {
  readonly request: unknown;
  readonly outcome: PromiseWithResolvers<unknown>;
  /**
   * Calls a function in the step's async context, so that a stream chunk or a cost is attributed to
   * this step.
   */
  readonly within: <T>(act: () => T) => T;
  /** Whether the run has timed out, so that the fleet no longer waits for it. */
  isAborted: boolean;
}

export class WorkerSteps {
  readonly #label: string;
  readonly #ctx: AgentContext;
  readonly #send: Send;
  /** The runs that the worker has not ended, by number. */
  readonly #runs = new Map<unknown, StepRun>();
  /** By run: the timeouts of which the worker has yet to say whether they are retried. */
  readonly #verdicts = new Map<unknown, (isRetryable: boolean) => void>();
  #count = 0;
  #failure: { readonly error: unknown } | null = null;

  constructor(label: string, ctx: AgentContext, send: Send) {
    this.#label = label;
    this.#ctx = ctx;
    this.#send = send;
  }

  get hasAborted(): boolean {
    return [...this.#runs.values()].some(({ isAborted }) => isAborted);
  }

  start(line: Line): Promise<unknown> {
    const options = pickFields(line, 'maxAttempts', 'backoff', 'timeoutMs', 'reserve', 'ledger');
    const hasTimeout = 'timeoutMs' in options;
    let verdict: Promise<boolean> | undefined;
    const askVerdict = (run: number): void =>
      void (verdict = new Promise((resolve) => void this.#verdicts.set(run, resolve)));
    const isJudged = line['judgesTimeouts'] === true;
    return this.#ctx.step(
      line['name'] as string,
      (step) => {
        verdict = undefined;
        return this.#run(line['request'], step, hasTimeout, isJudged ? askVerdict : undefined);
      },
      isJudged ? { ...options, shouldRetry: () => verdict ?? true } : options,
    );
  }

  /** Applies a `timeout-verdict` line. */
  judge({ run, retryable }: Line): void {
    this.#verdicts.get(run)?.(retryable !== false);
    this.#verdicts.delete(run);
  }

  /**
   * Removes and returns the run that a `step-done` or `step-error` line ends. If the line has no
   * `run` number, it ends the oldest run of its request.
   */
  end({ request, run }: Line): StepRun {
    const number = run ?? [...this.#runs].find(([, one]) => one.request === request)?.[0];
    const found = this.#runs.get(number);
    if (found === undefined || found.request !== request) {
      throw new NonRetryableError(
        `${this.#label} ended request ${describeValue(request)}, which is no running step`,
      );
    }
    this.#runs.delete(number);
    return found;
  }

  /**
   * Returns the run that a line belongs to. Returns `null` if the line was sent outside any step,
   * and `undefined` if its run has ended. A line without a `run` field belongs to the latest active
   * run.
   */
  find({ run }: Line): StepRun | null | undefined {
    if (run === undefined) return [...this.#runs.values()].at(-1) ?? null;
    return run === null ? null : this.#runs.get(run);
  }

  fail(error: unknown): void {
    this.#failure ??= { error };
    for (const { outcome } of this.#runs.values()) outcome.reject(error);
    for (const resolve of this.#verdicts.values()) resolve(true);
  }

  #run(
    request: unknown,
    { idempotencyKey, attempt, signal }: Step,
    hasOwnTimeout: boolean,
    onAbort?: (run: number) => void,
  ): Promise<unknown> {
    if (this.#failure !== null) throw this.#failure.error;
    const number = ++this.#count;
    const run: StepRun = {
      request,
      outcome: Promise.withResolvers(),
      within: AsyncLocalStorage.snapshot(),
      isAborted: false,
    };
    const abort = (): void => {
      if (this.#failure !== null || !(hasOwnTimeout || signal.reason instanceof TimeoutError)) {
        return;
      }
      run.isAborted = true;
      onAbort?.(number);
      this.#send('abort', { request, run: number, reason: errorMessage(signal.reason) });
    };
    this.#runs.set(number, run);
    this.#send('run', {
      request,
      run: number,
      idempotencyKey,
      attempt,
      ...traceFor(this.#ctx.message),
    });
    signal.addEventListener('abort', abort, { once: true });
    return run.outcome.promise.finally(() => signal.removeEventListener('abort', abort));
  }
}
