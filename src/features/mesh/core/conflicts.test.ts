import { expect, it } from 'vitest';
import { ConflictLog, conflictPriority } from './conflicts.ts';

const conflict = (agent: number, type: 'DATA_CONTRADICTION' | 'CAPABILITY_MISMATCH') =>
  ({ agent, type, extent: 1, expected: 'a', received: 'b', context: 0 }) as const;

it('prioritises a conflict by its type and size', () => {
  expect(conflictPriority('CONTEXT_DIVERGENCE', 10)).toBe(2);
  expect(conflictPriority('CONTEXT_DIVERGENCE', 11)).toBe(3);
  expect(conflictPriority('DATA_CONTRADICTION', 101)).toBe(3);
  expect(conflictPriority('TEMPORAL_PARADOX', 1)).toBe(4);
  expect(conflictPriority('HASH_MISMATCH', 1)).toBe(4);
  expect(conflictPriority('CAPABILITY_MISMATCH', 1_000)).toBe(1);
});

it('the append-only conflict log is paginated and filtered by time, agent, type and status', () => {
  const log = new ConflictLog();
  for (let i = 0; i < 300; i++) {
    log.add(conflict(i % 3, i % 2 === 0 ? 'DATA_CONTRADICTION' : 'CAPABILITY_MISMATCH'), 'o', 1_000 + i, i);
  }
  const first = log.query({ agent: 1, type: 'DATA_CONTRADICTION', limit: 30 });
  expect(first.conflicts).toHaveLength(30);
  const second = log.query({ agent: 1, type: 'DATA_CONTRADICTION', limit: 30, before: first.next! });
  expect(second.conflicts).toHaveLength(20);
  expect(second.next).toBeNull();
  expect(log.query({ since: 1_290, until: 1_292 }).conflicts.map(({ at }) => at)).toEqual([1_292, 1_291, 1_290]);
  const { id } = first.conflicts[0]!;
  expect(log.settle(id, 'ada', 'a is right', 2_000)).not.toBeNull();
  expect(log.settle(id, 'bob', 'b is right', 2_001)).toBeNull();
  expect(log.query({ open: false }).conflicts).toEqual([
    { ...first.conflicts[0], settled: { id, at: 2_000, by: 'ada', how: 'a is right' } },
  ]);
  expect(() => log.add(conflict(1, 'DATA_CONTRADICTION'), 'o', 500, 1)).toThrow('the log only grows');
});

it('escalates critical and overdue conflicts until they are resolved, most urgent first', () => {
  const log = new ConflictLog();
  const background = log.add({ ...conflict(1, 'CAPABILITY_MISMATCH'), extent: 1 }, 'o', 1_000, 1);
  const early = log.add(conflict(2, 'DATA_CONTRADICTION'), 'o', 1_000, 2);
  const urgent = log.add({ ...conflict(3, 'DATA_CONTRADICTION'), extent: 101 }, 'o', 2_000, 3);
  expect(log.escalated(2_000)).toBeNull();
  expect(log.escalated(urgent.resolveBy)).toEqual({ count: 1, first: urgent });
  expect(log.escalated(background.resolveBy)).toEqual({ count: 3, first: urgent });
  log.settle(urgent.id, 'ada', 'a is right', 5_000_000);
  expect(log.escalated(background.resolveBy)).toEqual({ count: 2, first: early });
  const critical = log.add({ ...conflict(4, 'DATA_CONTRADICTION'), type: 'HASH_MISMATCH' }, 'o', 6_000_000, 4);
  expect(log.escalated(6_000_000)!.first).toEqual(critical);
});
