/**
 * Keeps the partitions of a node from blaming their messages for each other's crashes. A partition
 * runs its last suspect alone (see `suspects.ts`), but shares the process with others. So suspects
 * run for one partition at a time, and a suspect that a crash has already counted against also
 * stops the node's other handlers. The crash that makes it a dead letter is therefore its own.
 */
import { once } from 'node:events';
import { setTimeout as sleep } from 'node:timers/promises';
import { unlessAborted } from '../client/abort.ts';
import type { IsolatedRun } from '../engine/execution/run-services.ts';
import type { HostLease } from './types.ts';

/**
 * A handler that has run this long without a crash is left to run: it may be waiting for one that
 * is held back.
 */
const DRAIN_MS_MAX = 30_000;
const DRAIN_POLL_MS = 20;

export class CrashIsolation {
  readonly #running = new Set<IsolatedRun<unknown>>();
  /** Resolves when the suspect that has the node to itself is done with it. */
  #exclusive: Promise<void> | null = null;

  async run<T>(handler: IsolatedRun<T>, lease: Pick<HostLease, 'isolate'>): Promise<T> {
    const { signal, suspect } = handler;
    while (this.#exclusive !== null) {
      handler.stopTimeLimit();
      await unlessAborted(this.#exclusive, signal);
    }

    this.#running.add(handler);
    try {
      return await (suspect === undefined
        ? handler.start()
        : this.#runSuspect(handler, suspect, lease));
    } finally {
      this.#running.delete(handler);
    }
  }

  async #runSuspect<T>(
    handler: IsolatedRun<T>,
    { isBlamed, cleared }: NonNullable<IsolatedRun<T>['suspect']>,
    lease: Pick<HostLease, 'isolate'>,
  ): Promise<T> {
    const { signal } = handler;
    const release = isBlamed ? this.#holdBackOthers() : undefined;
    handler.stopTimeLimit();

    try {
      if (isBlamed) await this.#drain(handler);
      const { running } = await lease.isolate(async () => {
        signal.throwIfAborted();
        const started = handler.start();
        // An aborted handler gives up the lock even if it ignores the signal and keeps running.
        await Promise.race([started.catch(() => {}), once(signal, 'abort'), cleared]);
        return { running: started };
      });
      return running;
    } finally {
      release?.();
    }
  }

  #holdBackOthers(): () => void {
    const { promise, resolve } = Promise.withResolvers<void>();
    this.#exclusive = promise;
    return () => {
      this.#exclusive = null;
      resolve();
    };
  }

  async #drain(suspect: IsolatedRun<unknown>): Promise<void> {
    const until = performance.now() + DRAIN_MS_MAX;
    const isOther = (handler: IsolatedRun<unknown>): boolean =>
      handler !== suspect && !handler.signal.aborted;
    while (performance.now() < until && [...this.#running].some(isOther)) {
      await sleep(DRAIN_POLL_MS, undefined, { signal: suspect.signal });
    }
  }
}
