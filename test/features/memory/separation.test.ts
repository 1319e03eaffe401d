// What keeps the memories of different people apart, and what becomes of a fact that changes.
import { join } from 'node:path';
import { describe, expect, it, onTestFinished } from 'vitest';
import { connectMemory, openMemory } from '../../../src/entry/memory.ts';
import { newHome } from '../fleet/running-fleets.ts';
import { readFiles } from '../../support/stored-files.ts';

async function open(options = {}) {
  const home = options.home ?? newHome();
  const memory = await openMemory({ home, ...options });
  onTestFinished(() => memory.close());
  const texts = async (request, caller?) =>
    (await memory.recall(request, caller)).found.map(({ text }) => text);
  return { home, memory, texts };
}

it('a memory learned under any instance id is recalled only with that id, also after an export and an import', async () => {
  const [first, second] = [await open(), await open()];
  const ids = ['plain', 'auth0', 'auth0|123', 'josé@example.com', 'Ann Lee', '李'];
  for (const instance of ids) {
    await first.memory.learn({ text: `secret of ${instance}`, scope: 'instance', instance });
  }
  const path = join(newHome(), 'all.jsonl');
  await first.memory.export(path);
  await second.memory.import(path);
  const hashed = first.memory.engrams().flatMap(({ scope }) => /~\w+$/.exec(scope) ?? []);
  expect(hashed).toHaveLength(4);
  for (const { texts } of [first, second]) {
    for (const instance of ids) {
      expect(await texts({ text: 'secret', instance })).toEqual([`secret of ${instance}`]);
    }
    for (const instance of hashed) expect(await texts({ text: 'secret', instance })).toEqual([]);
  }
});

it("a search's report of unmatched words reveals nothing about another user", async () => {
  const { memory } = await open();
  // The names of these users' scopes have the same CRC-32.
  const [ann, bob] = [memory.forUser('user-22016'), memory.forUser('user-25028')];
  const letters = 'bcdfghjkmp'.split('');
  const compounds = letters.flatMap((a) =>
    letters.flatMap((b) => letters.map((c) => `datenbank${a}${b}${c}x`)),
  );
  // As many compounds as a part may have and still match.
  await bob.add(compounds.slice(0, 500).join(' '));
  const alone = await bob.search('datenbank diabetes');
  expect(alone.memories.length).toBe(1);
  expect(alone.gaps).toEqual(['no memory matches "diabetes"']);
  await ann.add('has diabetes');
  expect(await bob.search('datenbank diabetes')).toEqual(alone);
  await ann.add('Produktionsdatenbank');
  expect(await bob.search('datenbank diabetes')).toEqual(alone);
  await bob.add(compounds[500]);
  expect((await bob.search('datenbank')).memories).toEqual([]);
});

it('memory links, conflicts, prompt contexts and exports never mix the data of different users', async () => {
  const { memory, texts } = await open();
  const links = [
    { kind: 'about', to: await memory.learn({ text: 'the kettle', scope: 'universal' }) },
  ];
  for (const [user, object] of Object.entries({ ann: 'halal', bob: 'vegan' })) {
    await memory.learn(
      { text: `kettle owner, ${object}`, subject: 'diet', relation: 'is', object, links },
      { user },
    );
  }
  expect(new Set(await texts({ text: 'kettle', hops: 3 }, { user: 'bob' }))).toEqual(
    new Set(['the kettle', 'kettle owner, vegan']),
  );
  expect(await texts({ text: 'kettle', hops: 3 })).toEqual(['the kettle']);
  expect(
    JSON.stringify(await memory.buildContext({ text: 'kettle', tokens: 500 }, { user: 'bob' })),
  ).toMatch(/^(?!.*halal).*vegan/);
  expect(await memory.conflicts()).toEqual([]);
  expect(await memory.export(join(newHome(), 'all.jsonl'))).toMatchObject({ exported: 1 });
  const [{ scope }] = memory.engrams({ user: 'ann' });
  await expect(
    memory.recall({ scopes: [scope] }, { agent: 'agent:memory/other', user: 'bob' }),
  ).rejects.toThrow('may not read');
  await expect(
    memory.recall({ instance: `\u0001${scope.slice('instance/~'.length)}` }),
  ).rejects.toThrow('reserved');
  expect(() => memory.engrams({ user: undefined })).toThrow('user');
});

