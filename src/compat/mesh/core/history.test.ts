import { expect, test } from 'vitest';
import { History } from './history.ts';

test("records a sector's lowest share of active agents in each minute, from when the sector first came online", () => {
  const history = new History(2);
  const take = (second: number, active: readonly number[], impedanceMs: readonly number[]): void =>
    history.record(second * 1_000, active, [300, 300], impedanceMs);
  take(0, [0, 300], [0, 40]);
  take(30, [300, 300], [480, 41]);
  take(59, [300, 299], [470, 42]);
  take(60, [300, 300], [470, 42]);
  take(70, [0, 300], [0, 42]);
  take(80, [300, 300], [475, 43]);
  take(120, [0, 300], [0, 43]);
  expect(history.samples(0, 60)).toEqual([
    { at: 0, activePermille: 1_000, impedanceMs: 470 },
    { at: 60_000, activePermille: 0, impedanceMs: 475 },
    { at: 120_000, activePermille: 0, impedanceMs: 475 },
  ]);
  expect(history.samples(1, 60)[0]).toEqual({ at: 0, activePermille: 996, impedanceMs: 42 });
  expect(history.samples(1, 1)).toEqual([{ at: 120_000, activePermille: 1_000, impedanceMs: 43 }]);
});

test('history keeps a sample a minute for a day, oldest first', () => {
  const history = new History(2);
  for (let minute = 0; minute < 2_000; minute++) {
    for (const second of [0, 30]) history.record(minute * 60_000 + second * 1_000, [minute % 10, 10], [10, 10], [minute, 5]);
  }
  const day = history.samples(0, 5_000);
  expect(day).toHaveLength(1_440);
  expect(day.at(-1)).toEqual({ at: 1_999 * 60_000, activePermille: 900, impedanceMs: 1_999 });
  expect(history.samples(1, 2).map(({ activePermille }) => activePermille)).toEqual([1_000, 1_000]);
});
