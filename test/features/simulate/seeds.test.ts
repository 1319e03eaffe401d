import { expect, it } from 'vitest';
import { shrinkSeed, simulateSeed } from '../../../src/features/simulate/seeds.ts';
import { simCrypto } from '../../../src/runtime/simulation/index.ts';

it('shrinks a failing simulation to a smaller case when the cause is a faulty signature verifier', () => {
  const crypto = { ...simCrypto, verify: () => false };
  const request = { seed: '11', storm: 1000, hosts: 1, agents: 1, only: [], codec: true };
  const { options, result } = simulateSeed(request, false, {}, crypto);
  expect(result.violations).not.toEqual([]);
  const shrunk = shrinkSeed(request, result, () => ({}), crypto);
  expect(shrunk.options.without.length).toBeGreaterThan(options.without.length);
});
