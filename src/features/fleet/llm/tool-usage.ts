/**
 * Counts the model calls that a tool or a guardrail makes by itself: those that the flow observes,
 * and those that it reports.
 */
import {
  checkOptions,
  errorMessage,
  InvalidOptionError,
  is,
  SkeinError,
} from '../../../core/kernel/index.ts';
import { NonRetryableError } from '../engine/definition/agent.ts';
import { runningStep } from '../engine/operations/step-runner.ts';
import { asSeparate, modelSpend, type ModelUsage } from '../engine/definition/usage.ts';
import {
  currentObserver,
  ObservedCalls,
  type UsageAccount,
} from '../engine/spending/observed-calls.ts';

/** The argument of `reportUsage`. It needs at least one of the token counts or `usd`. */
export interface UsageReport {
  /** The model's id, which a `price` function gets. */
  readonly model: string;
  /** All input tokens. */
  readonly inputTokens?: number | undefined;
  /** All output tokens, including reasoning. */
  readonly outputTokens?: number | undefined;
  /**
   * The call's cost in US dollars. Default: the tokens at the run's `price`, or at the list price.
   */
  readonly usd?: number | undefined;
}

/**
 * Counts a call that Skein cannot see, such as one of a provider's own client, against the budgets.
 * Call it in a tool or a guardrail, once for each response. It adds to everything else that is
 * counted.
 *
 * @throws SkeinError with the code `not-in-step` outside a tool or a guardrail that an adapter
 *   runs; use `ctx.spend` there.
 * @throws NonRetryableError if the report is invalid, or is made outside a step. The message
 *   becomes a dead letter.
 * @example
 * const { model, usage } = await openai.responses.create({ model: 'gpt-5', input });
 * reportUsage({ model, inputTokens: usage?.input_tokens, outputTokens: usage?.output_tokens });
 */
export function reportUsage(usage: UsageReport): void {
  const tool = currentObserver();
  if (tool?.isTool !== true) {
    throw new SkeinError(
      'not-in-step',
      'reportUsage() works only in a tool or a guardrail of a durable agent; use ctx.spend',
    );
  }
  const { spend, findPrice, fail } = tool.account;
  try {
    const rules = {
      model: is.required(is.text),
      inputTokens: is.integer(0),
      outputTokens: is.integer(0),
      usd: is.number(0),
    };
    checkOptions<UsageReport>('reportUsage', usage, rules);
    const { model, inputTokens, outputTokens, usd } = usage;
    if ((inputTokens ?? outputTokens ?? usd) === undefined) {
      throw new InvalidOptionError(
        `reportUsage: the usage of ${model} needs "inputTokens", "outputTokens" or "usd"`,
      );
    }
    const report = modelSpend(usage, {
      model,
      price: usd === undefined ? findPrice(model) : undefined,
    });
    spend(asSeparate(report));
    tool.hasReportedUsage = true;
    if (runningStep() === undefined) {
      throw new Error(
        `reportUsage: ${model} is reported outside a step, so each replay would repeat its call uncounted: call and report it in ctx.step`,
      );
    }
  } catch (cause) {
    const error = new NonRetryableError(errorMessage(cause), { cause });
    fail(error);
    throw error;
  }
}

/** Runs a tool or a guardrail, and charges its calls as they end. */
export function countingUsage<T>(account: UsageAccount, run: () => T): Promise<Awaited<T>> {
  return new ObservedCalls(true, account).run(run);
}

/** Notes that the AI SDK is going to report a response which `durable` has counted. */
export function expectDurableCall(modelId: string, usage: ModelUsage): void {
  currentObserver()?.expectCounted(modelId, usage);
}
