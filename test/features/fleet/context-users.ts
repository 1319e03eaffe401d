// Runs every method of `ctx` that stores or sends something with two users, a budget, a
// cancellation and an erasure.
import { expect, it } from 'vitest';
import { agent, defineContract, Delegate, fleet, Type } from '../../../src/entry/fleet.ts';
import { INERT, METHODS, Note, Poll, Switch, Task, Wait } from './context-table.ts';

const fields = Type.Object({
  who: Type.String(),
  method: Type.String(),
  mode: Type.Optional(Type.String()),
});
// Both users choose the same ordering keys and ids.
const Use = defineContract('use', fields, {
  user: 'who',
  orderingKey: 'method',
  statePerUser: true,
});
const Seed = defineContract('seed', Type.Object({ who: Type.String() }), { user: 'who' });
const BUDGET_USD = 1;
const POLLING = { timeout: 30_000, interval: 50 };

/**
 * A secret is in no input, so only the method can have stored it. It is one word, so that a search
 * index has it whole.
 */
const secretOf = (who, method) => `zq${who}${method.toLowerCase()}qz`;
const secretsIn = (value) => new Set(JSON.stringify(value).match(/zq[a-z]+?qz/g));

async function setUp(newPlace, limits = {}) {
  const place = await newPlace();
  const names = Object.keys(METHODS).filter(
    (name) => !METHODS[name].needsPool || place.pool !== undefined,
  );
  const reached = new Set();
  const held = new Set();
  const undone = new Set();
  const world = {
    pool: place.pool,
    reach: (text) => void reached.add(text),
    app: null,
    isHeld: false,
    costUsd: 0,
    paid: new Set(),
    members: [],
  };

  const probe = agent(
    'probe',
    { offers: [Use], outputs: [Note], state: '', concurrency: 64, ...limits },
    async ({ who, method, mode }, ctx) => {
      world.members = Object.keys(ctx);
      if (mode === 'read') return [ctx.state, await ctx.recall({ text: 'remember', limit: 100 })];
      if (mode === 'exhaust') await ctx.step('pay', () => ctx.spend({ usd: BUDGET_USD }));
      const seen = await METHODS[method].use(ctx, secretOf(who, method), world);
      if (mode === 'hold') await ctx.waitForSignal('never');
      return seen;
    },
  );
  const receiver = agent(
    'receiver',
    { inputs: [Note], offers: [Task, Wait, Poll, Delegate, Seed], concurrency: 64 },
    async ({ text }, ctx) => {
      if (ctx.message.type === Seed.type) {
        return ['revise', 'verify', 'forget'].forEach((name) => ctx.learn(`${name}seed`));
      }
      const secret = ctx.message.type === Wait.type ? await ctx.waitForSignal('go') : text;
      ctx.onAbort('undo', () => void undone.add(secret));
      await ctx.step('reach', () => world.reach(secret));
      if (world.costUsd > 0) {
        await ctx.step('pay', () => ctx.spend({ usd: world.costUsd }));
        return void world.paid.add(ctx.message.user);
      }
      if (world.isHeld) {
        await ctx.step('hold', () => void held.add(secret)).then(() => ctx.waitForSignal('never'));
      }
      ctx.learn(`remember ${secret}`);
      return (await ctx.recall({ text: 'remember', limit: 100 })).map((one) => one.text);
    },
  );
  const actor = agent('actor', { actions: [Switch] }, { commit: ({ text }) => world.reach(text) });
  const onApproval = ({ id }) => app.approve(id, { by: 'grace' });
  const app = (world.app = await place.open(
    fleet({ name: 'table', agents: [probe, receiver, actor], onApproval }),
  ));

  const seed = async (users) => {
    for (const who of users) await app.call(Seed, { who });
    await app.settled();
  };
  const send = async (who, method, mode) =>
    (await app.send(Use, { who, method, ...(mode && { mode }) }, { id: `${method}-${mode}` })).id;
  const useAll = (who, mode) =>
    Promise.all(names.map(async (name) => app.result(await send(who, name, mode))));
  const namesWith = (test) => names.filter((name) => test(METHODS[name], name));
  /** The methods whose secret of this user is in the set. */
  const among = (secrets, who) => names.filter((name) => secrets.has(secretOf(who, name)));
  /** By method, where the user's secret is stored. */
  const stored = async (who) => {
    const contents = [
      ...(await place.contents()),
      ['the memory', JSON.stringify((await app.memory()).engrams())],
    ];
    const own = contents.filter(([, content]) => content.includes(`zq${who}`));
    const holders = (name) =>
      new Set(
        own.filter(([, content]) => content.includes(secretOf(who, name))).map(([where]) => where),
      );
    return Object.fromEntries(
      names.map((name) => [name, [...holders(name)]]).filter(([, found]) => found.length > 0),
    );
  };
  return { app, world, names, reached, held, undone, seed, send, useAll, namesWith, among, stored };
}

/**
 * `newPlace` resolves with a place from `places.ts`, with `contents()` for all that it stores, and
 * perhaps a `pool`.
 */
