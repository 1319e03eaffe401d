/**
 * Chooses among the results that a commit has for one check, and marks the checks that are
 * required.
 */
import type { CommitCheck } from './types.ts';

/** A name or pattern of required checks. */
export interface Requirement<Check = CommitCheck> {
  readonly name: string;
  readonly matches: (check: Check) => boolean;
}

/** Sets `isRequired`, and lists the requirements that no check matches. */
export function markRequired<Check extends CommitCheck>(
  checks: readonly Check[],
  requirements: readonly Requirement<Check>[],
): { checks: Check[]; missingChecks?: string[] } {
  const missingChecks = requirements.flatMap(({ name, matches }) =>
    checks.some(matches) ? [] : name,
  );
  return {
    checks: checks.map((check) =>
      requirements.some(({ matches }) => matches(check)) ? { ...check, isRequired: true } : check,
    ),
    ...(missingChecks.length > 0 && { missingChecks }),
  };
}

/** The last check of each name. A skipped one has tested nothing, so it replaces no other state. */
export function lastOfEachName<Check extends CommitCheck>(checks: readonly Check[]): Check[] {
  const last = new Map<string, Check>();
  for (const check of checks) {
    if (check.state !== 'skipped' || (last.get(check.name) ?? check).state === 'skipped') {
      last.set(check.name, check);
    }
  }
  return [...last.values()];
}
