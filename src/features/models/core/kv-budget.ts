/** The KV-cache tokens of one server that admitted requests have reserved. */

const LINGER_MS = 1_500; // llama.cpp looks for closed connections once a second, and holds their tokens until then

export class KvBudget {
  /** Infinity while there is no budget. */
  capacity: number = Infinity;
  #reserved = 0;
  /** Of abandoned requests, oldest first. */
  readonly #lingering: { readonly tokens: number; readonly until: number }[] = [];

  reserved(now: number): number {
    while (this.#lingering.length > 0 && this.#lingering[0]!.until <= now) this.#reserved -= this.#lingering.shift()!.tokens;
    return this.#reserved;
  }

  free(now: number): number {
    return this.capacity - this.reserved(now);
  }

  /** A request that may outgrow the budget takes all of it and runs alone. */
  fits(tokens: number, now: number): boolean {
    return tokens === 0 || Math.min(tokens, this.capacity) <= this.free(now);
  }

  /** Returns the amount to release later. */
  reserve(tokens: number): number {
    const amount = Math.min(tokens, this.capacity);
    this.#reserved += amount;
    return amount;
  }

  release(tokens: number): void {
    this.#reserved -= tokens;
  }

  /** For a request whose connection was closed while the server worked on it. */
  releaseSoon(tokens: number, now: number): void {
    if (tokens > 0) this.#lingering.push({ tokens, until: now + LINGER_MS });
  }
}
