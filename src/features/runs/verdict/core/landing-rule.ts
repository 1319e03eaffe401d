/**
 * The landing rule: compares the check results (verdicts) of a change with those of the baseline,
 * and returns the violations that reject the change. Missing or skipped tests never reject a
 * change; test-review.ts holds it for review instead. These functions run no check and never throw.
 * A failing check without violations may still hide a failure: see comparison-gaps.ts.
 *
 * A verdict has the state of each named test in `tests`, which is null if the output names none.
 * Its `findings` are diagnostics such as lint errors or errors outside a test, and `sarif` is the
 * report of a static analysis tool (a "scanner").
 */
import type { work } from '../../contracts/index.ts';
import { isErrorOutsideTests } from '../../contracts/completion.ts';
import { describeResult, newResults } from './scanner-results.ts';
import { pairVerdicts } from './test-names.ts';
import { Violations } from './screening/violations.ts';

/**
 * Returns the regressions of a change, whose verdicts are `candidate`, against the baseline.
 *
 * `unstable` lists the flaky tests and checks, whose results differed between two runs of the same
 * tree. Their failures are ignored. A test is listed as `check: test` or just `test`. A whole check
 * is listed by its name, if its output names no tests.
 *
 * `mends` lists the checks that the change must improve.
 */
export function findRegressions(
  baseline: readonly work.CheckVerdict[],
  candidate: readonly work.CheckVerdict[],
  unstable: readonly string[],
  mends: readonly string[] = [],
): work.Violation[] {
  const violations = new Violations();
  const flaky = new Set(unstable);
  const now = new Map(candidate.map((verdict) => [verdict.check, verdict]));

  for (const check of mends) {
    const before = baseline.find((verdict) => verdict.check === check);
    const after = now.get(check);
    if (before === undefined || after === undefined || !isBetter(before, after, flaky)) {
      violations.add(
        'not-mended',
        `${check}: no failing test was fixed and no finding was removed`,
      );
    }
  }

  for (const before of baseline) {
    // A check without a result at the baseline cannot regress. It is reported separately as
    // unusable.
    if (before.status === 'unavailable' || before.status === 'timed-out') continue;
    const after = now.get(before.check);
    if (after === undefined) violations.add('check-could-not-run', `${before.check} was not run`);
    else compareVerdicts(before, after, flaky, violations);
  }
  return violations.done();
}

export function isUnstable(check: string, test: string, unstable: ReadonlySet<string>): boolean {
  return unstable.has(test) || unstable.has(`${check}: ${test}`);
}

/**
 * Returns the test counts that the runner reported, or else counts the named tests. Returns null if
 * the output has neither.
 */
export function testCounts({ tests, counts }: work.CheckVerdict): work.CheckVerdict['counts'] {
  if (counts !== null || tests === null) return counts;
  const count = (wanted: work.TestState): number =>
    Object.values(tests).filter((state) => state === wanted).length;
  return { passed: count('pass'), failed: count('fail'), skipped: count('skip') };
}

/** Adds the violations of one check to `violations`. */
function compareVerdicts(
  before: work.CheckVerdict,
  after: work.CheckVerdict,
  flaky: ReadonlySet<string>,
  violations: Violations,
): void {
  const { check } = before;
  if (after.status === 'unavailable') {
    return violations.add(
      'check-could-not-run',
      `${check}: ${after.cause || 'no cause was given'}`,
    );
  }
  if (before.sarif !== undefined && after.sarif === undefined && after.status !== 'timed-out') {
    return violations.add(
      'check-could-not-run',
      `${check}: it no longer gives a SARIF report${after.cause === '' ? '' : `: ${after.cause}`}`,
    );
  }

  const exitText =
    after.status === 'timed-out' ? 'timed out' : `exit code ${after.exitCode ?? 'none'}`;
  const failureDetail = `${check}: ${exitText}${after.cause === '' || after.cause === exitText ? '' : `, ${after.cause}`}`;
  // After a crash or timeout, report only its cause. Listing the tests that did not run would add
  // nothing.
  if (after.status === 'timed-out' || hasCrashed(before, after)) {
    return violations.add(
      before.status === 'green' ? 'green-turned-red' : 'check-could-not-run',
      failureDetail,
    );
  }

  if (before.tests === null || after.tests === null) {
    compareCounts(before, after, flaky, violations);
  } else {
    compareTests(before, after, flaky, violations);
  }

  // If the check passes, the repository tolerates its warnings, so new warnings are not violations.
  if (after.status === 'green') return;
  for (const finding of addedFindings(before, after)) {
    violations.add('finding-added', `${check}: ${finding}`);
  }
  // Excuse the failure if only flaky tests failed. A whole check counts as flaky only if it names
  // no tests.
  const excused = before.tests === null ? flaky.has(check) : onlyUnstableFailed(after, flaky);
  // Report a check that passed before and fails now. For a scanner with results, its findings were
  // already reported above.
  if (before.status === 'green' && !excused && (after.sarif?.results.length ?? 0) === 0) {
    violations.add('green-turned-red', failureDetail);
  }
}

