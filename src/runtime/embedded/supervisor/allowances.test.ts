import { expect, it } from 'vitest';
import type { Account } from '../exec.ts';
import { findOverLimit } from './allowances.ts';

const account = (scope: Account['scope'], who: string, memory: number): Account => ({
  scope,
  who,
  allowance: { memory },
});
const uses = (memory: number) => ({ memory, processes: 1, files: 0 });

it('stops a program that exceeds its own memory limit, and the newest program when a shared limit is exceeded', () => {
  const run = account('run', '12', 100);
  const running = [1, 2, 3].map((pid) => ({
    pid,
    accounts: [account('attempt', `t${pid}`, 60), run],
  }));
  const of = (...memory: number[]) => new Map(memory.map((each, i) => [i + 1, uses(each)]));
  expect(findOverLimit(running, of(30, 30, 30))).toEqual([]);
  expect(findOverLimit(running, of(70, 10, 10))).toMatchObject([
    { who: { pid: 1 }, over: { scope: 'attempt', who: 't1' }, shared: false },
  ]);
  expect(findOverLimit(running, of(50, 40, 20))).toMatchObject([
    { who: { pid: 3 }, over: { scope: 'run', used: 110 }, shared: true },
  ]);
  expect(findOverLimit(running.slice(0, 1), of(110))).toHaveLength(2);
});
