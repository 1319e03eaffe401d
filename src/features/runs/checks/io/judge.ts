/**
 * Compares a candidate change's check verdicts with the baseline, and classifies the differences as
 * violations, which reject the change, or as reasons for review.
 *
 * A check or test is "unstable" if its results differed between two runs on a tree without the
 * change. A check is "unusable" if its result cannot show whether a change made things worse, for
 * example because it cannot start. `mends` names the failing checks that the change is required to
 * fix.
 */
import type { work } from '../../contracts/index.ts';
import { successors } from './detection/redetect.ts';
import { UNSTABLE_RUNS_MAX } from './retry.ts';
import { type Diagnosis, incompleteJob, isSetAside, withoutResult } from './unusable.ts';
import {
  noPassReason,
  summarizeVerdict,
  testedNothing,
  verdictDifferences,
  testsInState,
  type Verdict,
} from './verdicts.ts';
import type { VerdictWithSpec } from './verdicts.ts';

/**
 * Returns the ways in which the `candidate` verdicts are worse than the `baseline`, or fail to fix
 * a check in `mends`.
 */
export type LandingRule = (
  baseline: readonly work.CheckVerdict[],
  candidate: readonly work.CheckVerdict[],
  unstable: readonly string[],
  mends: readonly string[],
) => readonly work.Violation[];

/**
 * One check's verdicts before and after the change. `before` is null if the change adds the check,
 * and `after` is null if it removes it.
 */
export interface Compared {
  /**
   * If the change renames the check, `before.check` is the new name, while `before.spec` keeps the
   * earlier name.
   */
  readonly before: VerdictWithSpec | null;
  readonly after: VerdictWithSpec | null;
}

export interface CheckComparison {
  readonly compared: readonly Compared[];
  readonly violations: readonly work.Violation[];
  /** The verdicts of the checks that have violations. */
  readonly rejecting: readonly VerdictWithSpec[];
  readonly review: readonly work.ReviewReason[];
  /** Checks that give no meaningful result on this tree. */
  readonly unusable: readonly work.UnusableCheck[];
}

/**
 * Applies the landing rule to the run's checks. A change can rename, add or remove checks. The
 * constructor's `now` lists the checks as the changed tree defines them, and `successors` matches
 * the earlier checks with these.
 */
export class Judge {
  /** The unstable checks and tests (`check: test`), under the checks' current names. */
  readonly unstable: string[];
  readonly #baseline: readonly VerdictWithSpec[];
  readonly #rule: LandingRule;
  /** The baseline verdicts, by the check's current name. */
  readonly #before = new Map<string, VerdictWithSpec>();
  readonly #removed: VerdictWithSpec[] = [];
  readonly #mends: ReadonlySet<string>;
  /** The checks that were already unusable before this change. */
  readonly #unusable: ReadonlySet<string>;
  /** False in an unattended run, which holds no change for a check that was already unusable. */
  readonly #tracksUnusable: boolean;

  constructor(
    payload: work.CheckPayload,
    baseline: readonly VerdictWithSpec[],
    now: readonly work.CheckSpec[],
    rule: LandingRule,
  ) {
    this.#baseline = baseline;
    this.#rule = rule;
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
    const current = (name: string): string =>
      (sinceBaseline.get(name) ?? sinceStart.get(name))?.name ?? name;
    this.#mends = new Set(payload.mends.map(current));
    this.#unusable = new Set(payload.unusable?.map(current));
    this.#tracksUnusable = payload.unusable !== undefined;
    const renamed = [...sinceStart].filter(([name, spec]) => name !== spec.name);
    this.unstable = payload.unstable.map((test) => {
      const [name = '', spec] =
        renamed.find(([old]) => test === old || test.startsWith(`${old}: `)) ?? [];
      return (spec?.name ?? '') + test.slice(name.length);
    });
  }

