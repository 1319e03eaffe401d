import { expect, it } from 'vitest';
import type { Priority } from '../kernel/index.ts';
import { FloodGuard } from './flood.ts';

const second = (guard: FloodGuard, at: number, count: number): number[] => {
  const passed = [0, 0, 0, 0];
  for (let i = 0; i < count; i++) {
    const priority = (i % 4) as Priority;
    if (guard.admit(priority, at * 1000)) passed[priority]! += 1;
  }
  return passed;
};

it('sheds bulk messages first above ten times the usual rate, and never control messages', () => {
  const guard = new FloodGuard({ times: 10, messagesMin: 100 });
  for (let at = 1; at <= 300; at++) expect(second(guard, at, 40)).toEqual([10, 10, 10, 10]);
  const [control, urgent, normal, bulk] = second(guard, 301, 40_000);
  expect(control).toBe(10_000);
  expect([urgent, normal, bulk].map((passed) => Math.round(passed! / 10) * 10)).toEqual([
    400, 200, 100,
  ]);
});

it('a sustained flood does not become the baseline rate within a minute', () => {
  const guard = new FloodGuard({ times: 10, messagesMin: 100 });
  for (let at = 1; at <= 300; at++) second(guard, at, 20);
  let bulk = 0;
  for (let at = 301; at <= 310; at++) bulk = second(guard, at, 8_000)[3]!;
  expect(bulk).toBeLessThan(500);
});
