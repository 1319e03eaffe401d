import { expect, test } from 'vitest';
import { blockOf, blocksOf, scratchProject } from './examples.ts';

const page = blocksOf('docs/reference/mesh-resilience.md');

test('a member with a conflict is quarantined, and the action goes on without it', async () => {
  const { code, stdout, stderr } = await scratchProject({ files: page }).run(
    blockOf(page, { file: 'main.ts' }),
  );
  expect(code, stderr).toBe(0);
  expect(stdout).toBe(blockOf(page, { heading: 'Conflicts', language: 'text' }).text);
}, 120_000);
