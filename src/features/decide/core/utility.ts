/** The negotiation utility U = αR − βσ − γC, and the ranking of offers by it. */
import { checkArgument, checkOptions, is, type OptionRule } from '../../../core/kernel/index.ts';
import { aFinite, aValue, MAGNITUDE_MAX } from './numbers.ts';

/** The terms of an offer. It may have other fields too. */
export interface Offer {
  /** R, the expected return. */
  readonly reward: number;
  /** σ, such as the standard deviation of the return. At least 0. */
  readonly risk: number;
  /** C. A rebate is negative. */
  readonly cost: number;
}

/** How much each term of an offer counts. Each weight is at least 0. */
export interface UtilityWeights {
  /** The weight of the reward. */
  readonly alpha: number;
  /** The weight of the risk. */
  readonly beta: number;
  /** The weight of the cost. */
  readonly gamma: number;
}

/**
 * Returns `alpha * reward - beta * risk - gamma * cost`.
 *
 * @throws InvalidOptionError if a term or weight is missing or not finite, or the risk or a weight
 *   is negative.
 * @example
 * utility({ reward: 10, risk: 4, cost: 1 }, { alpha: 1, beta: 0.5, gamma: 2 }); // 6
 */
export function utility(offer: Offer, weights: UtilityWeights): number {
  checkArgument('utility', 'offer', offer, anOffer);
  checkArgument('utility', 'weights', weights, someWeights);
  return weightedUtility(offer, weights);
}

/**
 * Sorts offers by utility, best first, without those below `reservation`. Equal offers keep their
 * order.
 *
 * @throws InvalidOptionError as `utility` does.
 * @example
 * const [best] = rankOffers(quotes, { alpha: 1, beta: 0.5, gamma: 1 }, { reservation: 0 });
 */
export function rankOffers<T extends Offer>(
  offers: readonly T[],
  weights: UtilityWeights,
  options: { readonly reservation?: number } = {},
): { readonly offer: T; readonly utility: number }[] {
  checkArgument('rankOffers', 'offers', offers, is.listOf(anOffer));
  checkArgument('rankOffers', 'weights', weights, someWeights);
  checkOptions('rankOffers', options, { reservation: aFinite });
  const { reservation = -Infinity } = options;
  return offers
    .map((offer) => ({ offer, utility: weightedUtility(offer, weights) }))
    .filter((one) => one.utility >= reservation)
    .toSorted((a, b) => b.utility - a.utility);
}

const notNegative = is.number(0, MAGNITUDE_MAX);
const aWeight = is.required(notNegative);
const someWeights = is.shape<UtilityWeights>({ alpha: aWeight, beta: aWeight, gamma: aWeight });

const anOffer: OptionRule = (value, name) => {
  const offer = value as Offer;
  return (
    is.object(value, name) ??
    aValue(offer.reward, `${name}.reward`) ??
    notNegative(offer.risk, `${name}.risk`) ??
    aValue(offer.cost, `${name}.cost`)
  );
};

function weightedUtility(
  { reward, risk, cost }: Offer,
  { alpha, beta, gamma }: UtilityWeights,
): number {
  return alpha * reward - beta * risk - gamma * cost;
}
