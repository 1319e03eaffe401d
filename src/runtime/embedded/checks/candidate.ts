/**
 * The activity `work.check`: the checks that a candidate tree defines, those of its tasks and those of tasks that have landed, compared
 * with the baseline. The rules that decide are handed in.
 */
import type { work } from '../../../contracts/index.ts';
import type { ActivityFunction, ActivityIo } from '../activity.ts';
import type { Checks } from './checker.ts';
import { successors } from './redetect.ts';
import { runChecks } from './retry.ts';
import { kindOf } from './script.ts';
import { Diagnosis, withoutResult } from './unusable.ts';
import { differences, readVerdicts, summary, testsIn, type Verdict } from './verdicts.ts';

export interface CheckRules {
  /** The landing rule. */
  readonly judge: (
    baseline: readonly work.CheckVerdict[],
    candidate: readonly work.CheckVerdict[],
    unstable: readonly string[],
    mends: readonly string[],
  ) => readonly work.Violation[];
  /** What an agent is told about a refused change. */
  readonly failureText: (violations: readonly work.Violation[], verdicts: readonly work.CheckVerdict[]) => string;
  /** Looks closer at a change that broke no rule. */
  readonly examine?: (accepted: Accepted, io: ActivityIo) => Promise<Examined>;
}

export type Described = Verdict & { readonly spec: work.CheckSpec };

/** A check of the run. `before` is null when the change adds it, and `after` when the change removes it. */
export interface Compared {
  /** Under the name that the check has now; its `spec` keeps the earlier name. */
  readonly before: Described | null;
  readonly after: Described | null;
}

export interface Accepted {
  readonly payload: work.CheckPayload;
  readonly compared: readonly Compared[];
  readonly taskChecks: readonly Described[];
  readonly guards: readonly Described[];
  /** Including what was flaky on this tree. */
  readonly unstable: readonly string[];
}

export interface Examined {
  readonly review: readonly work.ReviewReason[];
  readonly verifiedBy: readonly string[];
  readonly flaky: readonly string[];
}

const TASK_CHECK_TIMEOUT_MS = 600_000;
const TASK_SOURCE = 'task checks';
const FAILURE_MAX = 16 * 1024;
const FLAKY_MAX = 20;
const VERIFIED_MAX = 10;
/** Of each kind: a reviewer reads no more, and records stay small. */
const REASONS_MAX = 20;
const DETAIL_MAX = 400;

export function checkActivity(checks: Checks, rules: CheckRules): ActivityFunction<work.CheckPayload, work.CheckResult> {
  return async (payload, io) => {
    const baseline = describe(await readVerdicts(io.blobs, payload.baseline), payload.checks);
    const own = ownChecks(payload);
    let made: Judge | null = null;
    const judgeOf = (all: readonly work.CheckSpec[]): Judge =>
      (made ??= new Judge(payload, baseline, all.filter(isShared), rules));
    const measured = await runChecks(
      checks,
      payload,
      {
        checks: [...payload.checks, ...own.map(({ spec }) => spec)],
        redetect: true,
        serial: payload.serial,
        unstable: payload.unstable,
        blames: (verdict, all) =>
          own.some(({ spec }) => spec.name === verdict.check) ? verdict.status !== 'green' : judgeOf(all).blames(verdict),
      },
      io,
    );
    const verdicts = measured.results.map(({ spec, verdict }): Described => ({ ...verdict, spec }));
    const resultOf = async (violations: readonly work.Violation[]): Promise<work.CheckResult> => ({
      verdicts: verdicts.map(summary),
      violations,
      blob: await io.blobs.put(JSON.stringify(verdicts)),
      failure: violations.length === 0 ? '' : rules.failureText(violations, verdicts).slice(0, FAILURE_MAX),
    });
    const { problem } = measured;
    if (problem?.kind === 'broken') return resultOf([{ rule: 'check-could-not-run', detail: problem.detail }]);
    if (problem !== null) return { ...(await resultOf([])), untested: problem.detail };

    const shared = verdicts.filter(({ spec }) => isShared(spec));
    const ofTasks = verdicts.slice(shared.length);
    const flaky = verdicts.flatMap((verdict) => [...(verdict.flaky ?? []), ...failedAgain(verdict, payload.unstable)]);
    const judge = judgeOf(measured.checks);
    const outcome = await judge.decide(shared, new Diagnosis(payload, checks, io));
    const violations = [...outcome.violations, ...ofTasks.flatMap((verdict, at) => ownViolation(verdict, own[at]!.landed))];
    if (violations.length > 0) return { ...(await resultOf(violations)), ...listed('flaky', flaky, FLAKY_MAX) };

    const examined = await rules.examine?.(
      {
        payload,
        compared: outcome.compared,
        taskChecks: ofTasks.filter((_, at) => own[at]!.landed === null),
        guards: ofTasks.filter((_, at) => own[at]!.landed !== null),
        unstable: [...judge.unstable, ...flaky],
      },
      io,
    );
    const review = bounded([...outcome.review, ...(examined?.review ?? [])]);
    const next = outcome.compared.flatMap(nextVerdict);
    const isSame =
      isSameBaseline(baseline, next) && outcome.unusable.join('\n') === (payload.unusable ?? outcome.unusable).join('\n');
    return {
      ...(await resultOf([])),
      ...(review.length === 0 ? {} : { review }),
      ...listed('verifiedBy', examined?.verifiedBy ?? [], VERIFIED_MAX),
      ...listed('flaky', [...flaky, ...(examined?.flaky ?? [])], FLAKY_MAX),
      ...(isSame ? {} : { next: { blob: await io.blobs.put(JSON.stringify(next)), unusable: outcome.unusable } }),
    };
  };
}

