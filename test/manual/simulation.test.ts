import { expect, it } from 'vitest';
import { blockOf, blocksOf, scratchProject } from './examples.ts';

it('runs the simulations of the reference without a failure', async () => {
  const { code, stdout, stderr } = await scratchProject().run(
    blockOf(blocksOf('docs/reference/testing.md#simulation'), { language: 'sh' }),
  );
  expect(code, stderr).toBe(0);
  const totals = [...stdout.matchAll(/"seeds": ?(\d+),\s*"failed": ?(\d+)/g)].map(
    ([, seeds, failed]) => `${failed} of ${seeds}`,
  );
  expect(totals).toEqual(['0 of 5', '0 of 1']);
});
