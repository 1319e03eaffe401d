import { execFile } from 'node:child_process';
import { cpSync, readdirSync, statSync } from 'node:fs';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { agent, defineContract, fleet, Type } from 'skein/fleet';
import { connectMemory, openMemory } from 'skein/memory';
import { expect, it, onTestFinished } from 'vitest';
import { temporaryDirectory } from '../../support/temporary.ts';
import { skein } from '../../surfaces/cli/fake.ts';
import { modelServer } from '../fleet/llm/model-server.ts';
import { aiModel } from '../fleet/llm/sdks.ts';
import { readFiles } from '../../support/stored-files.ts';
import { command } from './commands.ts';
import { BIN } from '../../support/cli.ts';

const texts = ({ memories }) => memories.map(({ text }) => text);
const NOT_FOUND = { name: 'MemoryRefused', reason: 'not-found' };

function newHome() {
  const directory = temporaryDirectory('for-user');
  return join(directory, '.skein');
}

async function closing(opening) {
  const opened = await opening;
  onTestFinished(() => opened.close());
  return opened;
}

const filesWith = (home, text) =>
  readFiles(home)
    .filter(({ bytes }) => bytes.includes(text))
    .map(({ name }) => name);

it.each(['openMemory', 'connectMemory'])(
  "with %s, forUser changes only that user's memories, and a deleted memory is erased from every file",
  async (how) => {
    const home = newHome();
    const holder = await closing(openMemory({ home }));
    const memory =
      how === 'openMemory'
        ? holder
        : await closing(connectMemory({ home, agent: 'agent:memory/app' }));
    const [ann, bob] = [memory.forUser('ann'), memory.forUser('bob')];
    const [added] = await ann.add('likes tea', { metadata: { order: 'ZX81', price: 1.5 } });
    const { id, createdAt } = added;
    expect(added).toEqual({
      id,
      text: 'likes tea',
      metadata: { order: 'ZX81', price: 1.5 },
      createdAt,
      updatedAt: createdAt,
    });
    expect(new Date(createdAt).toISOString()).toBe(createdAt);
    const common = await holder.learn({ text: 'tea is free', scope: 'universal' });
    await bob.add([
      { role: 'system', content: 'Be brief.' },
      { role: 'user', content: [{ type: 'text', text: 'tea please' }] },
    ]);
    for (const other of [id, common, 'nonsense']) {
      expect(await bob.get(other)).toBeNull();
      for (const call of [
        () => bob.update(other, 'x'),
        () => bob.delete(other),
        () => bob.history(other),
      ]) {
        await expect(call()).rejects.toMatchObject(NOT_FOUND);
      }
    }
    expect(texts(await bob.search('tea'))).toEqual(['user: tea please']);
    expect(texts(await bob.list())).toEqual(['user: tea please']);

    expect(await ann.update(id, 'likes coffee')).toMatchObject({
      text: 'likes coffee',
      metadata: { order: 'ZX81' },
    });
    expect((await ann.update(id, { metadata: {} })).metadata).toEqual({});
    expect(
      (await ann.history(id)).map(({ event, text, metadata }) => [event, text, metadata.order]),
    ).toEqual([
      ['added', 'likes tea', 'ZX81'],
      ['updated', 'likes coffee', 'ZX81'],
      ['updated', 'likes coffee', undefined],
    ]);
    expect(filesWith(home, 'ZX81')).not.toEqual([]);
    await ann.delete(id);
    expect(await ann.get(id)).toBeNull();
    expect(filesWith(home, 'ZX81')).toEqual([]);
    await holder.learn({ text: 'an agent knows this' }, { user: 'bob' });
    expect(await bob.deleteAll()).toEqual({ deleted: 2 });
    expect(texts(await bob.list())).toEqual([]);
    expect(holder.get(common).text).toBe('tea is free');
  },
);

