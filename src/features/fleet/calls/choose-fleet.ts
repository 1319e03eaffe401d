/**
 * Chooses the fleet that gets a call, by the bids of all that offer its contract. A bid stores
 * nothing, and binds nobody.
 */
import { setTimeout as sleep } from 'node:timers/promises';
import { backoffMs } from '../../../core/structures/retry.ts';
import { NonRetryableError } from '../engine/index.ts';
import { withTimeLimit } from '../client/abort.ts';
import type { FleetBid, FleetRequest } from '../client/wire.ts';
import { rankOffers } from '../shards/offers.ts';
import type { Award, Peers } from './peers.ts';

/**
 * How long to wait for a fleet that offers the contract, since fleets that are deployed together
 * start in any order.
 */
export const FIND_MS = 20_000;
const BID_MS = 5_000;
const BID_TRIES = 2; // in a cluster, the second goes to another node
const PAUSE_MS = 100;
const PAUSE_MS_MAX = 2_000;
const TOO_SLOW = new Error('the bid is too late');
/** The bid of a fleet whose version of Skein cannot bid. */
const PLAIN_BID: FleetBid = { offer: { usd: 0, scope: {}, tier: 0, load: 0 } };

export interface CallForBids {
  readonly id: string;
  readonly type: string;
  readonly data: unknown;
  /** By fleet: why it has refused this call. It is not asked again. */
  readonly refusals: ReadonlyMap<string, string>;
}

/**
 * Holds rounds of bidding until one has a winner. Throws if every fleet declines, or none answers
 * in time.
 */
export async function chooseFleet(
  peers: Peers,
  call: CallForBids,
  signal: AbortSignal,
): Promise<Pick<Award, 'fleet' | 'bids'>> {
  const { id, type, data, refusals } = call;
  for (let rounds = 0, since = performance.now(); ; rounds += 1) {
    const fleets = await peers.offering(type);
    // The only candidate need not evaluate the request: if it is paused, the call waits in its
    // queue.
    const request = {
      op: 'bid',
      id,
      type,
      ...(fleets.length > 1 && { request: { data } }),
    } as const;
    const answers = await Promise.all(
      fleets.map(async (fleet) => {
        const declined = refusals.get(fleet);
        return {
          fleet,
          bid:
            declined === undefined ? await requestBid(peers, fleet, request, signal) : { declined },
        };
      }),
    );

    const offers = answers.flatMap(({ fleet, bid }) =>
      bid !== null && 'offer' in bid ? { ...bid.offer, address: fleet } : [],
    );
    const labels = offers.flatMap(({ scope }) => Object.keys(scope));
    const bids = rankOffers(id, data, offers, labels).map(({ address, usd }) => ({
      fleet: address,
      usd,
    }));
    if (bids.length > 0) return { fleet: bids[0]!.fleet, ...(fleets.length > 1 && { bids }) };

    if (answers.some(({ bid }) => bid !== null && 'paused' in bid)) since = performance.now();
    const isAnySilent = answers.some(({ bid }) => bid === null || 'paused' in bid);
    const patienceMs = fleets.length === 0 ? FIND_MS : isAnySilent ? peers.patienceMs : 0;
    if (performance.now() - since >= patienceMs) {
      const reasons = answers.map(
        ({ fleet, bid }) =>
          `${fleet}: ${bid !== null && 'declined' in bid ? bid.declined : 'it is not running'}`,
      );
      const why =
        fleets.length === 0
          ? `no fleet in ${peers.place} offers it`
          : `no fleet takes it (${reasons.join('; ')})`;
      throw new NonRetryableError(`the call of ${type} failed: ${why}`);
    }
    await sleep(backoffMs(rounds, PAUSE_MS, PAUSE_MS_MAX), undefined, { signal });
  }
}

/** Returns null if the fleet is down, retiring or too slow. */
export async function requestBid(
  peers: Peers,
  fleet: string,
  request: FleetRequest<'bid'>,
  signal: AbortSignal,
): Promise<FleetBid | null> {
  const ask = async (limited: AbortSignal): Promise<FleetBid | null> => {
    for (let tries = 0; tries < BID_TRIES; tries += 1) {
      const answer = await peers.exchange(fleet, request, limited);
      if (answer !== null && 'value' in answer) return answer.value as FleetBid;
      if (answer !== null && 'error' in answer && answer.error.code === 'unsupported') {
        return PLAIN_BID;
      }
    }
    return null;
  };
  return withTimeLimit(BID_MS, () => TOO_SLOW, signal, ask).catch((error: unknown) => {
    if (error === TOO_SLOW) return null;
    throw error;
  });
}
