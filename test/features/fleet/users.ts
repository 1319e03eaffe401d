// End users, for any place of a fleet.
import { expect, it } from 'vitest';
import { agent, defineContract, fleet, NonRetryableError, Type } from '../../../src/entry/fleet.ts';
import { userHash } from '../../../src/core/protocol/index.ts';
import { linkScope } from '../../../src/features/memory/core/index.ts';

const loose = Type.Object(
  { who: Type.Optional(Type.Unknown()), text: Type.Optional(Type.String()) },
  { additionalProperties: true },
);
const Say = defineContract('say', loose, { user: 'who' });
const Ask = defineContract('ask', loose, { user: 'who' });
const Plain = defineContract('plain', loose);
const Relay = defineContract('relay', loose, { user: 'who' });
const [Called, Emitted, Started] = ['called', 'emitted', 'started'].map((name) =>
  defineContract(name, loose),
);
const Gated = defineContract('gated', loose, { risk: 'gated' });
const Other = defineContract('other', loose, { user: 'who' });

const LONG = 'x'.repeat(2000);
export const USERS = [
  'ann',
  'Ann',
  'auth0',
  'auth0|123',
  'josé@example.com',
  '李 雷',
  'a/b',
  '\ud800',
  '\ud801',
  `${LONG}1`,
  `${LONG}2`,
];

export function desk() {
  const writer = agent('writer', { offers: [Say, Plain] }, ({ text, how }, ctx) =>
    ctx.learn({ text, ...how }),
  );
  const reader = agent('reader', { offers: [Ask], maxAttempts: 1 }, async ({ text, how }, ctx) =>
    (await ctx.recall({ text, ...how })).map((one) => one.text),
  );
  return fleet({ name: 'desk', agents: [writer, reader] });
}

