import { expect, it } from 'vitest';
import { SleepDetector } from './awake-clock.ts';

it('takes only a long gap between two readings for a sleep', () => {
  const detector = new SleepDetector(0);
  expect([500, 2000, 62_500, 63_000, 10].map((now) => detector.read(now))).toEqual([
    0, 0, 60_000, 0, 0,
  ]);
});
