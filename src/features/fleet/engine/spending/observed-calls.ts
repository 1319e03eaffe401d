/**
 * Reserves for and counts the model calls that the code of a handler, a step, a tool or a guardrail
 * makes by itself. `ai-sdk-calls.ts` and `openai-agents-calls.ts` notice them.
 */
import { AsyncLocalStorage } from 'node:async_hooks';
import { errorMessage } from '../../../../core/kernel/index.ts';
import type { ModelSource } from '../../../../platform/llm/model-prices.ts';
import type { SpendReport } from '../definition/context.ts';
import {
  asObserved,
  asSeparate,
  type CallUsage,
  modelSpend,
  type ModelUsage,
  type TokenPrice,
} from '../definition/usage.ts';
import { NonRetryableError } from '../failures.ts';
import { currentScope, hasReportedSpend, reserveInStep } from '../operations/step-runner.ts';
import { CallEstimator } from './call-estimates.ts';
import { runningHandler } from './outside-steps.ts';
import { estimateTokenless, type TokenlessCall } from './tokenless-calls.ts';

/** The run that the calls are charged to. */
export interface UsageAccount {
  readonly spend: (report: SpendReport) => void;
  readonly findPrice: (model: string) => TokenPrice | undefined;
  /** Ends the run. The SDKs would pass a tool's error to the model. */
  readonly fail: (error: Error) => void;
}

export interface ObservedRequest extends ModelSource {
  readonly prompt: unknown;
  readonly maxOutputTokens?: number | undefined;
  /** Whether a tool's `reportUsage` stands for this call. */
  readonly isReportable?: boolean;
}

/** A call that has started. Only the first use of `end` or `fail` counts. */
export interface OpenCall {
  /** `model` replaces the request's. */
  readonly end: (usage: CallUsage, model?: string) => void;
  /** A call that the provider bills is charged an estimate. */
  readonly fail: (isBilled: boolean) => void;
}

/** Null inside a request that is counted elsewhere. */
const observers = new AsyncLocalStorage<ObservedCalls | null>();

/** The observer of the running tool or guardrail, or else of the running step. */
export function currentObserver(): ObservedCalls | undefined {
  const own = observers.getStore();
  if (own !== undefined) return own ?? undefined;
  const scope = currentScope();
  if (scope?.calls instanceof ObservedCalls) return scope.calls;
  if (scope === undefined || scope.hasEnded === true) return undefined;
  return (scope.calls = new ObservedCalls(false, {
    spend: (report) => scope.spending.defer(scope, report),
    findPrice: () => undefined,
    fail: () => {},
  }));
}

/**
 * The observer of a call that no adapter makes. Unlike `currentObserver`, it is also found in a
 * handler's code outside steps.
 */
export function plainCallObserver(): ObservedCalls | undefined {
  const handler = findHandlerOutsideStep();
  if (handler === undefined || observers.getStore() !== undefined) return currentObserver();
  if (handler.calls instanceof ObservedCalls) return handler.calls;

  const calls = new ObservedCalls(false, {
    spend: (report) => handler.spending.report(null, asObserved(report)),
    findPrice: () => undefined,
    fail: () => {},
  });
  handler.calls = calls;
  return calls;
}

/**
 * Call before the request of a call that no adapter makes. It throws, and fails the message, if the
 * call needs a step.
 */
export function checkPlainCall(model: string): void {
  if (observers.getStore() !== null) findHandlerOutsideStep()?.checkModelCall(model);
}

function findHandlerOutsideStep(): ReturnType<typeof runningHandler> {
  return currentScope() === undefined ? runningHandler() : undefined;
}

/**
 * Makes a request that the caller counts itself. A model may be implemented with the AI SDK, which
 * would report it again.
 */
export function unobserved<T>(request: () => T): T {
  return observers.run(null, request);
}

/**
 * Whether a request that failed with this error was probably processed: it was cut off, or its
 * response was unusable.
 */
export function isBilled(error: unknown): boolean {
  const { name, statusCode, status = statusCode } = Object(error) as Record<string, unknown>;
  return typeof status === 'number'
    ? status < 300
    : /Abort|Timeout/.test(`${String(name)} ${error?.constructor?.name}`);
}

/** The calls of one attempt. */
export class ObservedCalls {
  readonly account: UsageAccount;
  /** Whether an adapter runs the code, as a tool or a guardrail. */
  readonly isTool: boolean;
  /** Whether the tool has called `reportUsage`. */
  hasReportedUsage = false;
  /** By the AI SDK's call id. */
  readonly open: Map<string, OpenCall> = new Map();
  /**
   * The `callKey` of each response that `durable` has counted, and the AI SDK has not reported yet.
   */
  readonly #durableCalls: string[] = [];
  /** The functions that release the open reservations, each with its model. */
  readonly #reservations = new Map<() => void, string>();
  /** They run when the attempt ends, because until then it can still report a cost itself. */
  readonly #checks: (() => void)[] = [];
  readonly #origins = new Set<string>();

  constructor(isTool: boolean, account: UsageAccount) {
    this.isTool = isTool;
    this.account = account;
  }

  async run<T>(code: () => T): Promise<Awaited<T>> {
    try {
      return await observers.run(this, code);
    } finally {
      this.end();
    }
  }

