import { expect, test } from 'vitest';
import { simulateMesh } from '../../../src/compat/mesh/index.ts';

const run = (options) =>
  simulateMesh({ agents: 600, seed: '1', warmUp: 2, operations: 2, protocol: false, onProgress: () => {}, ...options });

test.each([false, true])(
  'a mesh simulation gives the same result for the same seed, and another for another seed (whole protocol: %s)',
  async (protocol) => {
    const progress = [];
    const first = await run({ protocol, onProgress: (done) => progress.push(done) });
    expect(progress).toEqual([1, 2, 3, 4]);
    expect(first.operations.map(({ invited }) => invited)).toEqual([560, 560]);
    for (const { inWindow } of first.operations) expect(inWindow).toBeGreaterThan(500);
    expect(await run({ protocol })).toEqual(first);
    expect(await run({ protocol, seed: '2' })).not.toEqual(first);
  },
);

test('the number of agents is rounded up to whole sectors', async () => {
  expect((await run({ agents: 601 })).agents).toBe(900);
});
