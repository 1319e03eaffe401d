/**
 * Counts the model calls that a tool or a guardrail makes by itself: those that it reports with `reportUsage`, and those that the
 * AI SDK reports to its telemetry integrations. The latter works under either adapter, and does not load the AI SDK. A
 * provider's request that neither accounts for gives a warning.
 */
import { AsyncLocalStorage } from 'node:async_hooks';
import type { Telemetry } from 'ai';
import { checkOptions, errorMessage, InvalidOptionError, is, SkeinError } from '../../core/kernel/index.ts';
import type { SpendReport } from '../flow/definition/context.ts';
import { NonRetryableError } from '../flow/open.ts';
import { hasReportedSpend, runningStep } from '../flow/operations/step-runner.ts';
import { aiUsage, asObserved, asSeparate, type ModelUsage, type TokenPrice, withBasis } from '../flow/definition/usage.ts';
import { watchSdkRequests } from './sdk-requests.ts';

/** The argument of `reportUsage`. It needs at least one of the token counts or `usd`. */
export interface UsageReport {
  /** The model's id, which a `price` function gets. */
  readonly model: string;
  /** All input tokens. */
  readonly inputTokens?: number | undefined;
  /** All output tokens, including reasoning. */
  readonly outputTokens?: number | undefined;
  /** The call's cost in US dollars. Default: the tokens at the run's `price`. */
  readonly usd?: number | undefined;
}

/** The run that a tool's calls are charged to. */
export interface UsageAccount {
  readonly spend: (report: SpendReport) => void;
  readonly findPrice: (model: string) => TokenPrice | undefined;
  /** The error for a model without a price, if a budget in dollars needs one. */
  readonly missingPrice: (model: string) => Error | undefined;
  /** Ends the run. The SDKs would pass a tool's error to the model. */
  readonly fail: (error: Error) => void;
  readonly warn: (message: string) => void;
}

interface ObservedCall {
  readonly modelId: string;
  readonly provider: string;
  /** Absent if the model has no usage in tokens. */
  readonly usage?: ModelUsage | undefined;
}

const WITHOUT_TOKENS = new Set(['ai.generateSpeech', 'ai.transcribe', 'ai.streamTranscribe', 'ai.rerank']);

const tools = new AsyncLocalStorage<ToolUsage | undefined>();
let isWatchingRequests = false;

const INTEGRATION: Telemetry = {
  onLanguageModelCallStart: ({ callId, modelId }) => void tools.getStore()?.requestedModels.set(callId, modelId),
  onLanguageModelCallEnd: (event) =>
    observe({ ...event, modelId: tools.getStore()?.requestedModels.get(event.callId) ?? event.modelId }),
  onObjectStepEnd: observe,
  onEmbedEnd: (event) => observe({ ...event, usage: { inputTokens: event.usage.tokens || 0 } }),
  experimental_onDecisionModelCallEnd: observe,
  onEnd(event) {
    const { operationId = '', modelId = '', provider = '' } = event as { operationId?: string } & Partial<ObservedCall>;
    if (WITHOUT_TOKENS.has(operationId)) observe({ modelId, provider });
  },
};

/**
 * Counts a call that Skein cannot see, such as one of a provider's own client, against the budgets. Call it in a tool or a
 * guardrail, once for each response. It adds to everything else that is counted.
 *
 * @throws SkeinError with the code `not-in-step` outside a tool or a guardrail that an adapter runs; use `ctx.spend` there.
 * @throws NonRetryableError if the report is invalid, or a budget in dollars lacks its price. The message becomes a dead letter.
 * @example
 * const { model, usage } = await openai.responses.create({ model: 'gpt-5', input });
 * reportUsage({ model, inputTokens: usage?.input_tokens, outputTokens: usage?.output_tokens });
 */
export function reportUsage(usage: UsageReport): void {
  const tool = tools.getStore();
  if (tool === undefined)
    throw new SkeinError('not-in-step', 'reportUsage() works only in a tool or a guardrail of a durable agent; use ctx.spend');
  tool.report(usage);
}

/** Runs a tool or a guardrail, and charges its calls as they end. `name` is its name in warnings. */
export async function countingUsage<T>(name: string, account: UsageAccount, run: () => T): Promise<Awaited<T>> {
  const integrations = (globalThis.AI_SDK_TELEMETRY_INTEGRATIONS ??= []);
  if (!integrations.includes(INTEGRATION)) integrations.push(INTEGRATION);
  if (!isWatchingRequests) watchSdkRequests(() => tools.getStore()?.startRequest());
  isWatchingRequests = true;
  const tool = new ToolUsage(name, account);
  try {
    return await tools.run(tool, run);
  } finally {
    tool.end();
  }
}

/** Makes a request that an adapter counts itself. A model may be implemented with the AI SDK, which would report it again. */
export function unobserved<T>(request: () => T): T {
  return tools.getStore() === undefined ? request() : tools.run(undefined, request);
}

