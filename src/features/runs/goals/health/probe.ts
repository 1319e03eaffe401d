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
import { narrow } from '../../checks/io/for-programs.ts';
import { runChild } from '../programs/child.ts';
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

const probe = openProbe();

async function main({ question, note, left, baseline, measure }: Probe): Promise<void> {
  const usable = question.checks.filter((check) =>
    /^(?:green|red)$/.test(baseline(check)?.status ?? ''),
  );
  if (usable.length === 0) {
    note(
      question.checks.length === 0
        ? 'no checks to run'
        : 'no check could run on the base commit, so none was re-run',
    );
    return;
  }

  const baselineMs = usable.reduce((sum, check) => sum + baseline(check)!.durationMs, 0);
  if (baselineMs > left()) {
    note(
      `checks were not re-run: together they take ${formatDuration(baselineMs)}, and ${formatDuration(Math.max(0, left()))} were left`,
    );
    return;
  }

  const leftAfterReruns = left() * (1 - RERUN_TIME_SHARE);
  const workspace = question.workspace;
  const runs = new Map<Check, TestRun[]>(
    usable
      .filter((check) => check.kind === 'tests' && !isTypeOnlyCheck(check))
      .map((check) => [check, []]),
  );

  // Run each check alone. This measures its duration and serves as the first rerun of the tests.
  const soloMs = new Map<Check, number>();
  for (const check of usable) {
    if (left() < baseline(check)!.durationMs) {
      note(`${check.name}: not re-run (time limit reached)`);
      continue;
    }
    const testRuns = runs.get(check);
    if (testRuns === undefined) {
      const ended = await runChild({
        command: check.command,
        cwd: join(workspace, check.directory),
        top: workspace,
        timeoutMs: left(),
      });
      if (ended.ended === 'exit') soloMs.set(check, ended.ms);
    } else {
      const run = await runTests(workspace, check, [], left());
      testRuns.push(run);
      if (run.ended === 'exit') soloMs.set(check, run.ms);
    }
  }

  // Time each test check with one test file at a time, if its runner supports that and enough time
  // is left.
  const serial = new Map<Check, number>();
  for (const [check, testRuns] of runs) {
    const options = serialOptions(check);
    const soloDurationMs = soloMs.get(check);
    if (soloDurationMs === undefined || options === null || left() < soloDurationMs * 4) continue;
    const run = await runTests(workspace, check, options, left());
    testRuns.push(run);
    if (run.ended === 'exit') serial.set(check, run.ms);
  }

  await measureParallelChecks(soloMs);

  // Rerun the tests to find flaky ones, shuffling every other run if the runner supports it.
  const stableChecks: string[] = [];
  for (const [check, testRuns] of runs) {
    const soloDurationMs = soloMs.get(check);
    if (soloDurationMs === undefined) continue;
    const shuffled = await shuffledOptions(workspace, check);
    while (
      testRuns.length < RERUNS_MAX &&
      left() > soloDurationMs * 1.5 &&
      (testRuns.length < RERUNS_MIN || left() - soloDurationMs > leftAfterReruns)
    ) {
      testRuns.push(
        await runTests(
          workspace,
          check,
          shuffled !== null && testRuns.length % 2 === 0 ? shuffled : [],
          left(),
        ),
      );
    }

    if (testRuns.length < RERUNS_MIN) {
      note(
        `${check.name}: ${testRuns.length === 1 ? 're-run only once' : 'not re-run'} (one run takes ${formatDuration(soloDurationMs)}), so flaky tests may be missed`,
      );
    }
    const flaky = reportFlakyTests(check, testRuns);
    if (flaky === 0 && testRuns.length >= RERUNS_MIN) {
      stableChecks.push(`${check.name} gave the same result in ${testRuns.length} more runs`);
    }
    reportSlowTests(
      check,
      testRuns.find(
        (run) =>
          serial.has(check) && run.how !== '' && run.how === (serialOptions(check) ?? []).join(' '),
      ) ?? testRuns[0]!,
    );
  }

  reportTestTimes(runs, serial);
  if (stableChecks.length > 0) {
    measure({
      name: 'flaky-tests',
      value: 0,
      unit: 'tests',
      text: `no flaky test seen: ${stableChecks.length > 3 ? `${stableChecks.length} checks gave the same result in ${RERUNS_MIN} or more runs` : stableChecks.join(', ')}`,
    });
  }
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
  const serialMs = [...serial.values()].reduce((sum, ms) => sum + ms, 0);
  const parallelMs = [...serial.keys()].reduce((sum, check) => sum + medianMs(check), 0);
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
  const { left, measure, question, baseline } = probe;
  const concurrentChecks = [...soloMs.keys()].filter(({ kind }) => kind !== 'build');
  const sum = concurrentChecks.reduce((total, check) => total + soloMs.get(check)!, 0);
  if (concurrentChecks.length < 2 || left() < sum * 2) return;
  const began = performance.now();
  const ends = await Promise.all(
    concurrentChecks.map((check) =>
      runChild({
        command: check.command,
        cwd: join(question.workspace, check.directory),
        top: question.workspace,
        timeoutMs: left(),
      }),
    ),
  );
  const ms = performance.now() - began;
  if (ends.some((end) => end.ended !== 'exit')) return;
  const failedInParallel = concurrentChecks.filter(
    (check, n) => baseline(check)!.status === 'green' && ends[n]!.code !== 0,
  );
  measure({
    name: 'checks-serial',
    value: Math.round(sum),
    unit: 'ms',
    text: `${formatCount(concurrentChecks.length, 'check')} in sequence: ${formatDuration(sum)} (${concurrentChecks.map((check) => `${check.name} ${formatDuration(soloMs.get(check)!)}`).join(', ')})`,
  });
  const failureSuffix =
    failedInParallel.length === 0
      ? ''
      : `, but ${failedInParallel.map(({ name }) => name).join(', ')} failed when run in parallel`;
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
  const named = completed.filter((run) => run.states !== null);
  const names = new Set(named.flatMap((run) => [...run.states!.keys()]));
  const flaky = [...names].filter((name) => {
    const states = named.map((run) => run.states!.get(name));
    return states.includes('pass') && states.includes('fail');
  });

  for (const name of flaky.slice(0, FLAKY_MAX)) {
    const ran = named.filter((run) => /^(?:pass|fail)$/.test(run.states!.get(name) ?? ''));
    const failed = ran.filter((run) => run.states!.get(name) === 'fail');
    const timed = ran
      .flatMap((run) => run.timed)
      .find((one) => `${one.file}:${one.line} ${one.name}` === name);
    const file = timed?.file ?? fileFromTestName(name);
    const failsOnlyWithOptions =
      failed.every((run) => run.how !== '') && ran.some((run) => run.how === '');
    reportFlaky(
      file,
      timed?.line ?? null,
      `${timed?.name ?? name}: failed in ${failed.length} of ${ran.length} runs of the same tree`,
      describeOutcomes(ran, name),
      failsOnlyWithOptions ? failed[0]!.how : '',
    );
  }
  if (flaky.length > FLAKY_MAX) {
    probe.note(`${check.name}: ${flaky.length - FLAKY_MAX} more flaky tests`);
  }

  const codes = new Set(completed.map((run) => run.code === 0));
  // Some executions named no tests, but the exit codes differ, so report the whole check as flaky.
  if (flaky.length === 0 && codes.size > 1 && named.length < completed.length) {
    reportFlaky(
      '',
      null,
      `${check.name}: passed in ${completed.filter((run) => run.code === 0).length} of ${completed.length} runs of the same tree`,
      completed
        .map(
          (run, n) => `run ${n + 1}${run.how === '' ? '' : ` (${run.how})`}: exit code ${run.code}`,
        )
        .join('\n'),
      '',
    );
  }
  return flaky.length;

  function reportFlaky(
    file: string,
    line: number | null,
    title: string,
    detail: string,
    how: string,
  ): void {
    const options = how === '' ? {} : { options: how.split(' ') };
    const part = file === '' || how !== '' ? null : narrow(check, [file]);
    const command = withNpx(part ?? narrow(check, null, options) ?? check.command);
    probe.finding({
      kind: 'flaky',
      title: file === '' ? title : `${file}: ${title}`,
      detail,
      path: file === '' ? null : file,
      line,
      show: inDirectory(check.directory, `for i in 1 2 3 4 5; do ${command} || break; done`),
    });
  }
}

