import { expect, it } from 'vitest';
import { buildContext } from './prompt-context.ts';

const known = {
  scope: 'agent/ann',
  type: 'semantic',
  author: 'agent:a/ann',
  status: 'reported',
  at: 0,
  contested: false,
  why: '',
} as const;

it("the memory text for a prompt credits a copied memory's original author, and counts memories that did not fit", () => {
  const found = [
    { ...known, id: 'a.1', text: 'the parser is fine', from: 'agent:a/ben', confidence: 700 },
    { ...known, id: 'a.2', text: 'ä'.repeat(200), confidence: 500 },
    { ...known, id: 'a.3', text: 'port 80', status: 'observed', contested: true, confidence: 955 },
  ] as const;
  expect(buildContext(64, [], found)).toEqual({
    text: 'Known\n- the parser is fine (agent:a/ben, reported, 70 %)\n- port 80 (agent:a/ann, observed, 96 %; contested)\n',
    tokens: 36,
    engrams: ['a.1', 'a.3'],
    left: 1,
  });
});

it('the memory text for a prompt includes a recalled memory once, even if it is also in working memory', () => {
  const attended = [{ id: 'a.9', type: 'instant', text: 'Bo likes  tea' }] as never;
  const found = [
    { ...known, id: 'a.1', text: 'bo likes tea', confidence: 700 },
    { ...known, id: 'a.2', text: 'no milk', confidence: 700 },
  ];
  expect(buildContext(100, attended, found)).toMatchObject({ engrams: ['a.9', 'a.2'], left: 0 });
});

it.each(['filler ', '填充', '🙂'])(
  "quotes only the matching passage of a memory that exceeds the prompt's token budget (%s)",
  (filler) => {
    const text = `a rollback ${filler.repeat(1000)} the rollback needs a backup ${filler.repeat(1000)}`;
    const found = [
      { ...known, id: 'a.1', text, confidence: 700, why: 'matches "backups" and "rollback"' },
      { ...known, id: 'a.2', text: 'port 80', confidence: 700 },
    ];
    const context = buildContext(300, [], found);
    expect(context.text).toMatch(
      /^Known\n- ….* the rollback needs a backup .*… \(.*; excerpt of a\.1\)\n- port 80/,
    );
    expect(context.text.isWellFormed()).toBe(true);
    expect(context.tokens).toBeLessThanOrEqual(300);
  },
);

it('says why no memory is in the prompt: none fits the token budget, or the search failed', () => {
  const found = [{ ...known, id: 'a.1', text: 'x'.repeat(500), confidence: 700 }];
  expect(buildContext(16, [], found)).toMatchObject({
    text: '',
    left: 1,
    gaps: ['no matching memory fits into 16 tokens'],
  });
  expect(buildContext(16, [], [], ['the search failed']).gaps).toEqual(['the search failed']);
});
