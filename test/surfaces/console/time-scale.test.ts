import { expect, it } from 'vitest';
import { timeScale } from '../../../src/surfaces/console/page/components/time-scale.ts';

const around = (waitMs) =>
  timeScale([
    { from: 0, to: 100 },
    { from: 100, to: 100 + waitMs, isWait: true },
    { from: 100 + waitMs, to: 300 + waitMs },
  ]);

it('is linear across a short wait', () => {
  const { gaps, shareAt } = around(700);
  expect([gaps, shareAt(100), shareAt(800)]).toEqual([[], 0.1, 0.8]);
});

it('gives a sleep of days a quarter of the axis, and keeps the steps in proportion', () => {
  const days = 3 * 86_400_000;
  const { gaps, shareAt, timeAt } = around(days);
  expect([gaps, shareAt(100), shareAt(100 + days), timeAt(1)]).toEqual([[{ from: 100, to: 100 + days }], 0.25, 0.5, 300 + days]);
});
