/** The chain from an allocation to a fill, in virtual time. */
import { expect, it } from 'vitest';
import { PENDING_APPROVAL } from 'skein';
import { agent, defineContract, fleet, Type } from 'skein/fleet';
import { simulateFleet } from 'skein/testing';
import { execution } from './agents/execution.ts';
import { orderRouter } from './agents/order.ts';
import { policyGuard } from './agents/policy-guard.ts';
import { risk } from './agents/risk.ts';
import {
  Allocate,
  CloseOrder,
  Fill,
  Order,
  RiskContext,
  Route,
  RoutedOrder,
  Valuation,
} from './contracts.ts';
import { GATED_RULES, tradingDesk } from './fleet.ts';
import { tickerOf } from './identifiers.ts';

const bar = { symbol: 'X', open: 100, close: 110 };
const dates = { decidedOn: '2024-03-01', date: '2024-03-04' };
const order = {
  id: 'a',
  side: 'BUY',
  size: '10',
  notional: 1000,
  decisionPrice: 100,
  newSymbol: false,
  ...dates,
  bar,
};
const route = {
  order_id: 'a',
  symbol: 'X',
  side: 'BUY',
  size: '10',
  time_in_force: 'DAY',
  routing_plan: [{ venue: 'paper', weight: '1' }],
};
const allocation = (id, current, target) => ({
  allocation_id: id,
  symbol: 'X',
  current_size: current,
  target_size: target,
  exposure_deltas: [{ symbol: 'X', before: '0', after: '0' }],
  reason_codes: ['rebalance'],
  confidence: '1',
  risk_score: '0',
});

const Forge = defineContract('forge', Type.Unknown());
const forger = agent('forger', { inputs: [Forge], outputs: [Route] }, (approval, ctx) =>
  ctx.emit(Route, { ...route, approval }),
);

/** The venue fills its first order at 100, and later ones at 120. */
function withChain(scenario) {
  const placed = [];
  const submit = async ({ clientOrderId, size }) => {
    const price = placed.push(clientOrderId) === 1 ? 100 : 120;
    return { status: 'filled', size, price, value: String(price * size), fee: '1' };
  };
  const agents = [risk, policyGuard, orderRouter('test'), execution({ submit }), forger];
  return simulateFleet(
    fleet({ name: 'desk', agents, rules: GATED_RULES }),
    { faults: false, seeds: 1 },
    (desk) => scenario(desk, placed),
  );
}

async function trade(desk, opened, allocated) {
  await desk.call(Order, opened);
  await desk.call(Allocate, allocated);
  await desk.settled();
}

it('fills an approved order, and attributes its profit', () =>
  withChain(async (desk) => {
    await trade(desk, order, allocation('a', '0', '10'));
    await trade(desk, { ...order, id: 'b', side: 'SELL', size: '4' }, allocation('b', '10', '6'));

    const fills = (await desk.outputs()).map(({ message }) => message.data).filter(Fill.check);
    expect(fills.map(({ pnl }) => pnl)).toEqual([
      { realised: '0', unrealised: '100', fees: '1' },
      { realised: '80', unrealised: '0', fees: '1' },
    ]);
  }));

it('refuses an order with an invented approval', () =>
  withChain(async (desk, placed) => {
    await desk.call(Order, order);
    await desk.send(Forge, { ...PENDING_APPROVAL, decision_id: 'invented' });
    await desk.settled();

    expect(placed).toEqual([]);
    expect((await desk.deadLetters())[0].detail).toContain(
      'the policy gate has not approved order a',
    );
  }));

it('does not execute an order that the portfolio has closed', () =>
  withChain(async (desk, placed) => {
    await desk.call(Order, order);
    expect(await desk.call(CloseOrder, { id: 'a' })).toBeNull();
    await desk.send(Forge, PENDING_APPROVAL);
    await desk.settled();

    expect(placed).toEqual([]);
  }));

it('refuses an order that understates its value', () =>
  withChain(async (desk) => {
    await expect(
      trade(desk, { ...order, notional: 1 }, allocation('a', '0', '10')),
    ).rejects.toThrow('is worth 1000');
  }));

it('stops a purchase, but no sale, after a loss of more than a tenth in one session', () =>
  withChain(async (desk, placed) => {
    await desk.send(Valuation, {
      date: dates.decidedOn,
      equity: 850_000,
      cash: '0',
      positions: [],
      trimmed: 0,
    });

    await expect(trade(desk, order, allocation('a', '0', '10'))).rejects.toThrow('daily-drawdown');
    await trade(desk, { ...order, id: 'b', side: 'SELL' }, allocation('b', '10', '0'));
    expect(placed).toEqual(['b']);
  }));

it('lets no message bypass a stage', async ({ annotate }) => {
  await annotate('loads the Cedar engine');
  const figures = {
    portfolio_var: '0',
    daily_drawdown_pct: '0',
    treasury_utilisation: '0',
    volatility: '0',
  };
  await simulateFleet(
    tradingDesk({ venue: {}, seed: 'test' }),
    { faults: false, seeds: 1 },
    async (desk) => {
      await expect(desk.call(Allocate, allocation('a', '0', '10'))).rejects.toThrow(
        'only-the-portfolio-orders',
      );
      await expect(
        desk.call(RiskContext, { context_id: 'a', ...figures, risk_level: 'LOW', trims: [] }),
      ).rejects.toThrow('only-risk-clears');
      const routed = { route: { ...route, approval: PENDING_APPROVAL }, order, timing: 'open' };
      await expect(desk.call(RoutedOrder, routed)).rejects.toThrow('only-the-router-executes');
    },
  );
});

it('gives any symbol and its hedge tickers of their own', () => {
  const symbols = ['AAPL', 'aapl', 'S&P 500', 'SP500', '日経', 'X:HEDGE', 'X', 'A'.repeat(100)];
  const tickers = symbols.flatMap((symbol) => [symbol, `${symbol}:hedge`]).map(tickerOf);

  expect(new Set(tickers).size).toBe(tickers.length);
  expect(
    tickers.filter((symbol) => !Route.check({ ...route, symbol, approval: PENDING_APPROVAL })),
  ).toEqual([]);
});
