import { describe, expect, it } from 'vitest';
import { formatActivityResult } from './input-text.ts';

describe("the outcome of a run's activity", () => {
  it.each([
    [{ exitCode: 0, machine: 'attic' }, 'exit 0, on attic'],
    [{ ok: true, commit: 'f'.repeat(40), tree: 'e'.repeat(40) }, `commit ${'f'.repeat(12)}`],
    [{ ok: false, conflicts: ['a.txt', 'b.txt'] }, 'conflict in a.txt, b.txt'],
    [{ ok: false, conflicts: [] }, 'the branch already contains this change'],
    [{ ok: false, found: 'f'.repeat(40), landed: 0 }, 'the branch had moved'],
    [
      { violations: [{ rule: 'test-failed', detail: 'npm test: lex' }], failure: 'advice' },
      'test-failed: npm test: lex',
    ],
    [null, ''],
  ])('is shown as readable text: %j', (value, words) => {
    expect(formatActivityResult(value)).toBe(words);
  });
});