it("a lookup by memory id on behalf of a user finds only that user's memories", async () => {
  const { memory, texts } = await open();
  const [ann, bob] = [{ user: 'ann' }, { user: 'bob' }];
  const skill = { text: 'brew tea', type: 'procedural' };
  const events = [{ id: 'e', at: 1, text: 'brew coffee' }];
  const own = await memory.learn({ ...skill, scope: 'agent' }, ann);
  const others = [
    own,
    await memory.learn(skill, ann),
    await memory.learn(skill),
    await memory.learn({ ...skill, scope: 'universal' }),
  ];
  // The host signs a universal memory after `learn` returns.
  await expect.poll(() => memory.get(others[3]).proposed).toBe(false);
  const before = memory.engrams();
  for (const id of others) {
    const attempts = [
      () => memory.revise(id, { text: 'x' }, bob),
      () => memory.erase(id, bob),
      () => memory.erase(id, 'asked', bob),
      () => memory.retract(id, bob),
      () => memory.archive(id, true, bob),
      () => memory.tried(id, true, bob),
      () => memory.refine(id, { text: 'x' }, bob),
      () => memory.verify(id, true, 'x', { ...bob, agent: 'agent:memory/other' }),
      () => memory.promote(id, 'universal', undefined, bob),
      () => memory.share([id], memory.agent, {}, bob),
      () => memory.experience({ episode: id, events }, bob),
    ];
    for (const attempt of attempts) {
      await expect(attempt()).rejects.toMatchObject({ reason: 'not-found' });
    }
    expect(memory.get(id, bob)).toBeNull();
    expect((await memory.forget([id], bob)).missing).toEqual([id]);
  }
  await expect(memory.recall({ scopes: [memory.get(own).scope] }, bob)).rejects.toThrow(
    'may not read',
  );
  await expect(memory.learn({ text: 'x', sources: [own] }, bob)).rejects.toThrow('does not exist');
  expect(memory.engrams()).toEqual(before);

  await memory.revise(own, { text: 'brew mate' }, ann);
  await memory.experience({ events, scope: 'agent' }, ann);
  await memory.attend({ text: 'brew now' }, ann);
  await memory.promote(others[1], 'agent', undefined, ann);
  expect(new Set(await texts({ text: 'brew' }, bob))).toEqual(new Set(['brew tea']));
  expect((await memory.forgetUser('ann')).kept).toEqual([]);
  expect(new Set(memory.engrams().map(({ id }) => id))).toEqual(new Set(others.slice(2)));
});

it.each([openMemory, connectMemory])(
  'users have their own idempotency keys, and an undefined user is refused: %#',
  async (connect) => {
    const { home, memory: holder } = await open();
    const memory = connect === openMemory ? holder : await connect({ home });
    onTestFinished(() => memory.close());
    const learn = (user) =>
      memory.learn({ text: `note of ${user}` }, { user, idempotencyKey: 'k' });
    const [id, again, ofBob] = [await learn('ann'), await learn('ann'), await learn('bob')];
    expect(again).toEqual(id);
    expect(holder.get(ofBob).user).toBe('bob');
    await expect(memory.erase(id, { user: 'bob' })).rejects.toMatchObject({ reason: 'not-found' });
    await expect(memory.revise(id, { text: 'x' }, { user: 'bob' })).rejects.toMatchObject({
      reason: 'not-found',
    });
    const nobody = { user: undefined };
    for (const attempt of [
      () => memory.learn({ text: 'x' }, nobody),
      () => memory.learn({ text: 'x', ...nobody }),
      () => memory.revise(id, { text: 'x' }, nobody),
      () => memory.erase(id, nobody),
      () => memory.recall({}, nobody),
      () => memory.buildContext({ tokens: 100 }, nobody),
      () => holder.import([{ text: 'x' }], nobody),
      () => holder.export(join(home, 'all.jsonl'), nobody),
      () => holder.forget([id], nobody),
    ]) {
      await expect(attempt()).rejects.toThrow('"user" is undefined');
    }
    expect(await memory.erase(id, undefined, { user: 'ann' })).toEqual([]);
    expect(holder.engrams()).toMatchObject([{ text: 'note of bob' }]);
  },
);

