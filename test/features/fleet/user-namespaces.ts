/** Keys, ids, signals and state per end user, for any kind of fleet. */
import { expect, it } from 'vitest';
import { agent, defineContract, fleet, Type } from '../../../src/entry/index.ts';

const fields = Type.Object({
  from: Type.Optional(Type.String()),
  text: Type.Optional(Type.String()),
});
const contract = (name, terms = {}) =>
  defineContract(name, fields, { user: 'from', result: Type.Any(), ...terms });
export const [Echo, Hold, Reply, Relay, Refund] = ['echo', 'hold', 'reply', 'relay', 'refund'].map(
  (name) => contract(name),
);
const Order = contract('order', { idempotency: 'text' });
const Own = contract('own', { orderingKey: 'text', statePerUser: true });
const Shared = contract('shared', { orderingKey: 'text', statePerUser: false });
const Hook = defineContract('hook', fields, { result: Type.Any() });
const ByName = defineContract('by-name', fields, { result: Type.Any() });
const codeOf = (promise) => promise.then(String, ({ code }) => code);

export const shop = () =>
  fleet({
    name: 'shop',
    agents: [
      agent('echo', { offers: [Echo, Order] }, ({ from = 'nobody' }) => from),
      agent('hold', { offers: [Hold] }, async ({ from = '' }, ctx) => {
        ctx.write(from);
        const replies = [await ctx.waitForSignal(Reply), await ctx.waitForSignal(Reply)];
        return replies.map((reply) => reply.text ?? reply.from);
      }),
      agent('relay', { offers: [Relay, Hook] }, ({ from, text }, ctx) =>
        ctx
          .sendSignal(text, Reply, from === undefined ? {} : { from })
          .catch(({ reason }) => reason),
      ),
      agent('by-name', { offers: [ByName] }, ({ from, text }, ctx) =>
        ctx.sendSignal(text, 'reply', { from }),
      ),
      agent(
        'count',
        { offers: [Own, Shared], state: 0 },
        (_, ctx) => (ctx.setState(ctx.state + 1), ctx.state),
      ),
      agent('refund', { offers: [Refund] }, (_, ctx) =>
        ctx.authorize('refund', {}, { approval: 'it needs a person' }),
      ),
    ],
  });

