/** Some of a few thousand agents lie; thirty thousand, many seeds and a live mesh are in test/chaos. */
import { expect, test } from 'vitest';
import { askAll } from './liars.ts';

test('ordinary queries identify Byzantine agents without accusing honest ones', async ({ annotate }) => {
  await annotate('plays sixty questions to a whole mesh');
  const shape = { sectors: 5, clustersPerSector: 10, agentsPerCluster: 30 };
  const { found, violations } = askAll({ seed: 'lies', shape, questions: 60, isLiar: (agent) => agent % 300 === 7 });
  expect(violations).toEqual([]);
  expect([...found.keys()].toSorted((a, b) => a - b)).toEqual([7, 307, 607, 907, 1_207]);
});
