// Nothing that a fleet has accepted is dropped or doubled silently, embedded and in a cluster.
// `newPlace` returns one of `places.ts`.
import { setTimeout as sleep } from 'node:timers/promises';
import { expect, it } from 'vitest';
import { agent, defineContract, fleet, Type } from '../../../src/entry/fleet.ts';
import { until } from '../../support/poll.ts';
import { collectWarnings } from './engine/warnings.ts';
import { runCli } from './places.ts';

const EVERY_SECOND = '* * * * * *';
const CONFLICT = { code: 'idempotency-conflict' };
const byText = (a, b) => a.localeCompare(b);

export function acceptedWorkTests(newPlace) {
  it('rejects a send whose id, key or idempotency field was used with other data', async () => {
    const Ship = defineContract(
      'ship',
      Type.Object({ item: Type.String(), order: Type.Optional(Type.String()) }),
      {
        idempotency: 'order',
      },
    );
    const shipped = [];
    const place = await newPlace();
    const packer = agent('packer', { inputs: [Ship] }, ({ item }) => void shipped.push(item));
    const app = await place.open(fleet({ name: 'shop', agents: [packer] }));

    for (const [n, sender] of [app, await place.connect()].entries()) {
      for (const [fields, options] of [
        [{}, { id: `id-${n}` }],
        [{}, { key: `key-${n}` }],
        [{ order: `order-${n}` }, {}],
      ]) {
        const { id } = await sender.send(Ship, { item: 'tea', ...fields }, options);
        const kettle = { item: 'kettle', ...fields };
        await expect(sender.send(Ship, kettle, options)).rejects.toMatchObject(CONFLICT);
        expect(await sender.send(Ship, kettle, { ...options, onConflict: 'first' })).toEqual({
          id,
          conflict: true,
        });
        expect(await sender.send(Ship, { item: 'tea', ...fields }, options)).toEqual({ id });
      }
    }
    await app.settled();
    expect(shipped).toEqual(Array(6).fill('tea'));
  });

  it("deduplicates sent and emitted messages by their field id with idempotency: 'data.id'", async () => {
    const Paid = defineContract('paid', Type.Object({ id: Type.String(), note: Type.String() }), {
      idempotency: 'data.id',
    });
    const Webhook = defineContract('webhook', Type.String());
    const credited = [];
    const agents = [
      agent('hook', { inputs: [Webhook], outputs: [Paid] }, (id, ctx) =>
        ctx.emit(Paid, { id, note: '' }),
      ),
      agent('credit', { inputs: [Paid] }, ({ id }) => void credited.push(id)),
    ];
    const place = await newPlace();
    const app = await place.open(fleet({ name: 'bank', inputs: [Paid, Webhook], agents }));
    const large = { id: 'large', note: 'x'.repeat(2_000_000) };
    for (const sender of [app, await place.connect()]) {
      await sender.send(Paid, { id: 'sent', note: '' });
      await sender.send(Paid, large);
      await sender.send(Webhook, 'emitted');
      await app.settled();
    }
    await app.send(Webhook, 'large');
    await app.settled();
    expect(credited.toSorted(byText)).toEqual(['emitted', 'large', 'sent']);
  });

  it('expires a sent, emitted, started or called message after the ttlMax of its contract, unless it has a ttl', async () => {
    const Quote = defineContract('quote', Type.String(), { ttlMax: 1000 });
    const Block = defineContract('block', Type.Null());
    const Relay = defineContract('relay', Type.String());
    const handled = [];
    const agents = [
      agent('trader', { inputs: [Block], offers: [Quote], order: 'all' }, (quote, ctx) =>
        quote === null ? ctx.waitForSignal('go') : void handled.push(quote),
      ),
      agent('relay', { offers: [Relay], outputs: [Quote] }, async (how, ctx) => {
        if (how === 'call') return ctx.call(Quote, how).catch((error) => error.reason);
        return void (await ctx[how](Quote, how));
      }),
    ];
    const app = await (await newPlace()).open(fleet({ name: 'desk', agents }));
    const { id } = await app.send(Block, null);
    await until(async () => (await app.describe(id)).state === 'waiting');
    await app.send(Quote, 'send');
    await app.send(Quote, 'patient', { ttl: '1h' });
    await app.call(Relay, 'emit');
    await app.call(Relay, 'start');
    expect(await app.call(Relay, 'call')).toBe('expired');
    await expect
      .poll(async () => (await app.deadLetters()).map(({ reason }) => reason))
      .toEqual(Array(4).fill('expired'));

    await app.signal(id, 'go');
    await app.settled();
    expect(handled).toEqual(['patient']);
    await app.retry(
      (await app.deadLetters()).find(({ bytes }) => JSON.parse(bytes).data === 'send').key,
    );
    await app.settled();
    expect(handled).toEqual(['patient', 'send']);
  });

  it('keeps unread outputs past the retention period until their subscription reads them or is deleted', async () => {
    const Order = defineContract('order', Type.Integer());
    const Invoice = defineContract('invoice', Type.Integer());
    const bill = agent('bill', { inputs: [Order], outputs: [Invoice] }, (n, ctx) =>
      ctx.emit(Invoice, n),
    );
    const place = await newPlace();
    const events = [];
    const warnings = collectWarnings();
    const isReported = (name) =>
      [...events, ...warnings()].some((text) => text.includes(`skein subscribe ${name} --delete`));
    const definition = fleet({ name: 'shop', agents: [bill], retention: { maxAgeMs: 1000 } });
    const app = await place.open(definition, {
      onEvent: (event) => events.push(JSON.stringify(event)),
    });
    const read = async (name) => {
      const invoices = [];
      await app.subscribe({ name, follow: false }, (n) => invoices.push(n));
      return invoices;
    };
    const firstKept = async () => (await app.status()).outputs.first;
    for (const name of ['accounting', 'former', 'trial']) await read(name);
    await app.send(Order, 1);
    await app.settled();
    await until(() => isReported('accounting'));

    expect(await read('accounting')).toEqual([1]);
    expect(await (await place.connect()).unsubscribe('trial')).toBe(true);
    expect(await app.unsubscribe('trial')).toBe(false);
    await until(() => isReported('former'));
    expect(await firstKept()).toBe(1);
    expect((await runCli(['subscribe', 'former', '--delete', ...place.flags])).code).toBe(0);
    await expect.poll(firstKept).toBe(2);
    expect((await runCli(['subscribe', 'former', '--delete', ...place.flags])).code).toBe(1);
  });

  /** Emitted payments queue behind a message that waits for the signal `go`. */
  async function blockedPayments(place) {
    const Pay = defineContract(
      'pay',
      Type.Object({ order: Type.String(), account: Type.String() }),
      {
        idempotency: 'order',
        orderingKey: 'account',
      },
    );
    const Order = defineContract(
      'order',
      Type.Object({ order: Type.String(), ttl: Type.Optional(Type.Integer()) }),
    );
    const paid = [];
    const agents = [
      agent('shop', { inputs: [Order], outputs: [Pay] }, ({ order, ttl }, ctx) =>
        ctx.emit(Pay, { order, account: 'a' }, { ttl }),
      ),
      agent('bank', { inputs: [Pay] }, async ({ order }, ctx) => {
        if (order.startsWith('wait')) await ctx.waitForSignal('go');
        paid.push(order);
      }),
    ];
    const open = () => place.open(fleet({ name: 'shop', inputs: [Order, Pay], agents }));
    const app = await open();
    const { id: blocker } = await app.send(Pay, { order: 'wait', account: 'a' });
    await until(async () => (await app.describe(blocker)).state === 'waiting');
    return { Order, Pay, app, open, blocker, paid };
  }
  const ORDERS = ['1', '2', '3', '4', '5', '6'];
  const emitted = async (app, Order, data) => {
    const { id } = await app.send(Order, data);
    await app.result(id);
    return id;
  };

  it('frees the key of an emitted message that is cancelled before it starts, also after a restart', async () => {
    const { Order, app: first, open, blocker, paid } = await blockedPayments(await newPlace());
    const ids = await Promise.all(ORDERS.map((order) => emitted(first, Order, { order })));
    await first.close();
    const app = await open();
    for (const id of ids) expect(await app.cancel(id)).toBe(true);
    await app.signal(blocker, 'go');
    await app.settled();

    for (const order of [...ORDERS, ...ORDERS]) await emitted(app, Order, { order });
    await app.settled();
    expect(paid.toSorted(byText)).toEqual([...ORDERS, 'wait']);
  });

  it('does the work of an expired emitted message once, by its repeat or by its retry', async () => {
    const { Order, app, blocker, paid } = await blockedPayments(await newPlace());
    for (const order of ORDERS) await emitted(app, Order, { order, ttl: 200 });
    await expect.poll(async () => (await app.deadLetters()).length).toBe(ORDERS.length);
    await app.signal(blocker, 'go');
    await app.settled();

    for (const order of ORDERS.slice(0, 3)) await emitted(app, Order, { order });
    await app.settled();
    expect(paid.toSorted(byText)).toEqual(['1', '2', '3', 'wait']);
    for (const { key } of await app.deadLetters()) await app.retry(key);
    await app.settled();
    for (const order of ORDERS) await emitted(app, Order, { order });
    await app.settled();
    expect(paid.toSorted(byText)).toEqual([...ORDERS, 'wait']);
  });

  it('keeps the key of a cancelled emitted message that had started, or that a sent message shares', async () => {
    const { Order, Pay, app, blocker, paid } = await blockedPayments(await newPlace());
    const shared = await emitted(app, Order, { order: 'shared' });
    const bank = async () => (await app.status()).agents.find(({ name }) => name === 'bank');
    await until(async () => (await bank()).waiting === 1);
    await app.send(Pay, { order: 'shared', account: 'a' });
    await until(async () => (await bank()).waiting === 2);
    await app.cancel(shared);
    await until(async () => (await bank()).waiting === 1);
    await app.signal(blocker, 'go');
    await app.settled();
    const started = await emitted(app, Order, { order: 'wait again' });
    await until(async () => (await bank()).suspended === 1);
    await app.cancel(started);
    await app.settled();

    for (const order of ['shared', 'wait again']) await emitted(app, Order, { order });
    await app.settled();
    expect(paid).toEqual(['wait', 'shared']);
  });

  it.for(['defined', 'set at run time'])(
    "a schedule that is %s with overlap: 'skip' sends no tick while its last one is open, also after a restart",
    async (how) => {
      const Sync = defineContract('sync', Type.Null());
      const ticks = [];
      const syncer = agent('syncer', { inputs: [Sync] }, async (_, ctx) => {
        await ctx.step('note', () => void ticks.push(ctx.message.correlation));
        await ctx.waitForSignal('go');
      });
      const schedule = {
        name: 'sync',
        cron: EVERY_SECOND,
        contract: Sync,
        data: null,
        overlap: 'skip',
      };
      const definition = fleet({
        name: 'crm',
        agents: [syncer],
        schedules: how === 'defined' ? [schedule] : [],
      });
      const place = await newPlace();
      const warnings = collectWarnings();
      const open = async () => {
        const opened = await place.open(definition);
        if (how !== 'defined') await opened.setSchedule(schedule);
        return opened;
      };
      const first = await open();
      await until(
        () =>
          ticks.length > 0 &&
          warnings().some((text) => text.includes('the schedule sync skips its ticks')),
      );
      await first.close();
      const app = await open();
      await sleep(2500);
      expect(new Set(ticks).size).toBe(1);
      expect(await app.schedules()).toMatchObject([{ name: 'sync', overlap: 'skip' }]);

      await app.cancel(ticks[0]);
      await until(() => new Set(ticks).size === 2);
    },
  );
}
