/**
 * Implements the `work.baseline` activity. It runs the checks on the base tree twice, in two "passes", to detect flaky
 * ("unstable") results. It also diagnoses "unusable" checks, whose results cannot show whether a change made things worse. A
 * check reports either tests or "findings", such as a linter's messages.
 */
import type { work } from '../../../../core/contracts/index.ts';
import { awakeNow } from '../../../../runtime/embedded/awake-clock.ts';
import type { ActivityFunction, ActivityIo } from '../../../../runtime/embedded/activity.ts';
import { seedingCaches } from '../../../../shared/workspace/environment/build-caches.ts';
import { readTree } from '../../../../shared/workspace/repository/read-tree.ts';
import { BaselineRuns } from './baseline-runs.ts';
import type { Checks, TreeOfRun } from './checker.ts';
import { isLoadFailure } from './parse/crashes.ts';
import { postinstallProblems } from './postinstall.ts';
import { redetectChecks, isDetected } from './detection/redetect.ts';
import { mayBuild } from './detection/script.ts';
import { Diagnosis, incompleteJob, isSetAside, setAsideNote, withoutResult } from './unusable.ts';
import {
  asTestCheck,
  serializeVerdicts,
  verdictDifferences,
  testsInState,
  type Verdict,
  type VerdictWithSpec,
} from './verdicts.ts';

const BASELINE_SHARE = 0.5; // share of the remaining time limit that reruns may use; the tasks need the rest

export type Base = TreeOfRun & { readonly checks: readonly work.CheckSpec[] };

export function baselineActivity(checks: Checks): ActivityFunction<work.BaselinePayload, work.BaselineResult> {
  return async (payload, baseIo) => {
    // The baseline runs the user's own commit, so its build output may fill the caches that later checks and agents use.
    const io = seedingCaches(baseIo);
    const specs = await checksInTree(checks, payload, io);
    const buildResult = (
      found: readonly Verdict[],
      unstable: readonly string[],
      serial: boolean,
      notes: readonly string[],
    ): Promise<work.BaselineResult> => {
      const verdicts = found.map((verdict, index) => ({ ...verdict, spec: asTestCheck(specs[index]!, verdict) }));
      return describeBaseline(checks, payload, { verdicts, unstable, serial, notes }, io);
    };
    const keys = await checks.keys(payload, specs, io);
    // Reuse only passing cached verdicts. A failure may have been transient, and a test recorded as failing protects nothing.
    const cachedPasses = (await checks.cachedVerdicts(keys, specs, io)).flatMap((verdict) =>
      verdict !== null && isClean(verdict) ? [verdict] : [],
    );
    if (cachedPasses.length === specs.length) return buildResult(cachedPasses, [], false, []);

    const began = awakeNow();
    const hasTimeFor = (ms: number): boolean => ms <= (payload.budget - (awakeNow() - began)) * BASELINE_SHARE;
    const runs = new BaselineRuns(checks, payload, io);
    const { verdicts, unstable, serial, notes, isOwn } = await measure(runs, specs, hasTimeFor);
    // Cache the passing verdicts, unless the passes disagreed (`serial`) or did not use the tree's own dependencies.
    if (!serial && isOwn) {
      await checks.cacheVerdicts(
        keys.filter((_, index) => isClean(verdicts[index]!)),
        verdicts.filter(isClean),
        io,
      );
    }
    await checks.prune();
    const result = await buildResult(verdicts, unstable, serial, notes);
    if (!io.signal.aborted) await runs.discard();
    return result;
  };
}

/** Detects the checks again, because the tree may be newer than the one in which they were detected, as in `skein land`. */
export async function checksInTree(checks: Checks, base: Base, io: ActivityIo): Promise<readonly work.CheckSpec[]> {
  if (!base.checks.some(isDetected)) return base.checks;
  return redetectChecks(base.checks, await readTree(io, base.repository, base.tree), base.repository, checks, io);
}

/** Builds the result of a baseline, with a diagnosis of each check that does not pass. */
export async function describeBaseline(
  checks: Checks,
  target: TreeOfRun,
  {
    verdicts,
    unstable,
    serial,
    notes,
  }: Omit<Measurement, 'isOwn' | 'verdicts'> & { readonly verdicts: readonly VerdictWithSpec[] },
  io: ActivityIo,
): Promise<work.BaselineResult> {
  const diagnosis = new Diagnosis(target, checks, io);
  const unusable: work.UnusableCheck[] = [];
  const setAsideNotes: string[] = [];
  for (const verdict of verdicts) {
    // An optional check that does not work here is ignored ("set aside") with a note. Any other check is diagnosed, and may be
    // reported as unusable.
    const note = await setAsideNote(verdict, verdicts, diagnosis);
    const problem =
      note === null
        ? (incompleteJob(verdict, verdicts) ??
          (await diagnosis.diagnose(verdict, verdict.spec)) ??
          (await diagnosis.diagnoseUntested(verdict, verdicts)))
        : null;
    if (problem !== null) unusable.push(await diagnosis.withOutput(problem, verdict, unusable.length));
    if (note !== null) setAsideNotes.push(note);
  }
  return {
    verdicts: await Promise.all(verdicts.map((verdict) => diagnosis.summarize(verdict))),
    blob: await io.blobs.put(serializeVerdicts(verdicts)),
    unstable,
    serial,
    notes: [...notes, ...postinstallProblems(verdicts[0]), ...setAsideNotes, ...(await diagnosis.ignoredFileNotes(verdicts))],
    red: verdicts.filter((verdict) => !isSetAside(verdict)).flatMap(failureLines),
    ...(unusable.length === 0 ? {} : { unusable }),
  };
}

