/**
 * Reruns failing checks to separate real failures from flaky ones. A failure that would count against a change is first repeated
 * in a fresh checkout, and only stable results are cached.
 *
 * `Checks.measure` (checker.ts) runs the checks that a request's `wants` selects. With `again` set, it ignores cached verdicts.
 */
import type { work } from '../../../../core/contracts/index.ts';
import type { ActivityIo } from '../../../../runtime/embedded/activity.ts';
import type { Checks, Measured, Request, TreeOfRun } from './checker.ts';
import { testsInState, type Verdict } from './verdicts.ts';

export interface RetryRequest extends Request {
  /** Checks and tests whose results differed between two runs of the baseline. */
  readonly unstable: readonly string[];
  /** Whether this verdict would count against the change. `checks` lists all checks of the tree. */
  readonly blames: (verdict: Verdict, checks: readonly work.CheckSpec[]) => boolean;
  /**
   * Returns the check's verdict from before the change. If an unstable test passed then and fails now, its check is run up to
   * `UNSTABLE_RUNS_MAX` times.
   */
  readonly before?: (check: string, checks: readonly work.CheckSpec[]) => Verdict | undefined;
}

/**
 * The most retries of a failure that counts against a change. The second retry is used only if the first failed in different
 * tests than the original execution.
 */
const RETRIES_MAX = 2;
/**
 * The most executions of a check with an unstable test. A test that fails half the time fails five times in a row for only 3 % of
 * changes.
 */
export const UNSTABLE_RUNS_MAX = 5;

/**
 * Runs checks with retries. In each verdict, `flaky` lists what failed in one execution and passed in another, and `persistent`
 * lists unstable tests that never passed.
 */
export async function runChecks(checks: Checks, target: TreeOfRun, request: RetryRequest, io: ActivityIo): Promise<Measured> {
  const first = await measureWithFreshFailures(checks, target, request, io);
  const runs = new Map(first.results.map(({ spec, verdict }) => [spec, [verdict]]));
  const persistentIn = (verdicts: readonly Verdict[]): string[] =>
    neverPassed(verdicts, request.before?.(verdicts[0]!.check, first.checks), request.unstable);
  for (let count = 1; count < UNSTABLE_RUNS_MAX; count += 1) {
    // Rerun a check in two cases:
    // - Its failure does not count against the change, but an unstable test has not passed yet.
    // - Its failure counts, may be flaky, and has retries left.
    const toRerun = new Set(
      [...runs].flatMap(([spec, verdicts]) => {
        const verdict = combineRuns(verdicts);
        if (!request.blames(verdict, first.checks)) return persistentIn(verdicts).length > 0 ? [spec] : [];
        return count <= RETRIES_MAX && mayBeFlaky(spec, verdict) ? [spec] : [];
      }),
    );
    if (toRerun.size === 0) break;
    const again = {
      checks: first.checks,
      wants: (spec: work.CheckSpec) => toRerun.has(spec),
      serial: request.serial,
      again: true,
    };
    for (const { spec, verdict } of (await checks.measure(target, again, io)).results) runs.get(spec)!.push(verdict);
  }
  const results = first.results.map((result) => {
    const verdicts = runs.get(result.spec)!;
    const persistent = verdicts.length < UNSTABLE_RUNS_MAX ? [] : persistentIn(verdicts);
    return { ...result, verdict: { ...combineRuns(verdicts), ...(persistent.length === 0 ? {} : { persistent }) } };
  });
  // A cached failure records its `origin`, so that other Skein runs know to execute the check again.
  const stable = results.filter(({ verdict }) => verdict.status === 'green' || !hasUnstableFailure(verdict, request.unstable));
  await checks.cacheVerdicts(
    stable.map(({ key }) => key),
    stable.map(({ verdict }) =>
      verdict.status === 'green' ? verdict : { ...verdict, origin: { run: target.run, output: verdict.output } },
    ),
  );
  return { ...first, results };
}

/**
 * Runs the checks, or takes their verdicts from the cache. If a cached failure comes from another Skein run, the check is
 * executed again, since the cause may have been transient.
 */
async function measureWithFreshFailures(checks: Checks, target: TreeOfRun, request: Request, io: ActivityIo): Promise<Measured> {
  const found = await checks.measure(target, request, io);
  const isCachedFailure = ({ cached, status }: Verdict): boolean => cached && status !== 'green';
  const stale = found.results.flatMap(({ spec, verdict }) =>
    isCachedFailure(verdict) && verdict.origin?.run !== target.run ? [spec] : [],
  );
  const again = {
    checks: found.checks,
    wants: (spec: work.CheckSpec) => stale.includes(spec),
    serial: request.serial,
    again: true,
  };
  const fresh = stale.length === 0 ? null : await checks.measure(target, again, io);
  if (fresh?.problem != null) return fresh;
  const results = found.results.map((result) => {
    const { verdict } = fresh?.results.find(({ spec }) => spec === result.spec) ?? result;
    return { ...result, verdict: isCachedFailure(verdict) ? { ...verdict, output: verdict.origin!.output } : verdict };
  });
  return { ...found, results };
}

/**
 * Whether a failure may be flaky. Findings and compile errors are deterministic, and repeating a timeout would take just as long.
 */
function mayBeFlaky(spec: work.CheckSpec, verdict: Verdict): boolean {
  if (verdict.confirmed === true || verdict.status === 'timed-out') return false;
  if (verdict.status === 'unavailable') return verdict.exitCode === null;
  return spec.kind === 'tests' ? !/\.(?:go|rs):\d+:\d+: /.test(verdict.cause) : verdict.findings.length === 0;
}

/**
 * Returns the last of several verdicts of one check. `flaky` is added if a test, or the whole check, both failed and passed.
 * Otherwise a repeated failure is marked `confirmed`.
 */
function combineRuns(runs: readonly Verdict[]): Verdict {
  const last = runs.at(-1)!;
  if (runs.length === 1) return last;
  const failures = runs.map((run) => testsInState(run, 'fail'));
  const flaky = [...new Set(failures.flat())]
    .filter((test) => runs.some((run) => run.tests?.[test] === 'pass'))
    .map((test) => `${last.check}: ${test}`);
  if (flaky.length > 0) return { ...last, flaky };
  if (last.status === 'green' && testsInState(last, 'fail').length === 0) return { ...last, flaky: [last.check] };
  return { ...last, confirmed: true };
}

/** Returns the unstable tests, or the unstable check, that passed in `before` and failed in all of `runs`. */
function neverPassed(runs: readonly Verdict[], before: Verdict | undefined, unstable: readonly string[]): string[] {
  const first = runs[0]!;
  if (before === undefined || runs.some(({ status }) => status !== 'red')) return [];
  const tests = testsInState(first, 'fail').filter(
    (test) => before.tests?.[test] === 'pass' && runs.every((run) => run.tests?.[test] === 'fail'),
  );
  const wholeCheck = before.status === 'green' && before.tests === null ? [first.check] : [];
  return [...wholeCheck, ...tests.map((test) => `${first.check}: ${test}`)].filter((name) => unstable.includes(name));
}

function hasUnstableFailure({ check, flaky }: Verdict, unstable: readonly string[]): boolean {
  return flaky !== undefined || unstable.some((name) => name === check || name.startsWith(`${check}: `));
}