interface Outcome {
  readonly compared: readonly Compared[];
  readonly violations: readonly work.Violation[];
  readonly review: readonly work.ReviewReason[];
  /** Checks that cannot judge a change on this tree. */
  readonly unusable: readonly string[];
}

/** Applies the landing rule to the run's checks, following those that the change renames, adds or removes. */
class Judge {
  readonly unstable: readonly string[];
  readonly #baseline: readonly Described[];
  readonly #rules: CheckRules;
  readonly #before = new Map<string, Described>();
  readonly #removed: Described[] = [];
  readonly #mends: ReadonlySet<string>;
  readonly #unusable: ReadonlySet<string>;

  constructor(payload: work.CheckPayload, baseline: readonly Described[], now: readonly work.CheckSpec[], rules: CheckRules) {
    this.#baseline = baseline;
    this.#rules = rules;
    const sinceBaseline = successors(
      baseline.map(({ spec }) => spec),
      now,
    );
    for (const verdict of baseline) {
      const check = sinceBaseline.get(verdict.check)?.name;
      if (check === undefined) this.#removed.push(verdict);
      else this.#before.set(check, { ...verdict, check });
    }
    const sinceStart = successors(payload.checks, now);
    const current = (name: string): string => (sinceBaseline.get(name) ?? sinceStart.get(name))?.name ?? name;
    this.#mends = new Set(payload.mends.map(current));
    this.#unusable = new Set(payload.unusable?.map(current));
    const renamed = [...sinceStart].filter(([name, spec]) => name !== spec.name);
    this.unstable = payload.unstable.map((test) => {
      const [name = '', spec] = renamed.find(([old]) => test === old || test.startsWith(`${old}: `)) ?? [];
      return (spec?.name ?? '') + test.slice(name.length);
    });
  }

  blames(verdict: Verdict): boolean {
    const before = this.#before.get(verdict.check);
    return before === undefined ? verdict.status !== 'green' : this.#regressions(before, verdict).length > 0;
  }

