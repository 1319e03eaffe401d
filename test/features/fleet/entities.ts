// Who holds an entity's lease, and whose its state and events are, embedded and in a cluster.
// `newPlace` returns one of `places.ts`.
import { expect, it } from 'vitest';
import { agent, defineContract, fleet, NonRetryableError, Type } from '../../../src/entry/fleet.ts';
import { entity } from '../../../src/entry/shards.ts';
import { until } from '../../support/poll.ts';

export const Account = entity('account', Type.Object({ cents: Type.Integer() }));
export const Deposit = defineContract(
  'deposit',
  Type.Object({ user: Type.String(), account: Type.String() }),
  { user: 'user' },
);
export const teller = agent('teller', { offers: [Deposit] }, ({ account }, ctx) =>
  Account.publish(ctx, account, { cents: 5 }),
);

const Work = defineContract('work', Type.Null());
const Try = defineContract('try', Type.Null());
const rival = agent('rival', { offers: [Try] }, (_, ctx) =>
  Account.lease(ctx, 'acme', () => 'leased'),
);
const decline = () => Promise.reject(new NonRetryableError('declined'));

/** Adds each event to `seen`, once `gate` has resolved. */
export function billing(seen, gate = null) {
  return agent('billing', { inputs: [Account.Changed] }, async (change, ctx) => {
    await ctx.step('look up', () => gate);
    await ctx.step('bill', () => void seen.push(change));
  });
}

