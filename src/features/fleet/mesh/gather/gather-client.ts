/** `mesh.gather` for the client of a fleet. `gather-remote.ts` makes the calls. */
import type { GatherSource } from '../../../../platform/gather-types.ts';
import { Cleanups } from '../cleanups.ts';
import { gatherFrom, type ChoosingGather, type PeopleListener } from './gather-method.ts';
import type { GatherExchange } from './gather-wire.ts';

/**
 * Implements `mesh.gather` for a fleet in another process. `idle` resolves once the sessions of all
 * finished gathers have been closed. `onPeople` is told when a gather waits for members who are
 * people.
 */
export function gatherThrough(
  connection: { request: GatherExchange },
  onPeople?: PeopleListener,
): ChoosingGather & { idle(): Promise<void> } {
  const cleanups = new Cleanups();
  const exchange: GatherExchange = (request, signal) => connection.request(request, signal);
  const idle = (): Promise<void> => cleanups.idle();
  // `endSignal` is aborted when the gather ends.
  const openSession: GatherSource = async (request, endSignal) => {
    const { remoteTargets } = await import('./gather-remote.ts');
    const onlyNode = null; // ask the members of the whole fleet
    return remoteTargets(exchange, request, onlyNode, endSignal, cleanups);
  };
  const fleetClosedSignal = undefined; // only the fleet's own process has one
  return Object.assign(gatherFrom(openSession, idle, fleetClosedSignal, onPeople), { idle });
}
