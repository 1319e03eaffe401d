/**
 * Performance statistics of an equity curve. The definitions are those of empyrical, with a
 * risk-free rate of zero.
 */

export interface Performance {
  /** Returns and drawdowns are fractions: 0.1 is 10 %. */
  readonly totalReturn: number;
  readonly annualReturn: number;
  readonly annualVolatility: number;
  /** The ratios are null where their denominator is zero. */
  readonly sharpe: number | null;
  readonly sortino: number | null;
  readonly calmar: number | null;
  /** Zero or negative. */
  readonly maxDrawdown: number;
  /** Indexes into the curve: the largest drawdown runs from `peak` to `trough`. */
  readonly peak: number;
  readonly trough: number;
}

/** `equity` has at least three values. */
export function performanceOf(equity: readonly number[], periodsPerYear: number): Performance {
  const returns = returnsOf(equity);
  const growth = equity.at(-1)! / equity[0]!;
  const annualReturn = growth ** (periodsPerYear / returns.length) - 1;
  const drawdowns = drawdownsOf(equity);
  const maxDrawdown = drawdowns.reduce((a, b) => Math.min(a, b));
  const trough = drawdowns.indexOf(maxDrawdown);
  const downside = Math.sqrt(mean(returns.map((value) => Math.min(0, value) ** 2)));
  const scale = Math.sqrt(periodsPerYear);
  return {
    totalReturn: growth - 1,
    annualReturn,
    annualVolatility: standardDeviation(returns) * scale,
    sharpe: ratio(mean(returns) * scale, standardDeviation(returns)),
    sortino: ratio(mean(returns) * scale, downside),
    calmar: ratio(annualReturn, -maxDrawdown),
    maxDrawdown,
    peak: drawdowns.lastIndexOf(0, trough),
    trough,
  };
}

export function returnsOf(equity: readonly number[]): number[] {
  return equity.slice(1).map((value, at) => value / equity[at]! - 1);
}

/** How far each value is below the highest one so far. */
export function drawdownsOf(equity: readonly number[]): number[] {
  let peak = 0;
  return equity.map((value) => {
    peak = Math.max(peak, value);
    return value / peak - 1;
  });
}

/**
 * What a fill cost against the price at which the order was decided. Positive is worse, on either
 * side.
 */
export function slippageBps(
  side: 'BUY' | 'SELL',
  decisionPrice: number,
  fillPrice: number,
): number {
  return (((side === 'BUY' ? 1 : -1) * (fillPrice - decisionPrice)) / decisionPrice) * 10_000;
}

/**
 * 252 for trading days, 365 for a market that is open on weekends, 52 for weeks, 12 for months, and
 * so on.
 */
export function periodsPerYearOf(dates: readonly string[]): number {
  const gaps = dates
    .slice(1)
    .map((date, at) => (Date.parse(date) - Date.parse(dates[at]!)) / 86_400_000);
  const typical = quantile(Float64Array.from(gaps).toSorted(), 0.5);
  if (typical > 4) {
    return Math.max(1, Math.round(365.25 / mean(gaps.filter((gap) => gap < typical * 1.5))));
  }
  const weekend = dates.filter((date) => new Date(date).getUTCDay() % 6 === 0);
  return weekend.length > dates.length / 4 ? 365 : 252;
}

/** Interpolates linearly between the two nearest of the sorted values. */
export function quantile(sorted: ArrayLike<number>, probability: number): number {
  const position = (sorted.length - 1) * probability;
  const low = sorted[Math.floor(position)]!;
  const high = sorted[Math.ceil(position)]!;
  return low + (high - low) * (position % 1);
}

export function mean(values: readonly number[]): number {
  return values.reduce((sum, value) => sum + value, 0) / values.length;
}

function standardDeviation(values: readonly number[]): number {
  const center = mean(values);
  return Math.sqrt(
    values.reduce((sum, value) => sum + (value - center) ** 2, 0) / (values.length - 1),
  );
}

/** A denominator this small is rounding error. */
function ratio(numerator: number, denominator: number): number | null {
  return denominator < 1e-14 ? null : numerator / denominator;
}
