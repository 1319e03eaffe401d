/**
 * The argument of `ctx.spend`: how to make it from the token usage that a model reports, and its
 * validation.
 */
import {
  checkArgument,
  InvalidDataError,
  is,
  type OptionRule,
} from '../../../../core/kernel/index.ts';
import type { SpendReport } from './context.ts';
import { findInvalidSpend, type Spend, type SpendDetails } from '../core/limits/budgets.ts';
import {
  CACHE_WRITE_FACTOR,
  type ModelSource,
  priceCall,
} from '../../../../platform/llm/model-prices.ts';

/** The fields of the AI SDK's `LanguageModelUsage` that `aiUsage` reads. */
export interface ModelUsage {
  /** All input tokens, including those read from or written to a cache. */
  readonly inputTokens?: number | undefined;
  /** All output tokens, including reasoning. */
  readonly outputTokens?: number | undefined;
  /** The sum that the provider reports. */
  readonly totalTokens?: number | undefined;
  /** How many of the input tokens were read from and written to the provider's cache. */
  readonly inputTokenDetails?: {
    readonly cacheReadTokens?: number | undefined;
    readonly cacheWriteTokens?: number | undefined;
  };
  /** The name of `inputTokenDetails.cacheReadTokens` in AI SDK 5. */
  readonly cachedInputTokens?: number | undefined;
}

/** The prices of a model, in US dollars per million tokens. */
export interface TokenPrice {
  /** The price of input tokens. */
  readonly inputPerMillion: number;
  /** The price of output tokens. */
  readonly outputPerMillion: number;
  /** The price of input tokens read from the cache. Default: `inputPerMillion`. */
  readonly cacheReadPerMillion?: number;
  /** The price of input tokens written to the cache. Default: 1.25 times `inputPerMillion`. */
  readonly cacheWritePerMillion?: number;
}

/** The usage of one call, with the fields in which a provider may state its cost. */
export interface CallUsage extends ModelUsage {
  readonly raw?: unknown;
  readonly providerMetadata?: unknown;
  /** The cost that the application states. */
  readonly usd?: number | undefined;
}

/** A model, with the user's price for it. */
export interface ModelPricing extends ModelSource {
  readonly price?: TokenPrice | undefined;
}

const A_USAGE = is.rule(
  "the usage of an AI SDK result, with inputTokens and outputTokens (await a stream's usage first)",
  (value) =>
    typeof value === 'object' &&
    value !== null &&
    ('inputTokens' in value || 'outputTokens' in value),
);
export const A_PRICE: OptionRule = is.shape<TokenPrice>({
  inputPerMillion: is.required(is.number(0)),
  outputPerMillion: is.required(is.number(0)),
  cacheReadPerMillion: is.number(0),
  cacheWritePerMillion: is.number(0),
});

/**
 * The tokens and cost of an AI SDK call, for `ctx.spend`. A count that the provider does not report
 * is 0, and so is the cost without a price, unless a budget in dollars has to estimate it. Skein
 * counts the SDK's calls in a step by itself, so this is only needed to replace the list price.
 *
 * @throws InvalidOptionError if `usage` is not a usage object, or a count or price is not a number
 *   of at least 0.
 * @example
 * const { text, totalUsage } = await generateText({ model, prompt });
 * ctx.spend(aiUsage(totalUsage, { inputPerMillion: 3, outputPerMillion: 15 }));
 */
export function aiUsage(usage: ModelUsage, price?: TokenPrice): Required<Spend> & SpendReport {
  checkArgument('aiUsage', 'usage', usage, A_USAGE);
  checkArgument('aiUsage', 'price', price, is.optional(A_PRICE));
  return modelSpend(usage, { model: '', price });
}

