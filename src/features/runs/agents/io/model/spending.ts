/**
 * Totals the tokens and cost of a model agent's responses during one attempt. If any response lacks
 * a usage report, the totals are reported as unknown, and the run estimates the cost from the other
 * responses.
 */
import { CallTally, type Pricing, storedOwnPrice } from '../cost/call-tally.ts';
import type { TokenPrice } from './model-config.ts';
import type { ModelResponse } from './messages.ts';

/** Totals so far, or null if unknown. */
export interface UsageTotals {
  readonly tokens: number | null;
  /** Only at the agent's own token price. */
  readonly costMicros: number | null;
  /** The part of `tokens` that was read from the provider's cache. Absent if none was reported. */
  readonly cachedTokens?: number;
}

export class Spending {
  readonly #hasPrice: boolean;
  readonly #calls: CallTally;
  #cacheRead = 0;
  /**
   * The number of requests whose usage is unknown. A failed request counts if the model may have
   * `begun` to generate.
   */
  #unreported = 0;

  /** `pricing` applies if there is no `price`. */
  constructor(price: TokenPrice | null, pricing?: Pricing) {
    this.#hasPrice = price !== null;
    this.#calls = new CallTally(price === null ? pricing : { prices: storedOwnPrice(price) });
  }

  add(answer: ModelResponse): void {
    if (!answer.ok) {
      this.#unreported += answer.begun ? 1 : 0;
    } else if (answer.tokens === null) {
      this.#unreported += 1;
    } else {
      this.#calls.add(answer.tokens);
      this.#cacheRead += answer.tokens.cacheRead ?? 0;
    }
  }

  get tokens(): number {
    return this.#calls.totals.tokens;
  }

  /** The cost of the reported tokens in micro-USD, or 0 if the model has no price. */
  get knownCost(): number {
    return Math.round(this.#calls.totals.cost);
  }

  totals(): UsageTotals {
    if (this.#unreported > 0) return { tokens: null, costMicros: null };
    const cached = this.#cacheRead === 0 ? {} : { cachedTokens: this.#cacheRead };
    return { tokens: this.tokens, costMicros: this.#hasPrice ? this.knownCost : null, ...cached };
  }
}
