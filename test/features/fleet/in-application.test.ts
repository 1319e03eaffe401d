import { describe, expect, it } from 'vitest';
import { z } from 'zod';
import { agent, defineContract, fleet, simulateFleet, Type } from '../../../src/entry/index.ts';
import { collectWarnings } from './engine/warnings.ts';
import { applicationTests } from './in-application.ts';
import { embeddedPlace } from './places.ts';
import { newHome, opened } from './running-fleets.ts';

const Job = defineContract('job', Type.Null());
const errorWith = (fields, options?) => Object.assign(new Error('it failed', options), fields);

applicationTests(embeddedPlace);

describe('a step that always fails', () => {
  /** The virtual times of its attempts. `nextError` gets the number of the attempt. */
  async function attempts(nextError, { agentOptions = {}, stepOptions = {} } = {}) {
    const times = [];
    let app;
    const fail = () => Promise.reject(nextError(times.push(app.now)));
    const worker = agent('worker', { offers: [Job], ...agentOptions }, (_, ctx) =>
      ctx.step('call', fail, stepOptions),
    );
    await simulateFleet(
      fleet({ name: 'shop', agents: [worker] }),
      { faults: false },
      async (simulated) => {
        app = simulated;
        await expect(app.call(Job, null)).rejects.toMatchObject({ code: 'message-failed' });
      },
    );
    return times;
  }
  const refused = () => errorWith({ code: 'ECONNREFUSED' });

  it.each([
    ['ECONNREFUSED in a cause', () => new TypeError('fetch failed', { cause: refused() })],
    ['EAI_AGAIN', () => errorWith({ code: 'EAI_AGAIN' })],
    ['a status of 429', () => errorWith({ status: 429 })],
    ['a response of 503', () => errorWith({ response: { statusCode: 503 } })],
  ])('is retried for five minutes after %s', async (_, nextError) => {
    const times = await attempts(nextError);
    expect(times.at(-1) - times[0]).toBeGreaterThanOrEqual(299_000);
    expect(times.at(-1) - times[0]).toBeLessThan(340_000);
  });

  it.each([
    ['an outage that only its text names', () => new Error('connect ECONNREFUSED: 503'), {}],
    [
      'an error that may have had an effect',
      () => errorWith({ code: 'ECONNRESET', status: 500 }),
      {},
    ],
    ["the agent's maxAttempts", refused, { agentOptions: { maxAttempts: 5 } }],
    ["the step's maxAttempts", refused, { stepOptions: { maxAttempts: 5 } }],
    ["the step's shouldRetry", refused, { stepOptions: { shouldRetry: () => true } }],
  ])('has five attempts with %s', async (_, nextError, options) => {
    expect(await attempts(nextError, options)).toHaveLength(5);
  });

  it('has five attempts for another error after an outage', async () => {
    expect(
      await attempts((attempt) => (attempt <= 7 ? refused() : new Error('a bug'))),
    ).toHaveLength(12);
  });
});

it.each([
  { rateLimit: { max: 5, perMs: 1000 } },
  { perKey: { rateLimit: { max: 5, perMs: 1000 } } },
])("counts a step's retries against %j", async (limit) => {
  let calls = 0;
  const fail = () => Promise.reject(new Error(`call ${(calls += 1)} failed`));
  const retries = { maxAttempts: 100, backoff: { initialMs: 100, maxMs: 100 } };
  const worker = agent('worker', { inputs: [Job], ...limit }, (_, ctx) =>
    ctx.step('push', fail, retries),
  );
  await simulateFleet(fleet({ name: 'crm', agents: [worker] }), { faults: false }, async (app) => {
    for (let i = 0; i < 10; i++) await app.send(Job, null);
    await app.advance(8000);
    expect(calls).toBeGreaterThan(30);
    expect(calls).toBeLessThanOrEqual(50);
  });
});

