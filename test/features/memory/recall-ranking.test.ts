/**
 * The order of results: rare and common words, context, duplicates and the fusion with a semantic
 * search.
 */
import { describe, expect, it } from 'vitest';
import { engram, HOUR, NOW, searchIn, sequence } from './recall-index.ts';

const texts = ({ found }) => found.map(({ text }) => text);
const many = (count: number, text: (i: number) => string, more = {}) =>
  Array.from({ length: count }, (_, i) => engram(i + 1, text(i), more));

/** Unrelated notes that an agent wrote in one go. */
const NOTES = [
  'the build needs Node 24',
  'staging is reset on Mondays',
  'the deploy script is in tools/release.sh',
  'timeout of the linter is two minutes',
  'deploy keys are rotated yearly',
  'never edit generated files',
  'the API returns 429 above 100 requests a second',
  'Postgres runs on port 5433 in CI',
  'use pnpm, not npm',
  'the flaky test is in the payment module',
  'when the registry is slow, which happens on most Friday afternoons and after each of its upgrades, a deploy can hit its timeout',
  'logs are kept for a month',
];

it("recall finds the one memory that has all the query's words, although each word is common", async () => {
  const others = many(4100, (i) => `${i % 2 === 0 ? 'build' : 'timeout'} note ${i}`);
  const ask = searchIn([
    ...others,
    engram(9999, 'the build timeout is ten minutes, as it has always been'),
  ]);
  expect(texts(await ask({ text: 'build timeout' }))[0]).toMatch(/^the build timeout/);
});

it('recall ranks a match on a rare word higher, and a page that repeats the word above one that mentions it once', async () => {
  const filler = 'other words go here '.repeat(50);
  const pages = [engram(30, `${filler} kafka`), engram(31, `${filler} kafka kafka kafka`)];
  const ask = searchIn([...many(20, (i) => `the cache ${i}`), ...pages]);
  expect(texts(await ask({ text: 'kafka cache', limit: 2 }))).toEqual([
    pages[1]!.text,
    pages[0]!.text,
  ]);
});

describe('recall ranking that considers adjacent entries of a conversation', () => {
  it('returns no neighbour that lacks the query words', async () => {
    const ask = searchIn(sequence(NOTES));
    expect(texts(await ask({ text: 'postgres port' }))).toEqual([NOTES[7]]);
    expect(texts(await ask({ text: 'which node version does the build need' }))).toEqual([
      NOTES[0],
    ]);
  });

  it('ranks a long memory with all query words above short neighbours with some each', async () => {
    expect(texts(await searchIn(sequence(NOTES))({ text: 'deploy timeout' }))[0]).toBe(NOTES[10]);
  });

  it('ranks each note first for any two of its rarer words', async () => {
    const ask = searchIn(sequence(NOTES));
    for (const note of NOTES) {
      const words = note.match(/\b(?!when)[a-z]{4,}\b/gi)!;
      expect(texts(await ask({ text: `${words[0]} ${words.at(-1)} kubernetes` }))[0]).toBe(note);
    }
  });

  it('boosts a reply if the entry before it matches the query, unless hours lie between them', async () => {
    const lines = [
      'why is the importer slow',
      'the fix was an index on orders',
      'a',
      'b',
      'c',
      'a fix for the logo',
    ];
    const log = sequence(lines.map((line) => `Ann: ${line}`));
    const rank = async (engrams) =>
      texts(await searchIn(engrams)({ text: 'importer fix' })).filter((text) => /fix/.test(text));
    expect(await rank(log)).toEqual([log[1]!.text, log[5]!.text]);
    expect(await rank(log.with(0, { ...log[0]!, changed: NOW - 9 * HOUR }))).toEqual([
      log[5]!.text,
      log[1]!.text,
    ]);
  });

  it('prefers the author that the query names, without returning all their memories', async () => {
    const ben = { author: 'agent:a/ben' };
    const ask = searchIn([
      engram(1, 'the cache is warm'),
      engram(2, 'the cache is cold', ben),
      engram(3, 'port 80', ben),
    ]);
    const answer = await ask({ text: 'what did Ben say about the cache' });
    expect(texts(answer)).toEqual(['the cache is cold', 'the cache is warm']);
    expect(answer.gaps).toEqual(['no memory matches "say"']);
  });

  it('prefers memories from the time that the query mentions', async () => {
    const today = new Date(NOW);
    const at = (date: Date) => ({ at: date.getTime(), changed: date.getTime() });
    const yesterday = engram(
      2,
      'deploy two',
      at(new Date(today.getFullYear(), today.getMonth(), today.getDate() - 1, 12)),
    );
    const ask = searchIn([
      engram(0, 'deploy one'),
      yesterday,
      engram(3, 'deploy three', at(new Date(2025, 2, 7, 12))),
    ]);
    expect(await ask({ text: 'deploy yesterday', limit: 1 })).toMatchObject({
      found: [{ text: 'deploy two' }],
      gaps: [],
    });
    expect(texts(await ask({ text: 'what happened yesterday' }))).toEqual(['deploy two']);
    for (const date of ['in March 2025', 'on 7 March 2025', 'March 7th, 2025', '2025-03-07']) {
      expect(texts(await ask({ text: `deploy ${date}`, limit: 1 }))).toEqual(['deploy three']);
    }
  });
});

