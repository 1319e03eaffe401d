/**
 * Implements the `work.baseline` activity. It runs the checks once on the base tree, and repeats
 * only failures, to detect flaky ("unstable") results. It also diagnoses "unusable" checks, whose
 * results cannot show whether a change made things worse. A check reports either tests or
 * "findings", such as a linter's messages.
 */
import type { work } from '../../contracts/index.ts';
import { awakeNow } from '../../../../runtime/embedded/awake-clock.ts';
import type { ActivityFunction, ActivityIo } from '../../../../runtime/embedded/activity.ts';
import { seedingCaches } from '../../workspace/io/environment/build-caches.ts';
import { readTree } from '../../workspace/io/repository/read-tree.ts';
import { BaselineRuns } from './baseline-runs.ts';
import type { Checks, RunChecks, TreeOfRun } from './checker.ts';
import { isLoadFailure } from './parse/crashes.ts';
import { postinstallProblems } from './postinstall.ts';
import { redetectChecks, isDetected } from './detection/redetect.ts';
import { mayBuild } from './detection/script.ts';
import { failsAgain, narrowToFailures } from './retry.ts';
import { Diagnosis, incompleteJob, isSetAside, setAsideNote, withoutResult } from './unusable.ts';
import {
  asTestCheck,
  serializeVerdicts,
  verdictDifferences,
  testsInState,
  type Verdict,
  type VerdictWithSpec,
} from './verdicts.ts';

// Share of the remaining time limit that reruns may use; the tasks need the rest.
const BASELINE_SHARE = 0.5;
/** Checks "mostly wait" if they take at least this long, and use at most this share of one core. */
const WAITING = { durationMsMin: 2000, cpuShareMax: 1 / 3 };

export type Base = TreeOfRun & { readonly checks: readonly work.CheckSpec[] };

export function baselineActivity(
  checks: Checks,
): ActivityFunction<work.BaselinePayload, work.BaselineResult> {
  return async (payload, baseIo) => {
    // The baseline runs the user's own commit, so its build output may fill the caches that later
    // checks and agents use.
    const io = seedingCaches(baseIo);
    const specs = await checksInTree(checks, payload, io);
    const keys = await checks.keys(payload, specs, io);
    const cached = await checks.cachedVerdicts(keys, specs, io);

    const began = awakeNow();
    const hasTimeFor = (ms: number): boolean =>
      ms <= (payload.budget - (awakeNow() - began)) * BASELINE_SHARE;
    const runs = new BaselineRuns(checks, payload, io);
    const narrow = (spec: work.CheckSpec, verdict: Verdict) =>
      narrowToFailures(spec, verdict, payload, io);
    const first = await runs.pass('first', specs, cached);
    const measurement = await repeatFailures({ runs, specs, hasTimeFor, narrow }, first);
    const { verdicts: found, unstable, notes } = measurement;

    // A `problem` means that the user's installed packages stood in for the tree's own.
    const isCacheable = (verdict: Verdict): boolean =>
      first.problem === null &&
      !unstable.some((name) => name === verdict.check || name.startsWith(`${verdict.check}: `));
    const cacheable = keys.filter((_, index) => isCacheable(found[index]!));
    await checks.cacheVerdicts(payload, cacheable, found.filter(isCacheable), io);
    await checks.prune();

    const verdicts = found.map((verdict, index) => ({
      ...verdict,
      spec: asTestCheck(specs[index]!, verdict),
    }));
    const result = await describeBaseline(checks, payload, { verdicts, unstable, notes }, io);
    if (!io.signal.aborted) await runs.discard();
    return result;
  };
}

/**
 * Detects the checks again, because the tree may be newer than the one in which they were detected,
 * as in `skein land`.
 */
export async function checksInTree(
  checks: Checks,
  base: Base,
  io: ActivityIo,
): Promise<readonly work.CheckSpec[]> {
  if (!base.checks.some(isDetected)) return base.checks;
  const tree = await readTree(io, base.repository, base.tree);
  return redetectChecks(base.checks, tree, base.repository, checks, io);
}

