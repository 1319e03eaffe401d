import { expect, it } from 'vitest';
import { blockOf, blocksOf, scratchProject } from './examples.ts';

it('runs the simulations of the guide without a failure', async () => {
  const { code, stdout, stderr } = await scratchProject().run(
    blockOf(blocksOf('docs/reference/simulation.md'), { language: 'sh' }),
  );
  expect(code, stderr).toBe(0);
  const totals = [...stdout.matchAll(/"seeds": ?(\d+),\s*"failed": ?(\d+)/g)].map(([, seeds, failed]) => `${failed} of ${seeds}`);
  expect(totals).toEqual(['0 of 1', '0 of 5', '0 of 1']);
});

it('simulates a mesh in which committing at a target time beats acting on receipt', async () => {
  const block = blockOf(blocksOf('docs/reference/simulation.md'), { heading: 'Simulate a mesh' });
  const { code, stdout, stderr } = await scratchProject().run(block);
  expect(code, stderr).toBe(0);
  const result = JSON.parse(stdout);
  expect(result).toMatchObject({ synthetic: true, agents: 3_000, seed: '7', note: expect.stringContaining('from a model') });
  expect(result.operations.map(({ inWindow, onReceipt }) => inWindow > onReceipt)).toEqual(Array(6).fill(true));
  expect(stderr).toContain('"done":18,"total":18');
});

it('simulates the whole protocol of a mesh', async () => {
  const { code, stdout, stderr } = await scratchProject().run(
    'skein simulate mesh --protocol --agents 600 --warm-up 0 --operations 1',
  );
  expect(code, stderr).toBe(0);
  expect(JSON.parse(stdout).operations).toMatchObject([{ invited: 560, onReceipt: null }]);
});
