/** The report as one HTML file, without scripts or requests. */
import { COMMISSION, HALF_SPREAD } from '../paper-venue.ts';
import type { Prices } from '../prices.ts';
import { drawdownsOf } from '../statistics.ts';
import type { Analysis, Curve, Slippage } from './analysis.ts';
import { dateTicks, escapeHtml, renderChart } from './chart.ts';
import { formatNumber, formatPercent, performanceTable, type Table, verdict } from './figures.ts';

const STYLE = `
:root { color-scheme: light dark; --text: light-dark(#1b1f24, #e6e8eb); --dim: light-dark(#57606a, #9da7b1);
  --grid: light-dark(#e1e4e8, #30363d); --strategy: light-dark(#0b62d6, #58a6ff); --hold: light-dark(#b35900, #e3a04f); }
body { font: 15px/1.5 system-ui, sans-serif; color: var(--text); max-width: 920px; margin: 2rem auto; padding: 0 1rem; }
h1 { font-size: 1.6rem; margin: 0; overflow-wrap: anywhere; } h2 { font-size: 1.1rem; margin: 2rem 0 .25rem; }
p, li { color: var(--dim); margin: .25rem 0; overflow-wrap: anywhere; } .verdict { color: var(--text); font-weight: 600; margin: 1rem 0; }
table { border-collapse: collapse; width: 100%; margin-top: .5rem; font-variant-numeric: tabular-nums; }
th, td { padding: .25rem .5rem; border-bottom: 1px solid var(--grid); text-align: right; }
tbody th { text-align: left; font-weight: 400; white-space: pre-wrap; }
svg { width: 100%; } svg text { fill: var(--dim); font-size: 12px; } .grid { stroke: var(--grid); }
.strategy { color: var(--strategy); } .hold { color: var(--hold); }
polyline { fill: none; stroke: currentColor; stroke-width: 1.3; stroke-linejoin: round; } polyline.dashed { stroke-dasharray: 5 4; }
polygon { fill: currentColor; opacity: .17; }`;

const LEGEND = '<b class="strategy">━ Strategy</b> &nbsp; <b class="hold">━ Buy and hold</b>';

export function renderReport(
  { source, symbols, notes }: Prices,
  analysis: Analysis,
  seed: string,
): string {
  const { dates, strategy, buyAndHold, slippage, periodsPerYear, exposure } = analysis;
  const title = escapeHtml(`Backtest of ${symbols.join(', ')}`);
  const time = { x: dates.map((date) => Date.parse(date)), xTicks: dateTicks(dates) };
  const both = (
    of: (equity: readonly number[]) => readonly number[],
  ): { style: string; values: readonly number[] }[] => [
    { style: 'hold', values: of(buyAndHold.equity) },
    { style: 'strategy', values: of(strategy.equity) },
  ];
  const logarithmic = [...strategy.equity, ...buyAndHold.equity].some(
    (value) => value > 20 * strategy.equity[0]!,
  );
  return `<!doctype html>
<html lang="en">
<head><meta charset="utf-8"><meta name="viewport" content="width=device-width, initial-scale=1"><title>${title}</title>
<style>${STYLE}</style></head>
<body><main>
<h1>${title}</h1>
<p>${escapeHtml(source)}. ${formatNumber(dates.length, 0)} sessions from ${dates[0]} to ${dates.at(-1)}, on the paper venue with the seed “${escapeHtml(seed)}”.</p>
<p class="verdict">${verdict(analysis)} On average ${formatNumber(exposure * 100, 0)}% of its equity was invested.</p>
${renderTable(performanceTable(analysis))}
<h2>Equity${logarithmic ? ' (logarithmic)' : ''}</h2><p>${LEGEND}</p>
${renderChart({ title: 'Equity over time', height: 320, ...time, lines: both((equity) => equity), format: compact, logarithmic })}
<h2>Drawdown</h2><p>${LEGEND}</p>
${renderChart({ title: 'Drawdown over time', height: 220, ...time, lines: both(drawdownsOf), format: shortPercent })}
<h2>Monte Carlo: the return over one year</h2>
<p>${formatNumber(strategy.monteCarlo.paths, 0)} paths, each drawn with replacement from the returns above. The shaded bands hold 50% and 90% of the strategy's paths, and the dashed lines 90% of those of buy and hold. Independent draws ignore that bad days cluster, and this is no forecast.</p>
${renderFan(analysis)}
${renderTable(monteCarloTable(analysis))}
<h2>Slippage</h2>
<p>The fill price against the close on which the order was decided, in basis points. Positive is worse. It includes the move until the fill, and a half spread of ${formatNumber(HALF_SPREAD * 10_000, 0)} basis points.</p>
${renderTable([
  ['', 'Fills', 'Mean by value', 'Median', '95th percentile', 'Fees'],
  slippageRow('All fills', slippage.all),
  slippageRow('At the next open', slippage.open),
  slippageRow('At the next close', slippage.close),
])}
<h2>Method</h2>
<ul>
<li>The strategy decides on a close and fills in the next session. It pays the spread and a commission of ${formatNumber(COMMISSION * 10_000, 0)} basis point. Cash earns no interest.</li>
<li>Buy and hold puts an equal share of the cash into each symbol at its first close, and pays no costs.</li>
<li>Ratios use a risk-free rate of 0, the sample standard deviation and ${periodsPerYear} periods a year. Dividends count only if the prices are adjusted for them.</li>
${notes.map((note) => `<li>${escapeHtml(note)}.</li>`).join('\n')}
</ul>
</main></body></html>
`;
}