/** Builds the result of a baseline, with a diagnosis of each check that does not pass. */
export async function describeBaseline(
  checks: Checks,
  target: TreeOfRun,
  {
    verdicts,
    unstable,
    notes,
  }: Omit<Measurement, 'verdicts'> & { readonly verdicts: readonly VerdictWithSpec[] },
  io: ActivityIo,
): Promise<work.BaselineResult> {
  const diagnosis = new Diagnosis(target, checks, io);
  const unusable: work.UnusableCheck[] = [];
  const setAsideNotes: string[] = [];
  for (const verdict of verdicts) {
    // An optional check that does not work here is ignored ("set aside") with a note. Any other
    // check is diagnosed, and may be reported as unusable.
    const note = await setAsideNote(verdict, verdicts, diagnosis);
    if (note !== null) {
      setAsideNotes.push(note);
      continue;
    }
    const problem =
      incompleteJob(verdict, verdicts) ??
      (await diagnosis.diagnose(verdict, verdict.spec)) ??
      (await diagnosis.diagnoseUntested(verdict, verdicts));
    if (problem !== null) {
      unusable.push(await diagnosis.withOutput(problem, verdict, unusable.length));
    }
  }

  return {
    verdicts: await Promise.all(verdicts.map((verdict) => diagnosis.summarize(verdict))),
    blob: await io.blobs.put(
      serializeVerdicts(verdicts.map((verdict) => ({ ...verdict, tree: target.tree }))),
    ),
    unstable,
    serial: false,
    ...(mostlyWait(verdicts) && { mostlyWaits: true }),
    notes: [
      ...notes,
      ...postinstallProblems(verdicts[0]),
      ...setAsideNotes,
      ...(await diagnosis.ignoredFileNotes(verdicts)),
    ],
    red: verdicts.filter((verdict) => !isSetAside(verdict)).flatMap(failureLines),
    ...(unusable.length === 0 ? {} : { unusable }),
  };
}

function mostlyWait(verdicts: readonly Verdict[]): boolean {
  const durationMs = verdicts.reduce((sum, verdict) => sum + verdict.durationMs, 0);
  const cpuMs = verdicts.reduce((sum, verdict) => sum + (verdict.cpuMs ?? verdict.durationMs), 0);
  return durationMs >= WAITING.durationMsMin && cpuMs <= durationMs * WAITING.cpuShareMax;
}

interface Measurement {
  readonly verdicts: readonly Verdict[];
  /** The checks and tests whose results differed between passes. */
  readonly unstable: readonly string[];
  readonly notes: readonly string[];
}

interface Repetition {
  readonly runs: BaselineRuns;
  readonly specs: readonly work.CheckSpec[];
  readonly hasTimeFor: (ms: number) => boolean;
  readonly narrow: (spec: work.CheckSpec, verdict: Verdict) => Promise<work.CheckSpec | null>;
}

/**
 * A test that is recorded as failing protects nothing, so a failure must recur:
 * - The failing tests run again, without the others. That can only confirm their failure.
 * - Otherwise their check runs again, and a third time if the result differs. What differs between
 *   those two is unstable.
 */
