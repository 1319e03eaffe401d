/** Decides from a test check's verdict whether its tests noticed a fault. */
import type { work } from '../../../contracts/index.ts';
import { isUnstable, testCounts } from '../landing-rule.ts';
import { pairTests } from '../test-names.ts';

export type TrialResult = 'caught' | 'survived' | 'unbuildable';

/**
 * Whether a new failure would be visible. It would not be in a check that already fails and does
 * not say how many tests do.
 */
export function canNotice(verdict: work.CheckVerdict, unstable: ReadonlySet<string>): boolean {
  if (unstable.has(verdict.check)) return false;
  return (
    verdict.status === 'green' ||
    (verdict.status === 'red' && (testCounts(verdict)?.passed ?? 0) > 0)
  );
}

/**
 * Compares the verdict with a fault (`now`) to the verdict without it (`normal`). `hasCompileError`
 * says whether the output has a new error of that kind. Returns null if the run shows nothing, for
 * example because it was killed.
 */
export function trialResult(
  normal: work.CheckVerdict,
  now: work.CheckVerdict,
  hasCompileError: boolean,
  unstable: ReadonlySet<string>,
): TrialResult | null {
  if (now.status === 'green') return 'survived';
  if (now.status !== 'red') {
    return now.status === 'unavailable' && hasCompileError ? 'unbuildable' : null;
  }

  const loadFailures = now.findings.filter(
    (one) => one.endsWith('did not compile or load') && !normal.findings.includes(one),
  );
  const passed = pairTests(normal.tests, now.tests).filter(
    ({ before }) => before?.state === 'pass' && !isUnstable(normal.check, before.name, unstable),
  );
  // Some runners list a file that does not load as a failed test.
  const didNotLoad = (test: string): boolean =>
    hasCompileError && loadFailures.some((one) => one.startsWith(`${test}: `));
  if (passed.some(({ after }) => after?.state === 'fail' && !didNotLoad(after.name))) {
    return 'caught';
  }

  const isNamed = normal.tests !== null && now.tests !== null;
  // The check fails for another reason, such as a known failure or a coverage threshold.
  if (isNamed && loadFailures.length === 0 && passed.every(({ after }) => after !== null)) {
    return 'survived';
  }

  const before = testCounts(normal);
  const after = testCounts(now);
  const hasOnlyCounts = !isNamed && before !== null && after !== null;
  if (hasOnlyCounts && after.passed >= before.passed && after.failed <= before.failed) {
    return 'survived';
  }

  if (hasCompileError || loadFailures.length > 0) return 'unbuildable';
  // No test reported a result. A linter that runs first cannot be told from a crash of the test
  // process.
  if (hasResults(before) && !hasResults(after)) return 'unbuildable';
  if (normal.status === 'green') {
    return isNamed && hasUnstableFailure(now, unstable) ? null : 'caught';
  }
  return hasOnlyCounts && after.failed > before.failed ? 'caught' : null;
}

function hasResults(counts: work.CheckVerdict['counts']): boolean {
  return counts !== null && counts.passed + counts.failed > 0;
}

function hasUnstableFailure(
  { check, tests }: work.CheckVerdict,
  unstable: ReadonlySet<string>,
): boolean {
  return Object.entries(tests ?? {}).some(
    ([test, state]) => state === 'fail' && isUnstable(check, test, unstable),
  );
}
