/** Six shards in seeded storms, and the same checkers on fleets that are wrong in one place. SKEIN_SEEDS=1000 goes further. */
import { describe, expect, it } from 'vitest';
import { describeRun } from '../../runtime/simulation/describe-run.ts';
import { PLANTED } from './planted.ts';
import { runFleet } from './world.ts';

const SEEDS = Number(process.env['SKEIN_SEEDS'] ?? 2);

describe('shards under random faults', () => {
  it('give each request one outcome, keep entities and roles exclusive, and converge', { timeout: 600_000 }, () => {
    let [done, takeovers] = [0, 0];
    for (let seed = 0; seed < SEEDS; seed++) {
      const { result, world } = runFleet(String(seed));
      expect(result.violations, describeRun(result)).toEqual([]);
      for (const { status } of world.ended.values()) if (status === 'done') done += 1;
      if (world.roleHolders.size > 1) takeovers += 1;
    }
    expect(done).toBeGreaterThan(20 * SEEDS);
    expect(takeovers).toBeGreaterThan(0);
  });

  it.each(PLANTED)("fail the test's checker when a bug is injected: %s", (_, checker, near, plant) => {
    const isFound = (seed: number): boolean =>
      runFleet(String(seed), plant).result.violations.some((each) => each.checker === checker);
    expect(Array.from({ length: 30 }, (_each, n) => near + n).some(isFound)).toBe(true);
  });
});
