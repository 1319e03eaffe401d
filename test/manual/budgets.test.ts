import { expect, it } from 'vitest';
import { blockOf, blocksOf, scratchProject } from './examples.ts';

const page = blocksOf('docs/reference/policy.md#budgets');

it('a budget pauses the documented example agent', async () => {
  const { code, stdout, stderr } = await scratchProject().run(blockOf(page, { file: 'budget.ts' }));
  expect(code, stderr).toBe(0);
  expect(stdout).toBe(blockOf(page, { language: 'text' }).text);
}, 60_000);
