/**
 * Adds up the tokens of an agent's model calls, and what they cost at the user's token prices or
 * else at list prices.
 */
import type { work } from '../../../contracts/index.ts';
import {
  CACHE_WRITE_FACTOR,
  type ModelSource,
  priceCall,
  type TokenCounts,
  type TokenRates,
} from '../../../../../platform/llm/model-prices.ts';
import { sum, text } from '../json-fields.ts';

type StoredPrice = NonNullable<work.AgentSpec['prices']>[number];

/** An agent's token prices, and the model that its calls use unless they name another. */
export interface Pricing extends Partial<ModelSource> {
  readonly prices?: readonly StoredPrice[] | undefined;
}

/** A call as a program reported it. Its values are not yet validated. */
export type ReportedCall = {
  readonly [K in keyof TokenCounts | 'model' | 'provider']?: unknown;
} & {
  /** Whether the counts are sums over several calls. */
  readonly isTotal?: boolean;
  /** The model whose price applies if `model` has none. */
  readonly fallbackModel?: string;
};

export interface CallTotals {
  readonly tokens: number;
  /** In micro-USD, without the `unpricedTokens`. */
  readonly cost: number;
  readonly unpricedTokens: number;
  /** The last model that had no price, if it was named. */
  readonly unpricedModel?: string | undefined;
  /** The last model that was counted at its provider's highest prices. */
  readonly unlistedModel?: string | undefined;
}

/**
 * The key of an agent's own `price`. It has a space, which no key of the `prices` setting can have.
 */
const ANY_MODEL = 'any model';
const NO_CALLS: CallTotals = { tokens: 0, cost: 0, unpricedTokens: 0 };
export class CallTally {
  readonly #pricing: Pricing;
  readonly #calls = new Map<string, CallTotals>();
  #totals = NO_CALLS;

  constructor(pricing: Pricing = {}) {
    this.#pricing = pricing;
  }

  get totals(): CallTotals {
    return this.#totals;
  }

  /** Counts a call. One with the `id` of an earlier call replaces it. */
  add(call: ReportedCall, id: string | null = null): void {
    const priced = this.#price(call);
    const replaced = (id === null ? undefined : this.#calls.get(id)) ?? NO_CALLS;
    if (id !== null) this.#calls.set(id, priced);
    const total = (key: 'tokens' | 'cost' | 'unpricedTokens'): number =>
      this.#totals[key] + priced[key] - replaced[key];
    const unpricedModel = priced.unpricedModel ?? this.#totals.unpricedModel;
    const unlistedModel = priced.unlistedModel ?? this.#totals.unlistedModel;
    const sums = {
      tokens: total('tokens'),
      cost: total('cost'),
      unpricedTokens: total('unpricedTokens'),
    };
    this.#totals = { ...sums, unpricedModel, unlistedModel };
  }

  clear(): void {
    this.#calls.clear();
    this.#totals = NO_CALLS;
  }

  #price(call: ReportedCall): CallTotals {
    const count = (key: keyof TokenCounts): number => sum(call[key]) ?? 0;
    const cache = {
      cacheRead: count('cacheRead'),
      cacheWrite: count('cacheWrite'),
      cacheWriteHour: count('cacheWriteHour'),
    };
    const cached = cache.cacheRead + cache.cacheWrite;
    // Some gateways report cached tokens in addition to the input count instead of as part of it.
    const counts = {
      input: count('input') + (cached > count('input') ? cached : 0),
      output: count('output'),
      ...cache,
    };
    const tokens = counts.input + counts.output;
    if (tokens === 0) return NO_CALLS;

    const { prices, baseUrl } = this.#pricing;
    const model = text(call.model) ?? this.#pricing.model ?? '';
    const provider = text(call.provider) ?? this.#pricing.provider;
    const used = { tokens: counts, isTotal: call.isTotal };
    let cost = priceCall({
      ...used,
      model,
      provider,
      baseUrl,
      rates: declaredRates({ prices, model }),
    });
    const isListed = cost !== null && cost.isHighest !== true;
    if (!isListed && call.fallbackModel !== undefined) {
      cost = priceCall({ ...used, model: call.fallbackModel });
    }
    if (cost === null) {
      return { tokens, cost: 0, unpricedTokens: tokens, unpricedModel: model || undefined };
    }
    return {
      tokens,
      cost: cost.usd * 1e6,
      unpricedTokens: 0,
      ...(cost.isHighest && { unlistedModel: model }),
    };
  }
}

/** The user's rates for the model, if any. */
export function declaredRates({ prices = [], model = '' }: Pricing): TokenRates | undefined {
  const row = prices.find((price) => price.model === ANY_MODEL || model.includes(price.model));
  return (
    row && {
      input: row.input / 1e6,
      output: row.output / 1e6,
      cacheRead: row.cacheRead / 1e6,
      cacheWrite: row.cacheWrite / 1e6,
    }
  );
}

export function hasOwnTokenPrice({ prices }: Pricing): boolean {
  return prices?.[0]?.model === ANY_MODEL;
}

/**
 * Converts the `prices` setting, which is in USD, to the form that a run stores, with the longest
 * model name first.
 */
export function storedPrices(prices: Readonly<Record<string, TokenRates>>): StoredPrice[] {
  return Object.entries(prices)
    .map(([model, rates]) => storedPrice(model, rates, 1e6))
    .toSorted((a, b) => b.model.length - a.model.length);
}

/** The same for an agent's own token price, which is in micro-USD. */
export function storedOwnPrice(price: TokenRates): StoredPrice[] {
  return [storedPrice(ANY_MODEL, price, 1)];
}

function storedPrice(model: string, rates: TokenRates, scale: number): StoredPrice {
  const { input, output, cacheRead = input, cacheWrite = input * CACHE_WRITE_FACTOR } = rates;
  const micros = (rate: number): number => Math.round(rate * scale);
  return {
    model,
    input: micros(input),
    output: micros(output),
    cacheRead: micros(cacheRead),
    cacheWrite: micros(cacheWrite),
  };
}
