/**
 * A readers-writer lock for the checkouts in which checks run: they share the machine, unless one
 * must have it alone.
 */
import { AsyncLocalStorage } from 'node:async_hooks';
import type { work } from '../../contracts/index.ts';

/**
 * Whether checks have their own loopback and temporary files, so that they can affect each other
 * only through load.
 */
export function areChecksIsolated(sandbox: work.RunSpec['sandbox']): boolean {
  return sandbox === 'full' && process.platform === 'linux';
}

export interface LockHolder {
  /** True once another job has run at the same time. */
  hasOverlapped: boolean;
}

export class CheckLock {
  readonly #current = new AsyncLocalStorage<LockHolder>();
  readonly #running = new Set<LockHolder>();
  /**
   * These resolve when a job has ended: of all that are queued or running, and of the latest
   * exclusive one.
   */
  readonly #unfinished = new Set<Promise<unknown>>();
  #lastExclusive: Promise<unknown> = Promise.resolve();

  /** Jobs start in the order of the calls. A job that a holder starts is part of that holder's. */
  run<T>(isExclusive: boolean, job: (holder: LockHolder) => Promise<T>): Promise<T> {
    const outer = this.#current.getStore();
    if (outer !== undefined && this.#running.has(outer)) return job(outer);

    const result = (isExclusive ? Promise.all(this.#unfinished) : this.#lastExclusive).then(() =>
      this.#hold(job),
    );
    const ended: Promise<unknown> = result
      .catch(() => undefined)
      .then(() => this.#unfinished.delete(ended));
    this.#unfinished.add(ended);
    if (isExclusive) this.#lastExclusive = ended;
    return result;
  }

  async #hold<T>(job: (holder: LockHolder) => Promise<T>): Promise<T> {
    const holder = { hasOverlapped: this.#running.size > 0 };
    for (const other of this.#running) other.hasOverlapped = true;
    this.#running.add(holder);
    try {
      return await this.#current.run(holder, job, holder);
    } finally {
      this.#running.delete(holder);
    }
  }
}