describe('duplicate memories in recall results', () => {
  const copies = many(600, (i) => (i % 2 === 0 ? 'Bo likes tea' : 'bo  likes TEA '));

  it.each(['Bo tea', ''])('appear once and displace no other result for "%s"', async (text) => {
    const answer = await searchIn([...copies, engram(900, 'Bo must never get tea with milk')])({
      text,
      limit: 2,
    });
    expect(texts(answer)).toEqual(['Bo likes tea', 'Bo must never get tea with milk']);
    expect(answer.found.map(({ why }) => why.includes('has duplicates'))).toEqual([true, false]);
  });

  it('are represented by one that passes the filters', async () => {
    const theirs = engram(900, 'Bo likes tea', { author: 'agent:a/ben' });
    const { found, gaps } = await searchIn([...copies, theirs])({
      text: 'tea',
      authors: [theirs.author],
    });
    expect(found.map(({ id }) => id)).toEqual([theirs.id]);
    expect(gaps).toEqual([]);
  });

  it('do not include episodes with the same title but different events', async () => {
    const episode = (n: number) =>
      engram(n, 'deploy', { events: [{ id: 'e', at: NOW, text: `step ${n}` }] });
    expect((await searchIn([episode(1), episode(2)])({ text: 'deploy' })).found).toHaveLength(2);
  });
});

it('matches in other scopes or tags do not displace results', async () => {
  const mine = engram(900, 'the cache of this project is cold', { tags: ['ci'] });
  const ask = searchIn([
    ...many(300, (i) => `cache ${i} secret`, { scope: 'agent/bob' }),
    engram(901, 'cache'),
    mine,
  ]);
  expect(texts(await ask({ text: 'cache', tags: ['ci'] }))).toEqual([mine.text]);
  expect(texts(await ask({ tags: ['ci'] }))).toEqual([mine.text]);
  expect(await ask({ text: 'secret' })).toEqual({
    found: [],
    gaps: ['no memory matches "secret"'],
  });
});

it('recall gives a reranker the conversation turn that precedes each result, unless that turn is filtered out', async () => {
  const turns = sequence([
    'Ann: been to Rome?',
    'Bo: yes, in spring',
    'Ann: a secret',
    'Bo: spring was warm',
    'spring cleaning',
  ]);
  const ask = searchIn(turns.with(2, { ...turns[2], archived: true }));
  let seen;
  await ask({ text: 'spring' }, {}, undefined, async (_, given, previous) => {
    seen = Object.fromEntries(given.map((text, i) => [text, previous[i]]));
    return given.map(() => 0);
  });
  expect(seen).toEqual({
    'Bo: yes, in spring': 'Ann: been to Rome?',
    'Bo: spring was warm': '',
    'spring cleaning': '',
  });
});

