/**
 * A sealed-bid second-price auction with a reserve price. The winner's own bids never set its
 * price, so bidding its true value is a dominant strategy. Source: Vickrey, Counterspeculation,
 * auctions, and competitive sealed tenders, 1961.
 */
export interface Bid {
  readonly bidder: string;
  readonly amount: number;
}

/**
 * Returns the winning bid and its price, or null if no bid reaches `reserve`. The earliest of equal
 * bids wins.
 */
export function secondPrice<B extends Bid>(
  bids: readonly B[],
  reserve: number,
): { readonly winner: B; readonly price: number } | null {
  let winner: B | null = null;
  for (const bid of bids) {
    if (bid.amount >= reserve && (winner === null || bid.amount > winner.amount)) winner = bid;
  }
  if (winner === null) return null;
  let price = reserve;
  for (const { bidder, amount } of bids) {
    if (bidder !== winner.bidder) price = Math.max(price, amount);
  }
  return { winner, price };
}
