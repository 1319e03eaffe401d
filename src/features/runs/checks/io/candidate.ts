/**
 * Implements the `work.check` activity, which checks a candidate tree before it lands. It runs
 * three groups of checks:
 * - the repository's checks ("shared"), which are compared with the baseline;
 * - the commands that the candidate's own tasks list (`taskChecks`), which must pass;
 * - the commands of tasks that are already ready (`guards`), which must pass too.
 *
 * The comparison with the baseline is the "landing rule", injected as `judge`. The class `Judge`
 * applies it, and is unrelated to a goal's judge.
 *
 * "Unstable" checks and tests gave different results on the same tree. "Earlier tests" are the old
 * versions of tests that a ready change edited. Later changes must still pass those versions. An
 * "unusable" check cannot show whether a change made things worse.
 */
import type { work } from '../../contracts/index.ts';
import { truncate } from '../../../../core/kernel/truncate.ts';
import type { ActivityFunction, ActivityIo } from '../../../../runtime/embedded/activity.ts';
import { baselineOnDemand } from './base-on-demand.ts';
import { brokenPostinstall } from './broken-postinstall.ts';
import type { Checks, CoverageProbe } from './checker.ts';
import { comparisonGaps } from './comparison-gaps.ts';
import { firstChecks } from './detection/first-checks.ts';
import { type Compared, Judge, type LandingRule } from './judge.ts';
import { findNewFlakes } from './new-flakes.ts';
import { findOldFlakes } from './old-flakes.ts';
import { postinstallProblems } from './postinstall.ts';
import { CheckRuns } from './retry.ts';
import { classifyCommand, inspectsFiles } from './detection/script.ts';
import { renewTextBaseline } from '../../../../migrations/features/runs/checks/io/text-baselines.ts';
import { Diagnosis } from './unusable.ts';
import {
  type VerdictWithSpec,
  verdictDifferences,
  type EarlierTests,
  readVerdicts,
  serializeVerdicts,
  testedNothing,
  testsInState,
  type Verdict,
} from './verdicts.ts';
import { withSpecs } from '../../../../migrations/features/runs/checks/io/stored-checks.ts';

export interface CheckRules {
  readonly judge: LandingRule;
  /** Formats the feedback that an agent gets about a rejected change. */
  readonly failureText: (
    violations: readonly work.Violation[],
    rejecting: readonly work.CheckVerdict[],
  ) => string;
  /** Verifies a change further after it has passed the landing rule. */
  readonly examine?: (
    accepted: Accepted,
    onProgress: (soFar: Examined, stage: Stage) => void,
  ) => Promise<Examined>;
  /**
   * Returns what records the coverage of the change while these checks run on it, if anything is to
   * be recorded.
   */
  readonly probe?: (checks: readonly work.CheckSpec[]) => Promise<CoverageProbe | undefined>;
  /** Called if the checks start on a base that is taken on demand. */
  readonly onBase?: (() => void) | undefined;
  /** Called with the result so far, while a change that has no violations is examined. */
  readonly onProgress?: ((result: work.CheckResult, stage: Stage) => void) | undefined;
}

/**
 * At `reviewed`, the reasons for review are known. At `verified`, only the strength of the tests is
 * still to be measured.
 */
export type Stage = 'reviewed' | 'verified';

/**
 * A change that has passed the landing rule. `compared` has each shared check's verdicts before and
 * after the change.
 */
export interface Accepted {
  readonly payload: work.CheckPayload;
  readonly compared: readonly Compared[];
  readonly taskChecks: readonly VerdictWithSpec[];
  readonly guards: readonly VerdictWithSpec[];
  /** Unstable checks and tests, including those that were flaky on this tree. */
  readonly unstable: readonly string[];
  readonly earlier: readonly EarlierTests[];
}

