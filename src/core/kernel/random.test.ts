import fc from 'fast-check';
import { describe, expect, it } from 'vitest';
import { seededRandom, Xoshiro128 } from './random.ts';

const draws = (random: { uint32(): number }, count: number): number[] =>
  Array.from({ length: count }, () => random.uint32());

describe('seeded randomness', () => {
  it('is xoshiro128** as its authors publish it', () => {
    // The first ten outputs of xoshiro128starstar.c 1.1 from the state 1, 2, 3, 4.
    expect(draws(new Xoshiro128('', 1, 2, 3, 4), 10)).toEqual([
      11520, 0, 5927040, 70819200, 2031721883, 1637235492, 1287239034, 3734860849, 3729100597,
      4258142804,
    ]);
  });

  it('produces a fixed sequence for a seed, so that failures can be reproduced', () => {
    expect(draws(seededRandom('skein'), 3)).toEqual([3752049465, 824525164, 710580335]);
    expect(draws(seededRandom('skein').stream('agents'), 3)).toEqual([
      412011947, 82838113, 2436387362,
    ]);
  });

  it('derives a named stream independently of earlier draws', () => {
    fc.assert(
      fc.property(fc.string(), fc.string(), fc.nat(50), (seed, name, before) => {
        const used = seededRandom(seed);
        draws(used, before);
        expect(draws(used.stream(name), 4)).toEqual(draws(seededRandom(seed).stream(name), 4));
      }),
    );
  });

  it('gives different streams for different names, also for names that contain the separator', () => {
    fc.assert(
      fc.property(fc.uniqueArray(fc.string(), { minLength: 2, maxLength: 6 }), (names) => {
        const firsts = names.map((name) => draws(seededRandom('s').stream(name), 4).join());
        expect(new Set(firsts).size).toBe(names.length);
      }),
    );
    expect(draws(seededRandom('s').stream('a').stream('b'), 4)).not.toEqual(
      draws(seededRandom('s').stream('a/b'), 4),
    );
  });

  it('gives uncorrelated streams for similar names', () => {
    // 4,000 first draws of streams 0, 1, 2, ... in 16 buckets: chi-square with 15 degrees of
    // freedom stays below 37.7 (p = 0.001).
    const root = seededRandom('fleet');
    const buckets = Array.from({ length: 16 }, () => 0);
    for (let i = 0; i < 4_000; i++) buckets[root.stream(String(i)).below(16)]! += 1;
    const chiSquare = buckets.reduce((sum, count) => sum + (count - 250) ** 2 / 250, 0);
    expect(chiSquare).toBeLessThan(37.7);
  });

  it('draws integers below a bound without bias', () => {
    fc.assert(
      fc.property(fc.string(), fc.integer({ min: 1, max: 2 ** 32 }), (seed, bound) => {
        const drawn = seededRandom(seed).below(bound);
        return Number.isInteger(drawn) && drawn >= 0 && drawn < bound;
      }),
    );
    // With a plain remainder the lower half of 3 * 2^30 would be drawn twice as often as its upper
    // third.
    const random = seededRandom('bias');
    const bound = 3 * 2 ** 30;
    const low = Array.from({ length: 6_000 }, () => random.below(bound)).filter(
      (drawn) => drawn < 2 ** 30,
    ).length;
    expect(low).toBeGreaterThan(1_850);
    expect(low).toBeLessThan(2_150);
  });

  it('refuses a bound that no draw can satisfy', () => {
    for (const bound of [0, -1, 0.5, 2 ** 32 + 1, Number.NaN]) {
      expect(() => seededRandom('x').below(bound)).toThrow('the bound is');
    }
  });

  it('draws floats in [0, 1) and booleans with the given probability', () => {
    const random = seededRandom('units');
    const units = Array.from({ length: 4_000 }, () => random.unit());
    expect(Math.min(...units)).toBeGreaterThanOrEqual(0);
    expect(Math.max(...units)).toBeLessThan(1);
    const hits = Array.from({ length: 4_000 }, () => random.chance(0.25)).filter(Boolean).length;
    expect(hits).toBeGreaterThan(850);
    expect(hits).toBeLessThan(1_150);
    expect(random.chance(0)).toBe(false);
    expect(random.chance(1)).toBe(true);
  });
});
