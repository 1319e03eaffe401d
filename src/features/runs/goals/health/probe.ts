/**
 * The timing probe of the `health` goal. It reruns the repository's checks in a private checkout to
 * find flaky and slow tests, and to measure how long the checks take alone and in parallel. It
 * takes one measurement at a time.
 *
 * `openProbe()` provides the probe's input (`question`), each check's `baseline` verdict and the
 * remaining milliseconds (`left()`). It also has functions that report a `note`, a `measure` or a
 * `finding`. A finding's `show` is a command that reproduces it.
 *
 * A `TestRun` is one execution of a test check. `how` holds its extra options ('' for none),
 * `states` each test's result, and `timed` each test's duration.
 *
 * `narrow` builds a check's command for certain files or with extra options, or returns null if it
 * cannot.
 */
import { join } from 'node:path';
import { sum } from '../../../../core/kernel/collections.ts';
import { escapeRegExp } from '../../../../core/kernel/escape-regexp.ts';
import { narrow } from '../../checks/io/for-programs.ts';
import { type ChildResult, runChild } from '../programs/child.ts';
import {
  type Check,
  formatCount,
  inDirectory,
  openProbe,
  type Probe,
  formatDuration,
} from '../programs/probe.ts';
import { shellWord } from '../../../../core/kernel/shell-quote.ts';
import { isTypeOnlyCheck } from '../programs/sources.ts';
import { runTests, serialOptions, shuffledOptions, type TestRun, type TimedTest } from './runs.ts';

/** The fraction of the remaining time that optional reruns may use. */
const RERUN_TIME_SHARE = 0.5;
/** Reruns of each test check, in addition to the baseline run. */
const RERUNS_MIN = 2;
const RERUNS_MAX = 5;
const FLAKY_MAX = 10;
const SLOW_NAMED = 5;
const SLOW_MS = 1000;
const SLOW_SHARE = 0.2;
/**
 * A test is slow if it exceeds `SLOW_MS`, or if it exceeds both this duration and `SLOW_SHARE` of
 * its check's duration.
 */
const SLOW_FLOOR_MS = 300;

/** A test run whose runner printed the names of the tests. */
type NamedTestRun = TestRun & { readonly states: NonNullable<TestRun['states']> };

/** A flaky test, or a whole flaky check. `file` is '' if unknown. */
interface Flaky {
  readonly file: string;
  readonly line: number | null;
  readonly title: string;
  readonly detail: string;
  /** The options that make it fail, or '' if it needs none. */
  readonly how: string;
}

const probe = openProbe();

async function main({ question, note, left, baseline }: Probe): Promise<void> {
  if (question.checks.length === 0) {
    note('no checks to run');
    return;
  }
  // The duration on the base commit of each check that could run there.
  const usable = new Map<Check, number>();
  for (const check of question.checks) {
    const verdict = baseline(check);
    if (verdict?.status === 'green' || verdict?.status === 'red') {
      usable.set(check, verdict.durationMs);
    }
  }
  if (usable.size === 0) {
    note('no check could run on the base commit, so none was re-run');
    return;
  }

  const baselineMs = sum(usable.values());
  if (baselineMs > left()) {
    note(
      `checks were not re-run: together they take ${formatDuration(baselineMs)}, and ${formatDuration(Math.max(0, left()))} were left`,
    );
    return;
  }

  const leftAfterReruns = left() * (1 - RERUN_TIME_SHARE);
  const runs = new Map<Check, TestRun[]>();
  for (const check of usable.keys()) {
    if (check.kind === 'tests' && !isTypeOnlyCheck(check)) runs.set(check, []);
  }

  const soloMs = await timeEachCheck(usable, runs);
  const serial = await timeSerialTests(runs, soloMs);
  await measureParallelChecks(soloMs);

  const stableChecks: string[] = [];
  for (const [check, testRuns] of runs) {
    const soloDurationMs = soloMs.get(check);
    if (soloDurationMs === undefined) continue;
    await rerunTests(check, testRuns, soloDurationMs, leftAfterReruns);

    const flaky = reportFlakyTests(check, testRuns);
    if (flaky === 0 && testRuns.length >= RERUNS_MIN) {
      stableChecks.push(`${check.name} gave the same result in ${testRuns.length} more runs`);
    }

    const serialHow = serialOptions(check)?.join(' ');
    const serialRun = testRuns.find((run) => serial.has(check) && run.how === serialHow);
    reportSlowTests(check, serialRun ?? testRuns[0]!);
  }

  reportTestTimes(runs, serial);
  reportStableChecks(stableChecks);
}

