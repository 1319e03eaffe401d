// Trust, named collective scopes and delegated tasks of end users, for any place of a fleet.
import { expect, it } from 'vitest';
import { agent, Ask, defineContract, Delegate, fleet, Type } from '../../../src/entry/fleet.ts';

const loose = Type.Object({ who: Type.Optional(Type.String()) }, { additionalProperties: true });
const [Learn, Recall, Refute, Run] = ['learn', 'recall', 'refute', 'run'].map((name) =>
  defineContract(name, loose, { user: 'who' }),
);
const [Seed, Check] = ['seed', 'check'].map((name) => defineContract(name, loose));

function library() {
  const refute = async ({ text, scopes }, ctx) => {
    for (const { id, relation } of await ctx.recall({ text, scopes })) {
      if (relation === null) await ctx.verify(id, false, 'checked');
    }
  };
  return fleet({
    name: 'library',
    agents: [
      agent('writer', { offers: [Learn, Seed] }, ({ text, scope }, ctx) =>
        ctx.learn({ text, scope }),
      ),
      agent('checker', { offers: [Refute, Check] }, refute),
      agent('reader', { offers: [Recall] }, ({ text, scopes }, ctx) =>
        ctx.recall({ text, scopes, hops: 2 }),
      ),
    ],
  });
}

/**
 * `newPlace` resolves with a place from `places.ts`. It has `contents()`, and in a cluster the
 * options of another node as `elsewhere`.
 */
