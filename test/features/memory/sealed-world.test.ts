import { describe, expect, it } from 'vitest';
import { PLANTED, sealedWorld } from './sealed-world.ts';
import { tiered } from '../../seeds.ts';

const SEEDS = Math.max(tiered(1, 4), Number(process.env['SKEIN_SEEDS'] ?? 0) / 2);

describe('an encrypted federation under host failures', () => {
  it(`is readable only by its members, in ${SEEDS} seeds`, () => {
    for (let seed = 0; seed < SEEDS; seed++) {
      expect(sealedWorld(`sealed/${seed}`), `seed sealed/${seed}`).toBe(null);
    }
  });

  for (const [planted, words] of Object.entries(PLANTED)) {
    it(`fails the test's checker with an injected bug: ${planted}`, () => {
      const found = Array.from({ length: 20 }, (_, seed) => seed).find((seed) =>
        sealedWorld(`planted/${seed}`, planted as keyof typeof PLANTED)?.includes(words),
      );
      expect(found).toBeDefined();
    });
  }
});