  /**
   * Waits until the budgets have room for the call. One that is nested in another call would wait
   * for that call forever.
   */
  async start(request: ObservedRequest, isNested = false): Promise<OpenCall> {
    const owner = currentScope()?.spending.environment().flow?.runtime ?? this;
    const estimator = new CallEstimator(owner, {
      ...request,
      price: this.#findPrice(request.model).price,
    });
    const settle = isNested ? (): void => {} : await reserve(estimator);
    this.#reservations.set(settle, request.model);

    let isOpen = true;
    const close = AsyncLocalStorage.bind((charge: () => void): void => {
      if (!isOpen) return;
      isOpen = false;
      try {
        charge();
      } catch {
        // The provider's usage is invalid.
        this.observe(request, estimator.typicalUsage(), true);
      }
      this.#reservations.delete(settle);
      settle();
    });
    return {
      end: (usage, model = request.model) =>
        close(() => {
          const { inputTokens = 0, outputTokens = 0, totalTokens = 0 } = usage;
          const isMissing =
            inputTokens + outputTokens + totalTokens === 0 && this.#reservations.has(settle);
          this.observe(
            { ...request, model },
            isMissing ? estimator.typicalUsage() : usage,
            isMissing,
          );
          if (!isMissing) estimator.learn(usage, this.#onlyOrigin);
        }),
      fail: (wasBilled) =>
        close(() => {
          if (wasBilled && this.#reservations.has(settle)) {
            this.observe(request, estimator.usage(0), true);
          }
        }),
    };
  }

  /**
   * Notes that `durable` reserves for and counts a call that the AI SDK has started. Middleware may
   * have renamed its model.
   */
  handOver(model: string): void {
    const isRenamed = ![...this.#reservations.values()].includes(model);
    for (const [settle, reserved] of this.#reservations) {
      if (reserved !== model && !isRenamed) continue;
      this.#reservations.delete(settle);
      settle();
    }
  }

  /** Notes that the AI SDK is going to report a response which `durable` has counted. */
  expectCounted(model: string, usage: ModelUsage): void {
    this.#durableCalls.push(callKey(model, usage));
  }

  observe(
    source: ModelSource & Pick<ObservedRequest, 'isReportable'>,
    usage: CallUsage,
    isEstimate = false,
  ): void {
    const { model } = source;
    const index = this.#durableCalls.indexOf(callKey(model, usage));
    if (index >= 0) return void this.#durableCalls.splice(index, 1);

    const { price, error } = this.#findPrice(model);
    const report = modelSpend(
      usage,
      { ...source, baseUrl: source.baseUrl ?? this.#onlyOrigin, price },
      isEstimate,
    );
    if (report.tokens === 0) return;
    const charge = (): void => {
      if (source.isReportable !== true || !this.hasReportedUsage) {
        this.account.spend(asObserved(report));
      }
    };
    if (this.isTool && source.isReportable === true) {
      this.#checks.push(AsyncLocalStorage.bind(charge));
    } else {
      charge();
    }
    if (error !== undefined) this.#unlessReported(() => this.account.fail(error));
  }

  /** Charges an estimate for a call without tokens, unless its step reports a cost. */
  observeTokenless(source: ModelSource, call: TokenlessCall): void {
    const usd = estimateTokenless(call, { ...source, baseUrl: this.#onlyOrigin });
    const charge = (): void => {
      if (usd > 0 && !this.hasReportedUsage) {
        this.account.spend(asSeparate(modelSpend({ usd }, source, true)));
      }
    };
    if (currentScope() === undefined) charge();
    else this.#unlessReported(charge);
  }

  /** Notes where an SDK's provider has sent a request. */
  noteOrigin(origin: string): void {
    this.#origins.add(origin);
  }

  end(): void {
    for (const check of this.#checks.splice(0)) check();
  }

  /** The AI SDK does not report a call's endpoint, which tells a local model from a hosted one. */
  get #onlyOrigin(): string | undefined {
    return this.#origins.size === 1 ? [...this.#origins][0] : undefined;
  }

  #findPrice(model: string): { readonly price?: TokenPrice | undefined; readonly error?: Error } {
    try {
      return { price: this.account.findPrice(model) };
    } catch (cause) {
      return { error: new NonRetryableError(errorMessage(cause), { cause }) };
    }
  }

  /** Calls `act` when the attempt ends, unless the running step has used `ctx.spend` by then. */
  #unlessReported(act: () => void): void {
    this.#checks.push(
      AsyncLocalStorage.bind(() => {
        if (!hasReportedSpend()) act();
      }),
    );
  }
}

/**
 * A step that was given up may run on, but cannot reserve any more. An SDK would take its abort
 * error for a normal end.
 */
async function reserve(estimator: CallEstimator): Promise<() => void> {
  const scope = currentScope();
  try {
    if (scope?.budget !== undefined) scope.step.signal.throwIfAborted();
    return await reserveInStep(() => estimator.estimate());
  } catch (cause) {
    if (scope?.step.signal.aborted !== true) throw cause;
    throw new Error(`the model was not called, because the step "${scope.name}" was stopped`, {
      cause,
    });
  }
}

export function callKey(model: string, { inputTokens, outputTokens }: ModelUsage): string {
  return `${inputTokens ?? 0} ${outputTokens ?? 0} ${model}`;
}
