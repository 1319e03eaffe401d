// Budgets that hold with no option, for any way to open a fleet. A meter outside Skein counts the
// cents.
import { setTimeout as sleep } from 'node:timers/promises';
import { expect, it } from 'vitest';
import { agent, defineContract, fleet, Type } from '../../../src/entry/fleet.ts';
import { shard } from '../../../src/entry/shards.ts';

const PATIENT = { timeout: 60_000 };
export const Ask = defineContract('ask', Type.Object({ from: Type.String() }), { user: 'from' });
const Topic = Type.Object({ topic: Type.Integer() });
/** Its ordering key spreads the calls over the partitions. */
export const Research = defineContract('research', Topic, { orderingKey: 'topic' });
const Lookup = defineContract('lookup', Topic, { orderingKey: 'topic' });
const TOPICS = Array.from({ length: 8 }, (_, topic) => ({ topic }));
const estimate = () => ({ ceiling: { usd: 0.3 }, expected: { usd: 0.1 }, details: {} });

function newMeter() {
  const meter = { cents: {}, running: 0, runningMax: 0 };
  const bill = async (ctx, cents = 10) => {
    meter.runningMax = Math.max(meter.runningMax, (meter.running += 1));
    await sleep(50);
    meter.running -= 1;
    meter.cents[ctx.message.user] = (meter.cents[ctx.message.user] ?? 0) + cents;
    ctx.spend({ usd: cents / 100 });
  };
  return Object.assign(meter, { bill });
}

/**
 * Waits until a budget has stopped the fleet: the meter has reached `cents`, and nothing has run
 * for a while.
 */
async function stopped(app, meter, cents) {
  await expect
    .poll(() => Object.values(meter.cents).reduce((a, b) => a + b, 0), PATIENT)
    .toBeGreaterThanOrEqual(cents);
  for (let quiet = 0; quiet < 5; await sleep(100)) {
    quiet = (await app.status()).agents.some(({ running }) => running > 0) ? 0 : quiet + 1;
  }
}

