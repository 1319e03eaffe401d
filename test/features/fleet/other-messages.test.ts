import { describe, expect, it } from 'vitest';
import {
  agent,
  defineContract,
  fleet,
  NonRetryableError,
  simulateFleet,
  Type,
} from '../../../src/entry/index.ts';
import { until } from '../../support/poll.ts';
import { openPartitions } from './partition/partitions.ts';
import { newHome, opened } from './running-fleets.ts';

const DAY = 86_400_000;
const fields = Type.Object({
  key: Type.String(),
  to: Type.Optional(Type.String()),
  who: Type.Optional(Type.String()),
});
const keyed = (name, terms = {}) =>
  defineContract(name, fields, { orderingKey: 'key', result: Type.Any(), ...terms });
const [Parent, Child] = [keyed('parent'), keyed('child')];
const define = (parent, child) =>
  fleet({
    name: 'test',
    agents: [
      agent('parent', { offers: [Parent] }, parent),
      agent('child', { offers: [Child] }, child),
    ],
  });
const simulate = async (
  definition,
  scenario = (app) => app.call(Parent, { key: 'p' }),
  options = { faults: false },
) => (await simulateFleet(definition, options, scenario)).map(({ value }) => value);
const errorOf = (promise) => promise.then(String, ({ name, message }) => `${name}: ${message}`);

/** Returns the data of all signals `n` up to the one that is `end`. */
async function collect(_, ctx) {
  const received = [];
  for (let one; (one = await ctx.waitForSignal('n')) !== 'end';) received.push(one);
  return received;
}

/** Signals one child and waits for it, and cancels another. */
async function supervise({ to = 'c' }, ctx) {
  const [first, second] = [
    await ctx.start(Child, { key: to }),
    await ctx.start(Child, { key: `${to}-2` }),
  ];
  for (const n of [1, 2, 3, 'end']) {
    await ctx.sendSignal(first.id, 'n', n);
    await ctx.sleep(1);
  }
  const [received, wasOpen] = [await ctx.result(first.id), await ctx.cancel(second.id)];
  const cancelled = await ctx.result(second.id).catch(({ name }) => name);
  return [
    received,
    wasOpen,
    cancelled,
    await ctx.cancel(first.id),
    await ctx.sendSignal('nobody', 'n'),
  ];
}
const SUPERVISED = [[1, 2, 3], true, 'CancelledError', false, false];

/** A child that fails until it is repaired, and a parent that returns its result. */
function fragile() {
  const state = { isBroken: true, starts: 0 };
  const parent = async ({ to = 'c' }, ctx) => ctx.result((await ctx.start(Child, { key: to })).id);
  const child = async (_, ctx) => {
    await ctx.step('begin', () => void (state.starts += 1));
    if (state.isBroken) throw new NonRetryableError('broken');
    return 'repaired';
  };
  async function retryBoth(app, id) {
    await expect(app.result(id)).rejects.toThrow('broken');
    state.isBroken = false;
    for (const name of ['child', 'parent']) {
      await app.retry(
        (await app.deadLetters()).find(({ audience }) => audience.endsWith(name)).key,
      );
      await app.settled();
    }
    expect(await app.result(id)).toBe('repaired');
    expect(state.starts).toBe(1);
  }
  return { definition: define(parent, child), retryBoth };
}

