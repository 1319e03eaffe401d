/** The table of figures that the terminal and the page both show. */
import type { Analysis, Curve } from './analysis.ts';

export type Table = readonly (readonly string[])[];

export function performanceTable(analysis: Analysis): Table {
  const row = (name: string, of: (curve: Curve) => string): string[] => [
    name,
    of(analysis.strategy),
    of(analysis.buyAndHold),
  ];
  return [
    ['', 'Strategy', 'Buy and hold'],
    row('Final equity', ({ equity }) => formatNumber(equity.at(-1)!, 0)),
    row('Total return', ({ performance }) => formatPercent(performance.totalReturn)),
    row('Annual return', ({ performance }) => formatPercent(performance.annualReturn)),
    row('Annual volatility', ({ performance }) => formatPercent(performance.annualVolatility)),
    row('Sharpe ratio', ({ performance }) => formatNumber(performance.sharpe, 3)),
    row('Sortino ratio', ({ performance }) => formatNumber(performance.sortino, 3)),
    row('Calmar ratio', ({ performance }) => formatNumber(performance.calmar, 3)),
    row('Largest drawdown', ({ performance }) => formatPercent(performance.maxDrawdown)),
    row('  from', ({ performance }) =>
      performance.maxDrawdown === 0 ? 'n/a' : analysis.dates[performance.peak]!,
    ),
    row('  to', ({ performance }) =>
      performance.maxDrawdown === 0 ? 'n/a' : analysis.dates[performance.trough]!,
    ),
  ];
}

/** Says who won, by return and by Sharpe ratio. */
export function verdict({ strategy, buyAndHold }: Analysis): string {
  const ours = strategy.performance;
  const theirs = buyAndHold.performance;
  const compare = (a: number, b: number): string =>
    a > b ? 'a higher' : a < b ? 'a lower' : 'the same';
  const sharpe =
    ours.sharpe === null || theirs.sharpe === null
      ? ''
      : ` and ${compare(ours.sharpe, theirs.sharpe)} Sharpe ratio`;
  return `Compared with buy and hold, the strategy had ${compare(ours.totalReturn, theirs.totalReturn)} return${sharpe}.`;
}

export function formatNumber(value: number | null, digits: number): string {
  if (value === null || !Number.isFinite(value)) return 'n/a';
  return value.toLocaleString('en-US', {
    minimumFractionDigits: digits,
    maximumFractionDigits: digits,
    signDisplay: 'negative',
  });
}

export function formatPercent(fraction: number): string {
  return `${formatNumber(fraction * 100, 2)}%`;
}
