/** Chooses among the results that a commit has for one check. */
import type { CommitCheck } from './types.ts';

/** The last check of each name. A skipped one has tested nothing, so it replaces no other state. */
export function lastOfEachName<Check extends CommitCheck>(checks: readonly Check[]): Check[] {
  const last = new Map<string, Check>();
  for (const check of checks)
    if (check.state !== 'skipped' || (last.get(check.name) ?? check).state === 'skipped') last.set(check.name, check);
  return [...last.values()];
}