describe('a handler that starts, signals or awaits other messages', () => {
  it('signals, awaits and cancels exactly once under crashes', async ({ annotate }) => {
    await annotate('simulates several seeds');
    const results = await simulate(define(supervise, collect), undefined, { seeds: 8 });
    expect(results).toEqual(results.map(() => SUPERVISED));
  });

  it('reaches those messages in an embedded fleet too, staying suspended across a restart', async () => {
    const parent = async (_, ctx) => {
      const { id } = await ctx.start(Child, { key: 'c' });
      await ctx.sendSignal(id, 'n', 'x'.repeat(400_000));
      ctx.setStatus(id);
      return (await ctx.result(id))[0].length;
    };
    const definition = define(parent, collect);
    const home = newHome();
    const first = await opened(definition, { home });
    const { id } = await first.send(Parent, { key: 'p' });
    await until(async () => (await first.describe(id)).state === 'waiting', { interval: 5 });
    const { status, waitsFor } = await first.describe(id);
    expect(waitsFor).toEqual([{ kind: 'call', name: `result ${Child.type}`, until: null }]);
    await first.close();
    const second = await opened(definition, { home });
    await second.signal(status, 'n', 'end');
    expect(await second.result(id)).toBe(400_000);
  });

  it("gets a child message's result even after keepResultsMs, because it expires only once the parent has ended", async () => {
    let child;
    const parent = async (_, ctx) => {
      ({ id: child } = await ctx.start(Child, { key: 'c' }));
      await ctx.sleep(3 * DAY);
      return ctx.result(child);
    };
    await simulate(
      define(parent, () => 42),
      async (app) => {
        expect(await app.call(Parent, { key: 'p' })).toBe(42);
        await app.advance(2 * DAY);
        await expect(app.result(child)).rejects.toMatchObject({ code: 'not-found' });
      },
    );
  });

  it("keeps a child's failure for a later ctx.result, and no result beyond the parent's end", async () => {
    const ids = [];
    const parent = async (_, ctx) => {
      for (const [n, key] of ['fails', 'unawaited'].entries()) {
        ({ id: ids[n] } = await ctx.start(Child, { key }));
      }
      const first = await errorOf(ctx.result(ids[0]));
      await ctx.sleep(3 * DAY);
      return [first, await errorOf(ctx.result(ids[0]))];
    };
    const child = ({ key }) =>
      key === 'fails' ? Promise.reject(new NonRetryableError('broken')) : key;
    await simulate(define(parent, child), async (app) => {
      expect(await app.call(Parent, { key: 'p' })).toEqual([
        expect.stringContaining('broken'),
        expect.stringContaining('broken'),
      ]);
      expect(await app.result(ids[1])).toBe('unawaited');
      await app.advance(2 * DAY);
      await expect(app.result(ids[1])).rejects.toMatchObject({ code: 'not-found' });
    });
  });

  it('replays results that it has received even after they expire', async () => {
    const ids = [];
    const parent = async (_, ctx) => {
      for (const n of [0, 1, 2]) {
        ({ id: ids[n] } = await ctx.start(Child, { key: `c${n}` }));
        if (n === 1) await ctx.sleep(2 * DAY);
        if (n < 2) await ctx.result(ids[n]);
      }
      await ctx.waitForSignal('go');
      const results = await ctx.map(ids, { key: (id) => id }, (id, ctx) => ctx.result(id));
      if (isBroken) throw new NonRetryableError('broken');
      return results;
    };
    let isBroken = true;
    await simulate(
      define(parent, ({ key }) => key),
      async (app) => {
        const { id } = await app.send(Parent, { key: 'p' });
        const stored = () =>
          Promise.all(ids.map((one) => app.result(one).catch(({ code }) => code)));
        await app.advance(6 * DAY);
        expect(await stored()).toEqual(['not-found', 'not-found', 'c2']);
        await app.signal(id, 'go');
        await app.advance(2 * DAY);
        expect(await stored()).toEqual(['not-found', 'not-found', 'not-found']);
        isBroken = false;
        await app.retry((await app.deadLetters())[0].key, { from: 'go' });
        await app.signal(id, 'go');
        await app.settled();
        expect(await app.result(id)).toEqual(['c0', 'c1', 'c2']);
      },
    );
  });

  it('leaves the child running if it stops waiting', async () => {
    const parent = async (_, ctx) => {
      const { id } = await ctx.start(Child, { key: 'c' });
      await Promise.race([ctx.result(id), ctx.sleep(1000)]);
      return id;
    };
    const child = (_, ctx) => ctx.sleep(DAY).then(() => 'late');
    expect(
      await simulate(define(parent, child), async (app) =>
        app.result(await app.call(Parent, { key: 'p' })),
      ),
    ).toEqual(['late']);
  });

  it('continues after it and its child message have failed and both dead letters are retried', async () => {
    const { definition, retryBoth } = fragile();
    await simulate(definition, async (app) =>
      retryBoth(app, (await app.send(Parent, { key: 'p' })).id),
    );
  });

  it('gets a DeadlockError if it awaits a message that its own ordering key blocks', async () => {
    const parent = async ({ to }, ctx) =>
      to ?? errorOf(ctx.result((await ctx.start(Parent, { key: 'p', to: 'x' })).id));
    expect(await simulate(define(parent, collect))).toEqual([
      expect.stringContaining('DeadlockError'),
    ]);
    const waiter = async ({ to }, ctx) =>
      to ?? ctx.result((await ctx.start(Child, { key: 'c' })).id);
    const caller = (_, ctx) =>
      ctx.sleep(DAY).then(() => errorOf(ctx.call(Parent, { key: 'p', to: 'x' })));
    expect(await simulate(define(waiter, caller))).toEqual([
      expect.stringContaining('DeadlockError'),
    ]);
  });

  it.each([
    [(ctx) => ctx.result(ctx.message.id), 'not an id that ctx.start returned'],
    [(ctx) => ctx.cancel('order-1'), 'not an id that ctx.start returned'],
    [(ctx) => ctx.sendSignal('', 'n'), 'the id of a message'],
    [(ctx) => ctx.sendSignal('a', Child, {}), 'key'],
    [(ctx) => ctx.sendSignal('a', 'skein.callback.x'), 'reserved for callbacks'],
    [(ctx) => ctx.step('inside', () => ctx.sendSignal('a', 'n')), 'inside step'],
  ])('is refused: %s', async (misuse, message) => {
    const parent = (_, ctx) => errorOf((async () => misuse(ctx))());
    expect(await simulate(define(parent, collect))).toEqual([expect.stringContaining(message)]);
  });

  it.each([
    ['resource == Resource::"agent:test/child"', 'a policy forbids this signal to child'],
    ['resource == Resource::"agent:test/bank"', 'true'],
  ])('is subject to a policy for %s', async (resource, expected) => {
    const policy = `forbid (principal == Agent::"agent:test/parent", action, ${resource});`;
    const parent = (_, ctx) => errorOf(ctx.sendSignal('order', 'n', 'end'));
    const scenario = async (app) => (
      await app.send(Child, { key: 'c' }, { id: 'order' }),
      app.call(Parent, { key: 'p' })
    );
    const { agents } = define(parent, collect);
    const bank = agent('bank', { offers: [keyed('pay')] }, () => null);
    expect(
      await simulate(fleet({ name: 'test', agents: [...agents, bank], policy }), scenario),
    ).toEqual([expect.stringContaining(expected)]);
  });

  it('can signal only messages of the same user, and erasing that user removes the unread signal', async () => {
    const [Send, Hold] = [keyed('send', { user: 'who' }), keyed('hold', { user: 'who' })];
    const agents = [
      agent('sender', { offers: [Send] }, ({ to }, ctx) =>
        errorOf(ctx.sendSignal(to, 'unread', 'my diagnosis')),
      ),
      agent('holder', { offers: [Hold] }, collect),
    ];
    const app = await opened(fleet({ name: 'test', agents }));
    for (const who of ['ann', 'bob']) await app.send(Hold, { key: who, who }, { id: who });
    expect(await app.call(Send, { key: 's', who: 'ann', to: 'bob' })).toBe('false');
    expect(
      await app.call(Send, { key: 's', who: 'ann', to: (await app.describe('bob')).id }),
    ).toContain('only messages of the same user');
    expect(await app.call(Send, { key: 's', who: 'ann', to: 'ann' })).toBe('true');
    const stored = async () =>
      JSON.stringify(await app.host.read('flow', { table: 'signal', prefix: '', limit: 9 }));
    expect(await stored()).toContain('my diagnosis');
    await app.forgetUser('ann');
    expect(await stored()).toBe('[]');
  });
});

