// What a fleet inside an application relies on, embedded and in a cluster. `newPlace` returns one
// of `places.ts`.
import { AsyncLocalStorage } from 'node:async_hooks';
import { expect, it } from 'vitest';
import { z } from 'zod';
import { agent, defineContract, fleet, NonRetryableError, Type } from '../../../src/entry/fleet.ts';
import { until } from '../../support/poll.ts';

export function applicationTests(newPlace) {
  const reaches = (app, id, state) => until(async () => (await app.describe(id)).state === state);

  it("runs handlers and callbacks in no caller's context", async () => {
    const session = new AsyncLocalStorage();
    const Who = defineContract('who', Type.String());
    const Seen = defineContract('seen', Type.Null());
    const seen = [];
    const clerk = agent('clerk', { offers: [Who], outputs: [Seen] }, async (name, ctx) => {
      seen.push(session.getStore(), await ctx.step('query', () => session.getStore()));
      session.enterWith(name);
      ctx.emit(Seen, null);
    });
    const place = await newPlace();
    const onOutput = () => void seen.push(session.getStore());
    const app = await session.run('ann', () =>
      place.open(fleet({ name: 'shop', agents: [clerk], onOutput })),
    );
    for (const name of ['ann', 'bo']) await session.run(name, () => app.call(Who, name));
    await until(() => seen.length === 6);
    expect(new Set(seen)).toEqual(new Set([undefined]));
  });

  it('parses a stored message with the current contract, and retries it once that accepts it', async () => {
    const place = await newPlace();
    const deploy = (fields) => {
      const Signup = defineContract('signup', z.object(fields));
      const welcome = agent('welcome', { offers: [Signup] }, (data, ctx) =>
        ctx.waitForSignal('go').then(() => data),
      );
      return place
        .open(fleet({ name: 'site', agents: [welcome] }))
        .then((app) => ({ app, Signup }));
    };
    const email = z.string();
    const first = await deploy({ email });
    await first.app.send(first.Signup, { email: 'ada' }, { id: 'a' });
    await first.app.drain();

    const strict = (await deploy({ email, plan: z.string() })).app;
    await strict.signal('a', 'go');
    await expect(strict.result('a')).rejects.toThrow('/plan');
    await strict.drain();

    const { app } = await deploy({ email, plan: z.string().default('free') });
    await app.retry((await app.deadLetters())[0].key);
    expect(await app.result('a')).toEqual({ email: 'ada', plan: 'free' });
  });

  it('drops an emitted duplicate for each receiver and user, also after a restart', async () => {
    const place = await newPlace();
    const Tick = defineContract('tick', Type.Object({ user: Type.String(), bar: Type.String() }), {
      user: 'user',
    });
    const Signal = defineContract('signal', Type.Object({ bar: Type.String() }), {
      idempotency: 'bar',
    });
    const handled = [];
    const drops = [];
    const receiver = (name) =>
      agent(
        name,
        { inputs: [Signal] },
        ({ bar }, ctx) => void handled.push(`${name} ${ctx.message.user} ${bar}`),
      );
    const source = agent('source', { inputs: [Tick], outputs: [Signal] }, ({ bar }, ctx) => {
      for (let i = 0; i < 2; i++) ctx.emit(Signal, { bar });
    });
    const run = async (ticks) => {
      const definition = fleet({
        name: 'desk',
        agents: [source, receiver('risk'), receiver('desk')],
      });
      const app = await place.open(definition, {
        onEvent: (event) => event.kind === 'duplicate' && drops.push(event.detail),
      });
      await Promise.all(ticks.map(([user, bar]) => app.send(Tick, { user, bar })));
      await app.settled();
      await app.drain();
      return handled.splice(0).toSorted((a, b) => a.localeCompare(b));
    };

    const ticks = [...Array.from({ length: 4 }, () => ['ann', '1']), ['bo', '1']];
    expect(await run(ticks)).toEqual(['desk ann 1', 'desk bo 1', 'risk ann 1', 'risk bo 1']);
    expect(drops).toEqual(Array(16).fill(expect.stringContaining('the same bar')));
    expect(await run([...ticks, ['ann', '2']])).toEqual(['desk ann 2', 'risk ann 2']);
  });

  it('drops an emitted duplicate that has another ordering key, and keeps the order of the rest', async () => {
    const Batch = defineContract('batch', Type.Number());
    const Fill = defineContract(
      'fill',
      Type.Object({ order: Type.Number(), desk: Type.Number() }),
      {
        idempotency: 'order',
        orderingKey: 'desk',
      },
    );
    const orders = Array.from({ length: 20 }, (_, i) => i);
    const handled = [];
    const source = agent('source', { inputs: [Batch], outputs: [Fill] }, (desk, ctx) => {
      for (const order of orders) ctx.emit(Fill, { order, desk });
    });
    const books = agent('books', { offers: [Fill] }, (fill) => void handled.push(fill));
    const app = await (await newPlace()).open(fleet({ name: 'desk', agents: [source, books] }));
    for (const order of [0, 1, 2, 3]) await app.call(Fill, { order, desk: 100 + order });
    await app.settled();
    await Promise.all([1, 2, 3, 4, 5, 6].map((desk) => app.send(Batch, desk)));
    await app.settled();

    const sorted = (fills) => fills.toSorted((a, b) => a.order - b.order);
    expect(sorted(handled).map(({ order }) => order)).toEqual(orders);
    for (const fills of Map.groupBy(handled, ({ desk }) => desk).values()) {
      expect(fills).toEqual(sorted(fills));
    }
  });

  it('makes a dead letter of a sent or emitted message that has not started within its ttl', async () => {
    const Quote = defineContract('quote', Type.String());
    const Relay = defineContract('relay', Type.Null());
    const trader = agent('trader', { offers: [Quote], order: 'all' }, (text, ctx) =>
      text === 'blocker' ? ctx.waitForSignal('go') : text,
    );
    const relay = agent('relay', { inputs: [Relay], outputs: [Quote] }, (_, ctx) =>
      ctx.emit(Quote, 'emitted', { ttl: 50 }),
    );
    const app = await (await newPlace()).open(fleet({ name: 'desk', agents: [trader, relay] }));
    await app.send(Quote, 'blocker', { id: 'blocker' });
    await reaches(app, 'blocker', 'waiting');
    await app.send(Quote, 'stale', { id: 'stale', ttl: '50ms' });
    await app.send(Quote, 'fresh', { id: 'fresh', ttl: '1h' });
    await app.send(Relay, null);
    await expect(app.result('stale')).rejects.toMatchObject({ reason: 'expired' });
    await until(async () => (await app.deadLetters()).length === 2);

    await app.signal('blocker', 'go');
    expect(await app.result('fresh')).toBe('fresh');
    for (const { key } of await app.deadLetters()) await app.retry(key);
    expect(await app.result('stale')).toBe('stale');
  });

  it("keeps a dead letter's signals for its retry, and stores no refusal under a key", async () => {
    const Order = defineContract('order', Type.Object({ customer: Type.String() }), {
      orderingKey: 'customer',
    });
    let isBroken = true;
    const seller = agent('seller', { offers: [Order] }, async (_, ctx) => {
      await ctx.step(
        'invoice',
        () => isBroken && Promise.reject(new NonRetryableError('no template')),
      );
      return [await ctx.waitForSignal('paid'), await ctx.waitForSignal('paid', { timeoutMs: 1 })];
    });
    const app = await (await newPlace()).open(fleet({ name: 'shop', agents: [seller] }));
    const ids = ['a', 'b', 'c', 'd'];
    for (const id of ids) {
      expect(await app.signal(id, 'paid', id, 'event-1')).toBe(false);
      const receipt = await app.send(Order, { customer: id }, { id });
      await reaches(app, id, 'failed');
      expect(await app.send(Order, { customer: id }, { id })).toEqual({
        id: receipt.id,
        state: 'failed',
      });
      for (let i = 0; i < 2; i++) expect(await app.signal(id, 'paid', id, 'event-1')).toBe(true);
    }

    isBroken = false;
    for (const { key } of await app.deadLetters()) await app.retry(key);
    for (const id of ids) expect(await app.result(id)).toEqual([id, null]);
  });
}
