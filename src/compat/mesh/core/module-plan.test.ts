import { expect, test } from 'vitest';
import { PrepareTimes } from './module-plan.ts';

function after(...rounds: (readonly number[])[]) {
  const times = new PrepareTimes();
  for (const round of rounds) for (const [agent, ms] of round.entries()) times.observe(agent, ms);
  return times;
}

test('an agent has no lead time until its prepare duration is measured, or once that measurement is discarded', () => {
  const times = after([100, 200]);
  times.forget(1);
  expect([0, 1, 2].map(times.leads())).toEqual([250, null, null]);
});

test('agents with steady prepare durations get individual lead times from the third operation on', () => {
  expect([0, 1].map(after([80, 59_980]).leads())).toEqual([74_975, 74_975]);
  expect([0, 1].map(after([80, 59_980], [80, 59_980]).leads())).toEqual([125, 75_000]);
});

test("when a different agent is slow in each operation, every agent's lead time exceeds the slowest prepare duration", () => {
  const leadOf = after([100, 5_000, 100], [5_000, 100, 100]).leads();
  for (const agent of [0, 1, 2]) expect(leadOf(agent)).toBeGreaterThan(5_000);
});