it("a user's memories are filtered before the result limit applies, and pagination is stable under writes", async () => {
  const ann = (await closing(openMemory({ home: newHome() }))).forUser('ann');
  const all = [];
  for (let n = 0; n < 40; n++) {
    all.push(
      ...(await ann.add('the same note', {
        metadata: { n, kind: n % 2 ? 'odd' : 'even', at: { tags: [`t${n}`, 'x'] } },
      })),
    );
  }
  for (const [filter, expected] of [
    [{ n: 3 }, [3]],
    [{ n: '3' }, []],
    [{ n: { $in: [1, 39] } }, [1, 39]],
    [{ n: { $gt: 4, $lte: 8 }, kind: { $ne: 'odd' } }, [6, 8]],
    [{ $or: [{ n: { $lt: 1 } }, { 'at.tags': 't7' }] }, [0, 7]],
    [{ $and: [{ n: { $gte: 38 } }, { $not: { kind: 'odd' } }], missing: { $nin: [1] } }, [38]],
    [{ constructor: { $gte: '' } }, []],
  ]) {
    for (const { memories } of [
      await ann.search('note', { filter, limit: 2 }),
      await ann.list({ filter, limit: 2 }),
    ]) {
      expect(memories.map(({ metadata }) => metadata.n).toSorted((a, b) => a - b)).toEqual(
        expected,
      );
    }
  }

  const seen = [];
  for (let cursor; cursor !== null;) {
    const { memories, next } = await ann.list({ limit: 15, cursor });
    seen.push(...memories.map(({ id }) => id));
    await Promise.all([
      ann.add('newer'),
      ann.update(all[0].id, `edit ${seen.length}`),
      ann.delete(seen.at(-2)),
    ]);
    if (next !== null) await ann.delete(seen.at(-1));
    cursor = next;
  }
  expect(seen).toEqual(all.map(({ id }) => id).toReversed());
});

it('the forUser API rejects invalid input with an error that names it, and stores nothing', async () => {
  const memory = await closing(openMemory({ home: newHome() }));
  const ann = memory.forUser('ann');
  expect(() => memory.forUser(undefined)).toThrow('"id"');
  for (const [call, message] of [
    [() => ann.list({ filter: { topic: undefined } }), 'filter.topic'],
    [() => ann.search('x', { filter: { n: { gte: 1 } } }), '$gte'],
    [() => ann.list({ cursor: 'page 2' }), 'cursor'],
    [() => ann.add('x', { metadata: { at: new Date() } }), 'metadata.at'],
    [() => ann.add('x', { metadata: { big: 'x'.repeat(20_000) } }), '16384'],
    [
      () => ann.add(['fine', 'x'.repeat(20_000)].map((content) => ({ role: 'user', content }))),
      '16384',
    ],
    [() => ann.deleteAll({ filter: { n: 1 } }), 'no filter'],
    [() => memory.recall({ filter: { $or: 1 } }), 'list of filters'],
  ]) {
    await expect(call()).rejects.toThrow(message);
  }
  expect(memory.engrams()).toEqual([]);
});

it("the metadata of a user's memory is encrypted, exported and synced", async () => {
  const [home, copy, peer] = [newHome(), newHome(), newHome()];
  const memory = await closing(openMemory({ home, passphrase: 'a long passphrase' }));
  await memory.forUser('ann').add('likes tea', { metadata: { order: 'ZX81' } });
  expect(filesWith(home, 'ZX81')).toEqual([]);
  const other = await closing(openMemory({ home: copy }));
  await other.import(memory.entries({ scopes: await memory.scopes() }));
  expect(texts(await other.forUser('ann').list({ filter: { order: 'ZX81' } }))).toEqual([
    'likes tea',
  ]);
  await other.import([1, 2].map((n) => ({ text: 'twice', scope: 'universal', metadata: { n } })));
  await other.close();
  await command(peer, 'card');
  await command(copy, 'sync', peer);
  expect(
    (await command(peer, 'list')).memories.map(({ metadata }) => metadata.n).toSorted(),
  ).toEqual([1, 2]);
});

