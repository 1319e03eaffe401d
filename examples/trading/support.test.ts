import { expect, it } from 'vitest';
import { fleet } from 'skein/fleet';
import { simulateFleet } from 'skein/testing';
import { housekeeping } from './agents/housekeeping.ts';
import { optimizer } from './agents/optimizer.ts';
import { Reconciliation, Targets } from './contracts.ts';
import { proposeTrade, sizer } from './rebalance.ts';

const bar = { symbol: 'X', open: 100, close: 100 };
/**
 * A small edge, at which no candidate reaches the bound. The sizer takes its first position after
 * the last of them.
 */
const HISTORY = [0, ...Array.from({ length: 20 }, (_, day) => (day % 2 === 0 ? 0.105 : -0.1))];

/** The Kelly fractions for the sessions after the history, which start on 31 March. */
async function choicesAfter(history, changes) {
  const choices = [];
  await simulateFleet(
    fleet({ name: 'desk', agents: [optimizer] }),
    { faults: false },
    async (desk) => {
      for (const [day, change] of [...history, ...changes].entries()) {
        const date = new Date(Date.UTC(2024, 2, 31 + day - history.length))
          .toISOString()
          .slice(0, 10);
        choices.push(
          await desk.call(Targets, { date, views: [{ bar, change, volatility: 0.1, long: true }] }),
        );
      }
    },
  );
  return choices.slice(-changes.length);
}

it("the optimizer chooses a quarter's parameter from earlier returns only, not from that quarter's returns", async ({
  annotate,
}) => {
  await annotate('loads the simulator');
  expect(await choicesAfter(HISTORY, [0.02, 0, -0.5])).toEqual([0.5, 1, 1]);
  expect(await choicesAfter(HISTORY, [-0.02, 0, 0.5])).toEqual([0.5, 0.25, 0.25]);
});

it('the optimizer does not credit a simulated strategy with the price jump that triggered its purchase', async () => {
  // The jump is the 20th return, so the candidates have only paid for their purchases, and the
  // smallest has paid least.
  expect(await choicesAfter(HISTORY.slice(0, -1), [0.3, 0])).toEqual([0.5, 0.25]);
});

it('the Kelly fraction scales a purchase', () => {
  const learned = HISTORY.reduce((state, change) => sizer.learn(state, change), sizer.initial);
  const holdings = { account: { cash: '1000000', positions: [] }, equity: 1e6, symbols: 1 };
  const buy = (kelly) =>
    proposeTrade(
      { bar, long: true, volatility: 0 },
      learned,
      { ...holdings, kelly },
      { alpha: 1, beta: 1, gamma: 1 },
    ).notional;
  expect(buy(1)).toBeCloseTo(2 * buy(0.5));
});

it('reconciliation warns of a stale price, and becomes a dead letter if the books and the venue disagree', async () => {
  const venue = {
    account: async () => ({ cash: '500.00', positions: [{ symbol: 'X', size: '5' }] }),
  };
  await simulateFleet(
    fleet({ name: 'desk', agents: [housekeeping(venue)] }),
    { faults: false },
    async (desk) => {
      const date = '2024-03-01';
      for (const pricedOn of [date, '2024-02-01']) {
        await desk.call(Reconciliation, {
          date,
          cash: '500',
          positions: [{ symbol: 'X', size: '5', pricedOn }],
        });
      }
      expect((await desk.outputs()).map(({ message }) => message.data.text)).toEqual([
        'X is still valued at its price of 2024-02-01',
      ]);
      await expect(
        desk.call(Reconciliation, { date, cash: '1000', positions: [] }),
      ).rejects.toThrow(
        'cash is 1000 in the books and 500.00 at the venue; X is 0 in the books and 5 at the venue',
      );
      expect(await desk.deadLetters()).toHaveLength(1);
    },
  );
});