/** `run` passes a fleet of the definition to the scenario. */
export function userNamespaceTests(run) {
  const test = (title, scenario) => it(title, () => run(shop(), scenario));

  test('messages of different users are not deduplicated by an equal idempotency key, custom id or idempotency field', async (app) => {
    for (const [type, options] of [
      [Echo, 'request-1'],
      [Echo, { id: 'order-1' }],
      [Order, undefined],
    ]) {
      const ids = [];
      for (const from of ['ann', 'bob', undefined, 'ann', 'bob', undefined]) {
        const receipt = await app.send(type, { ...(from && { from }), text: 'same' }, options);
        expect(receipt.conflict).toBeUndefined();
        expect(await app.result(receipt.id)).toEqual(from ?? 'nobody');
        ids.push(receipt.id);
      }
      expect(ids.slice(3)).toEqual(ids.slice(0, 3));
    }
    const changed = { from: 'bob', text: 'other' };
    expect(await codeOf(app.call(Echo, changed, 'request-1'))).toBe('idempotency-conflict');
    expect(await app.call(Echo, changed, { key: 'request-1', onConflict: 'first' })).toBe('bob');
    expect(await codeOf(app.send(Echo, changed, { user: undefined }))).toBe('invalid-option');
    expect(() => app.forUser(undefined)).toThrow('forUser');
  });

  test('a custom id that two users share can be looked up only with the user', async (app) => {
    const { id } = await app.send(Hold, { from: 'ann' }, { id: 'x', attributes: { kind: 'a' } });
    expect(await app.describe('x')).toMatchObject({ id, user: 'ann' });
    const bob = app.forUser('bob');
    for (const given of [id, 'x']) {
      const lookups = [
        bob.describe(given),
        bob.result(given),
        Array.fromAsync(bob.stream(given)),
      ].map(codeOf);
      expect(await Promise.all(lookups)).toEqual(['not-found', 'not-found', 'not-found']);
      expect(await bob.signal(given, Reply, {})).toBe(false);
      expect(await bob.cancel(given)).toBe(false);
    }
    expect(await codeOf(bob.send(Hold, { from: 'ann' }))).toBe('invalid-data');
    await bob.send(Hold, {}, { id: 'x', attributes: { kind: 'a' } });
    expect(await codeOf(bob.signal('x', Reply, { from: 'ann' }))).toBe('invalid-data');
    expect((await bob.find({ attributes: { kind: 'a' } })).messages).toMatchObject([
      { user: 'bob', name: 'x' },
    ]);
    const lookups = [
      app.describe('x'),
      app.result('x'),
      app.cancel('x'),
      app.signal('x', 'n'),
      Array.fromAsync(app.stream('x')),
    ];
    expect(new Set(await Promise.all(lookups.map(codeOf)))).toEqual(new Set(['ambiguous']));
    expect(await bob.cancel('x')).toBe(true);
    expect(await codeOf(bob.result('x'))).toBe('cancelled');
    expect(await codeOf(app.describe('x'))).toBe('ambiguous');
    expect((await app.forUser('ann').describe('x')).state).not.toBe('cancelled');
  });

  test("a signal goes to its user's message, and to another user's only by the id that send returned", async (app) => {
    const { id } = await app.send(Hold, { from: 'ann' }, { id: 'only' });
    expect(await app.signal('only', Reply, { from: 'eve' })).toBe(false);
    expect(await app.call(Hook, { from: 'eve', text: 'only' })).toBe(false);
    for (const from of ['manager', 'manager', 'deputy']) {
      expect(await app.signal(id, Reply, { from }, 'key')).toBe(true);
    }
    expect(await app.result('only')).toEqual(['manager', 'deputy']);

    await app.send(Hold, {}, { id: 'common' });
    for (const from of ['ann', 'bob']) {
      expect(await app.signal('common', Reply, { from })).toBe(true);
    }
    expect(await app.result('common')).toEqual(['ann', 'bob']);

    for (const from of ['ann', 'bob']) await app.send(Hold, { from }, { id: 'x' });
    expect(await app.signal('x', Reply, { from: 'eve' })).toBe(false);
    expect(await app.call(Relay, { from: 'eve', text: 'x' })).toBe(false);
    expect(await app.call(Hook, { text: 'x' })).toBe('ambiguous');
    expect(await app.call(Hook, { from: 'ann', text: 'x' })).toBe(true);
    expect(await app.call(Relay, { from: 'bob', text: 'x' })).toBe(true);
    for (const from of ['ann', 'bob']) {
      expect(await app.signal('x', Reply, { from })).toBe(true);
      expect(await app.forUser(from).result('x')).toEqual([from, from]);
    }
  });

  test('a signal that is sent by name goes to the user in its data, also before a handler waits for it', async (app) => {
    await app.send(Hold, { from: 'ann' }, { id: 'x', delayMs: 3_600_000 });
    for (const name of ['reply', Reply.type]) {
      expect(await app.signal('x', name, { from: 'eve' })).toBe(false);
    }
    expect(await app.call(ByName, { from: 'eve', text: 'x' })).toBe(false);
    expect(await codeOf(app.forUser('ann').signal('x', 'reply', { from: 'eve' }))).toBe(
      'invalid-data',
    );
    await app.send(Hold, { from: 'bob' }, { id: 'x' });
    expect(await app.signal('x', 'reply', { from: 'bob' })).toBe(true);
    expect(await app.call(ByName, { from: 'bob', text: 'x' })).toBe(true);
    expect(await app.forUser('bob').result('x')).toEqual(['bob', 'bob']);
    await app.forUser('ann').cancel('x');
  });

  test('statePerUser decides whether users with one ordering key share a state', async (app) => {
    const counts = [];
    for (const type of [Shared, Own]) {
      for (const from of ['ann', 'bob', 'ann']) {
        counts.push(await app.call(type, { from, text: 'k' }));
      }
    }
    expect(counts).toEqual([0, 1, 2, 0, 0, 1].map((count) => count + counts[0]));
  });

  test('an approval names its user, and only they see it', async (app) => {
    await app.send(Refund, { from: 'ann' });
    while ((await app.approvals()).length === 0) await (app.idle?.() ?? new Promise(setImmediate));
    expect(await app.forUser('ann').approvals()).toMatchObject([{ user: 'ann' }]);
    expect(await app.forUser('bob').approvals()).toEqual([]);
  });
}