/**
 * Runs each check alone, and returns the durations of those that ended in time. For a test check,
 * this is also the first rerun, and is added to `runs`.
 */
async function timeEachCheck(
  baselineDurations: ReadonlyMap<Check, number>,
  runs: ReadonlyMap<Check, TestRun[]>,
): Promise<Map<Check, number>> {
  const { left, note } = probe;
  const { workspace } = probe.question;
  const soloMs = new Map<Check, number>();
  for (const [check, baselineMs] of baselineDurations) {
    if (left() < baselineMs) {
      note(`${check.name}: not re-run (time limit reached)`);
      continue;
    }

    const testRuns = runs.get(check);
    if (testRuns === undefined) {
      const result = await runCheck(check);
      if (result.ended === 'exit') soloMs.set(check, result.ms);
    } else {
      const run = await runTests(workspace, check, [], left());
      testRuns.push(run);
      if (run.ended === 'exit') soloMs.set(check, run.ms);
    }
  }
  return soloMs;
}

function runCheck({ command, directory }: Check): Promise<ChildResult> {
  const top = probe.question.workspace;
  return runChild({ command, cwd: join(top, directory), top, timeoutMs: probe.left() });
}

/**
 * Times each test check with one test file at a time, if its runner supports that and enough time
 * is left. Adds each execution to `runs`.
 */
async function timeSerialTests(
  runs: ReadonlyMap<Check, TestRun[]>,
  soloMs: ReadonlyMap<Check, number>,
): Promise<Map<Check, number>> {
  const { left, question } = probe;
  const serial = new Map<Check, number>();
  for (const [check, testRuns] of runs) {
    const options = serialOptions(check);
    const soloDurationMs = soloMs.get(check);
    if (soloDurationMs === undefined || options === null || left() < soloDurationMs * 4) continue;

    const run = await runTests(question.workspace, check, options, left());
    testRuns.push(run);
    if (run.ended === 'exit') serial.set(check, run.ms);
  }
  return serial;
}

/** Adds reruns to `testRuns`, shuffling every other one if the runner supports it. */
async function rerunTests(
  check: Check,
  testRuns: TestRun[],
  soloDurationMs: number,
  leftAfterReruns: number,
): Promise<void> {
  const { left, note, question } = probe;
  const shuffled = (await shuffledOptions(question.workspace, check)) ?? [];
  while (testRuns.length < RERUNS_MAX && left() > soloDurationMs * 1.5) {
    const isOptional = testRuns.length >= RERUNS_MIN;
    if (isOptional && left() - soloDurationMs <= leftAfterReruns) break;
    const options = testRuns.length % 2 === 0 ? shuffled : [];
    testRuns.push(await runTests(question.workspace, check, options, left()));
  }

  if (testRuns.length < RERUNS_MIN) {
    const howOften = testRuns.length === 1 ? 're-run only once' : 'not re-run';
    note(
      `${check.name}: ${howOften} (one run takes ${formatDuration(soloDurationMs)}), so flaky tests may be missed`,
    );
  }
}

function reportStableChecks(descriptions: readonly string[]): void {
  if (descriptions.length === 0) return;
  let summary = descriptions.join(', ');
  if (descriptions.length > 3) {
    summary = `${descriptions.length} checks gave the same result in ${RERUNS_MIN} or more runs`;
  }
  probe.measure({
    name: 'flaky-tests',
    value: 0,
    unit: 'tests',
    text: `no flaky test seen: ${summary}`,
  });
}

/**
 * Reports serial and parallel test times. The parallel time is a median, because the first run has
 * a cold disk cache.
 */
function reportTestTimes(
  runs: ReadonlyMap<Check, readonly TestRun[]>,
  serial: ReadonlyMap<Check, number>,
): void {
  if (serial.size === 0) return;
  const names = [...serial.keys()].map(({ name }) => name).join(', ');
  const medianMs = (check: Check): number => {
    const times = runs
      .get(check)!
      .filter((run) => run.how === '' && run.ended === 'exit')
      .map((run) => run.ms)
      .toSorted((a, b) => a - b);
    return times[Math.floor((times.length - 1) / 2)]!;
  };
  const serialMs = sum(serial.values());
  const parallelMs = sum([...serial.keys()].map(medianMs));

  probe.measure({
    name: 'tests-serial',
    value: Math.round(serialMs),
    unit: 'ms',
    text: `${names}: ${formatDuration(serialMs)} with one test file at a time`,
  });
  probe.measure({
    name: 'tests-parallel',
    value: Math.round(parallelMs),
    unit: 'ms',
    text: `${names}: ${formatDuration(parallelMs)} as configured`,
  });
}