it('a model extracts facts that supersede earlier ones, except during a halt', async () => {
  const home = newHome();
  const city = (value, since) => ({
    facts: [{ text: `Lives in ${value}`, subject: 'city', value, since }],
  });
  const answers = [city('Lyon', '2020-01-01'), city('Ghent', '2024-01-01')];
  const { url, requests } = await modelServer((_, number) => ({
    text: JSON.stringify(answers[number - 1]),
  }));
  const ann = (await closing(openMemory({ home }))).forUser('ann');
  const options = { model: aiModel(url), metadata: { chat: 7 } };
  const [lyon] = await ann.add([{ role: 'user', content: 'I live in Lyon' }], options);
  const [ghent] = await ann.add('I moved', options);
  expect(JSON.stringify(requests[1])).toContain('Lives in Lyon');
  expect(await ann.list()).toMatchObject({
    memories: [{ text: 'Lives in Ghent', metadata: { chat: 7 } }],
  });
  expect(texts(await ann.list({ all: true }))).toEqual(['Lives in Ghent', 'Lives in Lyon']);
  expect((await ann.history(lyon.id)).map(({ event }) => event)).toEqual(['added', 'ended']);
  await ann.update(ghent.id, 'Lives in Bruges');
  expect(texts(await ann.search('Ghent'))).toEqual([]);
  await promisify(execFile)(process.execPath, [BIN, 'halt', '--home', home]);
  await expect(ann.add('I moved again', options)).rejects.toThrow('the model was not called');
  expect(requests).toHaveLength(2);
});

it.each(['running', 'stopped'])(
  "skein memory commands use a %s fleet's memory even before the fleet has used it, and --user selects one user",
  async (state) => {
    const home = newHome();
    const Ask = defineContract('ask', Type.Object({ who: Type.String() }), { user: 'who' });
    const helper = agent('helper', { offers: [Ask] }, async (_, ctx) =>
      (await ctx.recall('parcels')).map(({ text }) => text),
    );
    const open = () => closing(fleet({ name: 'desk', agents: [helper] }).open({ home }));
    let app = await open();
    if (state === 'stopped') await app.close();
    expect(await command(home, 'learn', 'parcels leave on Mondays')).toMatchObject({
      host: 'fleet-desk',
      scope: 'universal',
    });
    const { id } = await command(home, 'learn', 'parcels go next door', '--user', 'ann');
    if (state === 'stopped') app = await open();
    expect(await app.call(Ask, { who: 'bob' })).toEqual(['parcels leave on Mondays']);
    expect((await command(home, 'revise', id, 'parcels are mine', '--user', 'bob')).code).toBe(2);
    expect((await command(home, 'revise', id, 'parcels go upstairs', '--user', 'ann')).code).toBe(
      0,
    );
    expect(await app.call(Ask, { who: 'ann' })).toContain('parcels go upstairs');
    expect((await command(home, 'recall', 'parcels', '--user', 'ann')).found).toMatchObject([
      { id },
    ]);
    expect(texts(await command(home, 'list', '--user', 'ann'))).toEqual(['parcels go upstairs']);
    expect(JSON.parse((await command(home, 'export', '--user', 'ann')).out)).toMatchObject({ id });
    for (const words of [['recall', 'parcels'], ['list'], ['export']]) {
      const { code, out } = await command(home, ...words, '--user', 'bob');
      expect(code).toBe(0);
      expect(out.includes('parcels ')).toBe(false);
    }
    const ann = (await app.memory()).forUser('ann');
    await expect(ann.add('I moved', { model: { modelId: 'x', doGenerate() {} } })).rejects.toThrow(
      'escape the budget',
    );
    expect(texts(await ann.list())).toEqual(['parcels go upstairs']);
    expect(readdirSync(join(home, 'memory'))).not.toContain('host');
  },
);

it('skein memory learn fails instead of creating a local memory if the configured cluster has no node on this machine', async () => {
  const env = { SKEIN_STORE: 'postgres://unused.invalid/skein' };
  const { code, out, err } = await skein(['memory', 'learn', 'x', '--home', newHome()], {
    tty: 'none',
    env,
  }).done;
  expect(code).toBe(2);
  expect(out + err).toEqual(expect.stringContaining('none of its nodes'));
});

