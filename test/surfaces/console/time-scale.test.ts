import { expect, it } from 'vitest';
import { timeScale } from '../../../src/surfaces/console/page/components/time-scale.ts';

const around = (waitMs) =>
  timeScale([
    { from: 0, to: 100 },
    { from: 100, to: 100 + waitMs, isWait: true },
    { from: 100 + waitMs, to: 300 + waitMs },
  ]);

it("a timeline's time axis stays linear across a short wait between steps", () => {
  const { gaps, shareAt } = around(700);
  expect(shareAt(100)).toBe(0.1);
  expect(shareAt(800)).toBe(0.8);
  expect(gaps).toEqual([]);
});

it('a timeline compresses a three-day sleep to a quarter of its time axis, and keeps the steps in proportion', () => {
  const days = 3 * 86_400_000;
  const { gaps, shareAt, timeAt } = around(days);
  expect(shareAt(100)).toBe(0.25);
  expect(shareAt(100 + days)).toBe(0.5);
  expect(timeAt(1)).toEqual(300 + days);
  expect(gaps).toEqual([{ from: 100, to: 100 + days }]);
});
