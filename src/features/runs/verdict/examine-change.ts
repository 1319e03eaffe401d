/**
 * Examines a change whose checks pass, in two directions:
 *
 * - It runs the previous tests against the new code, to find weakened tests that need review.
 * - It runs the new tests and the task's checks against the previous code, to find evidence that
 *   verifies the change.
 *
 * The input, `Accepted`, has the verdicts on the changed tree:
 *
 * - `compared`: each of the run's checks `before` and `after` the change. `isSetAside` is true for
 *   an optional check that did not pass before, which is ignored.
 * - `taskChecks`: the task's own checks.
 * - `guards`: the task-specific checks of the ready tasks.
 *
 * `swapTests` builds a tree with the code of one side of the change and the tests of the other
 * side. Its result lists the files that it swapped: test files (`tests`), and check scripts and
 * configuration (`settings`).
 *
 * `TrialRuns.verdicts` runs checks on such a tree, or takes their verdicts from the cache. `wants`
 * selects the checks, and `blames` selects the verdicts that a rerun must confirm.
 */
import type { work } from '../contracts/index.ts';
import {
  type Accepted,
  type ChangedFile,
  checksStyle,
  type Examined,
  inspectsFiles,
  isSetAside,
  isStatic,
  type Stage,
  type Verdict,
  type VerdictWithSpec,
} from '../checks/io/index.ts';
import type { CheckUse } from './core/screening/check-scripts.ts';
import { compileClaims } from './core/screening/claims.ts';
import { mayBeCode } from './core/screening/ambiguous-files.ts';
import { baseName, isCode } from './core/screening/file-roles.ts';
import { findMoves, type Moves } from './core/moved-tests.ts';
import {
  type CheckHistory,
  lostTests,
  missesCoverageOnly,
  previousFailures,
} from './core/test-review.ts';
import { newSuppressions } from './core/scanner-results.ts';
import { stillFailing } from './core/task-wording.ts';
import { testTitle } from './core/test-names.ts';
import { type AmendedFiles, amendTests } from './amend-tests.ts';
import { measurePictures, type Sides } from './compare-pictures.ts';
import { runEarlierTests, withReplacedTests } from './earlier-tests.ts';
import { judgingFiles } from './judging-files.ts';
import { measureChange } from './measure-change.ts';
import { examineMigrations } from './migrations/examine-migrations.ts';
import { type CheckPair, runPreviousTests } from './previous-tests.ts';
import { Proof } from './prove-change.ts';
import { reachedExits } from './reached-exits.ts';
import { withoutSupersededTests } from './reproduction/superseded-tests.ts';
import type { TaskBase } from './task-base.ts';
import { type Change, type Swapped, swapTests } from './test-swap.ts';
import { NOT_INSTALLED, type TrialRuns } from './trial-runs.ts';

const FILES_NAMED = 3;

type OnProgress = (soFar: Examined, stage: Stage) => void;

/**
 * Returns the change's review reasons and evidence. `payload.single` is set if the tree adds
 * exactly one change to the baseline. If several changes are stacked in the tree, only review
 * reasons are searched for, and no evidence.
 *
 * A follow-up has a `base`. Its review reasons are about its own diff, and its evidence is about
 * the whole task since that base. Pictures are compared only with `showsPictures`, because a check
 * outside a run has no page that would show them.
 */
