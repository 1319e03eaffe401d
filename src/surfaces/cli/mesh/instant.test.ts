import { expect, test } from 'vitest';
import { instantOf } from './instant.ts';

const NOON = new Date(2026, 11, 22, 12).getTime();

test('an instant is a span from now or a time of today, also one that is over', () => {
  expect(['+30s', '+30', '+2m', '+250ms', '+1.5s'].map((text) => instantOf(text, NOON)! - NOON)).toEqual([
    30_000, 30_000, 120_000, 250, 1_500,
  ]);
  expect([instantOf('12:01:30', NOON), instantOf('9:00', NOON)]).toEqual([NOON + 90_000, NOON - 3 * 3_600_000]);
  for (const wrong of ['', '30s', '25:00', '12:60', '+1h', 'tomorrow']) expect(instantOf(wrong, NOON)).toBeNull();
});
