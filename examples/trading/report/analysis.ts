/** The figures of a backtest, beside those of buying at the start and holding. */
import { OPENING_ACCOUNT } from '../account.ts';
import type { Published } from '../backtest.ts';
import type { Execution, Session } from '../contracts.ts';
import { type MonteCarlo, monteCarlo } from '../monte-carlo.ts';
import type { Prices } from '../prices.ts';
import {
  mean,
  type Performance,
  performanceOf,
  periodsPerYearOf,
  quantile,
  returnsOf,
} from '../statistics.ts';

export interface Curve {
  readonly equity: readonly number[];
  readonly performance: Performance;
  /** Over the year after the last session. */
  readonly monteCarlo: MonteCarlo;
}

export interface Slippage {
  readonly fills: number;
  /** In basis points, or null without fills. The mean is weighted by value. */
  readonly meanBps: number | null;
  readonly medianBps: number | null;
  readonly p95Bps: number | null;
  readonly fees: number;
}

export interface Analysis {
  readonly dates: readonly string[];
  readonly periodsPerYear: number;
  readonly strategy: Curve;
  readonly buyAndHold: Curve;
  /** The strategy's average share of the equity that was not in cash. */
  readonly exposure: number;
  readonly slippage: Readonly<Record<'all' | 'open' | 'close', Slippage>>;
}

const PATHS = 10_000;

export function analyze(
  { sessions, symbols }: Prices,
  { valuations, executions }: Published,
  seed: string,
): Analysis {
  const dates = sessions.map(({ date }) => date);
  const periodsPerYear = periodsPerYearOf(dates);
  const curve = (equity: readonly number[]): Curve => ({
    equity,
    performance: performanceOf(equity, periodsPerYear),
    monteCarlo: monteCarlo(returnsOf(equity), { periods: periodsPerYear, paths: PATHS, seed }),
  });
  const fills = executions.filter(({ status }) => status !== 'rejected');
  return {
    dates,
    periodsPerYear,
    strategy: curve(valuations.map(({ equity }) => equity)),
    buyAndHold: curve(buyAndHold(sessions, symbols.length)),
    exposure: mean(valuations.map(({ cash, equity }) => 1 - Number(cash) / equity)),
    slippage: {
      all: slippageOf(fills),
      open: slippageOf(fills.filter(({ timing }) => timing === 'open')),
      close: slippageOf(fills.filter(({ timing }) => timing === 'close')),
    },
  };
}

/**
 * Puts an equal share of the cash into each symbol at its first close, without costs. For one
 * symbol, this is its price.
 */
export function buyAndHold(sessions: readonly Session[], symbols: number): number[] {
  const share = Number(OPENING_ACCOUNT.cash) / symbols;
  const held = new Map<string, { readonly first: number; readonly last: number }>();
  return sessions.map(({ bars }) => {
    for (const { symbol, close } of bars) {
      held.set(symbol, { first: held.get(symbol)?.first ?? close, last: close });
    }
    return (
      share *
      [...held.values()].reduce((sum, { first, last }) => sum + last / first, symbols - held.size)
    );
  });
}

function slippageOf(fills: readonly Execution[]): Slippage {
  const sum = (of: (fill: Execution) => number): number =>
    fills.reduce((total, fill) => total + of(fill), 0);
  const turnover = sum(({ value }) => Number(value));
  const fees = sum(({ fee }) => Number(fee));
  if (turnover === 0) {
    return { fills: fills.length, meanBps: null, medianBps: null, p95Bps: null, fees };
  }
  const sorted = Float64Array.from(fills, ({ slippageBps }) => slippageBps).toSorted();
  const meanBps = sum(({ value, slippageBps }) => Number(value) * slippageBps) / turnover;
  return {
    fills: fills.length,
    meanBps,
    medianBps: quantile(sorted, 0.5),
    p95Bps: quantile(sorted, 0.95),
    fees,
  };
}
