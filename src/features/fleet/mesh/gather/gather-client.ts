/** `mesh.gather` for the client of a fleet. `gather-remote.ts` makes the calls. */
import { Cleanups } from '../cleanups.ts';
import { gatherFrom, type ChoosingGather, type PeopleListener } from './gather-method.ts';
import type { GatherExchange } from './gather-wire.ts';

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