it("forgetUser reports a user's shared memory even after its retraction, and its id is never sent to the embedding model", async () => {
  const embedded = [];
  const doEmbed = async ({ values }) => (
    embedded.push(...values),
    { embeddings: values.map(() => [1, 0]) }
  );
  const { memory } = await open({ embeddings: { provider: 'mock', modelId: 'one', doEmbed } });
  const id = await memory.learn({ text: 'a tip', scope: 'universal' }, { user: 'ann' });
  await memory.embed();
  expect(embedded.includes('a tip')).toBe(true);
  expect(embedded.includes(id)).toBe(false);
  await memory.retract(id);
  expect(await memory.forgetUser('ann')).toMatchObject({ erased: [], common: [id] });
  expect(await memory.forgetUser('ann', undefined, { common: true })).toMatchObject({
    erased: [id],
    common: [],
  });
});

it('a filter by tags also applies to linked memories, and consolidation keeps different tags apart', async () => {
  const { memory, texts } = await open();
  const links = [{ kind: 'about', to: await memory.learn({ text: 'model K2' }) }];
  const ofAnn = await memory.learn({ text: 'allergic to peanuts', tags: ['ann'], links });
  for (const tag of ['bob', 'bob']) {
    await memory.learn({ text: 'allergic to peanuts', tags: [tag], links });
  }
  await memory.learn({ text: 'card 4242', tags: ['ann'], links });
  expect(await texts({ text: 'allergic', tags: ['bob'], hops: 2 })).toEqual([
    'allergic to peanuts',
  ]);
  await memory.consolidate();
  await expect
    .poll(() => memory.engrams().filter(({ archived }) => archived))
    .toMatchObject([{ tags: ['bob'] }, { tags: ['bob'] }]);
  await memory.forget([ofAnn]);
  expect(await texts({ text: 'allergic', tags: ['bob'] })).toEqual(['allergic to peanuts']);
});

it('filters apply before the nearest vectors are chosen', async () => {
  const vector = (text) =>
    /\bvan\b/.test(text)
      ? [0.8, 0.6, 0]
      : /\b(?:car|automobile)\b/.test(text)
        ? [1, 0, 0]
        : [0, 0, 1];
  const doEmbed = async ({ values }) => ({ embeddings: values.map(vector) });
  const { memory, texts } = await open({
    embeddings: { provider: 'mock', modelId: 'two', doEmbed },
  });
  await Promise.all(
    Array.from({ length: 250 }, (_, i) => memory.learn({ text: `car ${i}`, tags: [`user ${i}`] })),
  );
  await memory.learn({ text: 'a van', tags: ['ann'], type: 'procedural' });
  await memory.embed();
  for (const filter of [{ tags: ['ann'] }, { types: ['procedural'] }]) {
    expect(await texts({ text: 'automobile', ...filter })).toEqual(['a van']);
  }
});

it.each([
  ['unrelated facts', {}, false],
  ['a declared conversation', { tags: ['conversation:7'] }, true],
])('neighbouring entries affect ranking only in a conversation: %s', async (_, how, isLent) => {
  const { memory, texts } = await open();
  const filler = Array.from({ length: 40 }, (__, i) => `room ${i} is booked on weekdays`);
  const single = [
    'an invoice is due within thirty days',
    'the printer vendor sends a calendar',
    'the jam in the kitchen is apricot',
  ];
  for (const text of ['the invoice printer is in the basement', ...filler, ...single]) {
    await memory.learn({ text, ...how });
  }
  expect(single.includes((await texts({ text: 'invoice printer jam' }))[0])).toBe(isLent);
});