/** Notes that the AI SDK is going to report a response which `durable` has counted. */
export function expectDurableCall(modelId: string, usage: ModelUsage): void {
  tools.getStore()?.durableCalls.push(callKey(modelId, usage));
}

function observe({ modelId, provider, usage }: ObservedCall): void {
  tools.getStore()?.observe({ modelId, provider, usage });
}

function callKey(modelId: string, { inputTokens, outputTokens }: ModelUsage = {}): string {
  return `${inputTokens ?? 0} ${outputTokens ?? 0} ${modelId}`;
}

/** The usage of one attempt at a tool. */
class ToolUsage {
  /** The `callKey` of each response that `durable` has counted, and the AI SDK has not reported yet. */
  readonly durableCalls: string[] = [];
  /** By the SDK's call id. Prices are for this id, whereas a call ends with the provider's, which may name a dated version. */
  readonly requestedModels = new Map<string, string>();
  readonly #name: string;
  readonly #account: UsageAccount;
  readonly #reportedModels = new Set<string>();
  /** They run when the tool ends, because until then it can still report a cost itself. */
  readonly #checks: (() => void)[] = [];
  /** The successful requests of the AI SDK's providers, minus the calls that the SDK has reported. */
  #unobservedRequests = 0;

  constructor(name: string, account: UsageAccount) {
    this.#name = name;
    this.#account = account;
  }

  report(usage: UsageReport): void {
    const { spend, findPrice, missingPrice, fail } = this.#account;
    try {
      const rules = { model: is.required(is.text), inputTokens: is.integer(0), outputTokens: is.integer(0), usd: is.number(0) };
      checkOptions<UsageReport>('reportUsage', usage, rules);
      const { model, inputTokens, outputTokens, usd } = usage;
      if ((inputTokens ?? outputTokens ?? usd) === undefined)
        throw new InvalidOptionError(`reportUsage: the usage of ${model} needs "inputTokens", "outputTokens" or "usd"`);
      const price = usd === undefined ? findPrice(model) : undefined;
      const cost = aiUsage({ inputTokens, outputTokens }, price);
      spend(asSeparate(withBasis({ ...cost, usd: usd ?? cost.usd, model }, { hasPrice: (usd ?? price) !== undefined })));
      this.#reportedModels.add(model);
      if (runningStep() === undefined)
        this.#warn(model, 'outside a step, so each replay repeats it uncounted; call it in ctx.step');
      const missing = (usd ?? price) === undefined ? missingPrice(model) : undefined;
      if (missing !== undefined) throw missing;
    } catch (cause) {
      const error = new NonRetryableError(errorMessage(cause), { cause });
      fail(error);
      throw error;
    }
  }

  observe({ modelId: model, provider, usage }: ObservedCall): void {
    const { spend, findPrice, missingPrice, fail } = this.#account;
    const index = this.durableCalls.indexOf(callKey(model, usage));
    if (index >= 0) return void this.durableCalls.splice(index, 1);
    this.#unobservedRequests -= 1;
    // A replay skips `ctx.spend` outside steps by its position, so such a call cannot be charged.
    if (runningStep() === undefined)
      return this.#warn(model, 'outside a step, so each replay repeats it uncounted; use durable or ctx.step');
    const counts = { inputTokens: 0, ...usage };
    if (aiUsage(counts).tokens === 0)
      return this.#unlessReported(() => {
        if (!this.#reportedModels.has(model)) this.#warn(model, 'without usage in tokens; count the call with reportUsage');
      });
    let price: TokenPrice | undefined;
    let problem: Error | undefined;
    try {
      price = findPrice(model);
      if (price === undefined) problem = missingPrice(model);
    } catch (cause) {
      problem = new NonRetryableError(errorMessage(cause), { cause });
    }
    spend(asObserved(withBasis({ ...aiUsage(counts, price), model, provider }, { hasPrice: price !== undefined })));
    if (problem !== undefined) this.#unlessReported(fail.bind(undefined, problem));
  }

  /** Notes a request of one of the AI SDK's providers. Call the result if it succeeds. */
  startRequest(): () => void {
    this.#unlessReported(() => {
      if (this.#unobservedRequests <= 0 || this.#reportedModels.size > 0) return;
      this.#account.warn(
        `${this.#name} makes an AI SDK call that budgets do not count, such as a plain generateImage or one without the global telemetry; use durable or reportUsage`,
      );
    });
    return () => void (this.#unobservedRequests += 1);
  }

  end(): void {
    for (const check of this.#checks.splice(0)) check();
  }

  /** Calls `act` when the tool ends, unless the running step has used `ctx.spend` by then. */
  #unlessReported(act: () => void): void {
    this.#checks.push(
      AsyncLocalStorage.bind(() => {
        if (!hasReportedSpend()) act();
      }),
    );
  }

  #warn(model: string, problem: string): void {
    this.#account.warn(`${this.#name} calls the model ${model} ${problem}`);
  }
}
