/**
 * The one function that turns a model's tokens into dollars, for coding agents, both SDKs and
 * embeddings.
 */
import { listRates, type ModelSource, type TokenRates } from './list-prices.ts';

/**
 * The price of a cache write if the user's price has none, as a multiple of the input price. A read has no default
 * discount, because models differ.
 */
export const CACHE_WRITE_FACTOR = 1.25;

export type { ModelSource, TokenRates };

export interface TokenCounts {
  /** All input tokens, including those read from or written to a cache. */
  readonly input: number;
  /** All output tokens, including reasoning. */
  readonly output: number;
  readonly cacheRead?: number | undefined;
  readonly cacheWrite?: number | undefined;
  /** The part of `cacheWrite` that is cached for an hour. */
  readonly cacheWriteHour?: number | undefined;
}

export interface PricedCall extends ModelSource {
  readonly tokens: TokenCounts;
  /**
   * Whether `tokens` is a sum over several requests, so that it does not show a long prompt, which
   * has higher rates.
   */
  readonly isTotal?: boolean | undefined;
  /** The user's rates. A setting with other defaults for the cache fills them in first. */
  readonly rates?: TokenRates | null | undefined;
  /** What the provider or the program says that the call has cost. */
  readonly reportedUsd?: number | null | undefined;
}

export interface Cost {
  readonly usd: number;
  /** Whether the cost is at list prices, which may differ from the bill. */
  readonly isEstimate: boolean;
  /** Set if the model is not listed, so that the estimate is at its provider's highest prices. */
  readonly isHighest?: true;
}

/** The price of caching for an hour, as a multiple of the price of an ordinary cache write. */
const HOUR_FACTOR = 1.6;

/**
 * The cost of a call: at the user's rates, else as reported, else at list prices. A hosted model
 * that is not listed has the highest prices of its provider, or of all providers. Null for a local
 * or free model, and for one without a name.
 */
export function priceCall(call: PricedCall): Cost | null {
  const { tokens, rates, reportedUsd } = call;
  if (rates) return { usd: costAt(rates, tokens), isEstimate: false };
  if (typeof reportedUsd === 'number' && Number.isFinite(reportedUsd) && reportedUsd >= 0) {
    return { usd: reportedUsd, isEstimate: false };
  }
  const listed = listRates(call, call.isTotal === true ? 0 : tokens.input);
  return (
    listed && {
      usd: costAt(listed, tokens),
      isEstimate: true,
      ...(listed.isHighest && { isHighest: true }),
    }
  );
}

/** Whether `priceCall` knows the model's cost from its tokens alone. */
export function hasListPrice(source: ModelSource): boolean {
  return listRates(source, 0) !== null;
}

/** Whether the model's tokens count at its provider's highest prices. */
export function isUnlisted(source: ModelSource): boolean {
  return listRates(source, 0)?.isHighest === true;
}

function costAt(
  rates: TokenRates,
  { input, output, cacheRead = 0, cacheWrite = 0, cacheWriteHour = 0 }: TokenCounts,
): number {
  const cached = cacheRead + cacheWrite;
  // Some gateways report cached tokens in addition to the input count instead of as part of it.
  const uncached = cached > input ? input : input - cached;
  const total =
    uncached * rates.input +
    cacheRead * (rates.cacheRead ?? rates.input) +
    (cacheWrite - cacheWriteHour + cacheWriteHour * HOUR_FACTOR) *
      (rates.cacheWrite ?? rates.input) +
    output * rates.output;
  return total / 1e6;
}