function renderFan({ strategy, buyAndHold, periodsPerYear }: Analysis): string {
  const band = (
    { monteCarlo }: Curve,
    percentile: 'p5' | 'p25' | 'p50' | 'p75' | 'p95',
  ): number[] => monteCarlo.bands.map((percentiles) => percentiles[percentile] - 1);
  return renderChart({
    title: 'Percentiles of simulated returns over one year',
    height: 280,
    x: strategy.monteCarlo.bands.map((_, period) => period / periodsPerYear),
    xTicks: [3, 6, 9].map((months) => [months / 12, `${months} months`]),
    bands: [
      { style: 'strategy', low: band(strategy, 'p5'), high: band(strategy, 'p95') },
      { style: 'strategy', low: band(strategy, 'p25'), high: band(strategy, 'p75') },
    ],
    lines: [
      { style: 'hold dashed', values: band(buyAndHold, 'p5') },
      { style: 'hold dashed', values: band(buyAndHold, 'p95') },
      { style: 'hold', values: band(buyAndHold, 'p50') },
      { style: 'strategy', values: band(strategy, 'p50') },
    ],
    format: shortPercent,
  });
}

function monteCarloTable({ strategy, buyAndHold }: Analysis): Table {
  const row = (name: string, of: (simulated: Curve['monteCarlo']) => number): string[] => [
    name,
    ...[strategy, buyAndHold].map(({ monteCarlo }) => formatPercent(of(monteCarlo))),
  ];
  return [
    ['', 'Strategy', 'Buy and hold'],
    row('Return, 5th percentile', ({ bands }) => bands.at(-1)!.p5 - 1),
    row('Return, median', ({ bands }) => bands.at(-1)!.p50 - 1),
    row('Return, 95th percentile', ({ bands }) => bands.at(-1)!.p95 - 1),
    row('Paths that end with a loss', ({ lossProbability }) => lossProbability),
    row('Drawdown that 5% of the paths exceed', ({ maxDrawdown }) => maxDrawdown.p5),
  ];
}

function slippageRow(
  name: string,
  { fills, meanBps, medianBps, p95Bps, fees }: Slippage,
): string[] {
  return [
    name,
    formatNumber(fills, 0),
    ...[meanBps, medianBps, p95Bps].map((bps) => formatNumber(bps, 1)),
    formatNumber(fees, 0),
  ];
}

function renderTable([header = [], ...rows]: Table): string {
  const head = header
    .map((cell) => (cell === '' ? '<td></td>' : `<th scope="col">${cell}</th>`))
    .join('');
  const body = rows.map(
    ([name, ...cells]) =>
      `<tr><th scope="row">${name}</th>${cells.map((cell) => `<td>${cell}</td>`).join('')}</tr>`,
  );
  return `<table><thead><tr>${head}</tr></thead><tbody>\n${body.join('\n')}\n</tbody></table>`;
}

function compact(value: number): string {
  return value.toLocaleString('en-US', { notation: 'compact', maximumSignificantDigits: 4 });
}

function shortPercent(fraction: number): string {
  return `${compact(fraction * 100)}%`;
}
