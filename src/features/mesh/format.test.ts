import { expect, test } from 'vitest';
import { trendLines } from './format.ts';

test('how a sector did until now does not contradict how it is now', () => {
  const samples = [0, 60_000].map((at) => ({ at, activePermille: 1_000, impedanceMs: 40 }));
  const text = (active: number): string => trendLines(samples, 90_000, active)[0]!.text;
  expect(text(1)).toBe('1 min 30 s ago its mean impedance was 40 ms; since then never less than 100 % active');
  expect(text(0)).toContain('never less than 0.0 % active');
  expect(trendLines(samples.slice(1), 90_000, 0)).toEqual([]);
});
