// What actions and gathers may spend and what they leave behind, for any place of a fleet.
import { once } from 'node:events';
import { expect, it } from 'vitest';
import { agent, defineContract, fleet, Type } from '../../../../src/entry/index.ts';
import { cli, expectVerified } from '../erasure.ts';
import { joined, PATIENT, Vote } from './meshes.ts';

const Text = Type.Object({ text: Type.String() });
const Job = defineContract(
  'job',
  Type.Object({ who: Type.String(), text: Type.Optional(Type.String()) }),
  { user: 'who' },
);
const [Show, Ask] = [defineContract('show', Text), defineContract('ask', Text)];
const [ANN, HELLO, FAR] = [{ who: 'ann' }, { text: 'hello' }, { timeoutMs: 600_000 }];
const lead = (handler, options = {}) => agent('lead', { offers: [Job], ...options }, handler);
const shop = (agents, options = {}) => fleet({ name: 'shop', agents, ...options });
const join = ({ home }, options) => joined({ home, name: 'shop' }, options);

/** `newPlace` resolves with a place from `places.ts` that also has `holders(text)`. */
export function accountingTests(newPlace) {
  it('a cascade starts no phase after its budget is exhausted', async () => {
    let prepared = 0;
    const prepare = (_, { spend }) => ((prepared += 1), spend({ usd: 1 }));
    const screen = agent('screen', { actions: [Show], instances: 3 }, { prepare, commit() {} });
    const cascade = lead((_, ctx) => ctx.cascade(Show, HELLO, { marginMs: 2000 }), {
      perKey: { budget: { usd: 1 } },
    });
    const result = await (await (await newPlace()).open(shop([screen, cascade]))).call(Job, ANN);
    expect(prepared).toBe(1);
    expect(result.completed).toBe(false);
    expect(result.skipped.length).toBe(2);
    // A stalled member misses the target time, which also stops a wave.
    expect(result.overBudget).toBe(
      result.phases[0].reached
        ? 'the budget of this key of the agent lead is exhausted'
        : undefined,
    );
  });

  it('an action and a gather stop when their members exceed the budget', async () => {
    const [place, calls] = [await newPlace(), []];
    const gather = lead((_, ctx) => ctx.gather(Vote, {}, { timeoutMs: 30_000 }), {
      perKey: { budget: { usd: 1 } },
    });
    const app = await place.open(shop([gather], { budget: { usd: 3 } }));
    await join(place, {
      members: ['quick', 'slow'],
      actions: [Show],
      offers: [Vote],
      answer: (_, { member, spend, signal }) =>
        member === 'quick'
          ? (spend({ usd: 2 }), 'paid')
          : once(signal, 'abort').then(() => calls.push('cancel')),
      prepare: (_, { spend }) => spend({ usd: 2 }),
      commit: () => calls.push('commit'),
      abort: () => calls.push('abort'),
    });
    expect(await app.call(Job, ANN)).toMatchObject({
      answers: [{ value: 'paid' }],
      failures: [
        { member: 'slow', error: 'the budget of this key of the agent lead is exhausted' },
      ],
    });
    expect(await app.mesh.act(Show, HELLO)).toMatchObject({
      decision: 'abort',
      reason: 'the budget of the fleet is exhausted',
    });
    await expect.poll(() => calls, PATIENT).toEqual(['cancel', 'abort', 'abort']);
    expect((await app.status()).budget.used.usd).toBe(6);
  });

  it("a gather's budget reservation is held while its handler waits for the answers, also after a restart", async () => {
    const [place, asked] = [await newPlace(), new Set()];
    const voter = agent(
      'voter',
      { offers: [Vote] },
      (_, ctx) => (asked.add(ctx.message.id), ctx.waitForSignal('vote')),
    );
    const gather = lead((_, ctx) => ctx.gather(Vote, {}, { ...FAR, reserve: { usd: 0.6 } }));
    const definition = shop([gather, voter], { budget: { usd: 1 } });
    const first = await place.open(definition);
    const { id } = await first.send(Job, ANN);
    await expect
      .poll(async () => (await first.status()).agents.map(({ suspended }) => suspended), PATIENT)
      .toEqual([1, 1]);
    expect((await first.status()).budget.reserved.usd).toBe(0.6);
    await first.close();
    const app = await place.open(definition);
    const second = await app.send(Job, ANN);
    await expect.poll(async () => (await app.status()).agents[0].awaitingBudget, PATIENT).toBe(1);
    expect(asked.size).toBe(1);
    await app.signal([...asked][0], 'vote', 'yes');
    expect(await app.result(id)).toMatchObject({ reached: true });
    await expect.poll(() => asked.size, PATIENT).toBe(2);
    await app.cancel(second.id);
    await expect.poll(async () => (await app.status()).budget.reserved, PATIENT).toBeUndefined();
  });

  it("a user's concurrent messages share that user's budget", async () => {
    const [place, asked, released] = [await newPlace(), [], Promise.withResolvers()];
    const app = await place.open(
      shop([
        lead(({ who }, ctx) => ctx.gather(Ask, { text: who }), { perKey: { budget: { usd: 1 } } }),
      ]),
    );
    const answer = ({ text }, { spend }) => (
      asked.push(text),
      released.promise.then(() => spend({ usd: 1 }))
    );
    await join(place, { members: ['far'], offers: [Ask], answer });
    for (const who of ['ann', 'ann', 'ann', 'bob']) await app.send(Job, { who });
    await expect.poll(() => new Set(asked).size, PATIENT).toBe(2);
    released.resolve();
    await app.call(Job, { who: 'cy' });
    expect(asked.filter((who) => who === 'ann')).toHaveLength(1);
  });

  it("an erasure leaves nothing of a user's actions, cascades and gathers", async () => {
    const place = await newPlace();
    const refuse = ({ text }) => Promise.reject(new Error(`cannot show ${text}`));
    const app = await place.open(
      shop([
        agent('screen', { actions: [Show] }, { prepare: refuse, commit() {} }),
        agent('echo', { offers: [Ask] }, ({ text }) => text),
        agent('broken', { offers: [Ask], maxAttempts: 1 }, refuse),
        lead(async ({ text }, ctx) => [
          await ctx.gather(Ask, { text: text.padEnd(200_000) }),
          await ctx.act(Show, { text }, { members: ['far'] }),
          await ctx.cascade(Show, { text }),
          await ctx.act(Show, { text }),
          await ctx.act(Show, { text }), // the third fault in a row
        ]),
      ]),
    );
    const prepare = ({ text }, ctx) => ctx.conflict(text);
    await join(place, {
      members: ['far'],
      actions: [Show],
      offers: [Ask],
      answer: ({ text }) => text,
      prepare,
      commit() {},
    });
    for (const result of await app.call(Job, { who: 'ann', text: 'Quixobar' })) {
      expect(JSON.stringify(result)).toContain('Quixobar');
    }
    expect(await place.holders('Quixobar')).not.toEqual([]);
    const erased = await cli(place, 'forget', '--user', 'ann');
    expect(erased, erased.out).toMatchObject({ code: 0, unreached: [] });
    expect(await place.holders('Quixobar')).toEqual([]);
    const [members, status] = [await app.mesh.members(), await app.mesh.status()];
    expect(members.filter(({ state }) => state === 'quarantined')).toHaveLength(2);
    expect(JSON.stringify([members, status])).not.toContain('Quixobar');
    expect(status.conflicts[0].detail).toMatch(/message [\da-f]{32}$/);
    await expectVerified(place);
  });

  it('a gather with a priority counts towards circuit breakers, skips members behind open ones, and is refused in a degraded mesh', async () => {
    const place = await newPlace();
    const app = await place.open(
      shop([lead((_, ctx) => ctx.gather(Vote, {}, { priority: 1 }), { maxAttempts: 1 })]),
    );
    const names = (prefix, length) => Array.from({ length }, (_, i) => `${prefix}-${i}`);
    await join(place, { members: names('good', 20), offers: [Vote], answer: () => 'yes' });
    await join(place, {
      members: names('bad', 10),
      offers: [Vote],
      answer: () => Promise.reject(new Error('down')),
    });
    const { mesh } = await place.connect({ name: 'shop' });
    const invited = async (options) => (await mesh.gather(Vote, {}, options)).invited;
    expect(await invited({})).toBe(30);
    expect(await invited({ priority: 1 })).toBe(30);
    // With the lead, once the breaker is half-open.
    expect(await invited({ priority: 2 })).toBeLessThanOrEqual(21);
    expect(await invited({})).toBe(30);
    await mesh.heal();
    await mesh.quarantine(names('good', 20));
    await expect(invited({ priority: 2 })).rejects.toMatchObject({ code: 'degraded' });
    await expect(app.call(Job, ANN)).rejects.toThrow('DEGRADED_SEVERE');
    expect((await cli(place, 'mesh', 'gather', 'vote', '{}', '--priority', '2')).code).toBe(3);
    expect(
      await cli(place, 'mesh', 'gather', 'vote', '{}', '--priority', '2', '--yes'),
    ).toMatchObject({ invited: 10 });
  });
}