function describeOutcomes(runs: readonly TestRun[], name: string): string {
  return runs
    .map(
      (run, n) =>
        `run ${n + 1}${run.how === '' ? '' : ` (${run.how})`}: ${run.states!.get(name) === 'pass' ? 'passed' : 'failed'}`,
    )
    .join('\n');
}

function fileFromTestName(name: string): string {
  const first = name.split(' > ')[0]!;
  return /\.[cm]?[jt]sx?$/.test(first) ? first.replace(/^\.\//, '') : '';
}

/**
 * Reports the slowest tests, and the slowest file if it takes a large share of the time. An entry
 * is not reported as a test if it contains other tests (`parent`) or stands for a file (`whole`).
 */
function reportSlowTests(check: Check, run: TestRun): void {
  if (run.ended !== 'exit' || run.timed.length < 2) return;

  const share = (ms: number): string => `${Math.round((100 * ms) / run.ms)} %`;
  const isSlow = (ms: number): boolean =>
    ms > SLOW_MS || (ms > SLOW_FLOOR_MS && ms > run.ms * SLOW_SHARE);
  const slow = run.timed
    .filter((test) => !test.parent && isSlow(test.ms))
    .toSorted((a, b) => b.ms - a.ms);
  const name = (test: TimedTest): string =>
    test.file === '' || test.name.startsWith(test.file) ? test.name : `${test.file} > ${test.name}`;

  if (slow.length > 0) {
    const [first] = slow as [TimedTest];
    const sum = slow.reduce((total, test) => total + test.ms, 0);
    const rest =
      slow.length === 1 ? '' : `; ${slow.length} such tests take ${formatDuration(sum)} together`;
    const one = first.file === '' ? null : narrow(check, [first.file]);
    const pattern = /^node\b/.test(one ?? '')
      ? ` --test-name-pattern=${shellWord(first.name)}`
      : '';
    probe.finding({
      kind: 'slow',
      title: `${name(first)} takes ${formatDuration(first.ms)}, ${share(first.ms)} of ${check.name}${rest}`,
      detail:
        slow
          .slice(0, SLOW_NAMED)
          .map((test) => `${formatDuration(test.ms)}  ${name(test)}`)
          .join('\n') + (slow.length > SLOW_NAMED ? `\nand ${slow.length - SLOW_NAMED} more` : ''),
      path: first.file === '' ? null : first.file,
      line: first.line === 0 ? null : first.line,
      show: inDirectory(
        check.directory,
        withNpx((one ?? check.command).replace(/^node --test\b/, `node --test${pattern}`)),
      ),
    });
  }

  const files = new Map<string, number>();
  for (const test of run.timed) {
    if (test.file !== '' && test.nesting === 0 && !test.whole) {
      files.set(test.file, (files.get(test.file) ?? 0) + test.ms);
    }
  }
  const [file, ms] = [...files].toSorted((a, b) => b[1] - a[1])[0] ?? ['', 0];
  // Skip a file that is slow mainly because of the single test reported above.
  if (
    files.size < 2 ||
    !(ms > SLOW_MS && ms > run.ms * SLOW_SHARE) ||
    (slow[0]?.file === file && slow[0].ms > ms * 0.6)
  ) {
    return;
  }

  probe.finding({
    kind: 'slow',
    title: `${file} takes ${formatDuration(ms)} of the ${formatDuration(run.ms)} that ${check.name} takes serially; parallel runs cannot be faster than this file`,
    detail: [...files]
      .toSorted((a, b) => b[1] - a[1])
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
  return /^(?:\w+=\S*\s+)*(?:tap|borp|mocha|vitest|jest|ava|tape)\b/.test(line)
    ? line.replace(/^((?:\w+=\S*\s+)*)/, '$1npx ')
    : line;
}

await main(probe);