export function contextUserTests(newPlace) {
  it('the table has every member of ctx', async () => {
    const { useAll, world } = await setUp(newPlace);
    await useAll('ada', 'read');
    expect(new Set(world.members)).toEqual(new Set([...INERT, ...Object.keys(METHODS)]));
  });

  it('nothing crosses between two users, and an erasure removes all of one and nothing of the other', async () => {
    const { app, seed, useAll, namesWith, among, reached, stored } = await setUp(newPlace);
    await seed(['ada', 'bo']);
    const seen = { ada: [await useAll('ada')], bo: [await useAll('bo')] };
    await app.settled();
    for (const [who, other] of [
      ['ada', 'bo'],
      ['bo', 'ada'],
    ]) {
      const view = secretsIn([
        seen[who],
        await useAll(who, 'read'),
        await app.exportUser(who),
        await app.forUser(who).find({ attributes: { note: secretOf(other, 'setAttributes') } }),
      ]);
      expect(among(view, other), `what ${who} sees of ${other}`).toEqual([]);
      expect(among(view, who)).toEqual(
        expect.arrayContaining(['setState', 'learn', 'revise', 'delegate']),
      );
      expect(among(reached, who)).toEqual(namesWith(({ reaches }) => reaches));
    }
    const withText = namesWith(({ hasNoText, onCancel }) => !hasNoText && onCancel !== 'runs');
    expect(Object.keys(await stored('ada'))).toEqual(withText);

    expect((await app.forgetUser('ada')).unreached).toEqual([]);
    expect(await stored('ada')).toEqual({});
    expect(Object.keys(await stored('bo'))).toEqual(withText);
  });

  it.each(['cancellation', 'erasure'])(
    "the %s of one user's open messages ends their work, and no other user's",
    async (how) => {
      const { app, world, names, seed, send, namesWith, among, reached, held, undone, stored } =
        await setUp(newPlace);
      await seed(['ada', 'bo']);
      world.isHeld = true;
      const sendAll = (who) => Promise.all(names.map((name) => send(who, name, 'hold')));
      const [ada, bo] = [await sendAll('ada'), await sendAll('bo')];
      const stopped = namesWith(({ onCancel }) => onCancel === 'stopped');
      const waiting = namesWith(
        ({ onCancel }, name) => onCancel !== 'stopped' && name !== 'result',
      );
      for (const [who, ids] of [
        ['ada', ada],
        ['bo', bo],
      ]) {
        await expect
          .poll(() => among(held, who), POLLING)
          .toEqual(expect.arrayContaining([...stopped, 'result']));
        for (const name of waiting) {
          const awaited = async () =>
            (await app.describe(ids[names.indexOf(name)])).waitsFor.map((one) => one.name);
          await expect.poll(awaited, { ...POLLING, message: name }).toContain('never');
        }
      }

      if (how === 'cancellation') {
        for (const id of ada) expect(await app.forUser('bo').cancel(id)).toBe(false);
        for (const id of ada) expect(await app.cancel(id)).toBe(true);
        await expect.poll(() => among(undone, 'ada'), POLLING).toEqual(stopped);
        await expect.poll(() => among(reached, 'ada'), POLLING).toContain('onAbort');
        const view = secretsIn(
          await Promise.all(
            names.map((method) => app.call(Use, { who: 'ada', method, mode: 'read' })),
          ),
        );
        const effects = among(new Set([...view, ...reached]), 'ada');
        expect(effects.filter((name) => METHODS[name].onCancel === 'dropped')).toEqual([]);
      }
      expect((await app.forgetUser('ada')).unreached).toEqual([]);
      expect(await stored('ada')).toEqual({});
      expect(among(undone, 'ada')).toEqual(expect.arrayContaining(stopped));
      expect(among(undone, 'bo')).toEqual([]);
      for (const id of bo) expect((await app.describe(id)).state).toBe('waiting');
    },
  );

  it("what an agent spends on a user's work counts against that user's budget at its caller", async () => {
    const { app, world, send, namesWith } = await setUp(newPlace, {
      perKey: { budget: { usd: BUDGET_USD } },
    });
    world.costUsd = BUDGET_USD;
    for (const name of namesWith(
      ({ onCancel }, method) => onCancel === 'stopped' || method === 'start',
    )) {
      const who = `rich${name.toLowerCase()}`;
      const first = await send(who, name);
      await expect.poll(() => world.paid.has(who), { ...POLLING, message: name }).toBe(true);
      // A caller that is still open could hold the user's permit, which is a limit too.
      await app.cancel(first);
      await app.result(first).catch(() => {});
      const id = await send(who, 'write');
      const awaited = async () => (await app.describe(id)).waitsFor.map(({ kind }) => kind);
      await expect.poll(awaited, { ...POLLING, message: name }).toContain('limit');
    }
    expect(await app.result(await send('bo', 'write'))).toBeNull();
  });

  it("no work starts once a user's budget is exhausted, while another user's continues", async () => {
    const { app, send, useAll, namesWith, among, reached } = await setUp(newPlace, {
      perKey: { budget: { usd: BUDGET_USD } },
    });
    const work = namesWith(({ isWork }) => isWork);
    // Each has a user of its own, so that the budget runs out between the handler's start and its
    // use of the method.
    const userOf = (name) => `poor${name.toLowerCase()}`;
    const ids = await Promise.all(work.map((name) => send(userOf(name), name, 'exhaust')));
    for (const [i, id] of ids.entries()) {
      const awaited = async () => (await app.describe(id)).waitsFor.map(({ kind }) => kind);
      await expect.poll(awaited, { ...POLLING, message: work[i] }).toContain('limit');
    }
    await app.call(Seed, { who: 'bo' });
    await expect.poll(async () => (await app.exportUser('bo')).memories, POLLING).toHaveLength(3);
    await useAll('bo');
    expect(among(reached, 'bo')).toEqual(expect.arrayContaining(work));
    expect(work.filter((name) => reached.has(secretOf(userOf(name), name)))).toEqual([]);
  });
}