export interface Examined {
  /** Set if the change is rejected after all. */
  readonly rejection?: Pick<work.CheckResult, 'violations' | 'failure'>;
  readonly review: readonly work.ReviewReason[];
  /** The tests or checks that failed before the change and pass with it. */
  readonly verifiedBy: readonly string[];
  /** True if the change itself adds or edits those tests. */
  readonly isByAuthor?: boolean;
  readonly newTests: readonly string[];
  /** See `CheckResult`. */
  readonly failsWithout?: boolean;
  readonly measured?: work.Measurements;
  /** Why a check, by name, could not verify the change. Added to the `cause` of its verdict. */
  readonly checkNotes?: Readonly<Record<string, string>>;
  readonly flaky: readonly string[];
  /** The earlier versions of tests that later changes must also pass, if this one lands. */
  readonly earlier: readonly EarlierTests[];
}

const TASK_CHECK_TIMEOUT_MS = 600_000;
const TASK_SOURCE = 'task checks';
const FAILURE_MAX = 16 * 1024;
const FLAKY_MAX = 20;
const VERIFIED_MAX = 10;
/** The most review reasons of each kind. A reviewer would not read more, and records stay small. */
const REASONS_MAX = 20;
const DETAIL_MAX = 400;

export function checkActivity(
  checks: Checks,
  rules: CheckRules,
): ActivityFunction<work.CheckPayload, work.CheckResult> {
  return async (given, io) => {
    const stored = withSpecs(await readVerdicts(io.blobs, given.baseline), given.checks);
    // If the run has no checks so far, `firstChecks` looks for any that this change introduces.
    const knownChecks = given.checks.length > 0 ? given.checks : stored.map(({ spec }) => spec);
    const specs = knownChecks.length > 0 ? knownChecks : await firstChecks(checks, given, io);
    const all = [...specs, ...taskCheckSpecs(given, checks).map(({ spec }) => spec)];
    const probe = await rules.probe?.(all);
    // The failures of a check that the change must repair are all in question.
    const before = (name: string): Verdict | undefined =>
      stored.find(({ check }) => check === name && !given.mends.includes(name));
    const runs = await CheckRuns.start(
      checks,
      given,
      { checks: all, redetect: true, serial: given.serial, probe, before },
      io,
    );
    if (given.baseOnDemand === undefined) {
      const renewed = await renewTextBaseline(checks, given, { stored, change: runs.measured }, io);
      return judgeRuns(checks, rules, given, renewed, runs, io);
    }

    const { tree, isNeeded } = given.baseOnDemand;
    const demand = { change: runs.measured, isNeeded, onStart: rules.onBase };
    const base = await baselineOnDemand(
      checks,
      { ...given, tree, installOnline: false },
      demand,
      io,
    );
    const payload = {
      ...given,
      baseline: base.blob,
      unstable: base.unstable,
      unusable: base.unusable?.map(({ check }) => check) ?? [],
    };
    const baseline = withSpecs(await readVerdicts(io.blobs, base.blob), given.checks);
    const onProgress: CheckRules['onProgress'] = (result, stage) =>
      rules.onProgress?.({ ...result, base }, stage);
    return {
      ...(await judgeRuns(checks, { ...rules, onProgress }, payload, baseline, runs, io)),
      base,
    };
  };
}

