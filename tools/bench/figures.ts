/** Percentiles of a list of samples. */

/**
 * The nearest-rank percentile: the smallest sample that at least `share` of the samples do not
 * exceed.
 */
export function quantile(values: readonly number[], share: number): number {
  // 100 * 0.07 is slightly above 7 in floating point.
  const rank = Math.ceil(values.length * share - 1e-9);
  return values.toSorted((a, b) => a - b)[Math.max(rank, 1) - 1]!;
}

/**
 * The middle sample, or the mean of the two middle ones, so that an even count favours neither
 * direction.
 */
export function median(values: readonly number[]): number {
  const sorted = values.toSorted((a, b) => a - b);
  return (sorted[(sorted.length - 1) >> 1]! + sorted[sorted.length >> 1]!) / 2;
}
