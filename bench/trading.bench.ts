/**
 * The strategy of the trading example against buying and holding, on the S&P 500 from 2000 to 2020.
 */
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { runBacktest } from '../examples/trading/backtest.ts';
import { DEFAULT_SEED } from '../examples/trading/fleet.ts';
import { loadPrices } from '../examples/trading/prices.ts';
import { analyze } from '../examples/trading/report/analysis.ts';
import type { Performance } from '../examples/trading/statistics.ts';
import type { Measurement } from '../tools/bench/measurement.ts';

export default async function tradingBench(): Promise<readonly Measurement[]> {
  const prices = loadPrices();
  const directory = mkdtempSync(join(tmpdir(), 'skein-trading-'));
  const backtest = await runBacktest(prices.sessions, {
    directory,
    seed: DEFAULT_SEED,
    say: () => {},
  }).finally(() => rmSync(directory, { recursive: true, force: true }));
  const { strategy, buyAndHold } = analyze(prices, backtest, DEFAULT_SEED);
  const compared = (
    name: string,
    unit: string,
    better: 'lower' | 'higher',
    of: (performance: Performance) => number,
  ): Measurement => ({
    name,
    unit,
    better,
    samples: [of(strategy.performance)],
    baseline: { name: 'buy and hold', samples: [of(buyAndHold.performance)] },
  });
  return [
    compared('Total return', '%', 'higher', ({ totalReturn }) => 100 * totalReturn),
    compared('Sharpe ratio', '', 'higher', ({ sharpe }) => sharpe ?? 0),
    compared('Largest drawdown', '%', 'lower', ({ maxDrawdown }) => -100 * maxDrawdown),
  ];
}
