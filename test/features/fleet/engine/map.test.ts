/**
 * `ctx.map`: each item keeps its results, idempotency keys and random values, whatever happens to
 * the order.
 */
import { setTimeout as delay } from 'node:timers/promises';
import { expect, it } from 'vitest';
import { PromptLog } from '../../../../src/features/fleet/llm/prompt-log.ts';
import {
  agent,
  defineContract,
  fleet,
  NonRetryableError,
  simulateFleet,
  Type,
} from '../../../../src/entry/index.ts';
import { flowHome, suspended } from './fixture.ts';

const DAY = 86_400_000;
const Job = defineContract('job', Type.Object({}));
const Quote = defineContract('quote', Type.String(), { result: Type.String() });
const byName = { key: (name) => name };
const quote = agent('quote', { offers: [Quote] }, (name) => `quote of ${name}`);

async function simulate(handler, scenario = (app, id) => app.result(id), options = {}) {
  const definition = fleet({
    name: 'test',
    agents: [agent('work', { offers: [Job], ...options }, handler), quote],
  });
  const [{ value }] = await simulateFleet(definition, { faults: false }, async (app) =>
    scenario(app, (await app.send(Job, {})).id),
  );
  return value;
}

it('ctx.map returns results in item order, and keeps its concurrency limit while items sleep, wait and call', async () => {
  const times = {};
  const handler = (_, ctx) =>
    ctx.map([3, 1, 2], { key: (days) => days, concurrency: 2 }, async (days, ctx) => {
      times[days] = Math.round(((await ctx.currentTime()) - ctx.now) / DAY);
      await ctx.sleep(`${days}d`);
      return [await ctx.call(Quote, `${days}`), await ctx.waitForSignal(`go ${days}`)];
    });
  const result = await simulate(handler, async (app, id) => {
    for (const days of [1, 2, 3]) await app.signal(id, `go ${days}`, days);
    return app.result(id);
  });
  expect(result).toEqual([3, 1, 2].map((days) => [`quote of ${days}`, days]));
  expect(times).toEqual({ 3: 0, 1: 0, 2: 1 });
});

it('ctx.map matches stored results to items by key across a deploy that reorders, adds and removes items', async () => {
  const [ran, { open }] = [[], flowHome()];
  const version = (list) =>
    agent('work', { offers: [Job] }, (_, ctx) =>
      ctx.map(list, { ...byName, concurrency: 3 }, async (name, ctx) => {
        const id = ctx.uuid();
        const rate = await ctx.step('rate', () => (ran.push(name), { name, id }));
        await ctx.waitForSignal('go');
        return rate.id === id ? rate.name : 'another uuid';
      }),
    );
  const before = await open({ agents: [version(['gbp', 'eur', 'jpy', 'usd'])] });
  const { id } = await before.send(Job, {});
  await suspended(before);
  await before.close();
  const after = await open({ agents: [version(['chf', 'usd', 'jpy', 'eur'])] });
  // The removed item gets the first signal, because it still waits when that wakes the handler.
  await after.signal(id, 'go');
  await expect.poll(() => ran, { timeout: 30_000 }).toContain('chf');
  for (let count = 0; count < 4; count++) await after.signal(id, 'go');
  expect(await after.result(id)).toEqual(['chf', 'usd', 'jpy', 'eur']);
  expect(ran).toEqual(['gbp', 'eur', 'jpy', 'chf', 'usd']);
});

it('the steps of each ctx.map item keep their idempotency keys when a retry reaches them in another order', async () => {
  const keys = { a: [], b: [] };
  const work = agent('work', { offers: [Job] }, (_, ctx) => {
    const first = Promise.withResolvers();
    return ctx.map(['a', 'b'], byName, async (name, ctx) => {
      if ((name === 'a') !== (ctx.attempt === 1)) await first.promise;
      await delay(1);
      first.resolve();
      return ctx.step('charge', ({ idempotencyKey }) => {
        if (keys[name].push(idempotencyKey) === 1) throw new Error('the reply was lost');
        return name;
      });
    });
  });
  const flow = await flowHome().open({ agents: [work] });
  expect(await flow.call(Job, {})).toEqual(['a', 'b']);
  expect(keys).toEqual({ a: [keys.a[0], keys.a[0]], b: [keys.b[0], keys.b[0]] });
  expect(keys.a[0]).not.toBe(keys.b[0]);
});

it('ctx.map finishes only the started items after a failure, and the rest on a dead-letter retry', async () => {
  const ran = [];
  let isBroken = true;
  const handler = (_, ctx) =>
    ctx.map(['a', 'b', 'c'], { ...byName, concurrency: 2 }, async (name, ctx) => {
      await ctx.step('first', () => {
        ran.push(name);
        if (name === 'a' && isBroken) throw new NonRetryableError('a is broken');
      });
      await ctx.sleep('1h');
      return ctx.step('second', () => (ran.push(name.toUpperCase()), name));
    });
  await simulate(handler, async (app, id) => {
    await expect(app.result(id)).rejects.toThrow('a is broken');
    expect(ran.splice(0)).toEqual(['a', 'b', 'B']);
    const [letter] = await app.deadLetters();
    expect(letter.resume.step).toBe('first');
    isBroken = false;
    await app.retry(letter.key);
    await app.settled();
    expect(await app.result(id)).toEqual(['a', 'b', 'c']);
    expect(ran).toEqual(['a', 'c', 'A', 'C']);
  });
});

