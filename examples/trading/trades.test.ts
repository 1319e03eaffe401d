import { once } from 'node:events';
import { join } from 'node:path';
import { expect, it } from 'vitest';
import { fleet } from 'skein/fleet';
import { newHome, opened } from '../../test/features/fleet/running-fleets.ts';
import { hedger, Hedging } from './agents/hedger.ts';
import { SelloffExit, signal } from './agents/signal.ts';
import { Bars, Exposure, Opportunity, Session, Valuation } from './contracts.ts';
import { pullKillSwitch } from './drills.ts';
import { tradingDesk } from './fleet.ts';
import { openOperators } from './operators.ts';
import { PaperVenue } from './paper-venue.ts';
import { loadPrices } from './prices.ts';
import { planTrades, proposeTrade, PURCHASE_MAX, sizer } from './rebalance.ts';

const bar = { symbol: 'X', open: 100, close: 110 };

it('the paper venue places an order once, also when it is opened again', async () => {
  const file = join(newHome(), 'venue.jsonl');
  const order = { clientOrderId: 'a', symbol: 'X', side: 'BUY', size: '10', timing: 'open', bar };
  const { signal: open } = new AbortController();
  const first = await new PaperVenue(file, 'test').submit(order, open);
  expect(first).toMatchObject({ status: 'filled', size: '10', value: '1000.2', fee: '0.1' });
  const reopened = new PaperVenue(file, 'test');
  expect(await reopened.submit(order, open)).toEqual(first);
  expect(await reopened.account()).toEqual({
    cash: '998999.7',
    positions: [{ symbol: 'X', size: '10' }],
  });
  expect(
    await reopened.submit({ ...order, clientOrderId: 'b', side: 'SELL', size: '11' }, open),
  ).toMatchObject({
    status: 'rejected',
  });
  await reopened.submit({ ...order, clientOrderId: 'c', size: '99999' }, open);
  expect(Number((await reopened.account()).cash)).toBeGreaterThanOrEqual(0);
});

it('a proposed purchase stays within the position and order size limits, however good past returns were', () => {
  const learned = Array.from({ length: 50 }).reduce(
    (state) => sizer.learn(state, 0.5),
    sizer.initial,
  );
  const buy = (equity) =>
    proposeTrade(
      { bar, long: true, volatility: 0.01 },
      learned,
      { account: { cash: String(equity), positions: [] }, equity, symbols: 2 },
      { alpha: 1, beta: 1, gamma: 1 },
    );
  expect(buy(1e6)).toMatchObject({ side: 'BUY', notional: 490_000, trimmed: true });
  expect(buy(1e9)).toMatchObject({ notional: PURCHASE_MAX });
});

it('the planner sells first, and adds only the smallest sales that pay for the purchases', () => {
  const trade = (symbol, side, notional, wanted) => ({ symbol, side, notional, wanted });
  const trades = [
    trade('buy', 'BUY', 100, true),
    trade('exit', 'SELL', 10, true),
    ...[90, 45, 30, 20].map((notional) => trade(`spare ${notional}`, 'SELL', notional, false)),
  ];
  const planned = (cash) => planTrades(trades, cash).map(({ symbol }) => symbol);
  expect(planned(90)).toEqual(['exit', 'buy']);
  expect(planned(42)).toEqual(['exit', 'spare 30', 'spare 20', 'buy']);
});

it('the signal agent exits a position on the third sharp price fall, unless its feature flag is off', async () => {
  const desk = await opened(fleet({ name: 'desk', agents: [signal], flags: [SelloffExit] }));
  const fall = (day) =>
    desk.call(Bars, { date: `2024-03-0${day}`, bars: [{ ...bar, close: 100 * 0.97 ** day }] });
  for (const day of [1, 2, 3, 4]) await fall(day);
  await desk.setFlag(SelloffExit, false);
  await fall(5);

  const opportunities = (await desk.outputs())
    .map(({ message }) => message.data)
    .filter(Opportunity.check);
  expect(
    opportunities.map(({ signal_id: id, score, explanations }) => [id, score, ...explanations]),
  ).toEqual([
    ['2024-03-01/X', '1', 'hold'],
    ['2024-03-04/X', '-1', 'selloff'],
    ['2024-03-05/X', '1', 'hold'],
  ]);
});

it('the hedger brings the volatility down to its target, and closes a hedge that is not needed', async () => {
  const desk = await opened(fleet({ name: 'desk', agents: [hedger], flags: [Hedging] }));
  const hedge = (size, volatility, held) =>
    desk.call(Exposure, {
      date: '2024-03-01',
      equity: 1e6,
      positions: [{ symbol: 'X', price: 100, size, volatility, hedge: held }],
    });
  // 2,500 unhedged units at 100 move by 3%, which is 0.75% of the equity.
  expect(await hedge(10_000, 0.03, '0')).toMatchObject([
    { symbol: 'X:hedge', side: 'SELL', size: '7500' },
  ]);
  expect(await hedge(10_000, 0.03, '-7000')).toEqual([]);
  expect(await hedge(10_000, 0.005, '0')).toEqual([]);
  expect(await hedge(0, 0.03, '-0.000249')).toMatchObject([{ side: 'BUY', size: '0.000249' }]);
  await desk.setFlag(Hedging, false);
  expect(await hedge(10_000, 0.03, '-7500')).toMatchObject([{ side: 'BUY', size: '7500' }]);
});

it('places an order once although the kill switch stops it at the venue', async ({ annotate }) => {
  await annotate('opens a desk, and halts it');
  const directory = newHome();
  const home = join(directory, '.skein');
  const paper = new PaperVenue(join(directory, 'venue.jsonl'), 'test');
  const reached = Promise.withResolvers();
  const submit = async (order, stopped) => {
    const report = await paper.submit(order, stopped);
    if (paper.log().length > 1) return report;
    reached.resolve();
    await once(stopped, 'abort');
    throw stopped.reason;
  };
  const venue = { submit, account: () => paper.account() };
  const desk = await opened(
    tradingDesk({ venue, archive: async () => {}, seed: 'test', unattended: true }),
    { home },
  );
  const operators = await openOperators(directory, home);
  for (const session of loadPrices({ from: '2009-03-09', to: '2009-05-15' }).sessions) {
    await desk.send(Session, session);
  }

  await reached.promise;
  await pullKillSwitch({ desk, operators, venue: paper, say() {} });
  await desk.settled();

  const valuations = (await desk.outputs(0, 1000))
    .map(({ message }) => message.data)
    .filter(Valuation.check);
  expect(valuations.at(-1).cash).toBe((await paper.account()).cash);
  expect(paper.log()[1]).toEqual({ order: paper.log()[0].order, report: null });
  expect(await desk.deadLetters()).toEqual([]);
});