  async decide(verdicts: readonly Described[], diagnosis: Diagnosis): Promise<Outcome> {
    const violations: work.Violation[] = [];
    const review: work.ReviewReason[] = [];
    const unusable: string[] = [];
    for (const after of verdicts) {
      const { check } = after;
      const before = this.#before.get(check);
      const wasUnusable = this.#unusable.has(check);
      const found = before === undefined ? this.#ofAdded(after) : this.#regressions(before, after);
      const differs = before === undefined || differences([before], [after]).length > 0;
      const isExcused = before?.status === 'green' && found.length === 0;
      const problem = (wasUnusable || differs) && !isExcused ? await diagnosis.of(after, after.spec) : null;
      const isNew =
        problem !== null && !wasUnusable && (before === undefined || (await diagnosis.of(before, before.spec)) === null);
      // New tests that need what the sandbox withholds may well pass for the user.
      const isBlocked = isNew && (await diagnosis.outsideCode(after)) !== null && this.#onlyNewTestsFail(before, after);
      if (!isBlocked) violations.push(...found);
      if (problem !== null && (wasUnusable || isNew)) {
        unusable.push(check);
        review.push({ kind: 'unusable-check', detail: `${check} cannot judge this change. ${problem.remedy}` });
      } else if (before === undefined && after.status !== 'green')
        review.push({ kind: 'check-config', detail: `${check} is a new check, and it fails` });
      // A check that gives results again is repaired, even if some of them are failures.
      const isRepaired = wasUnusable && problem === null;
      if (this.#mends.has(check) && !isRepaired) violations.push(...this.#unmended(before, after));
    }
    for (const check of this.#mends)
      if (!verdicts.some((verdict) => verdict.check === check))
        violations.push({ rule: 'not-mended', detail: `${check}: the check is no longer run` });
    const compared = [
      ...verdicts.map((after) => ({ before: this.#before.get(after.check) ?? null, after })),
      ...this.#removed.map((before) => ({ before, after: null })),
    ];
    return { compared, violations, review, unusable };
  }

  #regressions(before: Described, after: Verdict): readonly work.Violation[] {
    // Failures that a crash used to hide are not this change's.
    if (after.status === 'red' && withoutResult(before, before.spec) !== null) return [];
    return this.#rules.judge([before], [after], [...this.unstable, ...(after.flaky ?? [])], []);
  }

  #unmended(before: Described | undefined, after: Verdict): readonly work.Violation[] {
    const all = this.#rules.judge(before === undefined ? [] : [before], [after], this.unstable, [after.check]);
    return all.filter(({ rule }) => rule === 'not-mended');
  }

  /** A failing step that was added to a script which passed turns that script red. */
  #ofAdded(after: Described): work.Violation[] {
    const steps = this.#baseline.filter(({ spec }) => spec.source === after.spec.source);
    if (after.status === 'green' || steps.length === 0 || steps.some(({ status }) => status !== 'green')) return [];
    return [{ rule: 'green-turned-red', detail: `${after.check}: ${after.cause}` }];
  }

  #onlyNewTestsFail(before: Described | undefined, after: Verdict): boolean {
    if (before === undefined) return true;
    const passed = testsIn(before, 'pass');
    return passed.length > 0 && passed.every((test) => after.tests?.[test] === 'pass');
  }
}

/** Baselines that were stored without their checks describe the run's own. */
function describe(verdicts: readonly Verdict[], checks: readonly work.CheckSpec[]): Described[] {
  return verdicts.flatMap((verdict) => {
    const spec = verdict.spec ?? checks.find(({ name }) => name === verdict.check);
    return spec === undefined ? [] : [{ ...verdict, spec }];
  });
}

const isShared = ({ source }: work.CheckSpec): boolean => source !== TASK_SOURCE;

/** The checks of the tasks under check, then those of landed tasks, each command once. */
function ownChecks({ taskChecks, guards = [] }: work.CheckPayload): { spec: work.CheckSpec; landed: string | null }[] {
  const landedBy = new Map<string, string | null>(taskChecks.map((command) => [command, null]));
  for (const { command, task } of guards) if (!landedBy.has(command)) landedBy.set(command, task);
  return [...landedBy].map(([command, landed]) => {
    const name = `${landed === null ? 'task check' : `check of task ${landed}`}: ${command}`;
    const spec: work.CheckSpec = {
      name: name.length > 200 ? `${name.slice(0, 199)}…` : name,
      command,
      directory: '',
      kind: kindOf(command, 'test'),
      timeout: TASK_CHECK_TIMEOUT_MS,
      source: TASK_SOURCE,
    };
    return { spec, landed };
  });
}

function ownViolation({ check, status, cause }: Verdict, landed: string | null): work.Violation[] {
  if (status === 'green') return [];
  const undone = landed === null ? '' : `; this change would undo task ${landed}, which has landed`;
  return [{ rule: 'task-check-failed', detail: `${check}: ${cause || status}${undone}` }];
}

/** What was unstable at the baseline and fails on this tree: it is not held against the change, so it is named. */
function failedAgain(verdict: Verdict, unstable: readonly string[]): string[] {
  if (verdict.status === 'green') return [];
  const { check } = verdict;
  return [check, ...testsIn(verdict, 'fail').map((test) => `${check}: ${test}`)].filter((name) => unstable.includes(name));
}

/** A failure that was excused as unstable must not become the standard for later changes. */
function nextVerdict({ before, after }: Compared): Described[] {
  if (after === null) return [];
  const failing = testsIn(after, 'fail');
  const excused = failing.filter((test) => before?.tests?.[test] === 'pass' || after.flaky?.includes(`${after.check}: ${test}`));
  if (before === null || after.status !== 'red') return [after];
  if (before.status === 'green' && after.tests === null) return [{ ...before, spec: after.spec }];
  if (excused.length === 0) return [after];
  const tests = { ...after.tests, ...Object.fromEntries(excused.map((test) => [test, 'pass' as const])) };
  return [{ ...after, tests, counts: null, ...(excused.length === failing.length ? { status: before.status } : {}) }];
}

function isSameBaseline(baseline: readonly Described[], next: readonly Described[]): boolean {
  const specsOf = (verdicts: readonly Described[]): string =>
    JSON.stringify(verdicts.map(({ spec }) => [spec.name, spec.command, spec.directory]));
  return specsOf(baseline) === specsOf(next) && differences(baseline, next).length === 0;
}

function bounded(reasons: readonly work.ReviewReason[]): work.ReviewReason[] {
  return [...new Set(reasons.map(({ kind }) => kind))].flatMap((kind) => {
    const details = reasons.flatMap((reason) => (reason.kind === kind ? [clip(reason.detail)] : []));
    const more = details.length > REASONS_MAX ? [`and ${details.length - REASONS_MAX} more`] : [];
    return [...details.slice(0, REASONS_MAX), ...more].map((detail) => ({ kind, detail }));
  });
}

function listed<Key extends string>(key: Key, names: readonly string[], max: number): Partial<Record<Key, string[]>> {
  const shown = [...new Set(names)].slice(0, max).map(clip);
  return shown.length === 0 ? {} : ({ [key]: shown } as Record<Key, string[]>);
}

function clip(text: string): string {
  return text.length <= DETAIL_MAX ? text : `${text.slice(0, DETAIL_MAX - 1).replace(/[\uD800-\uDBFF]$/, '')}…`;
}