interface Measurement {
  readonly verdicts: readonly Verdict[];
  /** The checks and tests whose results differed between passes. */
  readonly unstable: readonly string[];
  /** Whether the run must execute its checks one at a time, because concurrent passes gave unreliable results. */
  readonly serial: boolean;
  readonly notes: readonly string[];
  /** False if the tree's own dependencies could not be installed, so that the user's installed packages were used. */
  readonly isOwn: boolean;
}

/**
 * Runs the checks in up to four passes:
 * - The first two run concurrently unless they share a service, so they may conflict on a port or slow each other down.
 * - The third runs alone. It repeats the checks that differed, or whose failure may have been caused by load.
 * - The fourth also runs alone, if any results have differed so far. Results that differ between the third and fourth are
 * unstable.
 */
async function measure(
  runs: BaselineRuns,
  specs: readonly work.CheckSpec[],
  hasTimeFor: (ms: number) => boolean,
): Promise<Measurement> {
  // Only the first pass (`true`) reports its verdicts as they arrive.
  const [first, second] = await settleBoth([runs.pass('first', specs, true), runs.pass('second', specs)]);
  const notes = [...new Set([...first.notes, ...second.notes])];
  const isOwn = first.problem === null && second.problem === null;
  const firstPassResult = { verdicts: first.verdicts, unstable: [], serial: false, notes, isOwn };

  const disagreed = verdictDifferences(first.verdicts, second.verdicts);
  const doubtful = specs.filter(
    (spec, index) =>
      mayBeCausedByLoad(spec, first.verdicts[index]!) ||
      verdictDifferences([first.verdicts[index]!], [second.verdicts[index]!]).length > 0,
  );
  if (doubtful.length === 0 || [first, second].every((pass) => hasBlockedJob(specs, pass.verdicts))) return firstPassResult;

  const last = specs.indexOf(doubtful.at(-1)!);
  // Rerun the doubtful checks, and any earlier check that may build something that they need.
  const mayBeNeeded = ({ step, kind, command }: work.CheckSpec): boolean =>
    step === undefined
      ? mayBuild(command)
      : doubtful.some((other) => other.step?.job === step.job) && (kind === 'build' || mayBuild(command));
  const toRerun = specs.filter((spec, index) => doubtful.includes(spec) || (index < last && mayBeNeeded(spec)));
  const before = toRerun.map((spec) => first.verdicts[specs.indexOf(spec)]!);
  const durationMs = before.reduce((sum, verdict) => sum + verdict.durationMs, 0);
  const merged = first.verdicts.map((verdict, index) => mergeVerdicts(verdict, second.verdicts[index]!));

  if (!hasTimeFor(disagreed.length === 0 ? durationMs : 2 * durationMs)) {
    if (disagreed.length === 0) {
      return { ...firstPassResult, notes: [...notes, 'the time limit is too short to rerun the failing checks alone'] };
    }
    // There is no time for serial reruns, so treat the results that differed as unstable and add a note.
    const resultCount = disagreed.length === 1 ? 'one result' : `${disagreed.length} results`;
    const note = `the time limit is too short to rerun the checks one at a time: ${resultCount} that differed between two runs will not count against a change`;
    return { verdicts: merged, unstable: disagreed, serial: true, notes: [...notes, note], isOwn };
  }

  const third = await runs.pass('third', toRerun);
  const changed = disagreed.length > 0 ? disagreed : verdictDifferences(before, third.verdicts);
  if (changed.length === 0) return firstPassResult;

  const fourth = await runs.pass('fourth', toRerun);
  const unstable = verdictDifferences(third.verdicts, fourth.verdicts);
  const serialVerdicts = new Map(
    third.verdicts.map((verdict, index) => [verdict.check, mergeVerdicts(verdict, fourth.verdicts[index]!)]),
  );

  const found =
    disagreed.length > 0
      ? `two runs of the same tree disagreed (${formatNames(changed)})`
      : `checks that failed side by side gave other results alone (${formatNames(changed)})`;
  const conclusion =
    unstable.length === 0 ? 'one at a time they agree' : `one at a time ${unstable.length} of them still disagree`;
  const verdicts = merged.map((verdict) => serialVerdicts.get(verdict.check) ?? verdict);
  return { verdicts, unstable, serial: true, notes: [...notes, `${found}; ${conclusion}: checks run one at a time`], isOwn };
}

