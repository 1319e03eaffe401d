import { expect, test } from 'vitest';
import { trendLines } from './format.ts';

test("a sector's trend is consistent with its current state", () => {
  const samples = [0, 60_000].map((at) => ({ at, activePermille: 1_000, impedanceMs: 40 }));
  const text = (active: number): string => trendLines(samples, 90_000, active)[0]!.text;
  expect(text(1)).toBe('mean impedance 1 min 30 s ago: 40 ms; at least 100 % active since then');
  expect(text(0)).toContain('at least 0.0 % active');
  expect(trendLines(samples.slice(1), 90_000, 0)).toEqual([]);
});
