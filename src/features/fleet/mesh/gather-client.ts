/** `mesh.gather` for the client of a fleet. `gather-remote.ts` makes the calls. */
import { gatherFrom, type ChoosingGather, type PeopleListener } from './gather-method.ts';
import type { GatherExchange } from './gather-wire.ts';

export const CLEANUP_MS = 5_000;

/**
 * Implements `mesh.gather` for a fleet in another process. `idle` resolves once the sessions of all finished gathers have been
 * closed.
 */
export function gatherThrough(
  connection: { request: GatherExchange },
  onPeople?: PeopleListener,
): ChoosingGather & { idle(): Promise<void> } {
  const cleanups = new Cleanups();
  const exchange: GatherExchange = (request, signal) => connection.request(request, signal);
  const gather = gatherFrom(
    async (request, ended) => (await import('./gather-remote.ts')).remoteTargets(exchange, request, null, ended, cleanups),
    () => cleanups.idle(),
    undefined,
    onPeople,
  );
  return Object.assign(gather, { idle: () => cleanups.idle() });
}

/** Tracks background work that continues after a gather has returned, such as cancelling its calls. */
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