async function judgeRuns(
  checks: Checks,
  rules: CheckRules,
  payload: work.CheckPayload,
  baseline: readonly VerdictWithSpec[],
  runs: CheckRuns,
  io: ActivityIo,
): Promise<work.CheckResult> {
  const earlier = baseline[0]?.earlier ?? [];
  const taskSpecs = taskCheckSpecs(payload, checks);
  const judge = new Judge(payload, baseline, runs.measured.checks.filter(isShared), rules.judge);

  // This comes before any verdict is cached, so that a transient failure is not remembered.
  const sides = { before: baseline[0], after: runs.measured.results[0]?.verdict };
  const { broken, added } = await brokenPostinstall(checks, payload, sides, io);
  if (broken.length > 0) {
    return {
      verdicts: [],
      violations: broken,
      blob: await io.blobs.put('[]'),
      failure: rules.failureText(broken, []).slice(0, FAILURE_MAX),
    };
  }

  const measured = await runs.settle({
    unstable: payload.unstable,
    before: (check) => judge.before(check),
    blames: (verdict) =>
      taskSpecs.some(({ spec }) => spec.name === verdict.check)
        ? verdict.status !== 'green'
        : judge.blames(verdict),
    async findOldFlakes(after) {
      const found = await findOldFlakes(checks, payload, { baseline: judge.baseline, after }, io);
      judge.unstable.push(...found);
      return found;
    },
  });

  const verdicts = measured.results.map(({ spec, verdict }): VerdictWithSpec => ({
    ...verdict,
    spec,
    tree: payload.tree,
  }));
  const diagnosis = new Diagnosis(payload, checks, io);
  const buildResult = async (
    violations: readonly work.Violation[],
    rejecting: readonly Verdict[] = [],
  ): Promise<work.CheckResult> => ({
    verdicts: await Promise.all(verdicts.map((verdict) => diagnosis.summarize(verdict))),
    violations,
    blob: await io.blobs.put(serializeVerdicts(verdicts)),
    failure:
      violations.length === 0 ? '' : rules.failureText(violations, rejecting).slice(0, FAILURE_MAX),
  });

  // `problem` means that the tree's dependencies could not be installed. If its manifest is
  // `broken`, the change is rejected. Otherwise the change is reported as untested.
  const { problem } = measured;
  if (problem?.kind === 'broken') {
    return buildResult([{ rule: 'check-could-not-run', detail: problem.detail }]);
  }
  if (problem !== null) return { ...(await buildResult([])), untested: problem.detail };

  const shared = verdicts.filter(({ spec }) => isShared(spec));
  const taskVerdicts = verdicts.slice(shared.length);
  const flaky = verdicts.flatMap((verdict) => [
    ...(verdict.flaky ?? []),
    ...unstableFailures(verdict, judge.unstable),
  ]);
  const outcome = await judge.decide(shared, diagnosis);
  const violations = [
    ...outcome.violations,
    ...taskVerdicts.flatMap((verdict, at) => taskCheckViolation(verdict, taskSpecs[at]!.readyTask)),
  ];
  if (violations.length > 0) {
    const result = await buildResult(violations, [...outcome.rejecting, ...taskVerdicts]);
    return { ...result, ...optionalList('flaky', flaky, FLAKY_MAX) };
  }

  const passed = await buildResult([]);
  const summaries = [...passed.verdicts];
  for (const [at, pair] of outcome.compared.entries()) {
    const gaps = await comparisonGaps(pair, payload, io);
    if (pair.after !== null && testedNothing(pair.after)) continue;
    if (at === 0) {
      gaps.push(
        ...postinstallProblems(verdicts[0]).map((text) => `generated code, because ${text}`),
      );
    }
    if (gaps.length > 0) {
      summaries[at] = { ...summaries[at]!, notCompared: truncate(gaps.join('; '), DETAIL_MAX) };
    }
  }

  const flakes = await findNewFlakes(
    checks,
    payload,
    { verdicts, unstable: judge.unstable, collided: runs.collided },
    io,
  );
  const ownChecks = taskVerdicts.filter((_, at) => taskSpecs[at]!.readyTask === null);
  const reasons = [
    ...added,
    ...outcome.review,
    ...(await untestedTaskChecks(ownChecks, diagnosis)),
    ...flakes.review,
  ];

  const withFindings = (examined: Examined | undefined): work.CheckResult => {
    const review = limitReviewReasons([...reasons, ...(examined?.review ?? [])]);
    return {
      ...passed,
      verdicts: summaries.map((summary) => withNote(summary, examined?.checkNotes)),
      ...(review.length === 0 ? {} : { review }),
      ...(outcome.unusable.length === 0
        ? {}
        : { unusable: outcome.unusable.slice(0, REASONS_MAX) }),
      ...optionalList('verifiedBy', examined?.verifiedBy ?? [], VERIFIED_MAX),
      ...optionalList('newTests', examined?.newTests ?? [], VERIFIED_MAX),
      ...(examined?.failsWithout === true && { failsWithout: true }),
      ...(examined?.measured === undefined ? {} : { measured: examined.measured }),
      ...optionalList('flaky', [...flaky, ...runs.collided, ...(examined?.flaky ?? [])], FLAKY_MAX),
      ...(flakes.suspects.length > 0 && { suspects: flakes.suspects.slice(0, FLAKY_MAX) }),
    };
  };

  const examined = await rules.examine?.(
    {
      payload,
      compared: outcome.compared,
      taskChecks: ownChecks,
      guards: taskVerdicts.filter((_, at) => taskSpecs[at]!.readyTask !== null),
      unstable: [...judge.unstable, ...flaky, ...flakes.suspects],
      earlier,
    },
    (soFar, stage) => rules.onProgress?.(withFindings(soFar), stage),
  );
  if (examined?.rejection !== undefined) return { ...passed, ...examined.rejection };

  // The baseline that applies once this change is ready. It is returned only if it differs from
  // the current baseline.
  const nextBaseline = withEarlier(
    outcome.compared.flatMap(nextVerdict),
    examined?.earlier ?? earlier,
  );
  const unusable = outcome.unusable.map(({ check }) => check);
  const isSame =
    isSameBaseline(baseline, nextBaseline) &&
    unusable.join('\n') === (payload.unusable ?? unusable).join('\n');
  if (isSame) return withFindings(examined);
  return {
    ...withFindings(examined),
    next: { blob: await io.blobs.put(serializeVerdicts(nextBaseline)), unusable },
  };
}

