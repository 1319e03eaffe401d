/**
 * Reruns failing checks to separate real failures from flaky ones, and caches only stable results.
 *
 * A failure is first repeated with only the failing tests, in a fresh checkout. That can confirm
 * it, but never excuse it, because a test may fail only together with the others. So if they pass
 * alone, the whole check runs again. No other check runs meanwhile, because the failure may have
 * come from a collision or from load.
 *
 * `CheckRuns.start` runs each check once, and then repeats:
 * 1. failures that another Skein run cached, or that may have come from a collision;
 * 2. new failures under coverage, this time without it.
 *
 * `settle` then repeats:
 * 3. checks that skipped more tests under coverage than before the change;
 * 4. failures that count against the change and may be flaky, up to `RETRIES_MAX` times;
 * 5. checks in which an unstable test has not passed yet, up to `UNSTABLE_RUNS_MAX` executions.
 *
 * These fields of a verdict steer that:
 * - `cached`: it comes from the cache, and its `origin` names the Skein run that stored it.
 * - `isInstrumented`: the command was changed to record coverage, which can itself cause a failure.
 * - `confirmed`: the failure has recurred, so step 4 does not repeat it again.
 */
import type { work } from '../../contracts/index.ts';
import type { ActivityIo } from '../../../../runtime/embedded/activity.ts';
import { areChecksIsolated } from './check-lock.ts';
import type { Checks, Measured, Request, TreeOfRun } from './checker.ts';
import { narrowToTests } from './selection/narrow-tests.ts';
import { withRunnerCommand } from './selection/runner-command.ts';
import { failureNames, testsInState, type Verdict, verdictDifferences } from './verdicts.ts';

export interface RetryRules {
  /** Checks and tests whose results differed between two runs without the change. */
  readonly unstable: readonly string[];
  /** Whether this verdict would count against the change. */
  readonly blames: (verdict: Verdict) => boolean;
  /**
   * Returns the check's verdict from before the change. If an unstable test passed then and fails
   * now, its check is run up to `UNSTABLE_RUNS_MAX` times.
   */
  readonly before?: (check: string) => Verdict | undefined;
  /**
   * Returns those of a verdict's failures that also occur without the change. `blames` must excuse
   * them from then on.
   */
  readonly findOldFlakes?: (verdict: Verdict) => Promise<readonly string[]>;
}

/**
 * `before` is given when a change is compared with earlier verdicts. Without it, failures are
 * expected, as when new tests run on the old code.
 */
type StartRequest = Request & Pick<RetryRules, 'before'>;

type Selector = (verdict: Verdict, spec: work.CheckSpec, runs: Readonly<Runs>) => boolean;

/** The verdicts of one check, oldest first. */
type Runs = [Verdict, ...Verdict[]];

export interface RetryRequest extends Request, RetryRules {}

/**
 * The most retries of a failure that counts against a change. The second retry is used only if the
 * first failed in different tests than the original execution.
 */
const RETRIES_MAX = 2;
/**
 * The most executions of a check with an unstable test. A test that fails half the time fails five
 * times in a row for only 3 % of changes.
 */
export const UNSTABLE_RUNS_MAX = 5;

/**
 * Runs checks with retries. In each verdict, `flaky` lists what failed in one execution and passed
 * in another, and `persistent` lists unstable tests that never passed.
 */
export async function runChecks(
  checks: Checks,
  target: TreeOfRun,
  request: RetryRequest,
  io: ActivityIo,
): Promise<Measured> {
  return (await CheckRuns.start(checks, target, request, io)).settle(request);
}

/**
 * The executions of some checks on one tree. Between `start` and `settle`, a caller can decide what
 * to compare them with.
 */
export class CheckRuns {
  /** The tests (`check: test`) and checks that failed while other checks ran, and passed alone. */
  readonly collided: string[] = [];
  readonly #checks: Checks;
  readonly #target: TreeOfRun;
  /** Whether reruns have the machine to themselves. */
  readonly #serial: boolean;
  readonly #io: ActivityIo;
  #first: Measured;
  /** The verdicts of each check so far, by its name. */
  readonly #runs = new Map<string, Runs>();
  /** The checks that have been repeated whole. */
  readonly #repeated = new Set<string>();

