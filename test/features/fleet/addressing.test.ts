import { describe, expect, it, onTestFinished } from 'vitest';
import { agent, connectFleet, fleet } from '../../../src/entry/fleet.ts';
import { simulateFleet } from '../../../src/entry/testing.ts';
import { scaled } from '../../seeds.ts';
import { addressingTests, Ask, Job, priorityTest } from './addressing.ts';
import { opened } from './running-fleets.ts';

const range = (length) => Array.from({ length }, (_, i) => i);
const shop = (agents, options = {}) => fleet({ name: 'shop', agents, ...options });
const DAY = 86_400_000;

describe('an embedded fleet and its client', () => {
  addressingTests(async (definition) => {
    const app = await opened(definition);
    return [app, await connectFleet({ home: app.home })];
  });
  priorityTest(opened);

  it('builds the URL of ctx.callback from SKEIN_PUBLIC_URL, and fails naming that variable if it is not set', async () => {
    const app = await opened(
      shop([agent('job', { offers: [Job] }, async (_, ctx) => (await ctx.callback()).url)]),
    );
    await expect(app.call(Job, {})).rejects.toThrow('SKEIN_PUBLIC_URL, which is not set');
    process.env.SKEIN_PUBLIC_URL = 'https://shop.example/skein/';
    onTestFinished(() => delete process.env.SKEIN_PUBLIC_URL);
    expect(await app.call(Job, {})).toMatch(
      /^https:\/\/shop.example\/skein\/api\/v1\/fleets\/shop\/callbacks\/[0-9a-f]{96}$/,
    );
  });

  it('rejects invalid send options, invalid perKey options and a stream chunk that is not JSON', async () => {
    const app = await opened(
      shop([agent('job', { offers: [Job] }, async (_, ctx) => ctx.write(new Date()))]),
    );
    const many = Object.fromEntries(range(8).map((i) => [`a${i}`, 'x'.repeat(200)]));
    for (const [options, problem] of [
      [{ id: 'a', key: 'b' }, 'either "id" or "key"'],
      [{ id: '' }, '1 to 200 characters'],
      [{ delayMs: 1, at: 1 }, 'either "delayMs" or "at"'],
      [{ at: new Date(Number.NaN) }, 'a valid Date'],
      [{ attributes: { 'a b': 1 } }, 'the attribute name "a b"'],
      [{ attributes: many }, 'ctx.setAttributes'],
      [{ priority: 0.5 }, 'priority'],
    ]) {
      await expect(app.send(Job, {}, options)).rejects.toThrow(problem);
    }
    await expect(app.call(Job, {})).rejects.toThrow('a chunk is not JSON');
    expect(() =>
      agent('a', { offers: [Job], perKey: { key: 'usr', concurrency: 1 } }, () => {}),
    ).toThrow('has no such field');
    expect(() => agent('a', { offers: [Job], perKey: { key: 'user' } }, () => {})).toThrow(
      'needs "concurrency"',
    );
  });
});

describe('under crashes and failed commits', () => {
  const options = { seeds: scaled(20, 1000), faults: { crashes: 6, storageErrors: 3 } };

  it('a stream reader ends with the final text although each attempt writes different text', async () => {
    let discards = 0;
    const chat = agent('chat', { offers: [Job], maxAttempts: 50 }, async (_, ctx) => {
      let text = '';
      const write = (chunk) => ((text += chunk), ctx.write(chunk));
      for (const turn of range(3)) {
        await write(`[${turn}`);
        // Like a model, it answers differently each time.
        const answer = await ctx.step('model', async () => {
          const tokens = range(4).map(() => `${Math.random()} `);
          for (const token of tokens) await ctx.write(token);
          return tokens.join('');
        });
        text += answer;
        await write(']');
        await ctx.sleep(10);
      }
      return text;
    });
    await simulateFleet(shop([chat]), options, async (app) => {
      const read = async (id) => {
        await app.send(Job, {}, { id });
        const [text, events] = await Promise.all([
          app.stream(id).text(),
          Array.fromAsync(app.stream(id)),
        ]);
        discards += events.filter(({ type }) => type === 'discard').length;
        expect(text).toBe(await app.result(id));
      };
      await Promise.all(['a', 'b', 'c'].map(read));
    });
    expect(discards).toBeGreaterThan(0);
  });

  it('delayed child messages from ctx.start all complete, within their per-key rate limit', async () => {
    const parent = agent('parent', { offers: [Job] }, async ({ n }, ctx) => {
      const { id } = await ctx.start(Ask, { user: `u${n % 2}`, n }, { delayMs: DAY });
      await ctx.sleep(5);
      return id;
    });
    const perKey = { key: 'user', concurrency: 1, rateLimit: { max: 1, perMs: 60_000 } };
    const child = agent(
      'child',
      { offers: [Ask], perKey },
      async (_, ctx) => (await ctx.currentTime(), ctx.now),
    );
    await simulateFleet(shop([parent, child]), options, async (app) => {
      const from = app.now;
      const ids = await Promise.all(range(6).map((n) => app.call(Job, { n })));
      const times = await Promise.all(ids.map((id) => app.result(id)));
      await app.settled();
      expect((await app.status()).agents[1]).toMatchObject({ done: 6, suspended: 0, waiting: 0 });
      for (const user of [0, 1]) {
        const own = times.filter((_, n) => n % 2 === user).toSorted((a, b) => a - b);
        // The limit counts a start when it is committed. A crash can delay its run, and so shorten
        // the gap to the next.
        for (const [i, time] of own.entries()) {
          expect(time).toBeGreaterThanOrEqual(from + DAY + i * 60_000);
        }
      }
    });
  });
});

describe('over days of simulated time', () => {
  it('a custom message id, its status and its stream expire with the result', async () => {
    const keys = [];
    const job = agent('job', { offers: [Job] }, async (_, ctx) => {
      await ctx.step('charge', ({ idempotencyKey }) => keys.push(idempotencyKey));
      await ctx.write(`run ${keys.length}`);
      await ctx.sleep(3 * DAY);
    });
    await simulateFleet(shop([job]), { faults: false }, async (app) => {
      const send = () => app.send(Job, {}, { id: 'order', attributes: { customer: 'acme' } });
      for (const days of [2, 1.5, 0]) {
        await send();
        await app.advance(days * DAY);
      }
      expect(await app.stream('order').text()).toBe('run 1');
      await app.advance(DAY);
      await expect(app.describe('order')).rejects.toMatchObject({ code: 'not-found' });
      expect(await app.find({ attributes: { customer: 'acme' } })).toEqual({
        messages: [],
        next: null,
      });
      await send();
      expect(await app.stream('order').text()).toBe('run 2');
      expect(new Set(keys).size).toBe(2);
    });
  });

  it('a debounced agent handles the latest message after maxWaitMs if new ones never stop arriving', async () => {
    const handled = [];
    const search = agent(
      'search',
      { inputs: [Job], debounce: { ms: 1000, maxWaitMs: 2200 } },
      ({ n }) => handled.push(n),
    );
    await simulateFleet(shop([search]), { faults: false }, async (app) => {
      for (const n of range(8)) {
        await app.send(Job, { key: 'k', n });
        if (n === 2) app.crash();
        await app.advance(500);
      }
      await app.settled();
    });
    expect(handled).toEqual([4, 7]);
  });
});
