/** Tracks how many tokens of one model server's KV cache the admitted requests have reserved. */

// llama.cpp checks for closed connections once a second, and keeps their tokens until then.
const LINGER_MS = 1_500;

export class KvBudget {
  /** The budget in tokens, or Infinity if there is none. */
  capacity: number = Infinity;
  #reserved = 0;
  /** The reservations of abandoned requests that are still counted, oldest first. */
  readonly #lingering: { readonly tokens: number; readonly until: number }[] = [];

  reserved(now: number): number {
    while (this.#lingering.length > 0 && this.#lingering[0]!.until <= now) {
      this.#reserved -= this.#lingering.shift()!.tokens;
    }
    return this.#reserved;
  }

  free(now: number): number {
    return this.capacity - this.reserved(now);
  }

  /**
   * Whether a request can be admitted now. A request for more than the whole budget reserves all of
   * the budget, and so runs alone.
   */
  fits(tokens: number, now: number): boolean {
    return tokens === 0 || Math.min(tokens, this.capacity) <= this.free(now);
  }

  /** Reserves tokens, and returns the amount to release later. */
  reserve(tokens: number): number {
    const amount = Math.min(tokens, this.capacity);
    this.#reserved += amount;
    return amount;
  }

  release(tokens: number): void {
    this.#reserved -= tokens;
  }

  /**
   * Releases tokens after a delay, for a request whose connection was closed while the server was
   * working on it.
   */
  releaseSoon(tokens: number, now: number): void {
    if (tokens > 0) this.#lingering.push({ tokens, until: now + LINGER_MS });
  }
}
