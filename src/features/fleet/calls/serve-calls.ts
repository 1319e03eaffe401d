/** The called fleet's side of a call between fleets: its bid, and its refusal. */
import { errorMessage, type Id, type Json, SkeinError } from '../../../core/kernel/index.ts';
import { acceptPayload } from '../engine/storage/payloads.ts';
import { type FleetBid, type FleetRequest, REFUSED, RETIRING } from '../client/wire.ts';
import type { FleetDefinition, FleetServices } from '../types.ts';

export interface Callee {
  readonly definition: FleetDefinition;
  readonly services: Pick<FleetServices, 'flags' | 'shards'>;
  /** Aborted once the fleet, or this node of it, takes no more work. */
  readonly stopping: AbortSignal;
}

export async function bidForCall(
  callee: Callee,
  { id, type, request }: Omit<FleetRequest<'bid'>, 'op'>,
): Promise<FleetBid> {
  refuseIfRetiring(callee);
  const { definition, services } = callee;
  const accepted = accept(definition, type, request);
  if ('declined' in accepted) return accepted;
  if (request === undefined) return { offer: { usd: 0, scope: {}, tier: 0, load: 0 } };

  const { fleetBid } = await import('../shards/fleet-bid.ts');
  return fleetBid(definition, services, { id: id as Id, type, data: accepted.data });
}

/**
 * Throws `REFUSED` or `RETIRING` if the fleet does not take the call. The caller may then give it
 * to another fleet, so nothing else may throw these codes, and this must precede any attempt to
 * store the call.
 */
export function refuseCall(callee: Callee, type: string, data: unknown): void {
  refuseIfRetiring(callee);
  const accepted = accept(callee.definition, type, { data });
  if ('declined' in accepted) throw new SkeinError(REFUSED, accepted.declined);
}

function refuseIfRetiring({ definition, stopping }: Callee): void {
  if (stopping.aborted) {
    throw new SkeinError(RETIRING, `the fleet ${definition.name} is stopping`, { retryable: true });
  }
}

function accept(
  { offers }: FleetDefinition,
  type: string,
  request: { readonly data: unknown } | undefined,
): { readonly data: Json } | { readonly declined: string } {
  const contract = offers.find((one) => one.type === type);
  if (contract === undefined) return { declined: `it no longer offers ${type}` };
  try {
    return { data: request === undefined ? null : acceptPayload(request.data, type, contract) };
  } catch (error) {
    return { declined: errorMessage(error) };
  }
}