/** The report of one model call, priced by `priceCall`. `isEstimate`: the tokens are estimated. */
export function modelSpend(
  usage: CallUsage,
  pricing: ModelPricing,
  isEstimate = false,
): Required<Spend> & SpendReport {
  const { model, provider, baseUrl, price } = pricing;
  const input = acceptTokenCount('inputTokens', usage.inputTokens);
  const output = acceptTokenCount('outputTokens', usage.outputTokens);
  const tokens = Math.max(input + output, acceptTokenCount('totalTokens', usage.totalTokens));
  const counts = {
    input,
    // Some providers count reasoning only in the total, and bill it as output.
    output: tokens - input,
    cacheRead: acceptTokenCount(
      'cacheReadTokens',
      usage.inputTokenDetails?.cacheReadTokens ?? usage.cachedInputTokens,
    ),
    cacheWrite: acceptTokenCount('cacheWriteTokens', usage.inputTokenDetails?.cacheWriteTokens),
    // The user's `cacheWritePerMillion` is the price of every write.
    cacheWriteHour:
      price === undefined ? amountAt(usage.raw, 'cache_creation', 'ephemeral_1h_input_tokens') : 0,
  };
  const rates = price && {
    input: price.inputPerMillion,
    output: price.outputPerMillion,
    cacheRead: price.cacheReadPerMillion,
    cacheWrite: price.cacheWritePerMillion ?? price.inputPerMillion * CACHE_WRITE_FACTOR,
  };

  const cost = priceCall({
    model,
    provider,
    baseUrl,
    tokens: counts,
    rates,
    reportedUsd: usage.usd ?? reportedCost(usage),
  });
  const names = { ...(model && { model }), ...(provider && { provider }) };
  const report = {
    tokens,
    inputTokens: input,
    outputTokens: output,
    usd: cost?.usd ?? 0,
    ...names,
  };
  bases.set(report, {
    hasPrice: cost !== null,
    isUserPrice: price !== undefined,
    isEstimate: isEstimate || cost?.isEstimate === true,
  });
  return report;
}

/**
 * Prices `tokens` of those that a handler has reported without a cost, as an estimate. Returns null
 * if there are none. Tokens of no named model have the highest prices of all.
 */
export function priceReportedTokens(report: SpendReport, tokens: number): SpendReport | null {
  const hasCost = bases.get(report)?.hasPrice ?? report.usd !== undefined;
  if (hasCost || tokens === 0 || sources.has(report)) return null;
  const outputTokens = Math.min(tokens, report.outputTokens ?? 0);
  const pricing = { model: report.model || 'unknown', provider: report.provider };
  return asSeparate(modelSpend({ inputTokens: tokens - outputTokens, outputTokens }, pricing));
}

/**
 * The cost that OpenRouter or Vercel's AI Gateway states. With the user's own key for the provider,
 * that is only their fee or 0.
 */
function reportedCost({ raw, providerMetadata }: CallUsage): number | undefined {
  if (Reflect.get(Object(raw) as object, 'is_byok') === true) return undefined;
  return amountAt(raw, 'cost') ?? amountAt(providerMetadata, 'gateway', 'cost');
}

/** The positive number at a path in a provider's response. */
function amountAt(data: unknown, ...path: readonly string[]): number | undefined {
  const value = path.reduce(
    (parent, key) => Reflect.get(Object(parent) as object, key) as unknown,
    data,
  );
  const amount = typeof value === 'number' || typeof value === 'string' ? Number(value) : 0;
  return amount > 0 && amount < 1e9 ? amount : undefined;
}

/** For the two views of a step's calls: the amount that it has counted and the other has not. */
export interface StepSpending {
  /** From the calls that Skein has observed. */
  observed?: Required<Spend>;
  /** From the step's own `ctx.spend`. */
  reported?: Required<Spend>;
  /** The tokens of observed calls that had no price, and the model of the last such call. */
  unpriced?: { readonly tokens: number; readonly model?: string };
}

interface Basis {
  readonly hasPrice: boolean;
  readonly isUserPrice: boolean;
  readonly isEstimate: boolean;
}