  private constructor(
    checks: Checks,
    target: TreeOfRun,
    serial: boolean,
    io: ActivityIo,
    first: Measured,
  ) {
    this.#checks = checks;
    this.#target = target;
    this.#serial = serial;
    this.#io = io;
    this.#first = first;
  }

  /**
   * Runs the checks, or takes their verdicts from the cache. A check that fails with coverage is
   * repeated without it, unless its failures are known.
   */
  static async start(
    checks: Checks,
    target: TreeOfRun,
    request: StartRequest,
    io: ActivityIo,
  ): Promise<CheckRuns> {
    // Reruns have the machine to themselves, except those of expected failures in isolated checks.
    // Every verified change has such failures, so a queue would otherwise run one check at a time.
    const serial =
      request.serial || request.before !== undefined || !areChecksIsolated(target.sandbox);
    const first = await checks.measure(target, request, io);
    const runs = new CheckRuns(checks, target, serial, io, first);
    await runs.#renewDoubtfulFailures(request);
    for (const { verdict } of runs.#first.results) runs.#runs.set(verdict.check, [verdict]);

    const isNew = (verdict: Verdict): boolean =>
      !hasOnlyKnownFailures(verdict, request.before?.(verdict.check));
    await runs.#repeat(
      runs.#select(
        (verdict) => isFreshCoverageRun(verdict) && verdict.status !== 'green' && isNew(verdict),
      ),
    );
    return runs;
  }

  /** The results so far. */
  get measured(): Measured {
    const results = this.#first.results.map((result) => ({
      ...result,
      verdict: combineRuns(this.#runsOf(result.spec.name)),
    }));
    return { ...this.#first, results };
  }

  /** Repeats what the rules call for, and caches the stable verdicts. */
  async settle({ blames, before, findOldFlakes, ...rules }: RetryRules): Promise<Measured> {
    const unstable = [...rules.unstable];
    const baseline = ({ check }: Verdict): Verdict | undefined => before?.(check);
    const persistentIn = (runs: Readonly<Runs>): string[] =>
      neverPassed(runs, baseline(runs[0]), unstable);
    // Some tests skip themselves under coverage.
    const hasOnlyCoverage = ({ check }: Verdict): boolean =>
      isFreshCoverageRun(this.#runsOf(check)[0]) && !this.#repeated.has(check);
    await this.#repeatWhole(
      this.#select((verdict) => hasOnlyCoverage(verdict) && skipsMore(verdict, baseline(verdict))),
    );

    // Rerun a check in two cases:
    // - Its failure does not count against the change, but an unstable test has not passed yet.
    // - Its failure counts, may be flaky, and has retries left.
    const needsRerun: Selector = (verdict, spec, runs) => {
      if (!blames(verdict)) return runs.length < UNSTABLE_RUNS_MAX && persistentIn(runs).length > 0;
      return runs.length <= RETRIES_MAX && verdict.confirmed !== true && mayBeFlaky(spec, verdict);
    };
    await this.#repeatWhile(needsRerun);

    // A failure that also occurs without the change is unstable, and gets the reruns for that.
    for (const { spec, verdict } of this.measured.results) {
      // A failure that is still `cached` is this Skein run's own, so it has been searched before.
      const isSuspect =
        verdict.status === 'red' && !verdict.cached && blames(verdict) && mayBeFlaky(spec, verdict);
      if (isSuspect && findOldFlakes !== undefined) {
        unstable.push(...(await findOldFlakes(verdict)));
      }
    }
    if (unstable.length > rules.unstable.length) await this.#repeatWhile(needsRerun);

    const results = this.measured.results.map((result) => {
      const runs = this.#runsOf(result.spec.name);
      const persistent = runs.length < UNSTABLE_RUNS_MAX ? [] : persistentIn(runs);
      if (persistent.length === 0) return result;
      return { ...result, verdict: { ...result.verdict, persistent } };
    });
    const stable = results.filter(
      ({ verdict }) => verdict.status === 'green' || !hasUnstableFailure(verdict, unstable),
    );
    await this.#checks.cacheVerdicts(
      this.#target,
      stable.map(({ key }) => key),
      stable.map(({ verdict }) => verdict),
      this.#io,
    );
    return { ...this.#first, results };
  }

  /** `start` has recorded a verdict for every check. */
  #runsOf(check: string): Runs {
    return this.#runs.get(check)!;
  }

  async #repeatWhile(isSelected: Selector): Promise<void> {
    for (;;) {
      const specs = this.#select(isSelected);
      if (specs.length === 0 || !(await this.#repeat(specs))) return;
    }
  }

  #select(isSelected: Selector): work.CheckSpec[] {
    return this.measured.results
      .filter(({ spec, verdict }) => isSelected(verdict, spec, this.#runsOf(spec.name)))
      .map(({ spec }) => spec);
  }

  /**
   * A failure may have had a transient cause if it was cached by another Skein run, or happened
   * while other checks ran. Unless it recurs, the check is executed again, and that result replaces
   * it.
   */
  async #renewDoubtfulFailures(request: StartRequest): Promise<void> {
    const { checks, results, hasOverlapped = false } = this.#first;
    const mayHaveCollided = (spec: work.CheckSpec, verdict: Verdict): boolean => {
      const before = request.before?.(verdict.check);
      const wasFailing =
        before?.tests === null ? before.status !== 'green' : hasOnlyKnownFailures(verdict, before);
      return (
        hasOverlapped &&
        this.#serial &&
        !wasFailing &&
        (verdict.status === 'timed-out' || mayBeFlaky(spec, verdict))
      );
    };

    const thisRun = this.#checks.origin(this.#target);
    const failures = results.filter(({ verdict }) => verdict.status !== 'green');
    const doubtful = failures.filter(({ spec, verdict }) =>
      verdict.cached ? verdict.origin?.run !== thisRun : mayHaveCollided(spec, verdict),
    );

    // A cached verdict keeps its output in `origin`.
    const renewed = new Map<string, Verdict>();
    for (const { verdict } of failures) {
      const output = verdict.origin?.output ?? null;
      renewed.set(verdict.check, verdict.cached ? { ...verdict, output } : verdict);
    }

    // First run only the failing tests. If they fail again, the failure counts as observed in this
    // run, and without coverage.
    const recurring = await this.#confirm(doubtful);
    for (const [check, { output }] of recurring) {
      renewed.set(check, {
        ...renewed.get(check)!,
        output,
        cached: false,
        confirmed: true,
        isInstrumented: false,
      });
    }

    // Run the other doubtful checks whole, and replace their verdicts.
    const wants = ({ name }: work.CheckSpec): boolean =>
      !recurring.has(name) && doubtful.some(({ spec }) => spec.name === name);
    const again = { ...request, checks, redetect: false, wants, again: true, serial: this.#serial };
    let fresh: Measured | undefined;
    if (checks.some(wants)) fresh = await this.#checks.measure(this.#target, again, this.#io);
    for (const { verdict } of fresh?.results ?? []) {
      const earlier = renewed.get(verdict.check)!;
      const hasRecurred =
        verdict.status === 'red' && verdictDifferences([earlier], [verdict]).length === 0;
      renewed.set(verdict.check, hasRecurred ? { ...verdict, confirmed: true } : verdict);
      if (!earlier.cached) this.collided.push(...vanishedFailures(earlier, verdict));
    }
    if (this.collided.length > 0 && !areChecksIsolated(this.#target.sandbox)) {
      this.#checks.stopOverlapping();
    }

    if (fresh?.problem != null) {
      this.#first = fresh;
      return;
    }
    const renewedResults = results.map((result) => ({
      ...result,
      verdict: renewed.get(result.spec.name) ?? result.verdict,
    }));
    this.#first = { ...this.#first, results: renewedResults };
  }

  /** Adds one execution of each check. Returns false if they could not be run. */
  async #repeat(specs: readonly work.CheckSpec[]): Promise<boolean> {
    const latest = specs.map((spec) => ({ spec, verdict: this.#runsOf(spec.name).at(-1)! }));
    const recurring = await this.#confirm(latest);
    for (const { verdict } of latest) {
      if (recurring.has(verdict.check)) {
        this.#runsOf(verdict.check).push({ ...verdict, isInstrumented: false });
      }
    }
    return this.#repeatWhole(specs.filter(({ name }) => !recurring.has(name)));
  }

  async #repeatWhole(specs: readonly work.CheckSpec[]): Promise<boolean> {
    if (specs.length === 0) return true;
    for (const { name } of specs) this.#repeated.add(name);
    const verdicts = await this.#execute(specs);
    for (const verdict of verdicts) this.#runsOf(verdict.check).push(verdict);
    return verdicts.length > 0;
  }

  /**
   * Runs only the failing tests of each check. Returns those verdicts in which all of them fail
   * again.
   */
  async #confirm(
    failures: readonly { spec: work.CheckSpec; verdict: Verdict }[],
  ): Promise<Map<string, Verdict>> {
    const narrowed: work.CheckSpec[] = [];
    for (const { spec, verdict } of failures) {
      const check = await narrowToFailures(spec, verdict, this.#target, this.#io);
      if (check !== null) narrowed.push(check);
    }
    const recurs = (again: Verdict): boolean =>
      failsAgain(failures.find(({ spec }) => spec.name === again.check)!.verdict, again);
    const verdicts = narrowed.length === 0 ? [] : await this.#execute(narrowed);
    return new Map(verdicts.filter(recurs).map((verdict) => [verdict.check, verdict]));
  }

  /** Runs these versions of some of the checks, without coverage or the cache. */
  async #execute(specs: readonly work.CheckSpec[]): Promise<Verdict[]> {
    const checks = this.#first.checks.map(
      (check) => specs.find(({ name }) => name === check.name) ?? check,
    );
    const request = {
      checks,
      wants: (spec: work.CheckSpec) => specs.includes(spec),
      serial: this.#serial,
      again: true,
    };
    const { results } = await this.#checks.measure(this.#target, request, this.#io);
    return results.map(({ verdict }) => verdict);
  }
}

/**
 * Returns the check restricted to its failing tests, or null if they are not all that failed, or
 * cannot be selected.
 */
export async function narrowToFailures(
  spec: work.CheckSpec,
  verdict: Verdict,
  target: TreeOfRun,
  io: ActivityIo,
): Promise<work.CheckSpec | null> {
  const onlyTestsFail =
    verdict.status === 'red' &&
    verdict.findings.length === 0 &&
    testsInState(verdict, 'fail').length > 0;
  if (!onlyTestsFail) return null;
  return narrowToTests(await withRunnerCommand(spec, target, io), verdict, 'fail');
}

/** Whether every test that fails in `verdict` also fails in the narrowed run `again`. */
export function failsAgain(verdict: Verdict, again: Verdict): boolean {
  return (
    again.status === 'red' &&
    testsInState(verdict, 'fail').every((test) => again.tests?.[test] === 'fail')
  );
}

/** Whether the verdict comes from an execution with coverage, and not from the cache. */
const isFreshCoverageRun = (verdict: Verdict): boolean =>
  verdict.isInstrumented === true && !verdict.cached;

/** Whether the check fails only in tests that failed `before` too. */
function hasOnlyKnownFailures(verdict: Verdict, before: Verdict | undefined): boolean {
  if (before === undefined) return false;
  const failing = testsInState(verdict, 'fail');
  return (
    verdict.status === 'red' &&
    failing.length > 0 &&
    failing.every((test) => before.tests?.[test] === 'fail') &&
    verdict.findings.every((finding) => before.findings.includes(finding))
  );
}

/** Returns the tests that fail only in `earlier`, or else the check if it does. */
function vanishedFailures(earlier: Verdict, later: Verdict): string[] {
  const names = failureNames(earlier).filter((name) => !failureNames(later).includes(name));
  const tests = names.filter((name) => name !== earlier.check);
  return tests.length > 0 ? tests : names;
}

function skipsMore(verdict: Verdict, before: Verdict | undefined): boolean {
  if (before === undefined) return false;
  if (verdict.tests === null) return (verdict.counts?.skipped ?? 0) > (before.counts?.skipped ?? 0);
  return testsInState(verdict, 'skip').some((test) => before.tests?.[test] !== 'skip');
}

/**
 * Whether a failure may be flaky. Findings and compile errors are deterministic, and repeating a
 * timeout would take just as long.
 */
function mayBeFlaky(spec: work.CheckSpec, verdict: Verdict): boolean {
  if (verdict.status === 'timed-out') return false;
  if (verdict.status === 'unavailable') return verdict.exitCode === null;
  if (spec.kind !== 'tests') return verdict.findings.length === 0;
  const isCompileError = /\.(?:go|rs):\d+:\d+: /.test(verdict.cause);
  return !isCompileError;
}

/**
 * Returns the last of several verdicts of one check, with the coverage of the first. `flaky` is
 * added if a test, or the whole check, both failed and passed. Otherwise a repeated failure is
 * marked `confirmed`.
 */
function combineRuns(runs: Readonly<Runs>): Verdict {
  const first = runs[0];
  if (runs.length === 1) return first;

  const last = withCoverageOf(first, runs.at(-1)!);
  const failures = runs.map((run) => testsInState(run, 'fail'));
  const flaky = [...new Set(failures.flat())]
    .filter((test) => runs.some((run) => run.tests?.[test] === 'pass'))
    .map((test) => `${last.check}: ${test}`);
  if (flaky.length > 0) return { ...last, flaky };

  const plain = runs.filter((run) => !isFreshCoverageRun(run));
  if (last.status === 'green' && testsInState(last, 'fail').length === 0) {
    // Coverage can make a whole check fail, for example by a threshold or a time limit.
    const failedOnlyWithCoverage = plain.length === 1 && plain[0]?.status === 'green';
    if (!failedOnlyWithCoverage) return { ...last, flaky: [last.check] };
    const cause = `${last.check} ran again without coverage, with which it failed or skipped tests; --evidence off avoids that`;
    return { ...last, cause };
  }

  const isSameFailure = plain.length > 1 || first.status === last.status;
  return isSameFailure ? { ...last, confirmed: true } : last;
}

/** Coverage is incomplete if fewer tests passed with it than without it. */
function withCoverageOf(first: Verdict, last: Verdict): Verdict {
  if (first.coverage === undefined) return last;
  const passed = (verdict: Verdict): number =>
    verdict.counts?.passed ?? testsInState(verdict, 'pass').length;
  const isComplete =
    passed(last) === 0 ? first.status === last.status : passed(first) >= passed(last);
  return { ...last, coverage: { ...first.coverage, isComplete } };
}

/**
 * Returns the unstable tests, or the unstable check, that passed in `before` and failed in all of
 * `runs`.
 */
function neverPassed(
  runs: Readonly<Runs>,
  before: Verdict | undefined,
  unstable: readonly string[],
): string[] {
  const first = runs[0];
  if (before === undefined || runs.some(({ status }) => status !== 'red')) return [];
  const tests = testsInState(first, 'fail').filter(
    (test) => before.tests?.[test] === 'pass' && runs.every((run) => run.tests?.[test] === 'fail'),
  );
  const names = tests.map((test) => `${first.check}: ${test}`);
  if (before.status === 'green' && before.tests === null) names.unshift(first.check);
  return names.filter((name) => unstable.includes(name));
}

function hasUnstableFailure({ check, flaky }: Verdict, unstable: readonly string[]): boolean {
  return (
    flaky !== undefined || unstable.some((name) => name === check || name.startsWith(`${check}: `))
  );
}