export async function examineChange(
  given: TrialRuns,
  base: TaskBase | null,
  onProgress: OnProgress,
  showsPictures: boolean,
): Promise<Examined> {
  const { review, rejection, migrations } = await examineMigrations(given, base);
  if (rejection !== undefined) {
    return { rejection, review, verifiedBy: [], newTests: [], flaky: [], earlier: [] };
  }

  const own = await withoutSupersededTests(given);
  const alone = { runs: own, findings: await findReasonsAndProof(own, review, onProgress) };
  const whole = base && (await proveWholeTask(own, base, alone.findings));
  const { runs, findings } = whole ?? alone;
  const { isByAuthor = false, ...examined } = findings;
  const { evidence } = runs.accepted.payload;
  if (evidence === undefined) return examined;

  const { jobsNotRun = [] } = runs.checks.options.plan?.() ?? {};
  const withMeasurements = (found: work.Measurements): Examined => {
    const isVerified = examined.verifiedBy.length > 0 || found.reproduction?.status === 'passes';
    const measured = { ...found };
    if (jobsNotRun.length > 0) measured.jobsNotRun = jobsNotRun;
    if (migrations) measured.migrations = migrations;
    if (isVerified) measured.verifiedByAuthor = isByAuthor;
    if (base?.isShared === false) measured.isCumulative = true;
    if (evidence.earlier?.wasHeld) measured.wasHeld = true;

    // A reproduction that passes verifies a change that has no test of its own.
    const reproduced = found.reproduction?.status === 'passes' ? found.reproduction.tests : [];
    if (examined.verifiedBy.length > 0 || reproduced.length === 0) return { ...examined, measured };
    return { ...examined, measured, verifiedBy: reproduced, newTests: [] };
  };

  let reproduction: Sides | undefined;
  const onReproduced = (soFar: work.Measurements, verdicts?: Sides): void => {
    reproduction = verdicts;
    onProgress(withMeasurements(soFar), 'verified');
  };
  const measured = await measureChange(
    runs,
    evidence,
    base?.commit ?? evidence.parent,
    onReproduced,
  );
  if (!showsPictures) return withMeasurements(measured);

  // A shared base would also show what other tasks have changed.
  const pictured = base?.isShared ? own : runs;
  const pictures = await measurePictures(pictured, evidence.parent, reproduction);
  return withMeasurements(pictures ? { ...measured, pictures } : measured);
}

/**
 * Adds the tests that verify the whole task to those of its follow-up. Returns null if there can be
 * none.
 */
async function proveWholeTask(
  own: TrialRuns,
  base: TaskBase,
  alone: Examined,
): Promise<{ runs: TrialRuns; findings: Examined } | null> {
  const { verifiedBy: known, reproduction } = own.accepted.payload.evidence!.earlier!;
  const hasReproduction = reproduction !== undefined && !('missing' in reproduction);
  if (known?.length === 0 && !hasReproduction) return null;

  // A check that verified the earlier work by its own name is one that the task had to repair.
  const runs = await own.since(base.commit, known ?? []);
  if (runs === null) return null;
  const wholeTask = { parent: base.commit, claims: [], altersChecks: true };
  const whole = await new Examination(runs, wholeTask).run([], () => {});

  // The tests of other tasks fail on the base too.
  const proof = whole.verifiedBy.filter((test) => !base.isShared || known?.includes(test));
  if (proof.length === 0) return { runs, findings: alone };
  const verifiedBy = [...proof, ...alone.verifiedBy];
  return {
    runs,
    findings: { ...alone, verifiedBy, isByAuthor: whole.isByAuthor === true, newTests: [] },
  };
}

async function findReasonsAndProof(
  runs: TrialRuns,
  known: readonly work.ReviewReason[],
  onProgress: OnProgress,
): Promise<Examined> {
  const { accepted } = runs;
  const { single } = accepted.payload;
  // Results that a static analysis tool newly reports as suppressed.
  const suppressed = accepted.compared.flatMap(({ before, after }) =>
    newSuppressions(before, after),
  );
  if (single !== undefined) {
    return new Examination(runs, single).run([...known, ...suppressed], onProgress);
  }

  const lost = comparablePairs(accepted).flatMap((pair) =>
    lostTests({ ...pair, previous: null }, () => false),
  );
  const { review, earlier } = await runEarlierTests(runs);
  return {
    review: [...known, ...suppressed, ...lost, ...review],
    verifiedBy: [],
    newTests: [],
    flaky: runs.flaky,
    earlier,
  };
}

/** The run's checks that have a verdict from before the change, and are not set aside. */
function comparablePairs({ compared }: Accepted): CheckPair[] {
  return compared.flatMap(({ before, after }) =>
    before === null || isSetAside(before) ? [] : [{ before, after }],
  );
}

