/** The mesh in seeded storms, and the same checkers on meshes that are wrong in one place. SKEIN_SEEDS=1000 goes further. */
import { describe, expect, it } from 'vitest';
import { PLANTED } from './planted.ts';
import { storm } from './storm.ts';
import { tiered } from '../../seeds.ts';

const SEEDS = Number(process.env['SKEIN_SEEDS'] ?? tiered(1, 3));

describe('a mesh under random faults', () => {
  it('answers every operation, with no false or duplicate commit and no lost conflict', () => {
    for (let seed = 0; seed < SEEDS; seed++) expect(storm(String(seed)).findings, `seed ${seed}`).toEqual([]);
  });

  it.each(PLANTED)("fails the test's checker when a bug is injected: %s", (_, checker, seed, plant) => {
    expect(storm(String(seed), plant).findings.filter((each) => each.startsWith(checker))).not.toEqual([]);
  });
});
