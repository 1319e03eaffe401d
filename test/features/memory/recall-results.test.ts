import { describe, expect, it } from 'vitest';
import { memory } from '../../../src/core/contracts/index.ts';
import { engram, HOUR, NOW, searchIn } from './recall-index.ts';

const indexed = (...engrams: readonly memory.EngramRecord[]) => searchIn(engrams);

describe('recall', () => {
  const parser = engram(1, 'the parser hangs on nested quotes');
  const timeout = engram(2, 'a timeout of the parser means that the cache is cold', {
    links: [{ kind: 'because-of', to: parser.id }],
  });
  const cache = engram(3, 'warm the cache before the first request', {
    links: [{ kind: 'helps', to: timeout.id }],
    confidence: 300,
  });

  it("prefixes a memory's text with its fact if the text omits it", async () => {
    const fact = { subject: 'node version', relation: 'is', object: '24' };
    const ask = indexed(
      engram(1, 'as package.json says', fact),
      engram(2, 'needs node version 24', fact),
    );
    const { found, gaps } = await ask({ text: 'node need' });
    expect(found.map(({ text }) => text).toSorted()).toEqual([
      'needs node version 24',
      'node version is 24: as package.json says',
    ]);
    expect(gaps).toEqual([]);
  });

  it('reports which query words matched and which matched nothing', async () => {
    const { found, gaps } = await indexed(
      parser,
      timeout,
      cache,
    )({ text: 'parser timeout kubernetes' });
    expect(found.map(({ id }) => id)).toEqual([timeout.id, parser.id]);
    expect(found[0]!.why).toBe('matches "parser" and "timeout" · observed · 2 hours ago');
    expect(gaps).toEqual(['no memory matches "kubernetes"']);
  });

  it('ignores stop words unless the query has no others', async () => {
    const ask = indexed(parser, cache);
    const { found, gaps } = await ask({ text: 'What is the deploy target?' });
    expect(found).toEqual([]);
    expect(gaps).toEqual(['no memory matches "deploy" and "target"']);
    expect((await ask({ text: 'the' })).found).not.toEqual([]);
  });

  it('names the original author of a memory that another agent reported', async () => {
    const taken = { status: 'reported', origin: 'agent:a/ben#0000000000000001.0' } as const;
    const { found } = await indexed(engram(1, 'the parser is fine', taken))({ text: 'parser' });
    expect(found[0]!.why).toBe('matches "parser" · reported by ben · 60 minutes ago');
    expect(found[0]!.from).toBe('agent:a/ben');
  });

  it.each([
    { text: `the parser ${'x'.repeat(memory.TEXT_CHARS_MAX)}` },
    { status: 'reported', origin: `agent:a/${'x'.repeat(300)}` },
    { values: Array.from({ length: 99 }, () => 'x'.repeat(9_999)), contested: true },
  ] as const)(
    'returns a valid response whatever a federation member wrote (%#)',
    async (hostile) => {
      const answer = await indexed(engram(1, 'the parser is fine', hostile))({ text: 'parser' });
      expect(answer.found).toHaveLength(1);
      expect(memory.RecalledEvent.explain(answer)).toEqual([]);
    },
  );

  it('follows links in both directions for the requested number of hops', async () => {
    const ask = indexed(parser, timeout, cache);
    const one = await ask({ text: 'nested', hops: 1 });
    expect(one.found.map(({ why }) => why.split(' · ')[0])).toEqual([
      'matches "nested"',
      'points to "the parser hangs on nested quotes" (because-of)',
    ]);
    expect((await ask({ text: 'nested', hops: 2 })).found.map(({ id }) => id)).toEqual([
      parser.id,
      timeout.id,
      cache.id,
    ]);
  });

  it('weights confidence by trust in the author, and counts matches below the minimum', async () => {
    const theirs = engram(4, 'the parser is fine', { author: 'agent:a/bob' });
    const ask = indexed(parser, theirs);
    const { found, gaps } = await ask(
      { text: 'parser', confidenceMin: 500 },
      { trust: { '*': 1000, 'agent:a/bob': 500 } },
    );
    expect(found).toMatchObject([{ id: parser.id, confidence: 800 }]);
    expect(gaps).toEqual(['1 more memory matches but is below a confidence of 500']);
  });

  it('raises confidence when independent agents agree, but not when one repeats itself', async () => {
    const said = (n: number, author: string) =>
      engram(n, 'the parser is slow', { author, confidence: 500 });
    const alone = indexed(said(1, 'agent:a/ann'), said(2, 'agent:a/ann'));
    expect((await alone({ text: 'parser' })).found.map(({ confidence }) => confidence)).toEqual([
      500,
    ]);
    const both = indexed(said(1, 'agent:a/ann'), said(2, 'agent:a/bob'));
    const { found } = await both({ text: 'parser', confidenceMin: 600 });
    expect(found.map(({ confidence, why }) => [confidence, why.split(' · ')[1]])).toEqual([
      [750, '2 agents agree'],
    ]);
  });

  it('returns only visible, currently valid and unarchived memories', async () => {
    const hidden = engram(5, 'the parser of others', { scope: 'agent/bob' });
    const old = engram(6, 'the parser was slow', { validTo: NOW - HOUR });
    const away = engram(7, 'the parser has no owner', { archived: true });
    const ask = indexed(hidden, old, away);
    expect((await ask({ text: 'parser' })).gaps.toSorted()).toEqual([
      '1 more memory matches but is archived',
      '1 more memory matches but is out of date (replaced or ended)',
    ]);
    const future = indexed(engram(8, 'the parser is new', { validFrom: NOW + HOUR }));
    expect((await future({ text: 'parser' })).gaps).toEqual([
      '1 more memory matches but is not valid yet',
    ]);
    expect((await future({ text: 'parser', validAt: NOW })).gaps).toEqual([
      '1 more memory matches but is not valid at the requested time',
    ]);
    expect(
      (await ask({ text: 'parser', validAt: NOW - 2 * HOUR, archived: true })).found,
    ).toHaveLength(2);
  });

  it('finds semantic matches if a similarity search is configured', async () => {
    const ask = indexed(parser);
    expect((await ask({ text: 'grammar' })).found).toEqual([]);
    const { found } = await ask({ text: 'grammar' }, {}, { near: async () => [parser.id] });
    expect(found.map(({ why }) => why)).toEqual([
      'semantically similar · observed · 60 minutes ago',
    ]);
  });

  it('names the searched scope when nothing matches', async () => {
    expect(await indexed()({ text: '' })).toEqual({
      found: [],
      gaps: ['there are no memories in agent/ann'],
    });
    expect((await indexed(parser)({ text: 'parser', tags: ['ci'] })).gaps).toEqual([
      'no memory in agent/ann with the tag "ci" matches',
    ]);
  });
});

it.for([{ text: 'order' }, {}])(
  'finds what a metadata filter selects behind 5,000 better matches: %j',
  async (request, { annotate }) => {
    await annotate('indexes 5,100 memories');
    const others = Array.from({ length: 5100 }, (_, n) =>
      engram(n + 1, `order n${n}`, { metadata: { open: false } }),
    );
    const wanted = engram(9000, 'the oldest order, with a long text that ranks last', {
      metadata: { open: true },
      confidence: 900,
    });
    const search = searchIn([...others, wanted]);
    expect((await search({ ...request, filter: { open: true } })).found).toMatchObject([
      { id: wanted.id },
    ]);
    // Other filters stop at the limit, which shows that the memory lies beyond it.
    expect(await search({ ...request, confidenceMin: 900 })).toMatchObject({
      found: [],
      gaps: expect.arrayContaining([expect.stringContaining('only the best 5000')]),
    });
  },
);
