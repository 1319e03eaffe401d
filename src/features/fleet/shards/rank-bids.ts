/**
 * Ranks the bids for a request. The result depends only on its arguments, so every node agrees on
 * it.
 */
import { sha256Hex } from '../../../core/kernel/index.ts';
import { CapabilityMatcher } from '../../../core/structures/capability-matcher.ts';

/**
 * Sorts shards' bids for a request, best first. `scope` has the labels that the request prefers,
 * such as a region. The ranking is by:
 * 1. whether the bid matches each of the first eight labels, in order,
 * 2. lower cost,
 * 3. a hash of the request id and the address, which spreads ties evenly.
 */
export function rankBids<
  B extends {
    readonly address: string;
    readonly scope: Readonly<Record<string, string>>;
    readonly cost: number;
  },
>(request: string, bids: readonly B[], scope: Readonly<Record<string, string>>): B[] {
  const shuffled = bids
    .map((bid) => ({ bid, lot: sha256Hex(`${request} ${bid.address}`) }))
    .toSorted((a, b) => (a.lot < b.lot ? -1 : 1));
  const matcher = new CapabilityMatcher(shuffled.length);
  for (const [n, { bid }] of shuffled.entries()) matcher.describe(n, [], bid.scope);
  const prefer = Object.entries(scope)
    .slice(0, 8)
    .map(([attribute, value]) => ({ attribute, value }));
  const costs = shuffled.map(({ bid }) => bid.cost);
  return matcher
    .match({ needs: [], prefer, limit: shuffled.length }, costs)
    .map((n) => shuffled[n]!.bid);
}
