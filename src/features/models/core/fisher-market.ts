/**
 * Computes the equilibrium of a linear Fisher market: buyers with fixed budgets share divisible
 * goods, at prices where each good sells out and each buyer gets the most utility for its money.
 * The method is proportional response: each buyer splits its budget among the goods in proportion
 * to the utility that each good gave it in the previous round. The Eisenberg-Gale duality gap
 * bounds the remaining distance from the equilibrium.
 * Source: Zhang, Proportional response dynamics in the Fisher market, 2011.
 */
import { sum } from '../../../core/kernel/collections.ts';
import { naturalLog } from '../../../core/kernel/math.ts';

export interface Buyer {
  /** Must be positive. */
  readonly budget: number;
  /** The value of the whole supply of each good. At least one is positive. */
  readonly utilities: readonly number[];
}

export interface Equilibrium {
  /** The price of the whole supply of each good, or 0 if no buyer values it. */
  readonly prices: readonly number[];
  /** The fraction of each good that each buyer gets. */
  readonly shares: readonly (readonly number[])[];
  /** The duality gap per unit of budget; 0 at the equilibrium. */
  readonly gap: number;
}

/**
 * Iterates until the gap is at most `gapMax`, or for `roundsMax` rounds. The shares are feasible
 * after every round.
 */
export function clearMarket(
  buyers: readonly Buyer[],
  gapMax: number,
  roundsMax: number,
): Equilibrium {
  const money = sum(buyers.map(({ budget }) => budget));
  let bids = buyers.map(({ budget, utilities }) => split(budget, utilities));
  for (let round = 1; ; round++) {
    const prices = (bids[0] ?? []).map(() => 0);
    for (const row of bids) for (const [good, bid] of row.entries()) prices[good]! += bid;
    const shares = bids.map((row) => row.map((bid, good) => (bid === 0 ? 0 : bid / prices[good]!)));
    let gap = 0;
    bids = buyers.map(({ budget, utilities }, i) => {
      const gains = utilities.map((utility, good) => utility * shares[i]![good]!);
      const bestRate = Math.max(
        ...utilities.map((utility, good) => (utility === 0 ? 0 : utility / prices[good]!)),
      );
      gap += (budget / money) * naturalLog((budget * bestRate) / sum(gains));
      return split(budget, gains);
    });
    if (gap <= gapMax || round >= roundsMax) return { prices, shares, gap };
  }
}

function split(budget: number, weights: readonly number[]): number[] {
  const total = sum(weights);
  return weights.map((weight) => (budget * weight) / total);
}
