/** The tokens that an attempt's answers reported, and their cost. One answer without a report makes the sum unknown, never smaller. */
import type { TokenPrice } from './choice.ts';
import type { Answer } from './provider.ts';

/** Sums so far; null = unknown. */
export interface Spent {
  readonly tokens: number | null;
  readonly costMicros: number | null;
  /** The part of `tokens` that was read from the provider's cache; missing = none was reported. */
  readonly cachedTokens?: number;
}

const CACHE_WRITE_FACTOR = 1.25; // of the input price, at the providers that report cache writes

export class Spending {
  readonly #price: TokenPrice | null;
  #input = 0;
  #output = 0;
  #cacheRead = 0;
  #cacheWrite = 0;
  #unreported = 0;

  constructor(price: TokenPrice | null) {
    this.#price = price;
  }

  add(answer: Answer): void {
    if (!answer.ok) this.#unreported += answer.begun ? 1 : 0;
    else if (answer.tokens === null) this.#unreported += 1;
    else {
      const { input, output, cacheRead = 0, cacheWrite = 0 } = answer.tokens;
      // Some gateways count cached tokens beside the input instead of inside it.
      this.#input += cacheRead + cacheWrite > input ? input + cacheRead + cacheWrite : input;
      this.#output += output;
      this.#cacheRead += cacheRead;
      this.#cacheWrite += cacheWrite;
    }
  }

  get tokens(): number {
    return this.#input + this.#output;
  }

  /** Micro-USD, as far as reported and priced. */
  get known(): number {
    if (this.#price === null) return 0;
    const { input, output, cacheRead = input, cacheWrite = input * CACHE_WRITE_FACTOR } = this.#price;
    const uncached = this.#input - this.#cacheRead - this.#cacheWrite;
    return Math.ceil(
      (uncached * input + this.#cacheRead * cacheRead + this.#cacheWrite * cacheWrite + this.#output * output) / 1e6,
    );
  }

  sums(): Spent {
    if (this.#unreported > 0) return { tokens: null, costMicros: null };
    const cached = this.#cacheRead === 0 ? {} : { cachedTokens: this.#cacheRead };
    return { tokens: this.tokens, costMicros: this.#price === null ? null : this.known, ...cached };
  }
}
