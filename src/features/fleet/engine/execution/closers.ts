/**
 * What closing a fleet has to stop or await: the functions of `runtime.onClose`, and the work that
 * handlers have left running.
 */
export class Closers {
  readonly #pending = new Set<() => Promise<unknown>>();
  readonly #closed = new AbortController();

  /** Aborted when the fleet closes. */
  get signal(): AbortSignal {
    return this.#closed.signal;
  }

  /** Returns a function that removes `close` again, for work that ends by itself. */
  add(close: () => Promise<unknown>): () => void {
    const entry = async (): Promise<unknown> => await close();
    this.#pending.add(entry);
    return () => void this.#pending.delete(entry);
  }

  /** Makes closing wait until the promise has settled. */
  waitFor(promise: Promise<unknown>): void {
    const remove = this.add(() => promise);
    promise.then(remove, remove);
  }

  /** Calls all functions at once, and waits for them. Never rejects. */
  async close(): Promise<void> {
    const closers = [...this.#pending];
    this.#pending.clear();
    this.#closed.abort();
    await Promise.allSettled(closers.map((close) => close()));
  }
}