/** `newPlace` resolves with a place from `places.ts`. */
export function userTests(newPlace) {
  it('each user recalls their own memories and the common ones, until they are forgotten', async () => {
    const app = await (await newPlace()).open(desk());
    await app.call(Plain, { text: 'the secret of the shop is no secret' });
    await app.call(Say, {
      who: 'ann',
      text: 'a secret for everybody',
      how: { scope: 'universal' },
    });
    await app.call(Say, { text: 'the secret of nobody' });
    await Promise.all(
      USERS.map((who, i) =>
        app.call(Say, { who, text: `secret ${i}`, padding: i % 2 ? '' : LONG.repeat(40) }),
      ),
    );
    await app.settled();
    const common = ['a secret for everybody', 'the secret of the shop is no secret'];
    const recalled = async (who) =>
      new Set(await app.call(Ask, { who, text: 'secret', how: { hops: 2 } }));
    for (const [i, who] of USERS.entries()) {
      expect(await recalled(who)).toEqual(new Set([...common, `secret ${i}`]));
    }
    for (const who of [undefined, '', 'stranger']) {
      expect(await recalled(who)).toEqual(new Set(common));
    }

    const memory = await app.memory();
    for (const who of ['auth0', `${LONG}1`]) {
      expect(await memory.forgetUser(who)).toMatchObject({ erased: { length: 1 }, kept: [] });
      expect(await recalled(who)).toEqual(new Set(common));
    }
    expect(memory.engrams({ user: 'auth0|123' })).toMatchObject([{ text: 'secret 3' }]);
    await expect(
      app.call(Ask, { who: 'ann', text: 'secret', how: { instance: 'a' } }),
    ).rejects.toThrow('end user');
  });

  it("an agent's private memory about a user belongs to that user", async () => {
    const keeper = agent(
      'keeper',
      { offers: [Say, Plain] },
      async ({ text, scope = 'agent', scopes }, ctx) => {
        if (text !== undefined) return ctx.learn({ text, scope });
        return (await ctx.recall({ text: 'locker', scopes })).map((one) => one.text).toSorted();
      },
    );
    const other = agent('other', { offers: [Ask] }, async (_, ctx) => ctx.recall('locker'));
    const app = await (await newPlace()).open(fleet({ name: 'desk', agents: [keeper, other] }));
    await app.call(Plain, { text: 'locker rules' });
    await app.call(Say, { who: 'ann', text: 'locker 1' });
    await app.call(Say, { who: 'ann', text: 'locker 2', scope: 'agent/keeper' });
    await app.call(Say, { who: 'bob', text: 'locker 3' });
    await app.settled();
    for (const how of [{}, { scopes: ['agent'] }]) {
      expect(await app.call(Say, { who: 'ann', ...how })).toEqual([
        'locker 1',
        'locker 2',
        'locker rules',
      ]);
      expect(await app.call(Say, { who: 'bob', ...how })).toEqual(['locker 3', 'locker rules']);
      expect(await app.call(Plain, how)).toEqual(['locker rules']);
    }
    expect(await app.call(Ask, { who: 'ann' })).toEqual([]);
    expect((await app.exportUser('bob')).memories).toMatchObject([
      { text: 'locker 3', user: 'bob' },
    ]);
    expect(await app.forgetUser('ann')).toMatchObject({ memories: 2, unreached: [] });
    expect((await app.memory()).engrams()).toHaveLength(2);
  });

  it.each(['linked', 'only in the history'])(
    "a user's shared memory is reported, and erased on request: %s",
    async (kind) => {
      const app = await (await newPlace()).open(desk());
      for (const who of ['ann', 'bob']) {
        await app.call(Say, { who, text: `tip of ${who}`, how: { scope: 'universal' } });
      }
      await app.settled();
      const memory = await app.memory();
      const { id } = memory.engrams().find(({ text }) => text === 'tip of ann');
      expect(JSON.stringify([memory.engrams(), await memory.scopes()])).not.toMatch(/user/);
      if (kind !== 'linked') {
        // Leave the memory as 0.3.0 stored it.
        const { found } = await memory.recall({ scopes: [linkScope(userHash('ann'))] });
        expect((await memory.forget(found.map((link) => link.id))).erased).toHaveLength(1);
      }
      expect((await app.exportUser('ann')).memories).toMatchObject([{ id, scope: 'universal' }]);
      // The first erasure removes the history, and the second still knows the memory.
      for (let i = 0; i < 2; i++) {
        expect(await app.forgetUser('ann')).toMatchObject({
          commonMemories: [id],
          unreached: [expect.stringContaining(id)],
        });
      }
      expect(await app.forgetUser('ann', { common: true })).toMatchObject({
        memories: 1,
        commonMemories: [],
        unreached: [],
      });
      expect(await app.call(Ask, { who: 'cy', text: 'tip' })).toEqual(['tip of bob']);
      await expect(app.forgetUser('bob', { common: 'yes' })).rejects.toThrow('common');
    },
  );

  it('messages that a handler calls, emits or starts inherit its end user, unless their contract names another user', async () => {
    const seen = [];
    const relay = agent(
      'relay',
      { offers: [Relay], outputs: [Emitted, Gated, Other] },
      async ({ text }, ctx) => {
        await ctx.callAll(Called, [{ text }, { text }]);
        await ctx.start(Started, { text });
        for (const contract of [Emitted, Gated, Other]) ctx.emit(contract, { text });
        ctx.emit(Other, { text: `${text} for`, who: 7 });
      },
    );
    const last = agent(
      'last',
      { offers: [Called, Started], inputs: [Emitted, Gated, Other] },
      ({ text }, ctx) => {
        seen.push([text, ctx.message.user]);
      },
    );
    const app = await (
      await newPlace()
    ).open(
      fleet({
        name: 'relays',
        agents: [relay, last],
        rules: [{ kind: 'message', name: Gated.type }],
      }),
    );
    const users = ['ann', '李 "雷"', 'bob'];
    await Promise.all(users.map((who) => app.call(Relay, { who, text: who })));
    await expect.poll(() => seen).toHaveLength(users.length * 7);
    expect(seen).toEqual(seen.map(([text]) => [text, text.endsWith(' for') ? '7' : text]));
  });

  it('a retried dead letter keeps its user', async () => {
    const seen = [];
    const relay = agent('relay', { offers: [Relay], outputs: [Emitted] }, (_, ctx) =>
      ctx.emit(Emitted, {}),
    );
    const last = agent('last', { inputs: [Emitted] }, async (_, ctx) => {
      await ctx.step('first', () => null);
      if (seen.push(ctx.message.user) < 3) throw new NonRetryableError('not yet');
    });
    const app = await (await newPlace()).open(fleet({ name: 'letters', agents: [relay, last] }));
    await app.call(Relay, { who: 'ann' });
    for (const [i, how] of [{}, { restart: true }].entries()) {
      await expect.poll(() => seen).toHaveLength(i + 1);
      await app.settled();
      await app.retry((await app.deadLetters())[0].key, how);
    }
    await expect.poll(() => seen).toEqual(['ann', 'ann', 'ann']);
  });

  it('a perKey rate limit that names no key field applies to each end user separately', async () => {
    const perKey = { rateLimit: { max: 1, perMs: 3_600_000 } };
    const relay = agent('relay', { offers: [Relay] }, (_, ctx) => ctx.call(Called, {}));
    const last = agent('last', { offers: [Called], perKey }, (_, ctx) => ctx.message.user);
    const app = await (await newPlace()).open(fleet({ name: 'limits', agents: [relay, last] }));
    expect(await app.call(Relay, { who: 'ann' })).toBe('ann');
    const { id } = await app.send(Relay, { who: 'ann' });
    expect(await app.call(Relay, { who: 'bob' })).toBe('bob');
    await expect(app.result(id, { timeoutMs: 300 })).rejects.toThrow('300');
  });
}

export const CONTRACTS = { Say, Ask, Plain };