async function repeatFailures(
  { runs, specs, hasTimeFor, narrow }: Repetition,
  first: RunChecks,
): Promise<Measurement> {
  const verdicts = new Map(first.verdicts.map((verdict) => [verdict.check, verdict]));
  const latest = ({ name }: work.CheckSpec): Verdict => verdicts.get(name)!;
  const canRepeat = (checks: readonly work.CheckSpec[]): boolean =>
    hasTimeFor(withBuilds(specs, checks).reduce((sum, spec) => sum + latest(spec).durationMs, 0));
  const repeat = async (label: string, checks: readonly work.CheckSpec[]): Promise<Verdict[]> => {
    if (checks.length === 0) return [];
    const pass = await runs.pass(label, withBuilds(specs, checks));
    return pass.verdicts.filter(({ check }) => checks.some(({ name }) => name === check));
  };
  const result = (unstable: readonly string[], ...notes: string[]): Measurement => ({
    verdicts: [...verdicts.values()],
    unstable,
    notes: [...first.notes, ...notes],
  });

  const isCachedFailure = (spec: work.CheckSpec): boolean =>
    latest(spec).cached && !isClean(latest(spec));
  if (!specs.some(isCachedFailure) && hasBlockedJob(specs, first.verdicts)) return result([]);
  const doubtful = specs.filter(
    (spec) => isCachedFailure(spec) || mayBeTransient(spec, latest(spec)),
  );
  if (doubtful.length === 0) return result([]);
  if (!canRepeat(doubtful)) {
    return result([], 'the time limit is too short to rerun the failing checks');
  }

  const narrowed = await Promise.all(doubtful.map((spec) => narrow(spec, latest(spec))));
  const narrowedVerdicts = await repeat(
    'narrowed',
    narrowed.filter((spec) => spec !== null),
  );
  const recurring = narrowedVerdicts.filter((again) =>
    failsAgain(verdicts.get(again.check)!, again),
  );
  for (const { check, output } of recurring) {
    const earlier = verdicts.get(check)!;
    verdicts.set(check, {
      ...earlier,
      output: earlier.output ?? output,
      cached: false,
      confirmed: true,
    });
  }

  const open = doubtful.filter(({ name }) => !recurring.some(({ check }) => check === name));
  const earlier = open.map(latest);
  const second = await repeat('second', open);
  const hasChanged = (index: number): boolean =>
    verdictDifferences([earlier[index]!], [second[index]!]).length > 0;
  for (const [index, verdict] of second.entries()) {
    verdicts.set(verdict.check, hasChanged(index) ? verdict : { ...verdict, confirmed: true });
  }

  const changed = open.filter((_, index) => hasChanged(index));
  if (changed.length === 0) return result([]);

  // Without time for a third run, the first stands in for it.
  let third = earlier.filter((_, index) => hasChanged(index));
  if (canRepeat(changed)) third = await repeat('third', changed);
  const unstable = verdictDifferences(changed.map(latest), third);
  for (const verdict of third) {
    verdicts.set(verdict.check, mergeVerdicts(verdicts.get(verdict.check)!, verdict));
  }
  if (unstable.length === 0) return result([]);
  return result(unstable, `two runs of the same tree disagreed (${formatNames(unstable)})`);
}

/**
 * Returns these versions of some checks, after the earlier checks that may build something for
 * them.
 */
function withBuilds(
  specs: readonly work.CheckSpec[],
  wanted: readonly work.CheckSpec[],
): work.CheckSpec[] {
  const last = specs.findIndex(({ name }) => name === wanted.at(-1)!.name);
  const mayBeNeeded = ({ step, kind, command }: work.CheckSpec): boolean => {
    if (step === undefined) return mayBuild(command);
    const isInWantedJob = wanted.some((other) => other.step?.job === step.job);
    return isInWantedJob && (kind === 'build' || mayBuild(command));
  };

  return specs.flatMap((spec, index) => {
    const version = wanted.find(({ name }) => name === spec.name);
    if (version !== undefined) return [version];
    return index < last && mayBeNeeded(spec) ? [spec] : [];
  });
}

/**
 * Whether a job cannot reach its tests. The run then stops, and further passes would only delay
 * that.
 */
function hasBlockedJob(specs: readonly work.CheckSpec[], found: readonly Verdict[]): boolean {
  const verdicts = found.map((verdict, index) => ({ ...verdict, spec: specs[index]! }));
  return verdicts.some((verdict) => {
    const { spec, status, wasKilled = false } = verdict;
    const isRequiredStep = spec.step !== undefined && spec.optional !== true;
    const wasStopped = status === 'timed-out' || wasKilled;
    if (!isRequiredStep || wasStopped) return false;
    return (incompleteJob(verdict, verdicts) ?? withoutResult(verdict, spec)) !== null;
  });
}