/** `open` resolves with a running fleet. */
export function heldBudgetTests(open) {
  it.each([
    ['one name', () => 'search'],
    ['names that vary', (topic) => `search ${topic}`],
  ])('parallel steps with %s keep to a budget without a reservation', async (_, name) => {
    const meter = newMeter();
    const worker = agent('worker', { offers: [Research] }, (_topic, ctx) =>
      ctx.map(TOPICS, { key: ({ topic }) => topic }, ({ topic }, item) =>
        item.step(name(topic), () => meter.bill(ctx, 25)),
      ),
    );
    const app = await open(fleet({ name: 'desk', agents: [worker], budget: { usd: 1 } }));
    await Promise.all(TOPICS.map((topic) => app.send(Research, topic)));
    await stopped(app, meter, 100);
    expect(Object.values(meter.cents)).toEqual([100]);
  });

  const callAll = (_, ctx) => Promise.all(TOPICS.map((topic) => ctx.call(Research, topic)));
  const startAll = (_, ctx) => Promise.all(TOPICS.map((topic) => ctx.start(Research, topic)));

  it.each([
    ['calls', 'an amount', callAll, { reserve: { usd: 0.1 } }],
    ['calls', 'a ceiling', callAll, { estimate }],
    ['calls', 'nothing', callAll, {}],
    ['starts', 'a ceiling', startAll, { estimate }],
  ])(
    "the agents that a handler %s spend from its user's budget, if they reserve %s",
    async (_, __, delegate, options) => {
      const meter = newMeter();
      const model = (ctx) => ctx.step('model', () => meter.bill(ctx), options);
      const agents = [
        agent('lead', { offers: [Ask], perKey: { budget: { usd: 1 } } }, (ask, ctx) =>
          Promise.all([model(ctx), delegate(ask, ctx)]),
        ),
        agent('researcher', { offers: [Research] }, (topic, ctx) =>
          topic.topic < 4 ? model(ctx) : ctx.call(Lookup, topic),
        ),
        agent('librarian', { offers: [Lookup] }, (_topic, ctx) => model(ctx)),
      ];
      const app = await open(fleet({ name: 'desk', agents }));
      for (const from of ['ada', 'ada', 'ada']) await app.send(Ask, { from });
      await stopped(app, meter, 100);
      // The first step of each sub-agent has no cost to reserve.
      expect(meter.cents.ada).toBeLessThanOrEqual(Object.keys(options).length === 0 ? 120 : 100);
    },
  );

  it("sub-agents run in parallel, and one user's exhausted budget does not stop those of another", async () => {
    const Free = defineContract('free', Type.Integer());
    const meter = newMeter();
    const together = Promise.withResolvers();
    let arrived = 0;
    const meet = () => ((arrived += 1) === 8 && together.resolve(), together.promise);
    const agents = [
      agent('lead', { offers: [Ask], perKey: { budget: { usd: 1 } } }, (_, ctx) =>
        ctx.callAll(Free, [1, 2, 3, 4, 5, 6, 7, 8]),
      ),
      agent('researcher', { offers: [Free] }, (_, ctx) =>
        ctx.step('model', () => meet().then(() => meter.bill(ctx)), { reserve: { usd: 0.1 } }),
      ),
    ];
    const app = await open(fleet({ name: 'desk', agents }));
    await app.call(Ask, { from: 'ada' });
    await app.send(Ask, { from: 'ada' });
    await stopped(app, meter, 100);
    await app.call(Ask, { from: 'bo' });
    expect(meter.cents).toEqual({ ada: 100, bo: 80 });
  });

  it.each([
    ['an amount', { reserve: { usd: 0.1 } }],
    ['a ceiling', { estimate }],
  ])(
    'the agents that a shard calls keep to its maxCostUsd for each message, if they reserve %s',
    async (_, options) => {
      const meter = newMeter();
      const model = (ctx) => ctx.step('model', () => meter.bill(ctx), options);
      const lead = async (_ask, ctx) => {
        await model(ctx);
        const outcomes = await Promise.allSettled(TOPICS.map((topic) => ctx.call(Research, topic)));
        return outcomes.flatMap(({ reason }) => reason?.message ?? []);
      };
      const agents = [
        shard('lead', { offers: [Ask], maxCostUsd: 0.5 }, lead),
        agent('researcher', { offers: [Research] }, (topic, ctx) =>
          topic.topic < 4 ? model(ctx) : ctx.call(Lookup, topic),
        ),
        agent('librarian', { offers: [Lookup] }, (_topic, ctx) => model(ctx)),
      ];
      const app = await open(fleet({ name: 'desk', agents }));
      for (const from of ['ada', 'bo']) {
        expect(await app.call(Ask, { from })).toEqual(
          Array(4).fill(expect.stringContaining('maxCostUsd of lead')),
        );
      }
      expect(meter.cents).toEqual({ ada: 50, bo: 50 });
    },
  );

  it("a user's export has what an open callee has spent", async () => {
    const agents = [
      agent('lead', { offers: [Ask] }, (_, ctx) => ctx.call(Research, { topic: 1 })),
      agent('researcher', { offers: [Research] }, async (_, ctx) => {
        await ctx.step('model', () => ctx.spend({ tokens: 7, usd: 1 }));
        await ctx.sleep('1h');
      }),
    ];
    const app = await open(fleet({ name: 'desk', agents }));
    await app.send(Ask, { from: 'ada' });
    await expect
      .poll(async () => (await app.exportUser('ada')).report.spending, PATIENT)
      .toEqual({ tokens: 7, usd: 1 });
  });

  it("a called agent spends from its caller's budget, which does not limit its other callers", async () => {
    const meter = newMeter();
    const agents = [
      agent('lead', { offers: [Ask], budget: { usd: 0.5 } }, callAll),
      agent('researcher', { offers: [Research] }, (_, ctx) =>
        ctx.step('model', () => meter.bill(ctx), { estimate }),
      ),
    ];
    const app = await open(fleet({ name: 'desk', agents }));
    await app.send(Ask, { from: 'ada' });
    await stopped(app, meter, 50);
    expect(meter.cents).toEqual({ ada: 50 });

    await app.call(Research, { topic: 99 });
    const { agents: statuses, budget } = await app.status();
    expect(statuses.map((one) => one.budget.total.usd)).toEqual([0.5, expect.closeTo(0.6)]);
    expect(budget.total.usd).toBeCloseTo(0.6);
  });
}
