/** Backpressure for a flow's `send`: admits callers in arrival order while the agents' queues have capacity. */

const CREDIT_MAX = 2_048; // more would overflow the host's inbox, whose retries change the order

export class Admission {
  readonly #capacity: () => Promise<number>;
  readonly #nextCommit: () => Promise<void>;
  readonly #waiting: { readonly enter: () => void; readonly reject: (error: unknown) => void }[] = [];
  /**
   * The part of the last queried capacity that has not been used yet. While it is positive, callers are admitted without a query.
   */
  #credit = 0;
  /** The number of sends that were admitted, but may not have reached their queue yet. */
  #inFlight = 0;
  #isPolling = false;
  /** Wakes `#poll` early. A duplicate or rejected input frees its capacity without causing a commit. */
  #wake: (() => void) | null = null;

  constructor(capacity: () => Promise<number>, nextCommit: () => Promise<void>) {
    this.#capacity = capacity;
    this.#nextCommit = nextCommit;
  }

  /** Calls `send` as soon as there is capacity. */
  admit<T>(send: () => Promise<T>): Promise<T> {
    if (this.#credit > 0) return this.#enter(send);
    return new Promise((resolve, reject) => {
      this.#waiting.push({ enter: () => resolve(this.#enter(send)), reject });
      if (!this.#isPolling) void this.#poll();
    });
  }

  /** Rejects the callers that are waiting. */
  reject(error: unknown): void {
    for (const { reject } of this.#waiting.splice(0)) reject(error);
  }

  async #enter<T>(send: () => Promise<T>): Promise<T> {
    this.#credit -= 1;
    this.#inFlight += 1;
    try {
      return await send();
    } finally {
      this.#inFlight -= 1;
      this.#wake?.();
    }
  }

  /** Queries the capacity once for all waiting callers, and again after each commit while any remain. */
  async #poll(): Promise<void> {
    this.#isPolling = true;
    try {
      while (this.#waiting.length > 0) {
        const changed = new Promise<void>((resolve) => {
          this.#wake = resolve;
          void this.#nextCommit().then(resolve);
        });
        const inFlight = this.#inFlight; // read before the query, whose reply waits for a disk write
        // oxlint-disable-next-line no-await-in-loop -- polling
        this.#credit = Math.min(CREDIT_MAX, await this.#capacity()) - inFlight;
        for (const { enter } of this.#waiting.splice(0, Math.max(0, this.#credit))) enter();
        // oxlint-disable-next-line no-await-in-loop -- polling
        if (this.#waiting.length > 0) await changed;
      }
    } catch (error) {
      this.reject(error);
    }
    this.#isPolling = false;
  }
}
