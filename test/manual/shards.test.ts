/** The examples of docs/guides/shards.md, as a reader runs them. */
import { expect, it } from 'vitest';
import { blockOf, blocksOf, scratchProject } from './examples.ts';

const page = blocksOf('docs/guides/shards.md');

it.each([
  ['shards.ts', blockOf(page, { heading: 'Quick start', language: 'text' }).text],
  ['state.ts', 'degraded\n'],
])('%s prints what the guide shows', async (file, expected) => {
  const { code, stdout, stderr } = await scratchProject().run(blockOf(page, { file }));
  expect(code, stderr).toBe(0);
  expect(stdout).toBe(expected);
});