const NOTHING: Required<Spend> = { tokens: 0, usd: 0 };
const sources = new WeakMap<SpendReport, 'observed' | 'separate'>();
const bases = new WeakMap<SpendReport, Basis>();

/**
 * Marks the report of a call that Skein has observed in a step. The step's own code may report the
 * same call too.
 */
export function asObserved(report: SpendReport): SpendReport {
  sources.set(report, 'observed');
  return report;
}

/** Marks the report of a call that nothing else reports, so that it always counts in full. */
export function asSeparate(report: SpendReport): SpendReport {
  sources.set(report, 'separate');
  return report;
}

/** Who has made a report, and where its cost comes from. */
export function describeReport(report: SpendReport): {
  readonly source: 'observed' | 'separate' | 'reported';
  readonly isPriced: boolean;
  readonly isUserPrice: boolean;
} {
  const { hasPrice = false, isUserPrice = false } = bases.get(report) ?? {};
  return {
    source: sources.get(report) ?? 'reported',
    isPriced: hasPrice || (report.usd ?? 0) > 0,
    isUserPrice,
  };
}

/**
 * Describes a report for the daily records. `spend` is the part that is charged. If a step reports
 * the cost of calls that Skein has observed without a price, their tokens are no longer unpriced.
 * Updates `step`.
 */
export function spendDetails(
  step: StepSpending | null,
  report: SpendReport,
  spend: Required<Spend>,
): SpendDetails {
  const { isEstimate = false } = bases.get(report) ?? {};
  const { tokens: pending = 0, model: observedModel } = step?.unpriced ?? {};
  const { source, isPriced } = describeReport(report);
  const isObserved = source === 'observed';
  const covered =
    isPriced && !sources.has(report)
      ? Math.min(pending, acceptSpend(report).tokens - spend.tokens)
      : 0;
  const model = covered > 0 ? observedModel : report.model;
  if (step !== null && covered > 0) {
    step.unpriced = { tokens: pending - covered, ...(model && { model }) };
  }
  if (step !== null && isObserved && !isPriced) {
    step.unpriced = { tokens: pending + spend.tokens, ...(model && { model }) };
  }
  const unpricedTokens = isPriced ? 0 - covered : spend.tokens;
  return {
    ...(model && { model: model.toWellFormed() }),
    ...(isEstimate && { isEstimate }),
    unpricedTokens,
  };
}

/**
 * The part of a report that the step has not been charged for yet. A step is charged the greater of
 * what Skein observes and what it reports itself, in either order. Updates `step`.
 */
export function withoutOverlap(step: StepSpending, report: SpendReport): Required<Spend> {
  const spend = acceptSpend(report);
  const source = sources.get(report) ?? ('reported' as const);
  if (source === 'separate') return spend;
  const other = source === 'observed' ? 'reported' : 'observed';
  const own = step[source] ?? NOTHING;
  const counted = step[other];
  const rest = subtract(spend, counted ?? NOTHING);
  if (counted !== undefined) step[other] = subtract(counted, spend);
  step[source] = { tokens: own.tokens + rest.tokens, usd: own.usd + rest.usd };
  return rest;
}

function subtract(from: Required<Spend>, amount: Required<Spend>): Required<Spend> {
  return {
    tokens: Math.max(0, from.tokens - amount.tokens),
    usd: Math.max(0, from.usd - amount.usd),
  };
}

/**
 * Validates a report, and returns the amounts that count against budgets. Throws an
 * `InvalidDataError` if it is invalid.
 */
export function acceptSpend(report: SpendReport): Required<Spend> {
  const problem = findInvalidSpend(report);
  if (problem !== null) throw new InvalidDataError(problem);
  const {
    inputTokens = 0,
    outputTokens = 0,
    tokens = inputTokens + outputTokens,
    usd = 0,
  } = report;
  return { tokens, usd };
}

function acceptTokenCount(name: string, count: number | undefined): number {
  checkArgument('aiUsage', `usage.${name}`, count ?? 0, is.integer(0));
  return count ?? 0;
}
