/**
 * Monte Carlo bands by the bootstrap: each path draws its returns, with replacement, from those
 * that were observed.
 */
import { seededRandom } from './random.ts';
import { quantile } from './statistics.ts';

export interface Percentiles {
  readonly p5: number;
  readonly p25: number;
  readonly p50: number;
  readonly p75: number;
  readonly p95: number;
}

export interface MonteCarlo {
  readonly paths: number;
  /** The growth of one unit after 0, 1, ... `periods` periods. */
  readonly bands: readonly Percentiles[];
  /** Of each path's largest drawdown, so `p5` is the bad case. */
  readonly maxDrawdown: Percentiles;
  /** The share of the paths that end below their start. */
  readonly lossProbability: number;
}

export function monteCarlo(
  returns: readonly number[],
  {
    periods,
    paths,
    seed,
  }: { readonly periods: number; readonly paths: number; readonly seed: string },
): MonteCarlo {
  const random = seededRandom(seed, 'monte-carlo');
  const values = new Float64Array(paths).fill(1);
  const peaks = values.slice();
  const drawdowns = new Float64Array(paths);
  const bands = [percentilesOf(values)];
  for (let period = 0; period < periods; period++) {
    for (let path = 0; path < paths; path++) {
      const value = values[path]! * (1 + returns[Math.floor(random() * returns.length)]!);
      values[path] = value;
      peaks[path] = Math.max(peaks[path]!, value);
      drawdowns[path] = Math.min(drawdowns[path]!, value / peaks[path]! - 1);
    }
    bands.push(percentilesOf(values));
  }
  const lossProbability = values.filter((value) => value < 1).length / paths;
  return { paths, bands, maxDrawdown: percentilesOf(drawdowns), lossProbability };
}

function percentilesOf(values: Float64Array): Percentiles {
  const sorted = values.toSorted();
  const at = (probability: number): number => quantile(sorted, probability);
  return { p5: at(0.05), p25: at(0.25), p50: at(0.5), p75: at(0.75), p95: at(0.95) };
}