describe('a handler that addresses messages in other partitions', { timeout: 120_000 }, () => {
  it('signals, awaits and cancels under lost requests and a restart', async ({ annotate }) => {
    await annotate('waits out lost requests');
    const app = await openPartitions(define(supervise, collect), { faults: 0.1 });
    const sent = await Promise.all(
      [0, 1, 2].map((one) =>
        app.send(Parent, { key: app.keyIn(one), to: app.keyIn((one + 1) % 3) }),
      ),
    );
    await app.stop(1);
    await app.start(1);
    // A child's result can arrive before the report that all its work has ended, so it may still
    // count as open.
    for (const { id } of sent) {
      expect(await app.result(id)).toEqual(SUPERVISED.with(3, expect.any(Boolean)));
    }
    await app.settled();
    expect(await app.records('wait')).toEqual([]);
  });

  it('finds a message by its generated id or its custom id', async () => {
    const app = await openPartitions(
      define(({ key, to }, ctx) => ctx.sendSignal(to, 'n', key), collect),
    );
    const keys = [0, 1, 2].map((one) => app.keyIn(one));
    for (const key of keys) {
      const { id } = await app.send(Child, { key }, { id: `order-${key}` });
      for (const to of [id, `order-${key}`]) {
        for (const from of keys) expect(await app.call(Parent, { key: from, to })).toBe(true);
      }
      await app.signal(id, 'n', 'end');
      expect(await app.result(id)).toEqual([...keys, ...keys]);
    }
  });

  it('continues after it and its child message have failed and both dead letters are retried', async () => {
    const { definition, retryBoth } = fragile();
    const app = await openPartitions(definition);
    await retryBoth(app, (await app.send(Parent, { key: app.keyIn(1), to: app.keyIn(2) })).id);
  });
});
