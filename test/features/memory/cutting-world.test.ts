import { describe, expect, it } from 'vitest';
import { cuttingWorld } from './cutting-world.ts';

const SEEDS = Math.max(2, Number(process.env['SKEIN_SEEDS'] ?? 0) / 4);

describe('hosts that compact their logs, restart and lose disks', () => {
  it(`converge on the latest writes, in ${SEEDS} seeds`, async ({ annotate }) => {
    await annotate('days of a few hosts with thousands of revisions: a CPU-second each');
    let cut = 0;
    for (let seed = 0; seed < SEEDS; seed++) {
      const run = cuttingWorld(`cutting/${seed}`);
      expect(run.wrong, `seed cutting/${seed}`).toBeNull();
      cut += run.cut;
    }
    expect(cut).toBeGreaterThan(SEEDS * 500);
  });

  it("fail the test's convergence check if compaction snapshots are not stored", () => {
    const found = Array.from({ length: 4 }, (_, seed) => seed).find(
      (seed) => cuttingWorld(`cutting/${seed}`, true).wrong !== null,
    );
    expect(found).toBeDefined();
  });
});
