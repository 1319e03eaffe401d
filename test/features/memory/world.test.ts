/** SKEIN_SEEDS=1000 runs more of them. */
import { describe, expect, it } from 'vitest';
import { memoryWorld, PLANTED, type Planted } from './world.ts';
import { tiered } from '../../seeds.ts';

const SEEDS = Number(process.env['SKEIN_SEEDS'] ?? tiered(3, 8));
const TRIED = 60;

describe("agents' memories under host failures", () => {
  it(`converge without losing or leaking data, in ${SEEDS} seeds`, () => {
    let [learned, conflicts, restarts] = [0, 0, 0];
    for (let seed = 0; seed < SEEDS; seed++) {
      const run = memoryWorld(`world/${seed}`);
      expect(run.violation, `seed world/${seed}`).toBeNull();
      learned += run.learned;
      conflicts += run.conflicts;
      restarts += run.restarts;
    }
    expect(Math.min(learned / 5, conflicts, restarts)).toBeGreaterThan(SEEDS / 2);
  });

  for (const [planted, property] of Object.entries(PLANTED)) {
    it(`fail the test's checker with an injected bug: ${planted}`, () => {
      const found = Array.from({ length: TRIED }, (_, seed) => seed).find(
        (seed) =>
          memoryWorld(`planted/${seed}`, planted as Planted).violation?.property === property,
      );
      expect(found).toBeDefined();
    });
  }
});