function withNote(
  verdict: work.VerdictSummary,
  notes: Examined['checkNotes'] = {},
): work.VerdictSummary {
  if (!Object.hasOwn(notes, verdict.check)) return verdict;
  const note = notes[verdict.check]!.slice(0, DETAIL_MAX);
  return { ...verdict, cause: verdict.cause === '' ? note : `${verdict.cause}; ${note}` };
}

const isShared = ({ source }: work.CheckSpec): boolean => source !== TASK_SOURCE;

/**
 * Returns the checks of the candidate tasks, then those of ready tasks, with each command only
 * once. `readyTask` is the id of the ready task, or null for a candidate's check.
 */
function taskCheckSpecs(
  { taskChecks, guards = [] }: work.CheckPayload,
  checks: Checks,
): { spec: work.CheckSpec; readyTask: string | null }[] {
  const readyTaskByCommand = new Map<string, string | null>(
    taskChecks.map((command) => [command, null]),
  );
  for (const { command, task } of guards) {
    if (!readyTaskByCommand.has(command)) readyTaskByCommand.set(command, task);
  }
  return [...readyTaskByCommand].map(([command, readyTask]) => {
    const name = `${readyTask === null ? 'task check' : `check of task ${readyTask}`}: ${command}`;
    const spec: work.CheckSpec = {
      name: truncate(name, 200),
      command,
      directory: '',
      kind: classifyCommand(command, 'test'),
      timeout: TASK_CHECK_TIMEOUT_MS,
      source: TASK_SOURCE,
      ...(!inspectsFiles(command) && checks.jobField),
    };
    return { spec, readyTask };
  });
}

function taskCheckViolation(
  { check, status, cause }: Verdict,
  readyTask: string | null,
): work.Violation[] {
  if (status === 'green') return [];
  const undoWarning =
    readyTask === null ? '' : `; this change would undo task ${readyTask}, which is finished`;
  const detail = `${check}: ${cause || status}${undoWarning}`;
  return [
    { rule: 'task-check-failed', detail, subject: readyTask === null ? 'own-check' : 'guard' },
  ];
}

async function untestedTaskChecks(
  verdicts: readonly VerdictWithSpec[],
  diagnosis: Diagnosis,
): Promise<work.ReviewReason[]> {
  const problems = await Promise.all(
    verdicts.map((verdict) => diagnosis.diagnoseUntested(verdict, [])),
  );
  return problems.flatMap((problem) =>
    problem === null
      ? []
      : { kind: 'unusable-check', detail: `${problem.check}: ${problem.cause}` },
  );
}

/**
 * Lists the checks and tests that were unstable in the baseline and fail on this tree. They do not
 * count against the change, but are reported.
 */