describe('recall with semantic search', () => {
  const matching = many(20, (i) => `cache eviction ${i}`);
  const others = Array.from({ length: 20 }, (_, i) => engram(100 + i, `unrelated ${i}`));
  const ask = (text: string, near) =>
    searchIn([...matching, ...others])({ text, limit: 10 }, {}, { near });
  const ids = (engrams) => engrams.map(({ id }) => id);

  it('keeps the best keyword matches when the semantic search returns irrelevant results', async () => {
    const { found } = await ask('cache eviction', async () => ids(others));
    expect(ids(found).slice(0, 6)).toEqual(ids(matching.slice(0, 6)));
    expect(ids(found)).toContain(others[0]!.id);
  });

  it('prefers semantic matches when keywords cover little of the query', async () => {
    const { found } = await ask('what makes the cache sluggish at dawn', async () =>
      ids(others.slice(0, 5)),
    );
    expect(found[0]!.id).toBe(others[0]!.id);
    expect(ids(found)).toEqual(expect.arrayContaining(ids(others.slice(0, 5))));
  });

  const scored =
    (...pairs) =>
    async () => ({ ids: pairs.map(([{ id }]) => id), scores: pairs.map(([, score]) => score) });

  it('ranks clearly similar memories above a match on one word of the query', async () => {
    const similar = others.slice(0, 8).map((each, i) => [each, 7 - i / 10]);
    const { found } = await ask(
      'does 17 make the website sluggish at dawn',
      scored(...similar, [others[8], 1]),
    );
    expect(ids(found).slice(0, 8)).toEqual(ids(others.slice(0, 8)));
    expect(texts({ found }).slice(8).toSorted()).toEqual(['cache eviction 17', 'unrelated 17']);
  });

  it('ranks a match on the whole query above memories that are a little more similar', async () => {
    const { found } = await ask('cache eviction 7', scored([others[0], 5], [matching[7], 4]));
    expect(found[0]!.id).toBe(matching[7]!.id);
  });

  it('says how similar a memory is, and leaves out an unrelated one', async () => {
    const { found } = await ask('zebra', scored([others[0], 5], [others[1], 3], [others[2], 2]));
    expect(found.map(({ why }) => why.split(' · ')[0])).toEqual([
      'semantically similar',
      'semantically similar (weakly)',
    ]);
    expect(await ask('zebra', scored([others[2], 2]))).toEqual({
      found: [],
      gaps: ['no memory matches "zebra"'],
    });
  });

  it('ranks first what both keyword and semantic search find', async () => {
    const { found } = await ask('cache eviction', async () => ids([matching[3], others[0]]));
    expect(found[0]).toMatchObject({
      id: matching[3]!.id,
      why: expect.stringContaining('"eviction" · semantically similar'),
    });
  });

  it('returns nothing that the caller may not see or has filtered out', async () => {
    const hidden = [
      engram(1, 'a', { scope: 'agent/bob', tags: ['x'] }),
      engram(2, 'b', { archived: true, tags: ['x'] }),
      engram(3, 'c'),
    ];
    const answer = await searchIn(hidden)(
      { text: 'query', tags: ['x'] },
      {},
      { near: async () => [...ids(hidden), 'no such id'] },
    );
    expect(answer.found).toEqual([]);
  });

  it.each([
    [
      () => Promise.reject(new Error('connection refused')),
      /^semantic search failed \(connection refused\)/,
    ],
    [async () => ({ ids: ['a'], scores: [NaN] }), /one finite score for each id/],
    [async () => 'nonsense', /must return a list of ids/],
    [async () => ({ ids: [], gaps: ['3 are not embedded'] }), /^3 are not embedded$/],
  ])('falls back to keyword search and reports it (%#)', async (near, gap) => {
    const { found, gaps } = await ask('cache', near);
    expect(found.length).toBe(10);
    expect(gaps).toEqual([expect.stringMatching(gap)]);
  });
});