export function userScopeTests(newPlace) {
  it("refutations lower an author's trust for their user or collective alone, across a restart and until an erasure", async () => {
    const place = await newPlace();
    let app = await place.open(library());
    await app.call(Seed, { text: 'the shop opens early' });
    for (const n of [1, 2, 3]) {
      await app.call(Learn, { who: 'ada', text: `rumour ${n}` });
      await app.call(Seed, { text: `gossip ${n}`, scope: 'collective/acme' });
    }
    await app.settled();
    const confidence = async (who, scopes) =>
      (await app.call(Recall, { who, text: 'shop', scopes }))[0].confidence;
    const before = await confidence('ada');
    await app.call(Refute, { who: 'ada', text: 'rumour', scopes: ['instance'] });
    await app.call(Check, { text: 'gossip', scopes: ['collective/acme'] });
    await app.close();
    app = await place.open(library());
    expect(await confidence('ada')).toBeLessThan(before / 5);
    expect(await confidence('ada', ['universal'])).toBeLessThan(before / 5);
    expect(await confidence('bo')).toBe(before);
    expect(await confidence('bo', ['universal', 'collective/acme'])).toBeLessThan(before / 5);
    expect(await confidence('bo', ['universal', 'collective/other'])).toBe(before);
    await app.forgetUser('ada');
    expect(await confidence('ada')).toBe(before);
  });

  it("a named collective is recalled only by its name, and a user's erasure names or erases what they added", async () => {
    const place = await newPlace();
    const first = await place.open(library());
    await first.call(Learn, {
      who: 'ada',
      text: 'acme has the code 7741',
      scope: 'collective/acme',
    });
    await first.call(Seed, { text: 'globex has the code 1234', scope: 'collective/acme-2' });
    await first.settled();
    await first.close();
    const app = await place.open(library(), place.elsewhere);
    const recalled = async (who, scopes) =>
      (await app.call(Recall, { who, text: 'code', scopes })).map(({ text }) => text);
    expect(await recalled('bo', ['instance', 'collective/acme'])).toEqual([
      'acme has the code 7741',
    ]);
    expect(await recalled('bo', ['collective/acme-2'])).toEqual(['globex has the code 1234']);
    for (const scopes of [undefined, ['universal'], ['collective/unused']]) {
      expect(await recalled('ada', scopes)).toEqual([]);
    }
    for (const scope of ['collective', 'collective/acme|x']) {
      await expect(app.call(Seed, { text: 'code', scope })).rejects.toThrow('needs a name');
      await expect(recalled('bo', [scope])).rejects.toThrow('may not read');
    }
    expect((await app.forgetUser('ada')).unreached).toEqual([expect.stringMatching(/common/)]);
    expect((await app.forgetUser('ada', { common: true })).unreached).toEqual([]);
    expect(await recalled('bo', ['collective/acme'])).toEqual([]);
  });

  async function desk(run = (_, ctx) => ctx.delegate('task')) {
    const tasks = [];
    const analyst = agent('analyst', { offers: [Delegate, Ask] }, async ({ text }, ctx) => {
      await ctx.step('note', () => void tasks.push(`${ctx.message.user} ${text}`));
      if (text === 'wait') await ctx.waitForSignal('go');
      return `${text} for ${ctx.message.user}`;
    });
    const place = await newPlace();
    const definition = fleet({
      name: 'desk',
      agents: [analyst, agent('desk', { offers: [Run] }, run)],
    });
    return { place, definition, tasks, app: await place.open(definition) };
  }

  it("a task of forUser is that user's, with keys of their own and a result that their erasure removes", async () => {
    const { app, place, tasks } = await desk();
    const client = await place.connect({ name: 'desk' });
    const delegate = (fleetOrClient, user) =>
      fleetOrClient.forUser(user).delegate('Quixobar', { idempotencyKey: 'one' });
    const first = await delegate(app, 'ada');
    expect(first).toMatchObject({ outcome: 'done', member: 'analyst', value: 'Quixobar for ada' });
    expect((await delegate(client, 'bo')).value).toBe('Quixobar for bo');
    expect(await delegate(client, 'ada')).toEqual(first);
    expect(tasks).toEqual(['ada Quixobar', 'bo Quixobar']);
    expect((await app.forgetUser('ada')).unreached).toEqual([]);
    const holders = async (text) =>
      [...(await place.contents())].flatMap(([where, content]) =>
        content.includes(text) ? [where] : [],
      );
    expect(await holders('Quixobar for ada')).toEqual([]);
    expect(await holders('Quixobar for bo')).not.toEqual([]);
    await expect(delegate(app, 'ada')).rejects.toMatchObject({ code: 'conflict' });
    await client.close?.();
  });

  it("the mesh's methods take the user of the handler that calls them, but not after it has ended", async () => {
    const ended = Promise.withResolvers();
    const later = Promise.withResolvers();
    const { app, tasks } = await desk(async (_, ctx) => {
      await ctx.step('delegate', ({ idempotencyKey }) =>
        app.mesh.delegate('task', { idempotencyKey }),
      );
      await ctx.sleep(1);
      await ctx.step('ask', () => app.mesh.ask('question'));
      later.resolve(ended.promise.then(() => app.mesh.delegate('later')));
    });
    await app.call(Run, { who: 'ada' });
    ended.resolve();
    await later.promise;
    expect(tasks).toEqual(['ada task', 'ada question', 'undefined later']);
  });

  it('a handler follows the task that has begun under its key without a user', async () => {
    const delegate = () => app.mesh.delegate('task', { idempotencyKey: 'one' });
    const { app, tasks } = await desk((_, ctx) => ctx.step('delegate', delegate));
    const first = await delegate();
    expect(await app.call(Run, { who: 'ada' })).toEqual(first);
    expect(tasks).toEqual(['undefined task']);
  });

  it("an agent's task from ctx.delegate continues after a restart, and runs once", async () => {
    const { app, place, definition, tasks } = await desk((_, ctx) =>
      ctx.delegate('wait', { members: ['analyst'] }),
    );
    const { id } = await app.send(Run, { who: 'ada' });
    await expect.poll(() => tasks).toHaveLength(1);
    const waiting = async (one) =>
      (await one.status()).agents.find(({ name }) => name === 'analyst').suspended;
    await expect.poll(() => waiting(app)).toBe(1);
    await app.close();
    const next = await place.open(definition);
    const task = (await next.exportUser('ada')).messages.find(({ type }) => type === Delegate.type);
    expect(await next.signal(task.id, 'go')).toBe(true);
    expect(await next.result(id)).toMatchObject({
      outcome: 'done',
      member: 'analyst',
      value: 'wait for ada',
      failures: [],
    });
    expect(tasks).toEqual(['ada wait']);
  });
}
