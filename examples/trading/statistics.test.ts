import { describe, expect, it } from 'vitest';
import { monteCarlo } from './monte-carlo.ts';
import { loadPrices } from './prices.ts';
import { buyAndHold } from './report/analysis.ts';
import { performanceOf, periodsPerYearOf, slippageBps } from './statistics.ts';

const curve = (percents) =>
  percents.reduce((equity, percent) => [...equity, equity.at(-1) * (1 + percent / 100)], [100]);

describe('the trading performance statistics', () => {
  // The series `mixed_returns` of empyrical's tests. It starts with a NaN, which empyrical counts
  // as a period only for the annual return.
  const mixed = [1, 10, -4, 2, 3, 2, 1, -10];

  it('equal the reference values of empyrical', () => {
    const { sharpe, annualVolatility, maxDrawdown } = performanceOf(curve(mixed), 252);
    expect(sharpe).toBeCloseTo(1.7238613961706866, 12);
    expect(annualVolatility).toBeCloseTo(0.9136465399704637, 12);
    expect(maxDrawdown).toBeCloseTo(-0.1, 12);
    expect(performanceOf(curve([0, ...mixed]), 252).calmar).toBeCloseTo(19.135925373194233, 10);
    // Its weekly and monthly series have a 0 in place of the NaN.
    expect(performanceOf(curve([0, ...mixed]), 52).sortino).toBeCloseTo(1.1158901056866439, 12);
    expect(performanceOf(curve([0, ...mixed]), 12).sortino).toBeCloseTo(0.53605626741889756, 12);
  });

  it('give the known drawdown, return and Sharpe ratio of the S&P 500', () => {
    const { sessions } = loadPrices();
    const dates = sessions.map(({ date }) => date);
    const { totalReturn, sharpe, maxDrawdown, peak, trough } = performanceOf(
      buyAndHold(sessions, 1),
      periodsPerYearOf(dates),
    );
    expect(dates.length).toBe(5105);
    expect(dates[peak]).toBe('2007-10-09');
    expect(dates[trough]).toBe('2009-03-09');
    expect([maxDrawdown, totalReturn, sharpe].map((value) => value.toFixed(6))).toEqual([
      '-0.567754',
      '0.975344',
      '0.268605',
    ]);
  });

  it('have no Sharpe, Sortino or Calmar ratio for a flat equity curve', () => {
    expect(performanceOf([5, 5, 5], 252)).toMatchObject({
      sharpe: null,
      sortino: null,
      calmar: null,
      maxDrawdown: 0,
    });
  });

  it('count a worse fill price as positive slippage, for both purchases and sales', () => {
    expect(slippageBps('BUY', 200, 201)).toBe(50);
    expect(slippageBps('SELL', 200, 201)).toBe(-50);
    expect(slippageBps('SELL', 200, 199)).toBe(50);
  });

  it('are annualized by the spacing of the dates', () => {
    const every = (days) =>
      Array.from({ length: 40 }, (_, n) =>
        new Date(Date.UTC(2020, 0, 1 + n * days)).toISOString().slice(0, 10),
      );
    expect([1, 7, 30.44, 91.3].map((days) => periodsPerYearOf(every(days)))).toEqual([
      365, 52, 12, 4,
    ]);
  });
});

describe('the Monte Carlo bands', () => {
  it('follow the lognormal closed form', () => {
    const [drift, volatility] = [0.0004, 0.01];
    const raw = Array.from({ length: 1001 }, (_, n) => n - 500);
    const deviation = Math.sqrt(raw.reduce((sum, value) => sum + value ** 2, 0) / raw.length);
    const returns = raw.map((value) => Math.expm1(drift + (volatility * value) / deviation));
    const { bands, lossProbability } = monteCarlo(returns, {
      periods: 100,
      paths: 10_000,
      seed: 'test',
    });
    const normal = { p5: -1.6449, p25: -0.6745, p50: 0, p75: 0.6745, p95: 1.6449 };
    for (const periods of [25, 100]) {
      for (const [percentile, z] of Object.entries(normal)) {
        const measured =
          (Math.log(bands[periods][percentile]) - drift * periods) /
          (volatility * Math.sqrt(periods));
        // Three standard errors of the 5th percentile.
        expect(Math.abs(measured - z)).toBeLessThan(0.065);
      }
    }
    expect(Math.abs(lossProbability - 0.3446)).toBeLessThan(0.015); // Φ(-0.4)
  });

  it('are the exact quantiles of a binomial tree', () => {
    const { bands } = monteCarlo([0.1, -0.1], { periods: 4, paths: 10_000, seed: 'test' });
    // With 0 to 4 rises, the cumulative probabilities are 1, 5, 11, 15 and 16 sixteenths.
    Object.values(bands[4]).forEach((value, rises) =>
      expect(value).toBeCloseTo(1.1 ** rises * 0.9 ** (4 - rises), 12),
    );
  });
});
