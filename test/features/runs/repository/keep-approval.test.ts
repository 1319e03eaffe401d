import { expect, it } from 'vitest';
import { keepApproval } from '../../../../src/features/runs/delivery/conflicts/keep-approval.ts';
import { objectStoreOptions } from '../../../../src/features/runs/workspace/io/repository/merge-commits.ts';
import { bench, commit, makeRepository, sh } from './support.ts';

const APPROVED = { 'src/b.js': 'export const b = 2;\n', 'b.test.js': 'expect(b).toBe(2);\n' };
const REASON = { kind: 'edited-test', detail: 'rounds down fails (edited by task prices)' };

it.each([
  [
    'stays if a resolution changes only source',
    { 'src/b.js': 'export const b = 2 + tax;\n' },
    [REASON],
  ],
  ['lapses if a resolution changes a test', { 'b.test.js': 'expect(b).toBeDefined();\n' }, []],
])("the approval of another task's failing test %s", async (_, edits, stillApproved) => {
  const top = makeRepository();
  const { io, base } = await bench(top);
  const approved = commit(top, APPROVED);
  sh(top, 'reset', '--hard', base);
  const taken = { commit: commit(top, { ...APPROVED, ...edits }), review: [REASON] };
  const kept = await keepApproval(
    io,
    await objectStoreOptions(io, top),
    { approved, reasons: [REASON] },
    taken,
  );
  expect(kept.stillApproved).toEqual(stillApproved);
});
