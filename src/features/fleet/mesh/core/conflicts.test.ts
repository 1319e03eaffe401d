import { expect, it } from 'vitest';
import { conflictPriority } from './conflicts.ts';

it('prioritises a conflict by its type and size', () => {
  expect(conflictPriority('CONTEXT_DIVERGENCE', 10)).toBe(2);
  expect(conflictPriority('CONTEXT_DIVERGENCE', 11)).toBe(3);
  expect(conflictPriority('DATA_CONTRADICTION', 101)).toBe(3);
  expect(conflictPriority('TEMPORAL_PARADOX', 1)).toBe(4);
  expect(conflictPriority('HASH_MISMATCH', 1)).toBe(4);
  expect(conflictPriority('CAPABILITY_MISMATCH', 1_000)).toBe(1);
});