/**
 * Whether the check used to pass some tests, and now fails without running any test or with new
 * compile or load errors (`findings`).
 */
function hasCrashed(before: work.CheckVerdict, after: work.CheckVerdict): boolean {
  if (after.status !== 'red' || (testCounts(before)?.passed ?? 0) === 0) return false;
  const counts = testCounts(after);
  return (
    counts === null ||
    counts.passed + counts.failed === 0 ||
    !addedFindings(before, after).every(isErrorOutsideTests)
  );
}

function compareTests(
  before: work.CheckVerdict,
  after: work.CheckVerdict,
  flaky: ReadonlySet<string>,
  violations: Violations,
): void {
  const { check } = before;
  const unreached = new Set(before.report?.unreached);
  for (const { before: was, after: is } of pairVerdicts(before, after)) {
    if (is?.state !== 'fail' || was?.state === 'fail' || isUnstable(check, is.name, flaky)) {
      continue;
    }
    // `was` is null for a new test, whose failure counts only if the check as a whole fails.
    if (was === null && after.status === 'green') continue;

    if (was !== null) {
      violations.add('test-failed', `${check}: ${is.name}`, 'existing-test');
    } else if (unreached.has(is.name)) {
      violations.add('test-failed', `${check}: ${is.name} (not reached before)`, 'existing-test');
    } else {
      violations.add('test-failed', `${check}: ${is.name} (new)`, 'new-test');
    }
  }
}

/** Compares runners whose output has only counts: no more tests may fail than before. */
function compareCounts(
  before: work.CheckVerdict,
  after: work.CheckVerdict,
  flaky: ReadonlySet<string>,
  violations: Violations,
): void {
  const was = testCounts(before);
  const is = testCounts(after);
  if (was === null || is === null) return;
  const isExcused = flaky.has(before.check) || onlyUnstableFailed(after, flaky);
  if (isExcused) return;
  if (is.failed > was.failed) {
    violations.add(
      'test-failed',
      `${before.check}: the number of failing tests rose from ${was.failed} to ${is.failed}`,
      'test-count',
    );
  }
}

/**
 * Returns the findings that are new. Duplicates are counted: a finding that occurred once before
 * and twice now is new once.
 */
function addedFindings(before: work.CheckVerdict, after: work.CheckVerdict): string[] {
  if (before.sarif !== undefined && after.sarif !== undefined) {
    return newResults(before.sarif.results, after.sarif.results).map(describeResult);
  }
  const unmatchedCounts = new Map<string, number>();
  for (const finding of before.findings) {
    unmatchedCounts.set(finding, (unmatchedCounts.get(finding) ?? 0) + 1);
  }
  // Text does not show which errors outside tests a failing baseline already had.
  const mayHaveHadErrors =
    before.status === 'red' &&
    before.report === undefined &&
    !before.findings.some(isErrorOutsideTests);
  return after.findings.filter((finding) => {
    if (mayHaveHadErrors && isErrorOutsideTests(finding)) return false;
    const had = unmatchedCounts.get(finding) ?? 0;
    unmatchedCounts.set(finding, had - 1);
    return had <= 0;
  });
}

function onlyUnstableFailed(after: work.CheckVerdict, flaky: ReadonlySet<string>): boolean {
  const failed = Object.entries(after.tests ?? {}).filter(([, state]) => state === 'fail');
  return failed.length > 0 && failed.every(([test]) => isUnstable(after.check, test, flaky));
}

/**
 * Whether a check improved: it now passes, has fewer failing tests or findings, or has passing
 * tests where none could run.
 */
function isBetter(
  before: work.CheckVerdict,
  after: work.CheckVerdict,
  flaky: ReadonlySet<string>,
): boolean {
  if (after.status === 'green' && before.status !== 'green') return true;
  if (after.status !== 'red' && after.status !== 'green') return false;
  const passes = (testCounts(after)?.passed ?? 0) > 0;
  if (before.status === 'unavailable' || before.status === 'timed-out') return passes;
  const was = countFailingTests(before, flaky);
  const is = countFailingTests(after, flaky);
  if (before.status === 'red' && was === null && passes) return true;
  return (
    (was !== null && is !== null && is < was) || after.findings.length < before.findings.length
  );
}

function countFailingTests(
  { check, tests, counts }: work.CheckVerdict,
  flaky: ReadonlySet<string>,
): number | null {
  if (tests === null) return counts?.failed ?? null;
  return Object.entries(tests).filter(
    ([test, state]) => state === 'fail' && !isUnstable(check, test, flaky),
  ).length;
}
