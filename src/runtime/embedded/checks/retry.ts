/** Verdicts that are fit to blame a change: a failure is repeated in a fresh checkout first, and only steady results are cached. */
import type { work } from '../../../contracts/index.ts';
import type { ActivityIo } from '../activity.ts';
import type { Checks, Measured, Request, TreeOfRun } from './checker.ts';
import { testsIn, type Verdict } from './verdicts.ts';

export interface SteadyRequest extends Request {
  /** Names that disagreed between two runs of the baseline. */
  readonly unstable: readonly string[];
  /** True when this verdict would count against the change. `checks`: all checks of the tree. */
  readonly blames: (verdict: Verdict, checks: readonly work.CheckSpec[]) => boolean;
}

/** The second one is used only when the first retry failed in other tests than the first run. */
const RETRIES_MAX = 2;

/** A verdict's `flaky` names what failed in one run and passed in another. */
export async function runChecks(checks: Checks, of: TreeOfRun, request: SteadyRequest, io: ActivityIo): Promise<Measured> {
  const first = await checks.measure(of, request, io);
  const runs = new Map(first.results.map(({ spec, verdict }) => [spec, [verdict]]));
  for (let retry = 0; retry < RETRIES_MAX; retry += 1) {
    const doubtful = new Set(
      [...runs].flatMap(([spec, verdicts]) => {
        const verdict = combined(verdicts);
        return mayBeChance(spec, verdict) && request.blames(verdict, first.checks) ? [spec] : [];
      }),
    );
    if (doubtful.size === 0) break;
    const again = {
      checks: first.checks,
      wants: (spec: work.CheckSpec) => doubtful.has(spec),
      serial: request.serial,
      again: true,
    };
    for (const { spec, verdict } of (await checks.measure(of, again, io)).results) runs.get(spec)!.push(verdict);
  }
  const results = first.results.map((result) => ({ ...result, verdict: combined(runs.get(result.spec)!) }));
  const steady = results.filter(({ verdict }) => verdict.status === 'green' || !hasUnstableFailure(verdict, request.unstable));
  await checks.keep(
    steady.map(({ key }) => key),
    steady.map(({ verdict }) => verdict),
  );
  return { ...first, results };
}

/** Findings and compile errors are the same every time, and a time-out would take as long again. */
function mayBeChance(spec: work.CheckSpec, verdict: Verdict): boolean {
  if (verdict.confirmed === true || verdict.status === 'timed-out') return false;
  if (verdict.status === 'unavailable') return verdict.exitCode === null;
  return spec.kind === 'tests' ? !/\.(?:go|rs):\d+:\d+: /.test(verdict.cause) : verdict.findings.length === 0;
}

/** The last run, with what the earlier ones add to it. */
function combined(runs: readonly Verdict[]): Verdict {
  const last = runs.at(-1)!;
  if (runs.length === 1) return last;
  const failures = runs.map((run) => testsIn(run, 'fail'));
  const flaky = [...new Set(failures.flat())]
    .filter((test) => runs.some((run) => run.tests?.[test] === 'pass'))
    .map((test) => `${last.check}: ${test}`);
  if (flaky.length > 0) return { ...last, flaky };
  if (last.status === 'green' && testsIn(last, 'fail').length === 0) return { ...last, flaky: [last.check] };
  return { ...last, confirmed: true };
}

function hasUnstableFailure({ check, flaky }: Verdict, unstable: readonly string[]): boolean {
  return flaky !== undefined || unstable.some((name) => name === check || name.startsWith(`${check}: `));
}
