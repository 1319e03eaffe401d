/** A running mean and variance with optional forgetting (West, 1979). */
import { is, type OptionRule } from '../../../core/kernel/index.ts';
import { aFinite } from './numbers.ts';

/** What has been learned from a series of numbers. */
export type Moments = {
  /** The number of observations. */
  readonly count: number;
  /** Their total weight, which is less than `count` when old ones fade. */
  readonly weight: number;
  readonly mean: number;
  /** The weighted sum of squared deviations from the mean. */
  readonly squares: number;
};

export const NO_MOMENTS: Moments = Object.freeze({ count: 0, weight: 0, mean: 0, squares: 0 });

export const someMoments: OptionRule = is.shape<Moments>({
  count: is.required(is.integer(0)),
  weight: is.required(is.number(0, Number.MAX_SAFE_INTEGER)),
  mean: is.required(aFinite),
  squares: is.required(is.number(0)),
});

/**
 * Adds one observation. `keep` is the factor by which the weight of the earlier ones decays; 1
 * forgets nothing.
 */
export function withObservation(before: Moments, value: number, keep = 1): Moments {
  const weight = before.weight * keep + 1;
  const mean = before.mean + (value - before.mean) / weight;
  const squares = before.squares * keep + Math.max(0, (value - before.mean) * (value - mean));
  return { count: before.count + 1, weight, mean, squares };
}
