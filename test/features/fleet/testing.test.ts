import { setTimeout as sleep } from 'node:timers/promises';
import { expect, it } from 'vitest';
import support from '../../../examples/support-desk/fleet.ts';
import { agent, defineContract, fleet, simulateFleet, Type } from '../../../src/entry/index.ts';
import { scaled, tiered } from '../../seeds.ts';

const Job = defineContract('job', Type.Object({ n: Type.Integer() }));
const Done = defineContract('done', Type.Object({ n: Type.Integer() }));
const only = (handler, more = {}, options = {}) =>
  fleet({
    name: 'test',
    agents: [agent('work', { inputs: [Job], outputs: [Done], ...options }, handler)],
    ...more,
  });
const numbers = async (app) => (await app.outputs()).map(({ message }) => message.data.n);

it('simulateFleet gives each input one output under faults, deterministically for a seed', async () => {
  const definition = only(async ({ n }, ctx) => {
    const doubled = await ctx.step('double', () => 2 * n);
    await ctx.sleep(n * 86_400_000);
    ctx.emit(Done, { n: doubled + (await ctx.waitForSignal('bonus', { timeoutMs: 1e9 })) });
  });
  const scenario = async (app) => {
    const sent = await Promise.all([1, 2, 3].map((n) => app.send(Job, { n })));
    await Promise.all(sent.map(({ id }) => app.signal(id, 'bonus', 100)));
    await app.settled();
    expect(await numbers(app)).toEqual([102, 104, 106]);
  };
  const runs = await simulateFleet(definition, { seeds: scaled(tiered(12, 25), 1000) }, scenario);
  expect(Math.min(...runs.map(({ elapsedMs }) => elapsedMs))).toBeGreaterThanOrEqual(
    3 * 86_400_000,
  );
  expect(runs.filter(({ crashes }) => crashes > 0).length).toBeGreaterThan(5);
  expect(runs.filter(({ duplicates }) => duplicates > 0).length).toBeGreaterThan(5);
  expect(await simulateFleet(definition, { seed: 4, seeds: 5 }, scenario)).toEqual(
    runs.slice(3, 8),
  );
});

it('simulateFleet detects a side effect outside a step and reports a reproducing seed', async () => {
  let charges = 0;
  const careless = only(async (_, ctx) => {
    charges += 1;
    await ctx.step('receipt', () => null);
  });
  const scenario = async (app) => {
    charges = 0;
    await app.send(Job, { n: 1 });
    await app.settled();
    expect(charges).toBe(1);
  };
  await simulateFleet(careless, { faults: false }, scenario);
  const error = await simulateFleet(careless, { seeds: 200 }, scenario).catch((thrown) => thrown);
  expect(error).toMatchObject({
    code: 'scenario-failed',
    message: expect.stringMatching(/^seed \d+ failed \(crashes: [1-3]/),
  });
  const seed = Number(/\d+/.exec(error.message)[0]);
  await expect(simulateFleet(careless, { seed }, scenario)).rejects.toThrow(error.message);
});

it('simulateFleet runs the support desk example with its memory, call, policy and approval', async () => {
  const [Ticket] = support.inputs;
  await simulateFleet(support, { seeds: scaled(5, 200) }, async (app) => {
    for (const id of ['a', 'b', 'c']) {
      await app.send(Ticket, { id, customer: 'c7', text: 'the kettle leaks' });
      await app.idle();
    }
    await expect(app.settled()).rejects.toMatchObject({ code: 'deadlock' });
    const [second, third] = await app.approvals();
    await app.approve(second.id);
    await app.reject(third.id, 'refunded already');
    await app.settled();
    expect((await app.outputs()).map(({ message }) => message.data)).toEqual([
      { id: 'a', amount: 19.99 },
      { id: 'b', amount: 79.9 },
    ]);
    expect((await app.deadLetters()).map(({ detail }) => detail)).toEqual([
      expect.stringContaining('refunded already'),
    ]);
  });
});

it('fires each tick of a schedule once, across a crash', async () => {
  const definition = only(({ n }, ctx) => ctx.emit(Done, { n }), {
    schedules: [{ cron: '0 * * * *', contract: Job, data: { n: 7 } }],
  });
  await simulateFleet(
    definition,
    { seeds: 3, startAt: new Date('2030-01-01T00:30:00Z') },
    async (app) => {
      await app.advance(2 * 3_600_000);
      app.crash();
      await app.advance(2 * 3_600_000);
      expect(await numbers(app)).toEqual([7, 7, 7, 7]);
    },
  );
});

it('simulateFleet pauses virtual time while a handler awaits real I/O', async () => {
  const definition = only(
    async ({ n }, ctx) => ctx.emit(Done, { n: await sleep(20, n) }),
    {},
    { timeoutMs: 1000, maxAttempts: 1 },
  );
  const [{ value }] = await simulateFleet(definition, { faults: false }, async (app) => {
    await app.send(Job, { n: 1 });
    await app.settled();
    return numbers(app);
  });
  expect(value).toEqual([1]);
});