/**
 * Whether a failure may be flaky, or caused by load. Lint findings and missing programs are
 * neither.
 */
function mayBeTransient(spec: work.CheckSpec, verdict: Verdict): boolean {
  if (verdict.status === 'unavailable') {
    return verdict.exitCode === null && verdict.wasKilled === true;
  }
  return (
    !isClean(verdict) &&
    (asTestCheck(spec, verdict).kind === 'tests' || verdict.findings.length === 0)
  );
}

export function isClean(verdict: Verdict): boolean {
  return verdict.status === 'green' && testsInState(verdict, 'fail').length === 0;
}

// Per check; enough for a first look, and small enough that the maximum of 256 checks fits in a
// record.
const FAILURE_LINES = 20;
const FAILURE_LINE_MAX = 200;
const DETAILED_CHECKS_MAX = 16;

/**
 * Summarises a failing check for the user: its failing tests and findings, or else the last lines
 * of its output. `at` is the check's index; from `DETAILED_CHECKS_MAX` on, a check gets only one
 * line.
 */
function failureLines(
  verdict: work.CheckVerdict,
  at: number,
): { check: string; lines: string[] }[] {
  if (verdict.status !== 'red' && verdict.status !== 'timed-out') return [];

  const failing = testsInState(verdict, 'fail');
  // If the tests could not even be loaded, the last lines explain why.
  const isCrash =
    failing.length + testsInState(verdict, 'pass').length === 0 &&
    verdict.findings.some(isLoadFailure);
  const details = isCrash ? [] : [...failing, ...verdict.findings];
  const lines =
    details.length > 0 ? details : verdict.tail.trimEnd().split('\n').slice(-FAILURE_LINES);

  const shown = lines
    .slice(0, at < DETAILED_CHECKS_MAX ? FAILURE_LINES : 1)
    .map((line) => line.slice(0, FAILURE_LINE_MAX));
  return [{ check: verdict.check, lines: shown }];
}

/**
 * Merges two verdicts of one check that disagree. The result has the better status, and a test
 * counts as passing if it passed in either verdict, which makes the baseline stricter for later
 * changes. Tests that appear in only one verdict are dropped. Findings of either verdict are kept.
 */
export function mergeVerdicts(a: work.CheckVerdict, b: work.CheckVerdict): work.CheckVerdict {
  const better = statusRank(b.status) > statusRank(a.status) ? b : a;
  const other = better === a ? b : a;
  return {
    ...better,
    tests: mergeTests(better.tests, other.tests),
    findings: mergeFindings(better.findings, other.findings),
  };
}

type Tests = work.CheckVerdict['tests'];

function mergeTests(better: Tests, other: Tests): Tests {
  if (better === null || other === null) return null;
  const shared = Object.entries(better).filter(([name]) => other[name] !== undefined);
  return Object.fromEntries(
    shared.map(([name, state]) => [name, other[name] === 'pass' ? 'pass' : state]),
  );
}

/** A finding occurs as often as in the list that has it most often. */
function mergeFindings(a: readonly string[], b: readonly string[]): string[] {
  const unmatched = new Map<string, number>();
  for (const finding of a) unmatched.set(finding, (unmatched.get(finding) ?? 0) + 1);

  const findings = [...a];
  for (const finding of b) {
    const count = unmatched.get(finding) ?? 0;
    if (count > 0) unmatched.set(finding, count - 1);
    else findings.push(finding);
  }
  return findings.toSorted();
}

function statusRank(status: work.CheckVerdict['status']): number {
  return { green: 3, red: 2, 'timed-out': 1, unavailable: 0 }[status];
}

function formatNames(names: readonly string[]): string {
  if (names.length <= 5) return names.join(', ');
  return `${names.slice(0, 5).join(', ')} and ${names.length - 5} more`;
}
