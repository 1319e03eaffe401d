/** The landing rule: compares the verdicts of a candidate with those of the baseline. It runs no check and never throws. */
import type { work } from '../contracts/index.ts';
import { Violations } from './violations.ts';

/**
 * What the candidate tree lost against the baseline. `unstable` names what disagreed between two runs of the same tree: tests, as
 * `check: test` or `test`, and checks that name no tests. Their failures do not count, but they must still exist. `mends` names checks
 * that must be better than before.
 */
export function judge(
  baseline: readonly work.CheckVerdict[],
  candidate: readonly work.CheckVerdict[],
  unstable: readonly string[],
  mends: readonly string[] = [],
): work.Violation[] {
  const found = new Violations();
  const shaky = new Set(unstable);
  const now = new Map(candidate.map((verdict) => [verdict.check, verdict]));
  for (const check of mends) {
    const before = baseline.find((verdict) => verdict.check === check);
    const after = now.get(check);
    if (before === undefined || after === undefined || !isBetter(before, after, shaky))
      found.add('not-mended', `${check}: no test that failed passes now and no finding is gone`);
  }
  for (const before of baseline) {
    // What could not run at the baseline protects nothing; the plan names it as unavailable.
    if (before.status === 'unavailable') continue;
    const after = now.get(before.check);
    if (after === undefined) {
      found.add('check-could-not-run', `${before.check} was not run`);
      continue;
    }
    if (after.status === 'unavailable') {
      found.add('check-could-not-run', `${before.check}: ${after.cause || 'no cause was given'}`);
      continue;
    }
    compareTests(before, after, shaky, found);
    compareFindings(before, after, found);
    if (before.status !== 'green' || after.status === 'green') continue;
    // Red may come from unstable tests alone; a check as a whole is excused only where it names no tests.
    const excused = before.tests === null ? shaky.has(before.check) : onlyUnstableFailed(after, shaky);
    if (after.status === 'red' && excused) continue;
    const how = after.status === 'timed-out' ? 'did not end in time' : `exit code ${after.exitCode ?? 'none'}`;
    found.add(
      'green-turned-red',
      `${before.check}: ${how}${after.cause === '' || after.cause === how ? '' : `, ${after.cause}`}`,
    );
  }
  return found.done();
}

/** Red that became green, fewer tests that fail, or fewer findings. */
function isBetter(before: work.CheckVerdict, after: work.CheckVerdict, shaky: ReadonlySet<string>): boolean {
  if (after.status === 'green' && before.status !== 'green') return true;
  const compared = (before.status === 'red' || before.status === 'green') && (after.status === 'red' || after.status === 'green');
  if (!compared) return false;
  const [was, is] = [failing(before, shaky), failing(after, shaky)];
  return (was !== null && is !== null && is < was) || after.findings.length < before.findings.length;
}

function failing({ check, tests, counts }: work.CheckVerdict, shaky: ReadonlySet<string>): number | null {
  if (tests === null) return counts?.failed ?? null;
  return Object.entries(tests).filter(([test, state]) => state === 'fail' && !isShaky(check, test, shaky)).length;
}

/** A task's own checks have no baseline: each has to be green. */
export function judgeTaskChecks(verdicts: readonly work.CheckVerdict[]): work.Violation[] {
  const found = new Violations();
  for (const { check, status, cause, exitCode } of verdicts) {
    if (status === 'unavailable') found.add('check-could-not-run', `${check}: ${cause || 'no cause was given'}`);
    else if (status === 'timed-out') found.add('task-check-failed', `${check}: did not end in time`);
    else if (status === 'red') found.add('task-check-failed', `${check}: exit code ${exitCode ?? 'none'}`);
  }
  return found.done();
}

function isShaky(check: string, test: string, shaky: ReadonlySet<string>): boolean {
  return shaky.has(test) || shaky.has(`${check}: ${test}`);
}

function compareTests(before: work.CheckVerdict, after: work.CheckVerdict, shaky: ReadonlySet<string>, found: Violations): void {
  if (before.tests === null) return compareCounts(before, after, shaky, found);
  // A run that was cut short names no tests: that is one violation, not one per test.
  if (after.status === 'timed-out') {
    if (before.status !== 'green') found.add('test-disappeared', `${before.check} did not end in time: its tests are unknown`);
    return;
  }
  if (after.tests === null) {
    if (Object.keys(before.tests).length > 0)
      found.add('test-disappeared', `${before.check}: no test is named in its output any more`);
    return;
  }
  for (const [test, state] of Object.entries(before.tests)) {
    const name = `${before.check}: ${test}`;
    const then = Object.hasOwn(after.tests, test) ? after.tests[test] : undefined;
    if (then === undefined) found.add('test-disappeared', name);
    else if (then === 'skip' && state !== 'skip') found.add('test-skipped', name);
    else if (then === 'fail' && state !== 'fail' && !isShaky(before.check, test, shaky)) found.add('test-failed', name);
  }
  for (const [test, state] of Object.entries(after.tests)) {
    if (Object.hasOwn(before.tests, test)) continue;
    if (state === 'fail' && !isShaky(before.check, test, shaky)) found.add('test-failed', `${before.check}: ${test} (new)`);
    if (state === 'skip') found.add('test-skipped', `${before.check}: ${test} (new)`);
  }
}

/** For runners whose output names no tests: none may be missing, skipped or failing that was not before. */
function compareCounts(before: work.CheckVerdict, after: work.CheckVerdict, shaky: ReadonlySet<string>, found: Violations): void {
  if (before.counts === null || after.status === 'timed-out') return;
  const { check, counts: was } = before;
  const is = after.counts;
  if (is === null) {
    if (was.passed + was.failed + was.skipped > 0)
      found.add('test-disappeared', `${check}: its output no longer says how many tests ran`);
    return;
  }
  const missing = was.passed + was.failed + was.skipped - (is.passed + is.failed + is.skipped);
  if (missing > 0) found.add('test-disappeared', `${check}: ${missing} fewer tests ran`);
  if (is.skipped > was.skipped) found.add('test-skipped', `${check}: ${is.skipped - was.skipped} more tests are skipped`);
  if (is.failed > was.failed && !shaky.has(check))
    found.add('test-failed', `${check}: ${is.failed - was.failed} more tests fail`);
}

function compareFindings(before: work.CheckVerdict, after: work.CheckVerdict, found: Violations): void {
  const left = new Map<string, number>();
  for (const finding of before.findings) left.set(finding, (left.get(finding) ?? 0) + 1);
  for (const finding of after.findings) {
    const had = left.get(finding) ?? 0;
    if (had > 0) left.set(finding, had - 1);
    else found.add('finding-added', `${before.check}: ${finding}`);
  }
}

function onlyUnstableFailed(after: work.CheckVerdict, shaky: ReadonlySet<string>): boolean {
  const failed = Object.entries(after.tests ?? {}).filter(([, state]) => state === 'fail');
  return failed.length > 0 && failed.every(([test]) => isShaky(after.check, test, shaky));
}