/** Whether a job cannot reach its tests. The run then stops, and further passes would only delay that. */
function hasBlockedJob(specs: readonly work.CheckSpec[], found: readonly Verdict[]): boolean {
  const verdicts = found.map((verdict, index) => ({ ...verdict, spec: specs[index]! }));
  return verdicts.some((verdict) => {
    const { spec, status, cause } = verdict;
    if (spec.step === undefined || spec.optional === true || status === 'timed-out' || cause.includes('killed')) return false;
    return (incompleteJob(verdict, verdicts) ?? withoutResult(verdict, spec)) !== null;
  });
}

/** Whether a failure could have been caused by machine load. Lint findings and missing programs do not depend on load. */
function mayBeCausedByLoad(spec: work.CheckSpec, verdict: Verdict): boolean {
  if (verdict.status === 'unavailable') return verdict.exitCode === null && verdict.cause.includes('killed');
  return !isClean(verdict) && (asTestCheck(spec, verdict).kind === 'tests' || verdict.findings.length === 0);
}

export function isClean(verdict: Verdict): boolean {
  return verdict.status === 'green' && testsInState(verdict, 'fail').length === 0;
}

const FAILURE_LINES = 20; // per check; enough for a first look, and small enough that the maximum of 256 checks fits in a record
const FAILURE_LINE_MAX = 200;
const DETAILED_CHECKS_MAX = 16;

/**
 * Summarises a failing check for the user: its failing tests and findings, or else the last lines of its output. `at` is the
 * check's index; from `DETAILED_CHECKS_MAX` on, a check gets only one line.
 */
function failureLines(verdict: work.CheckVerdict, at: number): { check: string; lines: string[] }[] {
  if (verdict.status !== 'red' && verdict.status !== 'timed-out') return [];
  const failing = testsInState(verdict, 'fail');
  // If the tests could not even be loaded, the last lines explain why.
  const isCrash = failing.length + testsInState(verdict, 'pass').length === 0 && verdict.findings.some(isLoadFailure);
  const details = isCrash ? [] : [...failing, ...verdict.findings];
  const lines = details.length > 0 ? details : verdict.tail.trimEnd().split('\n').slice(-FAILURE_LINES);
  const shown = lines.slice(0, at < DETAILED_CHECKS_MAX ? FAILURE_LINES : 1).map((line) => line.slice(0, FAILURE_LINE_MAX));
  return [{ check: verdict.check, lines: shown }];
}

/** Like `Promise.all`, but waits for both jobs before rejecting, so that neither keeps running unobserved. */
async function settleBoth<T>(jobs: readonly [Promise<T>, Promise<T>]): Promise<[T, T]> {
  const [a, b] = await Promise.allSettled(jobs);
  if (a.status === 'rejected') throw a.reason;
  if (b.status === 'rejected') throw b.reason;
  return [a.value, b.value];
}

/**
 * Merges two verdicts of one check that disagree. The result has the better status, and a test counts as passing if it passed in
 * either verdict, which makes the baseline stricter for later changes. Tests that appear in only one verdict are dropped.
 * Findings of either verdict are kept.
 */
export function mergeVerdicts(a: work.CheckVerdict, b: work.CheckVerdict): work.CheckVerdict {
  const better = statusRank(b.status) > statusRank(a.status) ? b : a;
  const other = better === a ? b : a;
  const tests =
    better.tests === null || other.tests === null
      ? null
      : Object.fromEntries(
          Object.entries(better.tests)
            .filter(([name]) => other.tests![name] !== undefined)
            .map(([name, state]) => [name, state === 'pass' || other.tests![name] === 'pass' ? 'pass' : state] as const),
        );
  const findings = [...better.findings];
  const unmatchedFindings = new Map<string, number>();
  for (const finding of findings) unmatchedFindings.set(finding, (unmatchedFindings.get(finding) ?? 0) + 1);
  for (const finding of other.findings) {
    const unmatchedCount = unmatchedFindings.get(finding) ?? 0;
    if (unmatchedCount > 0) unmatchedFindings.set(finding, unmatchedCount - 1);
    else findings.push(finding);
  }
  return { ...better, tests, findings: findings.toSorted() };
}

function statusRank(status: work.CheckVerdict['status']): number {
  return { green: 3, red: 2, 'timed-out': 1, unavailable: 0 }[status];
}

function formatNames(names: readonly string[]): string {
  return names.length <= 5 ? names.join(', ') : `${names.slice(0, 5).join(', ')} and ${names.length - 5} more`;
}