it("deduplicates a user's memory that 0.3.0 stored under a shared key, but stores another user's", async () => {
  const home = newHome();
  const requests = [
    { text: 'tea' },
    { text: 'erased' },
    { text: 'milk', scope: 'agent' },
    { text: 'jam', scope: 'universal' },
  ];
  const before = await openMemory({ home });
  const ids = [];
  // With `userKey`, the key is used as given, as in 0.3.0.
  for (const [i, request] of requests.entries()) {
    ids.push(
      await before.learn(request, {
        ...(request.scope === undefined && { userKey: 'ann' }),
        idempotencyKey: `k${i}`,
      }),
    );
  }
  await before.erase(ids[1]);
  await before.close();

  const memory = await closing(openMemory({ home }));
  for (const [i, request] of requests.entries()) {
    const bobs = () =>
      memory.learn(request.scope ? { ...request, text: 'other' } : request, {
        user: 'bob',
        idempotencyKey: `k${i}`,
      });
    const id = await bobs();
    expect(ids).not.toContain(id);
    expect(await bobs()).toBe(id);
    expect(await memory.learn(request, { user: 'ann', idempotencyKey: `k${i}` })).toBe(ids[i]);
  }
  expect(memory.engrams({ user: 'ann' })).toMatchObject([{ text: 'tea' }]);
  expect(memory.engrams()).toHaveLength(7);
});

it('fails the handler that passes invalid metadata to ctx.learn', async () => {
  const Note = defineContract('notes.intent.note.v1', Type.Object({}));
  const writer = agent('writer', { offers: [Note] }, (_, ctx) =>
    ctx.learn({ text: 'x', metadata: { big: 'x'.repeat(20_000) } }),
  );
  const app = await closing(fleet({ name: 'notes', agents: [writer] }).open({ home: newHome() }));
  await expect(app.call(Note, {})).rejects.toThrow('the limit is 16384');
});

it('a search leaves its words in no file, and a crash during it does no harm', async () => {
  const [home, crashed] = [newHome(), newHome()];
  const reranker = async (_, found) => {
    cpSync(home, crashed, { recursive: true, filter: (path) => !statSync(path).isSocket() });
    return found.map(() => 1);
  };
  const memory = await closing(openMemory({ home, reranker }));
  for (const text of ['likes tea', 'grows tea']) await memory.learn({ text });
  expect((await command(home, 'recall', 'tea walrus')).found).toHaveLength(2);
  expect(filesWith(home, 'walrus')).toEqual([]);
  expect(filesWith(crashed, 'walrus')).toEqual([]);
  const restarted = await closing(openMemory({ home: crashed }));
  expect((await restarted.recall({ text: 'tea' })).found).toHaveLength(2);
});

it("add() with a model reads facts from a code fence, stores plans apart from facts, and forgets only the user's own facts", async () => {
  let answer;
  const { url } = await modelServer(() => ({
    text: ['```json', JSON.stringify(answer), '```'].join('\n'),
  }));
  const memory = await closing(openMemory({ home: newHome() }));
  const ann = memory.forUser('ann');
  const add = (given) => {
    answer = given;
    return ann.add('hello', { model: aiModel(url) });
  };
  const city = (value, more) => ({
    facts: [{ text: `Lives in ${value}`, subject: 'city', value, ...more }],
  });
  const [ofBob] = await memory.forUser('bob').add('Lives in Ghent');
  await add(city('Lyon'));
  const [ghent] = await add(city('Ghent', { since: '2024-01-01' }));
  await add(city('Oslo', { plan: true }));
  expect(texts(await ann.list())).toEqual(['Plan: Lives in Oslo', 'Lives in Ghent']);
  await add({ forget: [ghent.id, ofBob.id] });
  expect(texts(await ann.list({ all: true }))).toEqual(['Plan: Lives in Oslo']);
  expect(texts(await memory.forUser('bob').list())).toEqual(['Lives in Ghent']);
});

it.each([
  [{ subject: 'pet' }, 'it has no text'],
  [{ text: 'a'.repeat(20_000) }, 'its text has 20000 characters'],
])(
  "add() changes nothing if one of the model's facts cannot be stored (%#)",
  async (invalid, reason) => {
    const memory = await closing(openMemory({ home: newHome() }));
    const ann = memory.forUser('ann');
    const [known] = await ann.add('Lives in Lyon');
    const answer = { facts: [{ text: 'Has a cat' }, invalid], forget: [known.id] };
    const { url } = await modelServer(() => ({ text: JSON.stringify(answer) }));

    await expect(ann.add('I have left Lyon', { model: aiModel(url) })).rejects.toThrow(reason);
    expect(texts(await ann.list())).toEqual(['Lives in Lyon']);
  },
);
