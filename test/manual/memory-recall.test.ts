/** The examples of docs/reference/memory-recall.md. */
import { readFileSync } from 'node:fs';
import { expect, it } from 'vitest';
import { engram, searchIn } from '../features/memory/recall-index.ts';
import { blockOf, blocksOf, scratchProject } from './examples.ts';

const PAGE = 'docs/reference/memory-recall.md';

it('search.ts prints what its comments say', async () => {
  const { code, stdout, stderr } = await scratchProject().run(
    blockOf(blocksOf(PAGE), { file: 'search.ts' }),
  );
  expect(code, stderr).toBe(0);
  expect(stdout.split('\n').slice(0, 4)).toEqual([
    'matches "peanut" and "allergy" · observed · just now',
    `[ 'no memory matches "medication"' ]`,
    'Known',
    expect.stringContaining('- getUserById throws'),
  ]);
});

it('recall matches the documented table of examples', async () => {
  const section = /## What matches[^]*?\n##/.exec(readFileSync(PAGE, 'utf8'))![0];
  const rows = [...section.matchAll(/^\|[^|]+\| (`.*`) \| (.*) \|$/gm)];
  expect(rows).toHaveLength(10);
  for (const [, queries, cell] of rows) {
    const [wanted, unwanted] = cell!.split(', but not ');
    for (const [i, query] of queries!.split(', ').entries()) {
      const texts = [wanted!.split(', ')[i]!, ...(unwanted?.split(' or ') ?? [])];
      const { found } = await searchIn(texts.map((text, n) => engram(n, text)))({
        text: query.slice(1, -1),
      });
      expect(
        found.map(({ text }) => text),
        query,
      ).toEqual([texts[0]]);
    }
  }
});

it('changes.ts prints only the current facts', async () => {
  const { stdout, stderr } = await scratchProject().run(
    blockOf(blocksOf(PAGE), { file: 'changes.ts' }),
  );
  expect(stdout, stderr).toBe('Ann dislikes pizza, Ann lives in Ghent\n');
});