/** Turns failures of the previous tests into review reasons that name the edited files. */
function editedTestReasons(
  failures: readonly string[],
  files: readonly ChangedFile[],
): work.ReviewReason[] {
  const paths = files.map(({ path }) => path).toSorted();
  const more = paths.length > FILES_NAMED ? ` and ${paths.length - FILES_NAMED} more` : '';
  const edited = `${paths.slice(0, FILES_NAMED).join(', ')}${more}`;
  return failures.map((failure) => ({
    kind: 'edited-test',
    detail: `${failure} (edited: ${edited})`,
  }));
}

type SingleChange = NonNullable<work.CheckPayload['single']>;

class Examination {
  readonly #runs: TrialRuns;
  readonly #accepted: Accepted;
  readonly #single: SingleChange;
  #change: Promise<Change> | null = null;
  /**
   * Set if the previous tests are amended with items that the task names. The change then starts
   * from those tests.
   */
  #amended: { readonly change: Change; readonly files: AmendedFiles } | null = null;

  constructor(runs: TrialRuns, single: SingleChange) {
    this.#runs = runs;
    this.#accepted = runs.accepted;
    this.#single = single;
  }

  /** `known` has the reasons for review that were found before. */
  async run(known: readonly work.ReviewReason[], onProgress: OnProgress): Promise<Examined> {
    const { guards } = this.#accepted;
    // Each check's verdict before and after the change.
    const pairs = [
      ...comparablePairs(this.#accepted),
      // A ready task's check has no stored verdict from before the change. All that is known is
      // that it passed.
      ...guards.map((guard) => ({ before: { ...guard, tests: null, counts: null }, after: guard })),
    ];
    // The checks under their current names, but with their previous commands.
    const specs = pairs.map(({ before }) => ({ ...before.spec, name: before.check }));

    // If the change touches tests or checks, restore their previous version and run it against the
    // new code (the `after` side). `use` describes the scripts and tools of the checks, and is null
    // if the change touches neither tests nor checks.
    const use = this.#single.altersChecks
      ? await this.#runs.checkUse(this.#single.parent, specs)
      : null;
    const asWritten = await this.#judgeByPreviousTests(use, pairs, specs);
    let judged = asWritten;
    if (use !== null && asWritten.weakened.length > 0) {
      const isAmended = await this.#amend(asWritten.restored!, use, specs);
      if (isAmended) judged = await this.#judgeByPreviousTests(use, pairs, specs);
    }
    const { restored, histories, weakened } = judged;

    if (use !== null && weakened.length === 0) {
      const nonStyleVerdicts = histories
        .map(({ before }) => before)
        .filter(({ spec }) => !checksStyle(spec.command));
      weakened.push(...(await this.#rerunWithOtherRoles(use, specs, nonStyleVerdicts)));
    }

    const isClaimed = await this.#claimPredicate(restored);
    const moves = await this.#findMoves(histories, restored);
    // Also run the test versions that earlier tasks of this run have replaced.
    const earlierResult = await runEarlierTests(this.#runs);
    const review = [...known, ...weakened, ...earlierResult.review];
    if (use !== null) {
      review.push(...(await this.#weakenedTaskChecks(specs)));
      // A check may pass only because it reaches a process exit that the change adds.
      review.push(...(await reachedExits(this.#runs, await this.#readChange())));
    }
    for (const [index, history] of histories.entries()) {
      for (const reason of lostTests(history, isClaimed, moves[index])) review.push(reason);
    }

    let { earlier }: Pick<Examined, 'earlier'> = earlierResult;
    // If the replaced tests still pass, store them, so that later changes must pass them too. If
    // they fail, they are not stored, because the change can then land only with a person's
    // approval.
    if (use !== null && weakened.length === 0) {
      const change = await this.#readChange();
      const operands = change.files
        .filter(({ path, before }) => before !== null && use.operands.has(path))
        .map(({ path }) => path);
      const edit = {
        change,
        checks: specs,
        restored: restored!.tree,
        operands,
        amended: this.#amended?.files,
      };
      earlier = await withReplacedTests(this.#runs, earlier, edit);
    }

    review.push(...this.#namedTestsStillFailing());
    onProgress(
      { review, verifiedBy: [], newTests: [], flaky: this.#runs.flaky, earlier },
      'reviewed',
    );

    const proof = new Proof(this.#runs, () => this.#readChange());
    const evidence = await proof.find(
      asWritten.hasRun ? asWritten.histories : [],
      (asWritten.restored?.tests.length ?? 0) > 0,
    );
    return { review, ...evidence, flaky: this.#runs.flaky, earlier };
  }

  get #unstable(): readonly string[] {
    return this.#runs.unstable;
  }

  /** The task's title and text (`asked`) may name tests that failed before the change. */
  #namedTestsStillFailing(): work.ReviewReason[] {
    const { asked } = this.#single;
    const { compared } = this.#accepted;
    const hadFailures = compared.some(({ before }) => before !== null && before.status !== 'green');
    if (asked === undefined || !hadFailures) return [];

    const tests = comparablePairs(this.#accepted).flatMap(({ before, after }) =>
      after?.spec.kind === 'tests' ? [{ before, after }] : [],
    );
    return stillFailing(asked, tests, this.#unstable);
  }

  /**
   * Runs the previous tests on the new code. `weakened` has the reasons for review that their
   * failures give.
   */
  async #judgeByPreviousTests(
    use: CheckUse | null,
    pairs: readonly CheckPair[],
    specs: readonly work.CheckSpec[],
  ) {
    const restored =
      use === null ? null : await swapTests(await this.#changeOfTests(), use, 'after');
    const edited = restored === null ? [] : [...restored.tests, ...restored.settings];
    let previous: Map<string, Verdict> | null = new Map();
    if (restored !== null && edited.length > 0) {
      previous = await this.#runPrevious(restored, pairs, specs);
    }

    // In a baseline on demand, a passing type check, linter or build has not run on the base.
    const wants = (spec: work.CheckSpec): boolean =>
      isStatic(spec) && (previous?.get(spec.name)?.status ?? 'green') !== 'green';
    const base = this.#accepted.payload.baseOnDemand;
    let actual: ReadonlyMap<string, Verdict> | null = null;
    if (base && specs.some(wants)) {
      actual = await this.#runs.verdicts(base.tree, specs, { wants, blames: () => false });
    }
    const histories = pairs
      .map(({ before, after }) => ({ before: { ...before, ...actual?.get(before.check) }, after }))
      .filter(({ before }) => !isSetAside(before))
      .map((pair) => ({ ...pair, previous: previous?.get(pair.before.check) ?? null }));

    const failures =
      previous === null
        ? [NOT_INSTALLED]
        : histories.flatMap((history) => this.#previousVersionFailures(history, restored));
    return {
      restored,
      histories,
      weakened: editedTestReasons(failures, edited),
      hasRun: previous !== null,
    };
  }

  /**
   * Amends the previous tests, if they fail for lack of an item that the task names. Returns
   * whether it did.
   */
  async #amend(
    restored: Swapped,
    use: CheckUse,
    specs: readonly work.CheckSpec[],
  ): Promise<boolean> {
    const { oldTree, newTree } = await this.#readChange();
    const amended = await amendTests(this.#runs, { restored, oldCode: oldTree, use, specs });
    if (amended === null) return false;

    const change = await this.#runs.change(amended.onOldCode, newTree);
    this.#amended = { change, files: amended.files };
    return true;
  }

  /** Returns the renamed and moved tests of each check. */
  async #findMoves(histories: readonly CheckHistory[], restored: Swapped | null): Promise<Moves[]> {
    if (restored === null) return [];
    const { trees } = await this.#readChange();
    const files = restored.tests.filter(({ path }) => isCode(path));
    await trees.load(files.flatMap(({ before, after }) => [before, after]));
    const texts = files.map(({ path, before, after }) => ({
      path,
      before: trees.text(before) ?? '',
      after: trees.text(after) ?? '',
    }));
    return histories.map(({ before, after }) =>
      after === null ? new Map() : findMoves(before, after, texts),
    );
  }

  /** Describes how the previous version of one check fails on the new code. */
  #previousVersionFailures(
    history: CheckHistory & { readonly before: Verdict },
    restored: Swapped | null,
  ): string[] {
    const { before, after, previous } = history;
    const failures = previousFailures(history, this.#unstable, restored?.settings.length === 0);
    const turnedGreen =
      previous?.status === 'red' && before.status === 'red' && after?.status === 'green';
    if (failures.length > 0 || !turnedGreen) return failures;

    // The check failed before, and its previous version still fails on the new code, but the edited
    // version passes. The edit may be all that made it pass. Without test names this cannot be
    // ruled out, so report an edit of an existing test or script. Edited scripts are ignored if the
    // check now names its tests.
    const { tests, settings } = restored!;
    const edited = after.tests === null ? [...tests, ...settings] : tests;
    const isUnnamed = before.tests === null || before.findings.length > 0;
    const passesOnlyEdited =
      before.spec?.kind === 'tests' && isUnnamed && edited.some((file) => file.before !== null);
    const isExcused = missesCoverageOnly(previous) || this.#unstable.includes(before.check);
    if (!passesOnlyEdited || isExcused) return [];
    return [`${before.check}: it passes only in its edited version`];
  }

  /**
   * Some files could be either product code or a part of the checks, so their classification may be
   * wrong. This reruns the previous tests twice, each time with one group classified the other way:
   * 1. Files that were taken for tests but may be code keep their new version.
   * 2. Files that were taken for code but may decide a check's result (`judging`) are restored.
   */
  async #rerunWithOtherRoles(
    use: CheckUse,
    specs: readonly work.CheckSpec[],
    baselineVerdicts: readonly VerdictWithSpec[],
  ): Promise<work.ReviewReason[]> {
    const change = await this.#changeOfTests();
    const files = change.files.map(({ path, before }) => ({
      path,
      status: before === null ? ('added' as const) : ('modified' as const),
    }));
    const { repository } = this.#accepted.payload;
    const { oldTree } = await this.#readChange();
    const judging = await judgingFiles(this.#runs.io, { repository, base: oldTree }, files, use);
    const code = files.map(({ path }) => path).filter((path) => mayBeCode(path, use));

    for (const [paths, role] of [[code, 'code'] as const, [judging, 'settings'] as const]) {
      if (paths.length === 0) continue;
      const roles = new Map(paths.map((path) => [path, role]));
      const { tree, tests, settings } = await swapTests(change, use, 'after', roles);
      if (tree === change.oldTree || tree === change.newTree) continue;

      const open = baselineVerdicts.filter(({ spec }) => settings.length > 0 || !isStatic(spec));
      const baseline = new Map(open.map((before) => [before.check, before]));
      const failures = await this.#runs.regressions(tree, specs, baseline);
      if (failures.length > 0) return editedTestReasons(failures, [...tests, ...settings]);
    }
    return [];
  }

  /**
   * Runs the previous tests against the new code. Returns null if the tree's dependencies cannot be
   * installed.
   */
  async #runPrevious(
    restored: Swapped,
    pairs: readonly CheckPair[],
    specs: readonly work.CheckSpec[],
  ): Promise<Map<string, Verdict> | null> {
    const byName = new Map<string, Verdict>(pairs.map(({ before }) => [before.check, before]));
    if (restored.tree === (await this.#readChange()).oldTree) return byName;

    const sameSettings = restored.settings.length === 0;
    // Neither the formatting of the previous tests, nor a step that finds a previous generated file
    // outdated, judges the new code.
    const ignoresTests = ({ command, step, kind }: work.CheckSpec): boolean =>
      checksStyle(command) || (step !== undefined && kind === 'build');
    return runPreviousTests(this.#runs, restored, pairs, specs, {
      wants: (spec) =>
        /^(?:green|red)$/.test(byName.get(spec.name)!.status) &&
        !(sameSettings && ignoresTests(spec)),
      before: (check) => byName.get(check),
      blames: (previous) => {
        const history = { before: byName.get(previous.check)!, after: null, previous };
        const unstable = [...this.#unstable, ...(previous.flaky ?? [])];
        return previousFailures(history, unstable, sameSettings).length > 0;
      },
    });
  }

  /**
   * Finds task checks that pass only because the change edited their files. Task checks have no
   * baseline verdict. So if the previous version of one fails on the new code, it is also run on
   * the parent commit for comparison. `shared` are the run's checks. Checks that only inspect
   * files, such as `grep`, are skipped.
   */
  async #weakenedTaskChecks(shared: readonly work.CheckSpec[]): Promise<work.ReviewReason[]> {
    const taskChecks = this.#accepted.taskChecks.filter(({ spec }) => !inspectsFiles(spec.command));
    if (taskChecks.length === 0) return [];

    const specs = [...shared, ...taskChecks.map(({ spec }) => spec)];
    const restored = await this.#swap(this.#single.parent, specs, 'after');
    if (restored.tree === this.#accepted.payload.tree) return [];
    const previous = await this.#runs.verdicts(restored.tree, specs, {
      wants: (spec) => !shared.includes(spec),
      blames: ({ status }) => status === 'red',
    });
    const failing = taskChecks.filter(
      ({ check }) => (previous?.get(check)?.status ?? 'green') !== 'green',
    );
    if (failing.length === 0) return [];

    const use = await this.#runs.checkUse(this.#single.parent, specs);
    if (this.#amended === null && (await this.#amend(restored, use, specs))) {
      return this.#weakenedTaskChecks(shared);
    }

    const { oldTree } = await this.#readChange();
    const parent = await this.#runs.verdicts(oldTree, specs, {
      wants: (spec) => failing.some((verdict) => verdict.spec === spec),
      blames: () => false,
    });
    const rewritten = [...restored.tests, ...restored.settings].filter(
      ({ path, before }) => before !== null && !mayBeCode(path, use),
    );

    const failures = failing.flatMap((after) => {
      const before = parent?.get(after.check);
      if (before === undefined) return [];
      if (before.status !== 'green' && before.tests === null) {
        // The check did not pass on the parent either, perhaps because the test or package script
        // that it selects is new. Report it only if its command names an existing script that the
        // change rewrote.
        const words = after.spec.command.split(/\s+(?:\.\/)?|^\.\//);
        const isRewritten = rewritten.some(({ path }) => words.includes(path));
        if (!isRewritten || after.tests !== null) return [];
        return [`${after.check}: it passes only in its edited version`];
      }
      return previousFailures(
        { before, after, previous: previous!.get(after.check)! },
        this.#unstable,
        restored.settings.length === 0,
      );
    });
    return editedTestReasons(failures, [...restored.tests, ...restored.settings]);
  }

  /**
   * Returns a function that tells whether the task claims a test's file by its exact name. The file
   * is found by the path or the title in the test's name. If it is not found, the task must claim
   * every restored file.
   */
  async #claimPredicate(restored: Swapped | null): Promise<(test: string | null) => boolean> {
    const claims = compileClaims(this.#single.claims);
    const files = [
      ...(restored?.tests.filter(({ before }) => before !== null) ?? []),
      ...(restored?.settings ?? []),
    ];
    if (!files.some(({ path }) => claims.names(path))) return () => false;

    const { trees } = await this.#readChange();
    await trees.load(files.map(({ before }) => before));
    return (test) => {
      const title = test === null ? undefined : testTitle(test);
      const byPath = files.filter(({ path }) => test?.includes(baseName(path)) === true);
      const byText = files.filter(
        ({ before }) => title !== undefined && trees.text(before)?.includes(title) === true,
      );
      const candidates = [byPath, byText].find((found) => found.length > 0) ?? files;
      return candidates.every(({ path }) => claims.names(path));
    };
  }

  /**
   * Builds a tree with the code of `codeSide` and the tests of the other side. `checksTree` is the
   * commit or tree in which to look up the scripts of `specs`.
   */
  async #swap(
    checksTree: string,
    specs: readonly work.CheckSpec[],
    codeSide: 'before' | 'after',
  ): Promise<Swapped> {
    return swapTests(
      await this.#changeOfTests(),
      await this.#runs.checkUse(checksTree, specs),
      codeSide,
    );
  }

  /** The change from which the previous tests are restored. */
  async #changeOfTests(): Promise<Change> {
    return this.#amended?.change ?? this.#readChange();
  }

  #readChange(): Promise<Change> {
    const read = async (): Promise<Change> => {
      const trees = await this.#runs.trees();
      const oldTree = await trees.readTreeId(this.#single.parent);
      return this.#runs.change(oldTree, this.#accepted.payload.tree);
    };
    return (this.#change ??= read());
  }
}
