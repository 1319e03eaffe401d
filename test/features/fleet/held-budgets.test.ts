import { once } from 'node:events';
import { setTimeout as sleep } from 'node:timers/promises';
import { describe, expect, it } from 'vitest';
import { agent, fleet, simulateFleet } from '../../../src/entry/index.ts';
import { Ask, heldBudgetTests, Research } from './held-budgets.ts';
import { newHome, opened } from './running-fleets.ts';

const PATIENT = { timeout: 30_000 };
const HOUR = 3_600_000;
const DAY = 24 * HOUR;

describe('in one process', { timeout: 90_000 }, () => heldBudgetTests(opened));

it("sub-agents keep to their user's budget through crashes, and continue when it renews", async () => {
  let days = [];
  const estimate = () => ({ ceiling: { usd: 3 }, expected: { usd: 1 }, details: {} });
  const topics = Array.from({ length: 8 }, (_, topic) => ({ topic }));
  const agents = [
    agent('lead', { offers: [Ask], perKey: { budget: { usd: 5, perMs: DAY } } }, (_, ctx) =>
      ctx.callAll(Research, topics),
    ),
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

describe('under a budget, a step that states no cost', () => {
  const desk = (handler, usd = 1) =>
    fleet({
      name: 'desk',
      agents: [agent('worker', { offers: [Research] }, handler)],
      budget: { usd },
    });
  const account = async (app) => (await app.status()).budget;

  it('makes only the steps of its own call site wait until it has first finished', async () => {
    const first = Promise.withResolvers();
    const started = [];
    const handler = ({ topic }, ctx) =>
      topic < 9
        ? ctx.step('slow', () => (started.push(topic), first.promise))
        : ctx.step('quick', () => 'done');
    const app = await opened(desk(handler));
    const slow = Promise.all([1, 2].map((topic) => app.call(Research, { topic })));
    await expect.poll(async () => (await app.status()).agents[0].awaitingBudget, PATIENT).toBe(1);
    expect(await app.call(Research, { topic: 9 })).toBe('done');
    expect(started).toEqual([1]);
    first.resolve();
    await slow;
  });

  it('runs beside the others of its call site once that has cost nothing', async () => {
    const together = Promise.withResolvers();
    let arrived = 0;
    const meet = (topic) =>
      topic === 0 || ((arrived += 1) === 5 && together.resolve(), together.promise);
    const app = await opened(desk(({ topic }, ctx) => ctx.step('meet', () => meet(topic))));
    await app.call(Research, { topic: 0 });
    await Promise.all([1, 2, 3, 4, 5].map((topic) => app.call(Research, { topic })));
    expect(arrived).toBe(5);
  });

  it('reserves the most that its call site has cost, also after a restart, and is charged that if it is interrupted', async () => {
    const handler = ({ topic }, ctx) =>
      ctx.step('search', ({ signal }) =>
        topic > 0
          ? ctx.spend({ usd: topic })
          : once(signal, 'abort').then(() => signal.throwIfAborted()),
      );
    const home = newHome();
    const before = await opened(desk(handler, 20), { home });
    for (const topic of [1, 3, 2]) await before.call(Research, { topic });
    await before.close();

    const app = await opened(desk(handler, 20), { home });
    const { id } = await app.send(Research, { topic: 0 });
    await expect.poll(() => account(app), PATIENT).toMatchObject({ reserved: { usd: 3 } });
    await app.cancel(id);
    await expect
      .poll(() => account(app), PATIENT)
      .toMatchObject({ used: { usd: 9 }, isEstimate: true });
  });

  it('learns nothing from an attempt that fails without a cost', async () => {
    let attempts = 0;
    let cents = 0;
    const search = (ctx) => async () => {
      if ((attempts += 1) === 1) throw new Error('unavailable');
      await sleep(50);
      cents += 50;
      ctx.spend({ usd: 0.5 });
    };
    const app = await opened(desk((_, ctx) => ctx.step('search', search(ctx))));
    await Promise.all([1, 2, 3, 4, 5, 6].map((topic) => app.send(Research, { topic })));
    await expect
      .poll(
        async () => (await account(app)).exhausted && (await app.status()).agents[0].running,
        PATIENT,
      )
      .toBe(0);
    expect(cents).toBe(100);
  });
});