export function entityTests(newPlace) {
  const open = async (...agents) =>
    (await newPlace()).open(fleet({ name: 'bank', agents: [Account, ...agents] }));
  const withHandler = (handler, options = {}) =>
    open(
      rival,
      agent('desk', { offers: [Work], ...options }, (_, ctx) => handler(ctx)),
    );
  const read = (app, id = 'acme') => app.call(Account.Delta, { entity: id });
  const waitsForSignal = (app) =>
    until(async () => JSON.stringify((await app.describe('work')).waitsFor).includes('"go"'));
  const failed = async (app) => {
    await expect(app.call(Work, null, { id: 'work' })).rejects.toThrow('declined');
    return (await app.deadLetters())[0].key;
  };

  it.for([
    [
      'Promise.all',
      (ctx, refund) => Promise.all(['a', 'b', 'c'].map((order) => refund(order, ctx))),
    ],
    ['ctx.map', (ctx, refund) => ctx.map(['a', 'b', 'c'], { key: (order) => order }, refund)],
  ])('gives the lease to one of the parallel calls in %s', async ([, inParallel]) => {
    const paid = [];
    const refund = (order, ctx) =>
      Account.lease(ctx, 'acme', async (lease) => {
        if (lease.value.cents < 500) return null;
        await ctx.step(`pay ${order}`, () => void paid.push(order));
        await lease.publish({ cents: lease.value.cents - 500 });
        return order;
      });
    const app = await withHandler((ctx) => inParallel(ctx, refund), { budget: { usd: 10 } });
    await app.call(Account.Delta, { entity: 'acme', changes: { cents: 600 } });

    await app.call(Work, null);

    expect(paid).toHaveLength(1);
    expect(await read(app)).toEqual({ value: { cents: 100 }, version: 2, leasedBy: null });
  });

  it('refuses a nested lease, and keeps the outer one', async () => {
    const app = await withHandler((ctx) =>
      Account.lease(ctx, 'acme', async () => {
        const other = await Account.lease(ctx, 'other', () => 'leased');
        const same = await Account.lease(ctx, 'acme', () => 'leased').catch(
          (error) => error.message,
        );
        await ctx.waitForSignal('go');
        return [other, same];
      }),
    );
    await app.send(Work, null, { id: 'work' });
    await waitsForSignal(app);

    expect(await app.call(Try, null)).toBeNull();
    await app.signal('work', 'go');
    expect(await app.result('work')).toEqual([
      'leased',
      expect.stringContaining('already leased by the call around this one'),
    ]);
  });

  it('releases a lease when its message completes after a caught error', async () => {
    const app = await withHandler((ctx) =>
      Account.lease(ctx, 'acme', () => ctx.step('charge', decline)).catch(() => 'declined'),
    );
    expect(await app.call(Work, null)).toBe('declined');

    expect((await read(app)).leasedBy).toBeNull();
    expect(await app.call(Try, null)).toBe('leased');
  });

  it('releases a lease whose work has failed while its handler continues, and replays that handler', async () => {
    const app = await withHandler(async (ctx) => {
      const first = await Account.lease(ctx, 'acme', () => ctx.step('charge', decline)).catch(
        (error) => error.message,
      );
      await ctx.waitForSignal('go');
      return [first, await Account.lease(ctx, 'acme', () => 'leased')];
    });
    await app.send(Work, null, { id: 'work' });
    await waitsForSignal(app);

    expect(await app.call(Try, null)).toBe('leased');
    await app.signal('work', 'go');
    expect(await app.result('work')).toEqual(['declined', 'leased']);
  });

  it('lets a handler take the lease again at once after its work has failed', async () => {
    const app = await withHandler((ctx) =>
      Account.lease(ctx, 'acme', () => ctx.step('charge', decline)).catch(() =>
        Account.lease(ctx, 'acme', () => 'leased'),
      ),
    );
    expect(await app.call(Work, null)).toBe('leased');
  });

  it('releases the lease of a cancelled message', async () => {
    const app = await withHandler((ctx) =>
      Account.lease(ctx, 'acme', () => ctx.waitForSignal('go')),
    );
    await app.send(Work, null, { id: 'work' });
    await waitsForSignal(app);

    await app.cancel('work');

    await expect.poll(() => app.call(Try, null)).toBe('leased');
  });

  it('publishes and releases after the work has used up its budget', async () => {
    const app = await withHandler(
      (ctx) =>
        Account.lease(ctx, 'acme', async (lease) => {
          await ctx.step('ask the model', () => ctx.spend({ usd: 2 }));
          await lease.publish({ cents: 1 });
        }),
      { perKey: { budget: { usd: 1 } } },
    );
    await app.send(Work, null);

    await expect
      .poll(() => read(app), { timeout: 10_000 })
      .toEqual({ value: { cents: 1 }, version: 1, leasedBy: null });
  });

  it.for([
    ['at its failed step', {}],
    ['from the top', { restart: true }],
    ['from a step before the lease', { from: 'prepare' }],
  ])('keeps the lease of a dead letter, which is then retried %s', async ([, options]) => {
    let charges = 0;
    const app = await withHandler(async (ctx) => {
      await ctx.step('prepare', () => {});
      return Account.lease(ctx, 'acme', () =>
        ctx.step('charge', () => ((charges += 1) === 1 ? decline() : 'paid')),
      );
    });
    const key = await failed(app);
    expect(await app.call(Try, null)).toBeNull();

    await app.retry(key, options);

    expect(await app.result('work')).toBe('paid');
    expect(await app.call(Try, null)).toBe('leased');
  });

  it('repeats no step of a lease that it has released', async () => {
    let charges = 0;
    const app = await withHandler(async (ctx) => {
      await Account.lease(ctx, 'acme', () => ctx.step('charge', () => (charges += 1)));
      await ctx.step('mail', decline);
    });

    await app.retry(await failed(app), { from: 'charge' });

    await expect(app.result('work')).rejects.toThrow('--restart');
    expect(charges).toBe(1);
  });

  it('delivers the event of a change whose message is cancelled', async () => {
    const seen = [];
    const gate = Promise.withResolvers();
    const desk = agent('desk', { offers: [Work] }, async (_, ctx) => {
      await Account.publish(ctx, 'acme', { cents: 50 });
      await ctx.waitForSignal('go');
    });
    const app = await open(desk, billing(seen, gate.promise));
    await app.send(Work, null, { id: 'work' });
    await waitsForSignal(app);

    await app.cancel('work');
    await expect(app.result('work')).rejects.toThrow('cancelled');
    gate.resolve(null);

    await app.settled();
    expect(seen).toMatchObject([{ entity: 'acme', value: { cents: 50 }, by: 'desk' }]);
  });

  it('keeps an entity and its open event when its only writer is erased', async () => {
    const seen = [];
    const gate = Promise.withResolvers();
    const app = await open(teller, billing(seen, gate.promise));
    await app.call(Deposit, { user: 'ann', account: 'acme' });

    const { unreached } = await app.forgetUser('ann');
    gate.resolve(null);

    expect(unreached).toEqual([expect.stringContaining('an entity of the agent entity-account')]);
    expect((await read(app)).value).toEqual({ cents: 5 });
    await app.settled();
    expect(seen).toMatchObject([{ entity: 'acme', value: { cents: 5 } }]);
  });

  it("erases an entity that has the user's id, and emits its deletion", async () => {
    const seen = [];
    const app = await open(teller, billing(seen));
    await app.call(Deposit, { user: 'ann', account: 'ann' });
    await app.settled();

    const { unreached } = await app.forgetUser('ann');

    expect(unreached).toEqual([]);
    expect((await read(app, 'ann')).value).toBeNull();
    await app.settled();
    expect(seen.slice(1)).toEqual([
      { entity: 'ann', changes: null, value: null, version: 2, by: null },
    ]);
  });
}
