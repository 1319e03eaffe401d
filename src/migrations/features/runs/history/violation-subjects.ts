/** Reads the violations that releases up to 0.7.0 stored, which have no `subject`. */
import type { work } from '../../../../features/runs/contracts/index.ts';

export function inferSubject({ rule, detail }: work.Violation): work.Violation['subject'] {
  if (rule === 'task-check-failed') {
    return detail.startsWith('task check: ') ? 'own-check' : 'guard';
  }
  if (rule !== 'test-failed') return undefined;
  if (/ more tests fail$| failing tests rose from \d+ to \d+$/.test(detail)) return 'test-count';
  return detail.endsWith(' (new)') ? 'new-test' : 'existing-test';
}
