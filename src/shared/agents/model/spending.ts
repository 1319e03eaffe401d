/**
 * Totals the tokens and cost of a model agent's responses during one attempt. If any response lacks a usage report, the totals
 * are reported as unknown rather than too low.
 */
import type { TokenPrice } from './model-config.ts';
import type { ModelResponse } from './provider.ts';

/** Totals so far, or null if unknown. */
export interface UsageTotals {
  readonly tokens: number | null;
  readonly costMicros: number | null;
  /** The part of `tokens` that was read from the provider's cache. Absent if none was reported. */
  readonly cachedTokens?: number;
}

const CACHE_WRITE_FACTOR = 1.25; // multiple of the input price, for providers that report cache writes

export class Spending {
  readonly #price: TokenPrice | null;
  #input = 0;
  #output = 0;
  #cacheRead = 0;
  #cacheWrite = 0;
  /** The number of requests whose usage is unknown. A failed request counts if the model may have `begun` to generate. */
  #unreported = 0;

  constructor(price: TokenPrice | null) {
    this.#price = price;
  }

  add(answer: ModelResponse): void {
    if (!answer.ok) this.#unreported += answer.begun ? 1 : 0;
    else if (answer.tokens === null) this.#unreported += 1;
    else {
      const { input, output, cacheRead = 0, cacheWrite = 0 } = answer.tokens;
      // Some gateways report cached tokens in addition to the input count instead of as part of it.
      this.#input += cacheRead + cacheWrite > input ? input + cacheRead + cacheWrite : input;
      this.#output += output;
      this.#cacheRead += cacheRead;
      this.#cacheWrite += cacheWrite;
    }
  }

  get tokens(): number {
    return this.#input + this.#output;
  }

  /** The cost of the reported tokens in micro-USD, or 0 if the model has no price. */
  get knownCost(): number {
    if (this.#price === null) return 0;
    const { input, output, cacheRead = input, cacheWrite = input * CACHE_WRITE_FACTOR } = this.#price;
    const uncached = this.#input - this.#cacheRead - this.#cacheWrite;
    return Math.ceil(
      (uncached * input + this.#cacheRead * cacheRead + this.#cacheWrite * cacheWrite + this.#output * output) / 1e6,
    );
  }

  totals(): UsageTotals {
    if (this.#unreported > 0) return { tokens: null, costMicros: null };
    const cached = this.#cacheRead === 0 ? {} : { cachedTokens: this.#cacheRead };
    return { tokens: this.tokens, costMicros: this.#price === null ? null : this.knownCost, ...cached };
  }
}
