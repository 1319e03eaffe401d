import fc from 'fast-check';
import { describe, expect, it } from 'vitest';
import { seededRandom } from '../kernel/index.ts';
import { type FailureCount, judgeCanary, percentileBucket, rateBounds } from './canary.ts';

const counted: fc.Arbitrary<FailureCount> = fc
  .tuple(fc.nat(100_000), fc.nat(1_000_000))
  .map(([of, share]) => ({ of, bad: Math.floor((of * share) / 1_000_000) }));
const rules = { odds: 1_200, costMax: 10_000 };

describe('confidence bounds of a failure rate', () => {
  it('contain the observed rate and move with it', () => {
    fc.assert(
      fc.property(counted, ({ of, bad }) => {
        const { low, high } = rateBounds({ of, bad }, 100);
        expect(low * of).toBeLessThanOrEqual(bad * 1_000_000);
        expect(high * of).toBeGreaterThanOrEqual(bad * 1_000_000);
        const [worse, better] = [
          rateBounds({ of: of + 1, bad: bad + 1 }, 100),
          rateBounds({ of: of + 1, bad }, 100),
        ];
        expect(worse.low >= better.low).toBe(true);
        expect(worse.high >= better.high).toBe(true);
        const surer = rateBounds({ of, bad }, 10_000);
        expect(surer.low <= low).toBe(true);
        expect(surer.high >= high).toBe(true);
      }),
    );
  });

  it('match values computed from the formula', () => {
    // (1 - r)^10 = 1 / (100 * 11), and r^3 = 1 / (100 * 4)
    expect(rateBounds({ of: 10, bad: 0 }, 100)).toEqual({
      low: 0,
      high: Math.ceil((1 - 1_100 ** -0.1) * 1e6),
    });
    expect(rateBounds({ of: 3, bad: 3 }, 100)).toEqual({
      low: Math.floor(400 ** (-1 / 3) * 1e6),
      high: 1_000_000,
    });
  });

  it.each([0.02, 0.3])(
    'miss a true rate of %f no more often than promised, when checked after each outcome',
    (rate) => {
      const random = seededRandom(`canary ${rate}`);
      const [sequences, odds] = [400, 10];
      let lost = 0;
      for (let n = 0; n < sequences; n++) {
        let bad = 0;
        for (let of = 1; of <= 100; of++) {
          if (random.unit() < rate) bad += 1;
          const { low, high } = rateBounds({ of, bad }, odds);
          if (low <= rate * 1e6 && rate * 1e6 <= high) continue;
          lost += 1;
          break;
        }
      }
      expect(lost).toBeLessThanOrEqual(sequences / odds);
      expect(lost).toBeGreaterThan(0); // or they would be too wide to decide anything
    },
  );
});

describe('a canary', () => {
  const judge = (now: FailureCount, next: FailureCount, share = 50, allowed = 0) =>
    judgeCanary({ now, next, allowed }, share, rules);

  it('that always fails is judged worse after four messages, against a baseline of 100 successes', () => {
    expect(judge({ of: 100, bad: 0 }, { of: 3, bad: 3 })).toBe('open');
    expect(judge({ of: 100, bad: 0 }, { of: 4, bad: 4 })).toBe('worse');
  });

  it('needs fewer successful messages to be promoted to 50 % of the traffic than to 100 %', () => {
    const well = { of: 800, bad: 0 };
    expect(judge({ of: 9_000, bad: 0 }, well, 50)).toBe('harmless');
    expect(judge({ of: 9_000, bad: 0 }, well, 100)).toBe('open');
    expect(judge({ of: 2_000, bad: 0 }, { of: 2_000, bad: 0 }, 100)).toBe('harmless');
  });

  it('is not judged worse for a rate of slow messages that its latency target allows, even if the baseline has none', () => {
    expect(judge({ of: 9_000, bad: 0 }, { of: 2_000, bad: 80 }, 50, 50_000)).toBe('harmless');
    expect(judge({ of: 9_000, bad: 0 }, { of: 2_000, bad: 80 })).toBe('worse');
  });

  it('is never judged worse when it performs as well as the baseline', () => {
    fc.assert(fc.property(counted, (same) => judge(same, same) !== 'worse'));
  });
});

it('selects the configured share of message keys for a canary, and keeps them selected as the share grows', () => {
  const of = (share: number) =>
    Array.from({ length: 10_000 }, (_, n) => `key ${n}`).filter(
      (key) => percentileBucket(key) < share,
    );
  expect(Math.abs(of(5).length - 500)).toBeLessThan(100);
  const half = new Set(of(50)); // who is in stays in when the share grows
  expect(of(5).every((key) => half.has(key))).toBe(true);
});
