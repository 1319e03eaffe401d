/** The work that outlasts a gather. */

export const CLEANUP_MS = 5_000;

/**
 * Tracks background work that continues after a gather has returned, such as cancelling its calls.
 */
export class Cleanups {
  readonly #running = new Set<Promise<unknown>>();

  add(work: Promise<unknown>): void {
    const done: Promise<unknown> = work.catch(() => {}).then(() => this.#running.delete(done));
    this.#running.add(done);
  }

  /** Waits for the tracked work, for at most `CLEANUP_MS`. */
  async idle(): Promise<void> {
    const timeout = Promise.withResolvers<void>();
    const timer = setTimeout(timeout.resolve, CLEANUP_MS);
    await Promise.race([Promise.all(this.#running), timeout.promise]);
    clearTimeout(timer);
  }
}
