/**
 * Compares the offers for a request, whether shards of one fleet or whole fleets have made them.
 */
import type { Json } from '../../../core/kernel/index.ts';
import { readLabel } from '../engine/core/index.ts';
import { rankBids } from './rank-bids.ts';

export interface Offer {
  readonly usd: number;
  /** The bidder's labels. */
  readonly scope: Readonly<Record<string, string>>;
  /** 0 is available, 1 is a standby, and 2 is full or failing. */
  readonly tier: number;
  /** Its open messages as a share of its concurrency, plus its failure rate. */
  readonly load: number;
}

/**
 * Sorts offers, best first: by which of the request's `labels` they match, and then by tier, price
 * and load.
 */
export function rankOffers<O extends Offer & { readonly address: string }>(
  requestId: string,
  data: unknown,
  offers: readonly O[],
  labels: readonly string[],
): O[] {
  // Among full bidders the price is ignored, so the shortest queue wins.
  const price = ({ tier, usd }: Offer): number => (tier === 2 ? 0 : usd);
  const isBetter = (a: Offer, b: Offer): boolean =>
    (a.tier - b.tier || price(a) - price(b) || a.load - b.load) < 0;
  // `rankBids` sorts by a single number, so count the offers that are better than each.
  const bids = offers.map((offer) => ({
    ...offer,
    cost: offers.filter((other) => isBetter(other, offer)).length,
  }));
  const requestLabels = labels.flatMap((name) => {
    const value = readLabel(data as Json, name);
    return value === undefined ? [] : [[name, value] as const];
  });
  return rankBids(requestId, bids, Object.fromEntries(requestLabels));
}