  /** The baseline verdicts of the remaining checks, under their current names. */
  get baseline(): VerdictWithSpec[] {
    return [...this.#before.values()];
  }

  before(check: string): Verdict | undefined {
    return this.#before.get(check);
  }

  /**
   * Whether the verdict counts against the change: it is worse than the baseline, or it is the
   * failure of a new check.
   */
  blames(verdict: Verdict): boolean {
    const before = this.#before.get(verdict.check);
    return before === undefined
      ? verdict.status !== 'green'
      : this.#regressions(before, verdict).length > 0;
  }

  /**
   * Compares each of the candidate's verdicts with its baseline. `diagnosis` determines whether a
   * check is unusable, and why.
   */
  async decide(
    verdicts: readonly VerdictWithSpec[],
    diagnosis: Diagnosis,
  ): Promise<CheckComparison> {
    const violations: work.Violation[] = [];
    const rejecting: VerdictWithSpec[] = [];
    const review: work.ReviewReason[] = [];
    const unusable: work.UnusableCheck[] = [];

    for (const after of verdicts) {
      const { check } = after;
      const before = this.#before.get(check);
      const wasUnusable = this.#unusable.has(check);
      // An optional check that already failed in the baseline may be ignored ("set aside"). Skip
      // it, unless it is tracked as unusable or the change must fix it.
      if (before !== undefined && isSetAside(before) && !wasUnusable && !this.#mends.has(check)) {
        continue;
      }

      const found =
        before === undefined ? this.#addedCheckViolations(after) : this.#regressions(before, after);
      const differs = before === undefined || verdictDifferences([before], [after]).length > 0;
      const staysPassing = before?.status === 'green' && found.length === 0;

      // Find out whether the check is unusable on this tree. That can only have changed if it was
      // unusable before or its result differs.
      const failure =
        (wasUnusable || differs) && !staysPassing
          ? await diagnosis.diagnose(after, after.spec)
          : null;
      // The first test file of a project makes a check unusable if it does not run, although the
      // check's result stays the same.
      const incomplete = wasUnusable ? incompleteJob(after, verdicts) : null;
      const problem =
        incomplete ??
        failure ??
        (differs || this.#tracksUnusable
          ? await diagnosis.diagnoseUntested(after, verdicts)
          : null);
      const isNewlyUnusable =
        problem !== null &&
        !wasUnusable &&
        (before === undefined ||
          testedNothing(after) ||
          (await diagnosis.diagnose(before, before.spec)) === null);
      // If only new tests fail, and the cause is Skein's environment (such as the sandbox) rather
      // than the code, the tests may pass for the user. Such a change goes to review instead of
      // being rejected.
      const isBlockedByEnvironment =
        isNewlyUnusable &&
        (await diagnosis.outsideCode(after)) !== null &&
        this.#onlyNewTestsFail(before, after);

      const ownViolations = isBlockedByEnvironment ? [] : [...found];
      if (problem !== null && (wasUnusable || isNewlyUnusable)) {
        unusable.push(await diagnosis.withOutput(problem, after, unusable.length));
        review.push({
          kind: 'unusable-check',
          detail: `${check} cannot judge this change. ${problem.remedy}`,
        });
      } else if (before === undefined && after.status !== 'green') {
        review.push({
          kind: 'check-config',
          detail: `${check} is a new check, and it fails`,
          failingNewCheck: check,
        });
      } else if (
        before !== undefined &&
        after.persistent === undefined &&
        !this.#failsAsBefore(before, after)
      ) {
        review.push(...noPassReason(summarizeVerdict(after)));
      }

      // Unstable tests that failed every time with this change cannot be excused as flaky, so a
      // person decides.
      for (const name of after.persistent ?? []) {
        review.push({
          kind: 'unusable-check',
          detail: `${name} is flaky, and failed all ${UNSTABLE_RUNS_MAX} runs with this change`,
        });
      }

      // A check that was unusable counts as fixed once it gives results, even if some are failures.
      const isRepaired = wasUnusable && problem === null;
      if (this.#mends.has(check) && !isRepaired) {
        ownViolations.push(...this.#notFixedViolations(before, after));
      }

      violations.push(...ownViolations);
      if (ownViolations.length > 0) rejecting.push(after);
    }

    for (const check of this.#mends) {
      if (!verdicts.some((verdict) => verdict.check === check)) {
        violations.push({ rule: 'not-mended', detail: `${check}: the check is no longer run` });
      }
    }

    const compared = [
      ...verdicts.map((after) => ({ before: this.#before.get(after.check) ?? null, after })),
      ...this.#removed.map((before) => ({ before, after: null })),
    ];
    return { compared, violations, rejecting, review, unusable };
  }

  #regressions(before: VerdictWithSpec, after: Verdict): readonly work.Violation[] {
    if (isSetAside(before)) return [];
    // If the baseline had no result to compare, for example after a crash, failures that appear now
    // are not caused by this change.
    if (after.status === 'red' && withoutResult(before, before.spec) !== null) return [];
    const unstable = [...this.unstable, ...(after.flaky ?? [])];
    const found = this.#rule([before], [after], unstable, []);
    const hasNames =
      Boolean(after.failing?.length) &&
      (before.status === 'green' || Boolean(before.failing?.length));
    if (before.tests !== null && after.tests !== null) return found;
    if (
      !hasNames ||
      unstable.includes(after.check) ||
      (found.length === 0 && before.status === 'green')
    ) {
      return found;
    }
    // The runner names only its failing tests, so the rule has compared only counts. Equal counts
    // could hide a new failure behind a fixed one. Compare by name too, treating a test that fails
    // only now as having passed before.
    const withTestNames = (verdict: Verdict, others: readonly string[]): Verdict => ({
      ...verdict,
      tests: Object.fromEntries([
        ...others.map((test) => [test, 'pass'] as const),
        ...(verdict.failing ?? []).map((test) => [test, 'fail'] as const),
      ]),
    });
    const byName = this.#rule(
      [withTestNames(before, after.failing!)],
      [withTestNames(after, [])],
      unstable,
      [],
    );
    return byName.some(({ rule }) => rule === 'test-failed') ? byName : found;
  }

  /**
   * Whether no test passed on the base either and no failure is new, as when tests were written
   * ahead of the code. The repair of a check without a result only reveals its failures.
   */
  #failsAsBefore(before: VerdictWithSpec, after: Verdict): boolean {
    return withoutResult(before, before.spec) === null
      ? summarizeVerdict(before).passed === 0
      : this.#mends.has(after.check);
  }

  #notFixedViolations(
    before: VerdictWithSpec | undefined,
    after: Verdict,
  ): readonly work.Violation[] {
    const all = this.#rule(before === undefined ? [] : [before], [after], this.unstable, [
      after.check,
    ]);
    return all.filter(({ rule }) => rule === 'not-mended');
  }

  /**
   * Returns the violations of a check that the change adds. Checks with the same `source` are steps
   * of one script. A failing new check is a violation only if it joins a script whose steps all
   * passed, because it makes that script fail.
   */
  #addedCheckViolations(after: VerdictWithSpec): work.Violation[] {
    const steps = this.#baseline.filter(({ spec }) => spec.source === after.spec.source);
    if (
      after.status === 'green' ||
      steps.length === 0 ||
      steps.some(({ status }) => status !== 'green')
    ) {
      return [];
    }
    return [{ rule: 'green-turned-red', detail: `${after.check}: ${after.cause}` }];
  }

  /** Whether every test that passed in the baseline still passes. True for a new check. */
  #onlyNewTestsFail(before: VerdictWithSpec | undefined, after: Verdict): boolean {
    if (before === undefined) return true;
    const passed = testsInState(before, 'pass');
    return passed.length > 0 && passed.every((test) => after.tests?.[test] === 'pass');
  }
}