/**
 * Measures the checks running in parallel. Builds are excluded, because they write files that other
 * checks read.
 */
async function measureParallelChecks(soloMs: ReadonlyMap<Check, number>): Promise<void> {
  const { left, measure, baseline } = probe;
  const timedChecks = [...soloMs].filter(([{ kind }]) => kind !== 'build');
  const checks = timedChecks.map(([check]) => check);
  const sequenceMs = sum(timedChecks.map(([, durationMs]) => durationMs));
  if (checks.length < 2 || left() < sequenceMs * 2) return;

  const began = performance.now();
  const results = await Promise.all(checks.map(runCheck));
  const ms = performance.now() - began;
  if (results.some(({ ended }) => ended !== 'exit')) return;

  const durations = timedChecks.map(
    ([{ name }, durationMs]) => `${name} ${formatDuration(durationMs)}`,
  );
  measure({
    name: 'checks-serial',
    value: Math.round(sequenceMs),
    unit: 'ms',
    text: `${formatCount(checks.length, 'check')} in sequence: ${formatDuration(sequenceMs)} (${durations.join(', ')})`,
  });

  const failed = checks
    .filter((check, n) => baseline(check)?.status === 'green' && results[n]!.code !== 0)
    .map(({ name }) => name);
  const failureSuffix =
    failed.length === 0 ? '' : `, but ${failed.join(', ')} failed when run in parallel`;
  measure({
    name: 'checks-parallel',
    value: Math.round(ms),
    unit: 'ms',
    text: `the same checks in parallel: ${formatDuration(ms)}${failureSuffix}`,
  });
}

/** Reports the tests that both passed and failed on the same tree, and returns their number. */
function reportFlakyTests(check: Check, testRuns: readonly TestRun[]): number {
  const completed = testRuns.filter((run) => run.ended === 'exit');
  const named = completed.filter((run): run is NamedTestRun => run.states !== null);
  const names = new Set(named.flatMap((run) => [...run.states.keys()]));
  const flaky = [...names].filter((name) => {
    const states = named.map((run) => run.states.get(name));
    return states.includes('pass') && states.includes('fail');
  });

  for (const name of flaky.slice(0, FLAKY_MAX)) {
    const ran = named.filter((run) => /^(?:pass|fail)$/.test(run.states.get(name) ?? ''));
    const failed = ran.filter((run) => run.states.get(name) === 'fail');
    const timed = ran
      .flatMap((run) => run.timed)
      .find((test) => `${test.file}:${test.line} ${test.name}` === name);
    const failsOnlyWithOptions =
      failed.every((run) => run.how !== '') && ran.some((run) => run.how === '');
    reportFlaky(check, {
      file: timed?.file ?? fileFromTestName(name),
      line: timed?.line ?? null,
      title: `${timed?.name ?? name}: failed in ${failed.length} of ${ran.length} runs of the same tree`,
      detail: describeOutcomes(ran, (run) => (failed.includes(run) ? 'failed' : 'passed')),
      how: failsOnlyWithOptions ? failed[0]!.how : '',
    });
  }
  if (flaky.length > FLAKY_MAX) {
    probe.note(`${check.name}: ${flaky.length - FLAKY_MAX} more flaky tests`);
  }

  // Some executions named no tests, but the exit codes differ, so report the whole check as flaky.
  const passes = completed.filter((run) => run.code === 0).length;
  const hasMixedResults = passes > 0 && passes < completed.length;
  if (flaky.length === 0 && hasMixedResults && named.length < completed.length) {
    reportFlaky(check, {
      file: '',
      line: null,
      title: `${check.name}: passed in ${passes} of ${completed.length} runs of the same tree`,
      detail: describeOutcomes(completed, (run) => `exit code ${run.code}`),
      how: '',
    });
  }
  return flaky.length;
}

function reportFlaky(check: Check, { file, line, title, detail, how }: Flaky): void {
  const options = how === '' ? {} : { options: how.split(' ') };
  const fileCommand = file === '' || how !== '' ? null : narrow(check, [file]);
  const command = withNpx(fileCommand ?? narrow(check, null, options) ?? check.command);
  probe.finding({
    kind: 'flaky',
    title: file === '' ? title : `${file}: ${title}`,
    detail,
    path: file === '' ? null : file,
    line,
    show: inDirectory(check.directory, `for i in 1 2 3 4 5; do ${command} || break; done`),
  });
}

