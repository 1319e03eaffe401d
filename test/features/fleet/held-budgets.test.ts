import { describe, expect, it } from 'vitest';
import { agent, fleet, simulateFleet } from '../../../src/entry/index.ts';
import { Ask, heldBudgetTests, Research } from './held-budgets.ts';
import { opened } from './running-fleets.ts';

const HOUR = 3_600_000;
const DAY = 24 * HOUR;

describe('in one process', { timeout: 90_000 }, () => heldBudgetTests(opened));

it("sub-agents keep to their user's budget through crashes, and continue when it renews", async () => {
  let days = [];
  const estimate = () => ({ ceiling: { usd: 3 }, expected: { usd: 1 }, details: {} });
  const topics = Array.from({ length: 8 }, (_, topic) => ({ topic }));
  const agents = [
    agent('lead', { offers: [Ask], perKey: { budget: { usd: 5, perMs: DAY } } }, (_, ctx) => ctx.callAll(Research, topics)),
    agent('researcher', { offers: [Research] }, (_, ctx) =>
      ctx.step('model', () => ((days[days.length - 1] += 1), ctx.spend({ usd: 1 })), { estimate }),
    ),
  ];
  await simulateFleet(fleet({ name: 'desk', agents }), { seeds: 10 }, async (app) => {
    await app.advance(DAY - (app.now % DAY) + HOUR);
    days = [0];
    await app.send(Ask, { from: 'ada' });
    for (let day = 0; day < 4; day++) {
      await app.advance(DAY - 2 * HOUR);
      days.push(0);
      await app.advance(2 * HOUR);
    }
    expect(Math.max(...days)).toBeLessThanOrEqual(5);
    expect((await app.status()).agents.map(({ done }) => done)).toEqual([1, 8]);
  });
});
