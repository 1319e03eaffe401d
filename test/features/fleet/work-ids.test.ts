import { cpSync } from 'node:fs';
import { describe, expect, it, onTestFinished, vi } from 'vitest';
import { agent, defineContract, fleet, joinMesh, Type } from '../../../src/entry/index.ts';
import { shard } from '../../../src/entry/shards.ts';
import { eventually } from '../../support/poll.ts';
import { newHome, opened } from './running-fleets.ts';
import { KEYS_PER_ORDER, placeOrders, workShop } from './work-shop.ts';

const HOUR = 3_600_000;
const Job = defineContract('job', Type.Object({}), { stableKeys: true });
const Pay = defineContract('pay', Type.Object({}));
const charge = (keys) => (_, ctx) =>
  ctx.step('charge', ({ idempotencyKey }) => void keys.push(idempotencyKey));

// An empty state directory stands for a restore to the time before the first message.
describe('the idempotency keys of steps', { timeout: 120_000 }, () => {
  it("stay the same for an order's effects after a restore, but differ for other work", async () => {
    const lives = [workShop(), workShop(true)];
    for (const { shop, bank } of lives) {
      const home = newHome();
      const apps = [await opened(bank, { home }), await opened(shop, { home })];
      await placeOrders(apps[1]);
      for (const app of apps) await app.close();
    }
    expect(lives[1].keys).toEqual(lives[0].keys);
    expect(new Set(Object.values(lives[0].keys)).size).toBe(3 * KEYS_PER_ORDER);
  });

  it('repeat in a fresh state directory only with the same fleet name, the same message id and stableKeys', async () => {
    const keys = [];
    const desk = agent('desk', { offers: [Job] }, (_, ctx) => ctx.call(Pay, {}));
    const agents = [desk, agent('payer', { offers: [Pay] }, charge(keys))];
    for (const name of ['shop', 'shop', 'other']) {
      const app = await opened(fleet({ name, agents }));
      await app.call(Job, {}, { id: 'job-1' });
      await app.call(Job, {});
      await app.call(Pay, {}, { id: 'pay-1' });
      await app.call(Pay, {}, { key: 'pay-2' });
    }
    expect(keys.filter((key, index) => keys.indexOf(key) < index)).toEqual([
      'skein-work/payer/56dec273427aa2b5f5f1080481a720df/0-charge',
    ]);
  });

  it('are never reused after a loss of state for messages that were sent without an id or key', async () => {
    const keys = [];
    const Plain = defineContract('plain', Type.Object({}));
    const desk = agent('desk', { offers: [Plain] }, (_, ctx) =>
      ctx.callAll(
        Pay,
        Array.from({ length: 20 }, () => ({})),
      ),
    );
    const definition = fleet({
      name: 'shop',
      agents: [desk, agent('payer', { offers: [Pay] }, charge(keys))],
    });
    for (const home of [newHome(), newHome()]) {
      await (await opened(definition, { home })).call(Plain, {});
    }
    expect(new Set(keys).size).toBe(40);
  });

  it('are stable for each schedule tick, however the ticks are batched', async () => {
    const Tick = defineContract('tick', Type.Object({ label: Type.String() }));
    const schedules = ['a', 'b'].map((name) => ({
      name,
      cron: '@hourly',
      catchUp: 'all',
      contract: Tick,
      data: (at) => ({ label: name + at.getTime() }),
    }));
    const real = Date.now;
    const offset = 1.5 * HOUR - (real() % HOUR);
    const now = vi.spyOn(Date, 'now');
    onTestFinished(() => now.mockRestore());
    const runAt = async (home, hours) => {
      const keys = {};
      const note = agent(
        'note',
        { inputs: [Tick] },
        ({ label }, ctx) => void (keys[label] = ctx.idempotencyKey),
      );
      for (const hour of hours) {
        now.mockImplementation(() => real() + offset + hour * HOUR);
        const app = await opened(fleet({ name: 'clock', agents: [note], schedules }), { home });
        await eventually(() => expect(Object.keys(keys)).toHaveLength(2 * hour));
        await app.settled();
        await app.close();
      }
      return keys;
    };
    const home = newHome();
    const restored = newHome();
    await runAt(home, [0]);
    cpSync(home, restored, { recursive: true });
    const first = await runAt(home, [1, 2]);
    expect(await runAt(restored, [2])).toEqual(first);
    expect(new Set(Object.values(first)).size).toBe(4);
  });

  it.each([
    [{}, 4, 3],
    [{ from: 'begin' }, 6, 6],
    [{ restart: true }, 6, 6],
  ])(
    'of a dead letter that is retried with %j: its %i side effects use %i distinct keys',
    async (how, effects, distinct) => {
      const keys = [];
      let isBroken = true;
      const desk = agent('desk', { inputs: [Job], maxAttempts: 1 }, async (_, ctx) => {
        await ctx.step('begin', () => {});
        await ctx.call(Pay, {});
        await ctx.start(Pay, {});
        await ctx.step('end', ({ idempotencyKey }) => {
          keys.push(idempotencyKey);
          if (isBroken) throw new Error('broken');
        });
      });
      const definition = fleet({
        name: 'shop',
        agents: [desk, agent('payer', { offers: [Pay] }, charge(keys))],
      });
      const home = newHome();
      const before = await opened(definition, { home });
      await before.send(Job, {}, { id: 'job-1' });
      await before.settled();
      await before.close();
      isBroken = false;
      const app = await opened(definition, { home });
      await app.retry((await app.deadLetters())[0].key, how);
      await eventually(() => expect(keys).toHaveLength(effects));
      expect(new Set(keys).size).toBe(distinct);
    },
  );

  it('stay with a request that another shard takes over', async () => {
    const keys = [];
    const work = async (_, ctx) => {
      await charge(keys)(_, ctx);
      if (keys.length === 1) throw new Error('broken');
    };
    const agents = ['a', 'b'].map((name) => shard(name, { offers: [Job], maxAttempts: 1 }, work));
    await (await opened(fleet({ name: 'shop', agents }))).call(Job, {}, 'job-1');
    expect(keys).toEqual([expect.stringMatching(/^skein-work/), keys[0]]);
  });

  it("stay the same after a loss of state in a fleet that consumes another fleet's outputs", async () => {
    const keys = [];
    const desk = agent('desk', { inputs: [Job], outputs: [Pay] }, (_, ctx) => ctx.emit(Pay, {}));
    const payer = agent('payer', { inputs: [Pay] }, charge(keys));
    for (const count of [1, 2]) {
      const home = newHome();
      const shop = await opened(fleet({ name: 'shop', agents: [desk], outputs: [Pay] }), { home });
      await shop.send(Job, {}, 'job-1');
      await opened(
        fleet({ name: 'bank', agents: [payer], sources: [{ contract: Pay, fleet: 'shop' }] }),
        { home },
      );
      await eventually(() => expect(keys).toHaveLength(count));
    }
    expect(keys[1]).toBe(keys[0]);
  });

  it('let a joined member refuse an action that a restore repeats', async () => {
    const commitLog = newHome();
    const commit = vi.fn();
    const desk = agent('desk', { offers: [Job] }, (_, ctx) => ctx.act(Pay, {}, { marginMs: 2000 }));
    const committed = [];
    for (const home of [newHome(), newHome()]) {
      const app = await opened(fleet({ name: 'shop', agents: [desk] }), { home });
      const member = await joinMesh({
        home,
        fleet: 'shop',
        members: ['till'],
        actions: [Pay],
        commit,
        commitLog,
      });
      onTestFinished(() => member.leave());
      committed.push((await app.call(Job, {}, 'job-1')).counts.committed);
    }
    expect(committed).toEqual([1, 0]);
    expect(commit).toHaveBeenCalledOnce();
  });
});
