/**
 * Decides from check verdicts which tests of a reproduction fail without a change, and which still
 * fail with it.
 */
import type { work } from '../../contracts/index.ts';
import { isUnstable, testCounts } from './landing-rule.ts';
import { baseName } from './screening/file-roles.ts';
import { pairVerdicts } from './test-names.ts';

/**
 * A run of the reproduction without the change. `baseline` has the verdicts of the repository's
 * checks without the reproduction, and `unstable` their flaky tests.
 */
export interface ReproductionRun {
  readonly verdicts: readonly work.CheckVerdict[];
  readonly baseline: readonly work.CheckVerdict[];
  readonly unstable: readonly string[];
}

/**
 * `test` is null if the check fails without naming a test, for example because its tests do not
 * load.
 */
export interface Failure {
  readonly check: string;
  readonly test: string | null;
}

/**
 * Returns the failures that the reproduction adds to those of the baseline. If any test is named, a
 * check that fails without naming one is left out: it is more likely a linter that objects to the
 * new files.
 */
export function failuresWithoutChange(run: ReproductionRun): Failure[] {
  const failures = run.verdicts.flatMap((verdict) => addedFailures(verdict, run));
  const named = failures.filter(({ test }) => test !== null);
  return named.length > 0 ? named : failures;
}

/**
 * Returns what fails with the change. A test that failed before and is now skipped or gone has not
 * passed.
 */
export function remainingFailures(
  before: ReproductionRun,
  verdicts: readonly work.CheckVerdict[],
): Failure[] {
  const reproduced = failuresWithoutChange(before);
  return before.verdicts.flatMap((old): Failure[] => {
    const { check } = old;
    const now = verdicts.find((verdict) => verdict.check === check);
    if (now === undefined) return [{ check, test: null }];

    const failing = addedFailures(now, before);
    const own = reproduced.filter((failure) => failure.check === check);
    if (own.length === 0) return failing.filter(({ test }) => test !== null);
    // If the tests no longer load, all of them fail.
    if (failing.length > 0) return failing[0]!.test === null ? own : failing;
    if (now.tests === null) {
      return own.some(({ test }) => test !== null) || testCounts(now)?.passed === 0 ? own : [];
    }

    const passing = new Set(
      pairVerdicts(old, now).map((pair) =>
        pair.after?.state === 'pass' ? pair.before?.name : null,
      ),
    );
    return own.filter(({ test }) => test !== null && !passing.has(test));
  });
}

/**
 * Returns a check that does not show the reproduction passing, although it has no remaining
 * failure. Its tests must be seen to pass or, if the check names none, it must exit with 0.
 */
export function findInconclusive(
  before: ReproductionRun,
  verdicts: readonly work.CheckVerdict[],
): work.CheckVerdict | undefined {
  const reproduced = failuresWithoutChange(before);
  const known = new Set(
    before.baseline.flatMap(({ tests, report }) => [
      ...Object.keys(tests ?? {}),
      ...(report?.unreached ?? []),
    ]),
  );
  return verdicts.find(({ check, status, tests, report }) => {
    const failure = reproduced.find((own) => own.check === check);
    if (failure === undefined) return false;
    if (tests === null) return status !== 'green';
    if (report?.unreached.some((test) => !known.has(test))) return true;
    if (failure.test !== null) return false;

    // The tests did not load without the change, so they are those that the baseline lacks.
    const added = Object.keys(tests).filter((test) => !known.has(test));
    const candidates = added.length === 0 && status === 'green' ? Object.keys(tests) : added;
    return !candidates.some((test) => tests[test] === 'pass');
  });
}

/**
 * Returns the names that a reproduction's tests and files may have in a commit. Many runners put
 * the file or class in a test's name.
 */
export function asCommitted(
  { tests, paths }: Pick<work.ReproductionResult, 'tests' | 'paths'>,
  renamed: readonly work.RenamedTests[] = [],
): Pick<work.ReproductionResult, 'tests' | 'paths'> {
  const stem = (path: string): string => baseName(path).split('.')[0]!;
  const stems = new Map(renamed.map(({ from, path }) => [stem(from), stem(path)]));
  const identifiers = new Map(
    renamed.flatMap(({ names }) => names).map(({ from, to }) => [from, to]),
  );
  const rename = (test: string): string =>
    test
      .replace(/[\w-]+(?=\.\w|::)/g, (word) => stems.get(word) ?? word)
      .replace(/\w+/g, (word) => identifiers.get(word) ?? word);
  return {
    tests: [...new Set([...tests, ...tests.map(rename)])],
    paths: paths.map((path) => renamed.find(({ from }) => from === path)?.path ?? path),
  };
}

function addedFailures(
  verdict: work.CheckVerdict,
  { baseline, unstable }: ReproductionRun,
): Failure[] {
  if (verdict.status === 'green') return [];

  const { check } = verdict;
  const flaky = new Set(unstable);
  const same = baseline.find((known) => known.check === check);
  // The reproduction's own command may also run existing tests, which belong to a check of another
  // name.
  const isKnown = (test: string): boolean =>
    (same === undefined ? baseline : [same]).some(
      (known) => known.tests?.[test] === 'fail' || isUnstable(known.check, test, flaky),
    );
  // Some runners list a file that does not load as a failed test.
  const isLoadError = (test: string): boolean =>
    verdict.findings.some((finding) => finding.startsWith(`${test}: `));

  const failed = Object.entries(verdict.tests ?? {}).flatMap(([test, state]) =>
    state === 'fail' ? [test] : [],
  );
  const added = failed.filter((test) => !isKnown(test));
  const named = added.filter((test) => !isLoadError(test));
  if (named.length > 0) return named.toSorted().map((test) => ({ check, test }));

  const hasNewFindings = verdict.findings.some(
    (finding) => same?.findings.includes(finding) !== true,
  );
  if (failed.length > 0) return added.length > 0 || hasNewFindings ? [{ check, test: null }] : [];
  // No test is named. If the check failed before, only a higher count of failures is the
  // reproduction's.
  const isWorse =
    (testCounts(verdict)?.failed ?? 0) > (same === undefined ? 0 : (testCounts(same)?.failed ?? 0));
  const hadNoFailure = same === undefined || same.status === 'green';
  return hadNoFailure || isWorse || hasNewFindings ? [{ check, test: null }] : [];
}