function describeOutcomes<Run extends TestRun>(
  runs: readonly Run[],
  outcome: (run: Run) => string,
): string {
  const lines = runs.map((run, n) => {
    const options = run.how === '' ? '' : ` (${run.how})`;
    return `run ${n + 1}${options}: ${outcome(run)}`;
  });
  return lines.join('\n');
}

function fileFromTestName(name: string): string {
  const [first = ''] = name.split(' > ');
  return /\.[cm]?[jt]sx?$/.test(first) ? first.replace(/^\.\//, '') : '';
}

/**
 * Reports the slowest tests, and the slowest file if it takes a large share of the time. An entry
 * is not reported as a test if it contains other tests (`parent`) or stands for a file (`whole`).
 */
function reportSlowTests(check: Check, run: TestRun): void {
  if (run.ended !== 'exit' || run.timed.length < 2) return;

  const isSlow = (ms: number): boolean =>
    ms > SLOW_MS || (ms > SLOW_FLOOR_MS && ms > run.ms * SLOW_SHARE);
  const slow = run.timed
    .filter((test) => !test.parent && isSlow(test.ms))
    .toSorted((a, b) => b.ms - a.ms);
  reportSlowestTests(check, run, slow);
  reportSlowestFile(check, run, slow[0]);
}

/** Reports the `slow` tests, which are sorted slowest first, as one finding. */
function reportSlowestTests(check: Check, run: TestRun, slow: readonly TimedTest[]): void {
  const [slowest] = slow;
  if (slowest === undefined) return;

  const name = (test: TimedTest): string =>
    test.file === '' || test.name.startsWith(test.file) ? test.name : `${test.file} > ${test.name}`;
  const percent = Math.round((100 * slowest.ms) / run.ms);
  let title = `${name(slowest)} takes ${formatDuration(slowest.ms)}, ${percent} % of ${check.name}`;
  if (slow.length > 1) {
    const totalMs = sum(slow.map(({ ms }) => ms));
    title += `; ${slow.length} such tests take ${formatDuration(totalMs)} together`;
  }

  const lines = slow
    .slice(0, SLOW_NAMED)
    .map((test) => `${formatDuration(test.ms)}  ${name(test)}`);
  if (slow.length > SLOW_NAMED) lines.push(`and ${slow.length - SLOW_NAMED} more`);

  const fileCommand = slowest.file === '' ? null : narrow(check, [slowest.file]);
  const usesNode = /^node\b/.test(fileCommand ?? '');
  const pattern = usesNode ? ` --test-name-pattern=${shellWord(escapeRegExp(slowest.name))}` : '';
  const command = (fileCommand ?? check.command).replace(
    /^node --test\b/,
    (start) => start + pattern,
  );
  probe.finding({
    kind: 'slow',
    title,
    detail: lines.join('\n'),
    path: slowest.file === '' ? null : slowest.file,
    line: slowest.line === 0 ? null : slowest.line,
    show: inDirectory(check.directory, withNpx(command)),
  });
}

/** Reports the slowest file, unless it is slow mainly because of `reportedTest`. */
function reportSlowestFile(check: Check, run: TestRun, reportedTest: TimedTest | undefined): void {
  const files = new Map<string, number>();
  for (const test of run.timed) {
    if (test.file !== '' && test.nesting === 0 && !test.whole) {
      files.set(test.file, (files.get(test.file) ?? 0) + test.ms);
    }
  }

  const slowestFirst = [...files].toSorted((a, b) => b[1] - a[1]);
  const [file, ms] = slowestFirst[0] ?? ['', 0];
  const isSlow = ms > SLOW_MS && ms > run.ms * SLOW_SHARE;
  const isExplained = reportedTest?.file === file && reportedTest.ms > ms * 0.6;
  if (files.size < 2 || !isSlow || isExplained) return;

  probe.finding({
    kind: 'slow',
    title: `${file} takes ${formatDuration(ms)} of the ${formatDuration(run.ms)} that ${check.name} takes serially; parallel runs cannot be faster than this file`,
    detail: slowestFirst
      .slice(0, SLOW_NAMED)
      .map(([path, took]) => `${formatDuration(took)}  ${path}`)
      .join('\n'),
    path: file,
    line: null,
    show: inDirectory(check.directory, withNpx(narrow(check, [file]) ?? check.command)),
  });
}

/**
 * Prefixes a locally installed test runner with `npx`, so that the user can paste the command into
 * a shell.
 */
function withNpx(line: string): string {
  if (!/^(?:\w+=\S*\s+)*(?:tap|borp|mocha|vitest|jest|ava|tape)\b/.test(line)) return line;
  return line.replace(/^((?:\w+=\S*\s+)*)/, '$1npx ');
}

await main(probe);