describe('a later value of a fact', () => {
  const fact = (object, validFrom, more = {}) => ({
    text: `works at ${object}`,
    subject: 'cy',
    relation: 'is',
    object,
    validFrom,
    ...more,
  });

  it('supersedes the earlier one in any order of learning, until it is erased', async () => {
    const { home, memory } = await open();
    const last = await memory.learn(fact('Initech', 3000));
    for (const one of [fact('Acme', 1000), fact('Globex', 2000)]) await memory.learn(one);
    expect(await memory.conflicts()).toEqual([]);
    await memory.close();
    const again = await open({ home });
    const at = (validAt) => again.texts({ text: 'works', validAt });
    expect(await Promise.all([1999, 2000, 9000].map(at))).toEqual([
      ['works at Acme'],
      ['works at Globex'],
      ['works at Initech'],
    ]);
    await again.memory.erase(last);
    expect(await at(9000)).toEqual(['works at Globex']);
  });

  it.each([
    [{}, 0],
    [{ config: { conflicts: { belief: 'fork' } } }, 1],
    [{ onConflict: () => {} }, 1],
  ])(
    'without a date supersedes the earlier one, unless the program handles conflicts: %o',
    async (options, conflicts) => {
      const { memory, texts } = await open(options);
      for (const object of ['Acme', 'Globex']) {
        await memory.learn({ text: object, subject: 'cy', relation: 'is', object });
      }
      expect((await memory.conflicts()).length).toEqual(conflicts);
      expect((await texts({})).length).toEqual(1 + conflicts);
    },
  );

  it('is a conflict if it has another author or other tags', async () => {
    for (const [more, caller] of [
      [{}, { agent: 'agent:memory/other' }],
      [{ tags: ['bob'] }, {}],
    ]) {
      const { memory } = await open();
      await memory.learn(fact('Acme', 1000, { scope: 'universal' }));
      await memory.learn(fact('Globex', 2000, { scope: 'universal', ...more }), caller);
      expect(await memory.conflicts()).toHaveLength(1);
    }
  });
});

it('redaction removes every form of an IPv6 address, and leaves times and paths', async () => {
  const { memory } = await open();
  const id = await memory.learn({
    text: 'from 2001:db8::8a2e:370:7334, fe80::1ff:fe23, ::1 and 2001:DB8:: at 9:30 in std::vec',
  });
  const { text } = memory.get(await memory.promote(id, 'universal', { personal: true }));
  expect(text).toBe('from [redacted], [redacted], [redacted] and [redacted] at 9:30 in std::vec');
});

it('no file keeps erased text, also after SQLite has moved rows between pages', async () => {
  const { home, memory } = await open();
  const textOf = (i) =>
    `${i % 2 === 0 ? 'quixobar' : 'ordinary'}${i} ${'note '.repeat((i * 37) % 160)}`;
  const ids = await Promise.all(
    Array.from({ length: 1200 }, (_, i) => memory.learn({ text: textOf(i) })),
  );
  await memory.forget(ids.filter((_, i) => i % 2 === 0));
  await memory.close();
  const bytes = Buffer.concat(readFiles(home).map((file) => file.bytes));
  expect(bytes.includes('ordinary1 ')).toBe(true);
  expect(bytes.includes('quixobar')).toBe(false);
});

it("a user's memories stay whole while a thousand others write, and across a restart", async ({
  annotate,
}) => {
  await annotate('writes to more scopes than keep a log open');
  const [options, ann] = [{ home: newHome(), embeddings: false }, { user: 'ann' }];
  const { memory: first } = await open(options);
  const ids = [await first.learn({ text: 'note one' }, ann)];
  for (let at = 0; at < 1100; at += 100) {
    await Promise.all(
      Array.from({ length: 100 }, (_, i) =>
        first.learn({ text: 'note' }, { user: `user ${at + i}` }),
      ),
    );
  }
  ids.push(await first.learn({ text: 'note two' }, ann));
  expect(ids[1].split('.')[0]).not.toBe(ids[0].split('.')[0]);
  expect((await first.forgetUser('user 0')).erased).toHaveLength(1);
  await first.close();

  const { memory: second } = await open(options);
  ids.push(await second.learn({ text: 'note three' }, ann));
  expect(await second.scopes()).toHaveLength(1101);
  expect((await second.recall({ text: 'note' }, ann)).found.map(({ id }) => id).toSorted()).toEqual(
    ids.toSorted(),
  );
  expect((await second.forgetUser('ann')).erased.toSorted()).toEqual(ids.toSorted());
  expect(second.engrams()).toHaveLength(1099);
}, 120_000);