function unstableFailures(verdict: Verdict, unstable: readonly string[]): string[] {
  if (verdict.status === 'green') return [];
  const { check } = verdict;
  return [check, ...testsInState(verdict, 'fail').map((test) => `${check}: ${test}`)].filter(
    (name) => unstable.includes(name),
  );
}

/**
 * Returns a check's verdict for the next baseline, or an empty list if the change removes the
 * check.
 *
 * The change was accepted, so any new failure was excused as flaky. It is recorded as a pass, or
 * else later changes could break that test unnoticed. A verdict with `persistent` failures is kept
 * as it is: those were unstable in the baseline, and failed every time on this tree.
 */
function nextVerdict({ before, after }: Compared): VerdictWithSpec[] {
  if (after === null) return [];
  const failing = testsInState(after, 'fail');
  const excused = failing.filter(
    (test) => before?.tests?.[test] === 'pass' || after.flaky?.includes(`${after.check}: ${test}`),
  );
  if (before === null || after.status !== 'red' || after.persistent !== undefined) return [after];
  // The output names no tests, so the whole check was excused.
  if (before.status === 'green' && after.tests === null) return [{ ...before, spec: after.spec }];
  if (excused.length === 0) return [after];
  const tests = {
    ...after.tests,
    ...Object.fromEntries(excused.map((test) => [test, 'pass' as const])),
  };
  return [
    {
      ...after,
      tests,
      counts: null,
      ...(excused.length === failing.length ? { status: before.status } : {}),
    },
  ];
}

/**
 * Stores the earlier tests in the baseline's first verdict. New earlier tests thus change the
 * baseline, so a queued change that was checked without them is checked again.
 */
function withEarlier(
  verdicts: readonly VerdictWithSpec[],
  earlier: readonly EarlierTests[],
): VerdictWithSpec[] {
  return verdicts.map(({ earlier: _old, ...verdict }, at) =>
    at === 0 && earlier.length > 0 ? { ...verdict, earlier } : verdict,
  );
}

/**
 * Identifies a static analysis (SARIF) result without its position, so that a baseline stays valid
 * when lines only move.
 */
const resultKey = ({ path, text, code }: work.ScannerResult): string => `${path} ${text} ${code}`;

function isSameBaseline(
  baseline: readonly VerdictWithSpec[],
  nextBaseline: readonly VerdictWithSpec[],
): boolean {
  const serializeSpecs = (verdicts: readonly VerdictWithSpec[]): string =>
    JSON.stringify(
      verdicts.map(({ spec, earlier, failing, sarif, postinstall }) => [
        spec.name,
        spec.command,
        spec.directory,
        earlier,
        failing,
        postinstall?.map(({ manifest, problem }) => [manifest, problem === null]),
        sarif?.results.map(resultKey),
        sarif?.suppressed.map(resultKey),
      ]),
    );
  return (
    serializeSpecs(baseline) === serializeSpecs(nextBaseline) &&
    verdictDifferences(baseline, nextBaseline).length === 0
  );
}

function limitReviewReasons(reasons: readonly work.ReviewReason[]): work.ReviewReason[] {
  return [...new Set(reasons.map(({ kind }) => kind))].flatMap((kind) => {
    const own = reasons.filter((reason) => reason.kind === kind);
    // A landing is refused for each failing new check, so none is left out.
    const kept = own.filter(
      ({ failingNewCheck }, at) => at < REASONS_MAX || failingNewCheck !== undefined,
    );
    const more =
      own.length > kept.length ? [{ kind, detail: `and ${own.length - kept.length} more` }] : [];
    return [
      ...kept.map((reason) => ({ ...reason, detail: truncate(reason.detail, DETAIL_MAX) })),
      ...more,
    ];
  });
}

function optionalList<Key extends string>(
  key: Key,
  names: readonly string[],
  max: number,
): Partial<Record<Key, string[]>> {
  const shown = [...new Set(names)].slice(0, max).map((name) => truncate(name, DETAIL_MAX));
  return shown.length === 0 ? {} : ({ [key]: shown } as Record<Key, string[]>);
}