it('handles each emitted key once and in order under faults', async () => {
  const Batch = defineContract('batch', Type.Array(Type.Integer()));
  const Item = defineContract('item', Type.Object({ n: Type.Integer() }), { idempotency: 'n' });
  const Seen = defineContract('seen', Type.Integer());
  const split = agent('split', { inputs: [Batch], outputs: [Item], order: 'all' }, (list, ctx) => {
    for (const n of list) ctx.emit(Item, { n });
  });
  const count = agent('count', { inputs: [Item], outputs: [Seen], order: 'all' }, ({ n }, ctx) =>
    ctx.emit(Seen, n),
  );
  await simulateFleet(
    fleet({ name: 'desk', agents: [split, count] }),
    { seeds: 10 },
    async (app) => {
      await app.send(Batch, [1, 2, 1, 3]);
      await app.send(Batch, [3, 4, 2]);
      await app.settled();
      expect((await app.outputs()).map(({ message }) => message.data)).toEqual([1, 2, 3, 4]);
    },
  );
});

it('lets no emitted duplicate replace a debounced message, and forgets a key after a day', async () => {
  const Edit = defineContract('edit', Type.Integer());
  const Save = defineContract('save', Type.Object({ n: Type.Integer() }), { idempotency: 'n' });
  const saved = [];
  const editor = agent('editor', { inputs: [Edit], outputs: [Save] }, (n, ctx) =>
    ctx.emit(Save, { n }),
  );
  const saver = agent(
    'saver',
    { inputs: [Save], order: 'all', debounce: { ms: 5000 } },
    ({ n }) => void saved.push(n),
  );
  collectWarnings();
  await simulateFleet(
    fleet({ name: 'docs', agents: [editor, saver] }),
    { faults: false },
    async (app) => {
      for (const [n, pauseMs] of [
        [1, 9000],
        [2, 1000],
        [1, 90_000_000],
        [1, 9000],
      ]) {
        await app.send(Edit, n);
        await app.advance(pauseMs);
      }
    },
  );
  expect(saved).toEqual([1, 2, 1]);
});

it('lets a handler that has started outlast its ttl', async () => {
  const worker = agent('worker', { offers: [Job] }, (_, ctx) => ctx.sleep('1h').then(() => 'done'));
  await simulateFleet(fleet({ name: 'shop', agents: [worker] }), { faults: false }, async (app) => {
    expect(await app.call(Job, null, { ttl: '1m' })).toBe('done');
  });
});

it('finds a delayed message that new code would reject', async () => {
  const home = newHome();
  const site = (fields) => {
    const Remind = defineContract('remind', z.object(fields));
    return [
      fleet({ name: 'site', agents: [agent('reminder', { inputs: [Remind] }, () => {})] }),
      Remind,
    ];
  };
  const [before, Remind] = site({ email: z.string() });
  const app = await opened(before, { home });
  await app.send(Remind, { email: 'ada' }, { delayMs: 86_400_000 });
  await app.close();
  expect(JSON.stringify(await site({ address: z.string() })[0].replay({ home }))).toContain(
    '/address',
  );
});

it('calls onClose for a definition that is replaced, rejected or closed', async () => {
  const home = newHome();
  const closed = [];
  const version = (name, agentName = 'worker') =>
    fleet({
      name: 'shop',
      agents: [agent(agentName, { inputs: [Job] }, (_, ctx) => ctx.sleep('1d'))],
      onClose: () => closed.push(name),
    });
  const app = await opened(version('first'), { home });
  await app.send(Job, null);
  await expect(version('broken', 'renamed').open({ home })).rejects.toThrow('still queued');
  await version('second').open({ home });
  expect(closed).toEqual(['broken', 'first']);
  await app.close();
  await app.close();
  expect(closed).toEqual(['broken', 'first', 'second']);
});

it('refuses a transaction for an embedded fleet', async () => {
  const app = await opened(
    fleet({ name: 'shop', agents: [agent('worker', { inputs: [Job] }, () => {})] }),
  );
  await expect(app.send(Job, null, { transaction: { query() {} } })).rejects.toThrow('"store"');
});
