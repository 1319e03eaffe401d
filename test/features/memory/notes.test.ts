import { createReadStream, mkdirSync, rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, it } from 'vitest';
import { recallTexts, newHome, opened } from './embeddings-server.ts';

async function vault() {
  const [folder, memory] = [newHome(), await opened({ home: newHome(), embeddings: false })];
  const write = (name, text) => (
    writeFileSync(join(folder, name), `# Rules\n\n${text}\n`),
    join(folder, name)
  );
  return { folder, memory, write };
}

it('edited and deleted notes supersede their old content, which can still be recalled by date', async () => {
  const { folder, memory, write } = await vault();
  write('a.md', 'Releases go out on Fridays.\n\nReleases need a review.');
  write('b.md', 'Releases are signed.');
  await memory.import(folder);
  const validAt = Date.now() - 2;
  write('a.md', 'Releases never go out on Fridays.\n\nReleases need a review.');
  rmSync(join(folder, 'b.md'));
  expect(await memory.import(folder)).toMatchObject({ imported: 1, skipped: 1, replaced: 2 });
  expect((await recallTexts(memory, 'releases')).toSorted()).toEqual([
    'Rules: Releases need a review.',
    'Rules: Releases never go out on Fridays.',
  ]);
  expect(await recallTexts(memory, 'signed', { validAt })).toHaveLength(1);
  expect(await memory.import(folder)).toEqual({ imported: 0, skipped: 2, warnings: [] });
  expect(await memory.import(write('a.md', 'Releases go out on Fridays.'))).toMatchObject({
    imported: 1,
    replaced: 2,
  });
  expect(await recallTexts(memory, 'releases')).toEqual(['Rules: Releases go out on Fridays.']);
});

it.each([
  ['a.md', 'b.md', {}],
  ['b.md', 'a.md', { append: true }],
])(
  'a paragraph in two notes stays current until both drop it: %s first',
  async (first, second, options) => {
    const { folder, memory, write } = await vault();
    for (const name of ['a.md', 'b.md']) {
      await memory.import(write(name, 'Releases are signed.'), options);
    }
    expect(await memory.import(write(first, 'Tests come first.'))).toEqual({
      imported: 1,
      skipped: 0,
      warnings: [],
    });
    expect(await recallTexts(memory, 'signed')).toHaveLength(1);
    // Move it to a third note, in one import.
    write(second, 'Tests come first.');
    write('c.md', 'Releases are signed.');
    expect(await memory.import(folder)).toEqual({ imported: 0, skipped: 3, warnings: [] });
    rmSync(join(folder, 'c.md'));
    expect(await memory.import(folder)).toMatchObject({ replaced: 1 });
    expect(await recallTexts(memory, 'signed')).toEqual([]);
  },
);

it('importing a note replaces no earlier memories if it is from another folder, has other tags or uses `append`', async () => {
  const { folder, memory, write } = await vault();
  mkdirSync(join(folder, 'other'));
  await memory.import(write('a.md', 'Rule one.'));
  await memory.import(write('other/a.md', 'Rule two.'));
  await memory.import(write('a.md', 'Rule three.'), { tags: ['team'] });
  await memory.import(write('a.md', 'Rule four.'), { append: true });
  expect(await recallTexts(memory, 'rule')).toHaveLength(4);
});

it('reimporting a note replaces memories that record only its file name, unless they may be from another file of that name', async () => {
  const { memory, write } = await vault();
  for (const words of [
    ['one', 'two'],
    ['red', 'green', 'blue'],
  ]) {
    await memory.import(
      words.map((word, i) => ({ text: `Rules: Rule ${word}.`, origin: `a.md:${3 + 2 * i}` })),
    );
  }
  expect(await memory.import(write('a.md', 'Rule one.\n\nRule three.\n\nRule red.'))).toEqual({
    imported: 1,
    skipped: 2,
    replaced: 1,
    warnings: [expect.stringContaining('may be from another file')],
  });
  expect((await recallTexts(memory, 'rule')).map((text) => text.slice(12, -1)).toSorted()).toEqual([
    'blue',
    'green',
    'one',
    'red',
    'three',
  ]);
});

it('text that was pasted from a terminal or a web page is found by its words', async () => {
  const { memory, write } = await vault();
  await memory.import(
    write('a.md', '\u001B[32m- \u001B[1mDeploy\u001B[0m first\n\nAsk\u00A0O’Brien\u00A0twice'),
  );
  expect(await recallTexts(memory, 'deploy')).toEqual(['Rules: Deploy first']);
  for (const word of ["O'Brien", 'twice']) expect(await recallTexts(memory, word)).toHaveLength(1);
});

it('an import reports the error of an input stream that fails immediately', async () => {
  const { folder, memory } = await vault();
  await expect(memory.import(createReadStream(join(folder, 'missing.md')))).rejects.toThrow(
    'ENOENT',
  );
});

it('a reranker reorders recall results, and if it fails, recall keeps the original order and reports the failure', async () => {
  let rerank = async (_, texts) =>
    texts.map((text) => (text.includes('last') ? 1 : -Number(text.at(-1))));
  const memory = await opened({
    home: newHome(),
    embeddings: false,
    reranker: (...asked) => rerank(...asked),
  });
  for (const text of [
    'tea tea 9',
    'tea tea and 1',
    'tea tea and more 2',
    'tea is named in the last and longest note',
  ]) {
    await memory.learn({ text });
  }
  expect(await recallTexts(memory, 'tea', { limit: 3 })).toContain(
    'tea is named in the last and longest note',
  );
  rerank = async () => [1];
  const { found: kept, gaps } = await memory.recall({ text: 'tea', limit: 3 });
  expect(kept.map(({ text }) => text.includes('last'))).toEqual([false, false, false]);
  expect(gaps).toEqual([expect.stringContaining('reranker failed')]);
});