it('a replay does not rerun a failed step in ctx.map whose error the item or the handler has caught', async () => {
  const ran = [];
  const fail = (name, ctx) =>
    ctx.step(
      'try',
      () => (ran.push(name), Promise.reject(new NonRetryableError(`${name} failed`))),
    );
  const handler = async (_, ctx) => {
    const inItem = await ctx.map(['a'], byName, (name, ctx) =>
      fail(name, ctx).catch(({ message }) => message),
    );
    const outside = await ctx
      .map(['b', 'c'], { ...byName, concurrency: 1 }, fail)
      .catch(({ message }) => message);
    await ctx.sleep('1d');
    return [inItem, outside];
  };
  expect(await simulate(handler)).toEqual([['a failed'], 'b failed']);
  expect(ran).toEqual(['a', 'b']);
});

it('gives each item of nested and repeated maps its own idempotency keys and random values', async () => {
  const round = (ctx) =>
    ctx.map(['a', 'b'], byName, (_, ctx) =>
      ctx.map(['a', 'b'], byName, async (__, ctx) => [
        ctx.uuid(),
        ctx.random(),
        ctx.idempotencyKey,
        await ctx.step('charge', ({ idempotencyKey }) => idempotencyKey),
      ]),
    );
  const values = await simulate(async (_, ctx) => [await round(ctx), await round(ctx)]);
  expect(new Set(values.flat(4)).size).toBe(32);
});

it('cancelling a message runs the compensation of each ctx.map item under its own idempotency key', async () => {
  const undone = new Map();
  const handler = (_, ctx) =>
    ctx.map(['a', 'b'], byName, async (name, ctx) => {
      await ctx.step('book', () => {});
      ctx.onAbort('undo', ({ idempotencyKey }) => void undone.set(idempotencyKey, name));
      await ctx.sleep('2d');
    });
  await simulate(handler, async (app, id) => {
    await app.advance(DAY);
    await app.cancel(id);
    await expect(app.result(id)).rejects.toThrow('cancelled');
  });
  expect([...undone.values()]).toEqual(['b', 'a']);
});

it.each([
  ['the same key, "1"', (ctx) => ctx.map([1, 2, '1'], byName, () => {})],
  [
    'must be a string or a number, not undefined',
    (ctx) => ctx.map([{}], { key: ({ id }) => id }, () => {}),
  ],
  ['key', (ctx) => ctx.map([1], {}, () => {})],
  ['concurrency', (ctx) => ctx.map([1], { ...byName, concurrency: 0 }, () => {})],
  [
    'step was called on an outer context inside the item "a"',
    (ctx) => ctx.map(['a'], byName, () => ctx.step('s', () => {})),
  ],
  ['uuid was called on an outer context', (ctx) => ctx.map(['a'], byName, () => ctx.uuid())],
  [
    'inside the item "b"',
    (ctx) => ctx.map(['a'], byName, (_, outer) => outer.map(['b'], byName, () => outer.sleep(1))),
  ],
  ["such as '30s'", (ctx) => ctx.sleep('2 days')],
])('invalid use of ctx.map is refused with: %s', async (text, run) => {
  await expect(simulate((_, ctx) => run(ctx), undefined, { maxAttempts: 1 })).rejects.toThrow(text);
});

it.each([
  [
    'renames a step of an item',
    'operation 1 of an item of ctx.map',
    (name, ctx) => ctx.map(['a'], byName, (_, ctx) => ctx.step(name, () => {})),
  ],
  [
    'replaces steps with a map',
    'now starts a map',
    (name, ctx) => (name === 'old' ? ctx.step('s', () => {}) : ctx.map(['a'], byName, () => {})),
  ],
])('a message in flight fails with a clear replay error if a deploy %s', async (_, text, run) => {
  let name = 'old';
  const handler = async (__, ctx) => (await run(name, ctx), ctx.sleep('2d'));
  const scenario = async (app, id) => (await app.advance(DAY), (name = 'new'), app.result(id));
  await expect(simulate(handler, scenario)).rejects.toThrow(text);
});

it('ctx.patched returns false in ctx.map items that had already run past that point before the deploy', async () => {
  let isDeployed = false;
  const handler = (_, ctx) =>
    ctx.map(['a', 'b'], byName, async (name, ctx) => {
      const isNew = isDeployed && ctx.patched('check');
      await ctx.sleep('2d');
      return isNew;
    });
  expect(
    await simulate(
      handler,
      async (app, id) => (await app.advance(DAY), (isDeployed = true), app.result(id)),
    ),
  ).toEqual([false, false]);
});

it('ctx.map runs thousands of items once each, across a restart', async ({ annotate }) => {
  await annotate('it stores 4,000 operations');
  const list = Array.from({ length: 2000 }, (_, n) => n);
  let count = 0;
  const handler = (_, ctx) =>
    ctx.map(list, byName, async (n, ctx) => {
      const result = await ctx.step('work', () => ((count += 1), n));
      await ctx.sleep('2d');
      return result;
    });
  expect(
    await simulate(
      handler,
      async (app, id) => (await app.advance(DAY), app.crash(), app.result(id)),
    ),
  ).toEqual(list);
  expect(count).toBe(list.length);
});

it('records the model conversation of each ctx.map item as a thread of its own', async () => {
  const handler = (_, outer) =>
    outer.map(
      ['a', 'b'],
      byName,
      (_name, ctx) => new PromptLog(ctx).next('small', [])(false).model.thread,
    );
  expect(await simulate(handler)).toEqual([1, 2]);
});
