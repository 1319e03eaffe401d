import { once } from 'node:events';
import { expect, it } from 'vitest';
import { agent, defineContract, fleet, simulateFleet, Type } from '../../../src/entry/index.ts';
import { reserveInStep } from '../../../src/features/fleet/engine/operations/step-runner.ts';
import { opened } from './running-fleets.ts';

const PATIENT = { timeout: 30_000 };
const HOUR = 3_600_000;
const Job = defineContract('job', Type.Object({ key: Type.String() }));
const job = { key: 'a' };
const reserve = { usd: 1 };
const estimate = () => ({ ceiling: { usd: 3 }, expected: { usd: 1 }, details: {} });
const hang = ({ signal }) => once(signal, 'abort').then(() => signal.throwIfAborted());
const account = async (app) => (await app.status()).agents[0].budget;
const define = (options, handler) =>
  fleet({ name: 'test', agents: [agent('work', { offers: [Job], ...options }, handler)] });
const run = (options, handler, scenario, simulation = { faults: false }) =>
  simulateFleet(define(options, handler), simulation, scenario);

it.each([
  ['handler', { timeoutMs: 500 }, {}],
  ['step', {}, { timeoutMs: 20 }],
])(
  'charges the budget reserved by a step that exceeds the time limit of its %s',
  async (_, limits, options) => {
    let calls = 0;
    const handler = (_job, ctx) =>
      ctx.step('ask', (step) => ((calls += 1), hang(step)), { reserve, ...options });
    const app = await opened(define({ budget: { usd: 2 }, ...limits }, handler));
    await app.send(Job, job);
    await expect
      .poll(() => account(app), PATIENT)
      .toMatchObject({ used: { usd: 2 }, exhausted: true });
    expect(calls).toBeLessThanOrEqual(2);
  },
);

it.each([
  ['nothing for a step that fails', () => Promise.reject(new Error('refused')), 0],
  [
    'only the excess of a late report',
    (step, ctx) => hang(step).finally(() => ctx.spend({ usd: 1.5 })),
    1.5,
  ],
])('with budget reserved for a step, charges %s', async (_, call, usd) => {
  const handler = (_job, ctx) =>
    ctx.step('ask', (step) => call(step, ctx), { reserve, timeoutMs: 20, maxAttempts: 1 });
  const app = await opened(define({ budget: { usd: 9 } }, handler));
  await expect(app.call(Job, job)).rejects.toMatchObject({ code: 'message-failed' });
  expect((await account(app)).used.usd).toBe(usd);
});

it('a paid call inside a step waits for the next budget window without timing the step out', async () => {
  const handler = (_, ctx) => {
    const call = () => reserveInStep(estimate).then((settle) => (ctx.spend({ usd: 1 }), settle()));
    return ctx.step('ask', () => Promise.all([call(), call(), call()]).then(() => ctx.attempt), {
      timeoutMs: 1000,
    });
  };
  await run({ budget: { usd: 1, perMs: 120_000 } }, handler, async (app) => {
    const startedAt = app.now;
    expect(await app.call(Job, job)).toBe(1);
    expect(app.now - startedAt).toBeGreaterThan(120_000);
  });
});

it('does not delay an unpaid step while a call has reserved the whole budget', async () => {
  const answer = Promise.withResolvers();
  const handler = ({ key }, ctx) =>
    key === 'a'
      ? ctx.step('ask', () => answer.promise, { estimate })
      : ctx.step('read', () => 'read');
  const app = await opened(define({ budget: { usd: 1 }, concurrency: 2 }, handler));
  await app.send(Job, job);
  await expect.poll(() => account(app), PATIENT).toMatchObject({ reserved: { usd: 3 } });
  expect(await app.call(Job, { key: 'b' })).toBe('read');
  answer.resolve();
});

it("a call that waits for its exhausted per-key budget does not reserve the agent's budget from other keys", async () => {
  const handler = ({ key }, ctx) =>
    ctx.map(key === 'a' ? [1, 2] : [1], { key: String }, (_, item) =>
      item.step('ask', () => ctx.spend({ usd: 1 }), { estimate }),
    );
  await run(
    { budget: { usd: 3 }, perKey: { key: 'key', budget: { usd: 1 } } },
    handler,
    async (app) => {
      await app.send(Job, job);
      await app.advance(1000);
      await app.send(Job, { key: 'b' });
      await app.advance(HOUR);
      expect((await account(app)).used.usd).toBe(2);
    },
  );
});

it('counts every call and leaks no reservation under crashes and failed commits', async () => {
  let calls = 0;
  const handler = (_, ctx) =>
    ctx.map([1, 2, 3], { key: String }, (_n, item) =>
      item.step('ask', () => ((calls += 1), ctx.spend({ usd: 1 })), { estimate }),
    );
  const scenario = async (app) => {
    calls = 0;
    await Promise.all(Array.from({ length: 12 }, () => app.send(Job, job)));
    await app.advance(HOUR);
    const { used, reserved } = await account(app);
    expect(used.usd).toBe(20);
    expect(calls).toBeLessThanOrEqual(20);
    expect(reserved).toBeUndefined();
  };
  await run({ budget: { usd: 20 }, concurrency: 12 }, handler, scenario, { seeds: 10 });
});
