/**
 * Finds evidence that verifies a change: a test or task check that runs and fails without the
 * change, and passes with it.
 *
 * A test is "unproven" if it failed without the change only because it could not load, or used a
 * new name. An unproven test counts only if it also fails when the change's new functions are
 * "emptied", that is, made to return at once.
 *
 * `TrialRuns.accepted` has the verdicts on the changed tree. In it, `compared` has each of the
 * run's checks `before` and `after` the change, and `taskChecks` are the task's own checks.
 * `TrialRuns.verdicts` runs checks on another tree: `wants` selects the checks, and `blames`
 * selects the verdicts that a rerun must confirm.
 *
 * Below, `old` is a verdict without the change and `now` is the verdict with it.
 */
import type { work } from '../contracts/index.ts';
import {
  type VerdictWithSpec,
  type Examined,
  inspectsFiles,
  isSetAside,
  narrowToTests,
  withRunnerCommand,
  testsInState,
  type Verdict,
} from '../checks/io/index.ts';
import { isLockFile, isManifest } from './core/screening/file-roles.ts';
import { testCounts } from './core/landing-rule.ts';
import { pairTests, testTitle } from './core/test-names.ts';
import { type CheckHistory, missesCoverageOnly, findProof } from './core/test-review.ts';
import { AddedCode } from './added-code.ts';
import { runOnEmptiedCode } from './emptying/trial.ts';
import { FocusedTrials } from './focused-trials.ts';
import { hasCompileError } from './load-errors.ts';
import { type Change, type Swapped, swapTests } from './test-swap.ts';
import type { TrialRuns } from './trial-runs.ts';

/**
 * A regression test may hang on the old code, so checks get a shorter timeout there: this multiple
 * of their duration on the new code, but at least `OLD_CODE_TIMEOUT_MS_MIN`.
 */
const OLD_CODE_TIME_FACTOR = 10;
const OLD_CODE_TIMEOUT_MS_MIN = 120_000;
/**
 * A test that starts passing although no code changed is probably flaky. To count, it must fail on
 * the old tree and pass on the new tree this many times.
 */
const ROUNDS_WITHOUT_CODE = 4;
/** Used in place of a test name to mean the whole check. */
const WHOLE_CHECK = '';

/**
 * `verifiedBy` lists the tests and checks that prove the change. If there are none, `newTests`
 * lists the unproven tests.
 */
export type Evidence = Pick<
  Examined,
  'verifiedBy' | 'isByAuthor' | 'newTests' | 'failsWithout' | 'checkNotes'
>;

export class Proof {
  readonly #runs: TrialRuns;
  readonly #change: () => Promise<Change>;
  /**
   * The unproven tests of each check: those that pass with the change, but gave no meaningful
   * result without it.
   */
  readonly #unproven = new Map<string, Set<string>>();
  /**
   * The checks in which an unproven test ran and failed without the change, and was not seen to
   * pass on emptied code.
   */
  readonly #failedByName = new Set<string>();
  #checkNotes: Readonly<Record<string, string>> = {};
  #added: Promise<AddedCode> | null = null;
  /** Set once the changed tests have run on the old code. */
  #focus: FocusedTrials | null = null;

  constructor(runs: TrialRuns, change: () => Promise<Change>) {
    this.#runs = runs;
    this.#change = change;
  }

  /**
   * Tries each kind of evidence in turn. `histories` has each check's verdicts before and after the
   * change and, as `previous`, the verdict of its old tests on the new code.
   */
  async find(histories: readonly CheckHistory[], changesTests: boolean): Promise<Evidence> {
    const steps = [
      () => this.#findRepairedTests(histories),
      () => this.#findFailuresOnOldCode(changesTests),
      () => this.#findFailuresOnEmptiedCode(),
    ];
    for (const step of steps) {
      const verifiedBy = await step();
      const isTaskCheck = this.#runs.accepted.taskChecks.some(({ check }) =>
        verifiedBy[0]?.startsWith(check),
      );
      // A repaired test existed before the change, and a task's check comes from the person who
      // wrote the task.
      if (verifiedBy.length > 0) {
        return { verifiedBy, isByAuthor: step !== steps[0] && !isTaskCheck, newTests: [] };
      }
    }

    const newTests = [...this.#unproven].flatMap(([check, tests]) =>
      qualifiedNames(check, [...tests]),
    );
    return {
      verifiedBy: [],
      newTests,
      failsWithout: this.#failedByName.size > 0,
      checkNotes: this.#checkNotes,
    };
  }

  /**
   * Finds tests that failed in the baseline and now pass. If the change edited a test, its previous
   * version must pass too.
   */
  async #findRepairedTests(histories: readonly CheckHistory[]): Promise<string[]> {
    const { compared, payload } = this.#runs.accepted;
    const found: string[] = [];
    for (const { before, after, previous } of histories) {
      const pair = compared.find((one) => one.after !== null && one.after === after);
      if (pair === undefined) continue;
      const now = pair.after!;
      // `tests` went from failing to passing, and `unloadable` did not load before. `whole` means
      // that the check as a whole now passes, but its tests cannot be compared by name.
      const { tests, unloadable, whole } = findProof(before, previous ?? now, this.#runs.unstable);
      const isWhole = whole && now.status === 'green';
      // A linter or build that now passes is evidence only if the task was meant to repair that
      // check (`mends`).
      if (now.spec.kind !== 'tests' && now.tests === null) {
        if (isWhole && payload.mends.includes(now.check)) found.push(now.check);
        continue;
      }

      const passing = [...tests, ...unloadable].filter((test) => now.tests?.[test] === 'pass');
      if (passing.length === 0 && !isWhole) continue;
      const ran = await this.#ranAndFailed(before, now, false, passing);
      found.push(...qualifiedNames(now.check, await this.#reproduced(before, now, ran)));
    }
    return found;
  }

  /**
   * Reruns the check, and returns the tests that again fail on the old tree and pass on the new
   * tree. The others are recorded as flaky. The rerun is needed because the baseline may be hours
   * old or from a busy machine.
   */
  async #reproduced(
    old: Verdict,
    now: VerdictWithSpec,
    tests: readonly string[],
  ): Promise<readonly string[]> {
    if (tests.length === 0) return [];
    const { check } = now;
    const narrowed = narrowToTests(
      await withRunnerCommand(now.spec, this.#runs.accepted.payload, this.#runs.io),
      old,
      'fail',
    );
    // Tests that need the others may behave differently alone.
    const alone = narrowed === null ? [] : await this.#stableOnBothTrees(check, tests, narrowed);
    const stable =
      alone.length === tests.length ? alone : await this.#stableOnBothTrees(check, tests, null);
    this.#runs.flaky.push(
      ...qualifiedNames(
        check,
        tests.filter((test) => !stable.includes(test)),
      ),
    );
    return stable;
  }

  /** `narrowed` replaces the check, unless it is null. */
  async #stableOnBothTrees(
    check: string,
    tests: readonly string[],
    narrowed: work.CheckSpec | null,
  ): Promise<readonly string[]> {
    const { compared } = this.#runs.accepted;
    const { oldTree, newTree } = await this.#change();
    const sides = [
      {
        tree: oldTree,
        specs: compared.flatMap(({ before }) =>
          before === null ? [] : { ...before.spec, name: before.check },
        ),
      },
      { tree: newTree, specs: compared.flatMap(({ after }) => after?.spec ?? []) },
    ];

    const rounds = (await this.#addedCode()).changesCode ? 1 : ROUNDS_WITHOUT_CODE;
    let stable = tests;
    // Alternate between the old tree (even runs) and the new tree (odd runs).
    for (let run = 0; run < 2 * rounds && stable.length > 0; run += 1) {
      const { tree, specs } = sides[run % 2]!;
      const spec = narrowed ?? specs.find(({ name }) => name === check)!;
      const verdict = await this.#runs.runNarrowed(tree, specs, spec, { again: true });
      if (verdict === undefined) return [];
      const after = this.#currentVerdict(check);
      const states = new Map(
        pairTests(after.tests, verdict.tests).map((pair) => [pair.before?.name, pair.after?.state]),
      );
      states.set(WHOLE_CHECK, verdict.status === 'green' ? 'pass' : 'fail');
      stable = stable.filter((test) => states.get(test) === (run % 2 === 0 ? 'fail' : 'pass'));
    }
    return stable;
  }

  /**
   * Finds new tests and task checks that fail on the old code. Tests and scripts are taken from the
   * new tree. The exception is a task check that only inspects files, such as `grep`, which runs on
   * the unchanged old tree.
   */
  async #findFailuresOnOldCode(changesTests: boolean): Promise<string[]> {
    const { compared, payload, taskChecks } = this.#runs.accepted;
    const inspectingChecks = taskChecks.flatMap(({ spec }) =>
      inspectsFiles(spec.command) ? [spec] : [],
    );
    const executingChecks = taskChecks.flatMap(({ spec }) =>
      inspectsFiles(spec.command) ? [] : [spec],
    );
    if (changesTests || executingChecks.length > 0) {
      // Run the new tests and scripts on the old code, so that nothing fails merely because its
      // file is new.
      const shared = this.#sharedSpecs();
      const all = [...shared, ...executingChecks];
      const swapped = await swapTests(
        await this.#change(),
        await this.#runs.checkUse(payload.tree, all),
        'before',
      );
      if (swapped.tree !== payload.tree) {
        this.#runs.oldCodeTree = swapped.tree;
        const hasNewTests = swapped.tests.length > 0;
        const found = await this.#failingTaskChecks(
          swapped.tree,
          all,
          executingChecks,
          hasNewTests,
        );
        if (found.length === 0 && hasNewTests) {
          found.push(...(await this.#failingTests(swapped, shared)));
        }
        if (found.length > 0) return found;
        // The change has tests, but none could be moved to the old code, because they are inside a
        // new source file. They stay unproven.
        if (changesTests && !hasNewTests) {
          for (const { before, after } of compared) {
            if (before?.status === 'green' && before.tests !== null && after !== null) {
              this.#recordUnproven(after.check, this.#newPassing(after, null));
            }
          }
        }
      }
    }

    if (inspectingChecks.length === 0) return [];
    const { oldTree, files } = await this.#change();
    // A check that names no changed file may inspect build output, so the run's checks must run
    // first.
    const needsBuild = inspectingChecks.some(
      ({ command }) => !files.some(({ path }) => command.includes(path)),
    );
    const builders = needsBuild ? compared.flatMap(({ before }) => before?.spec ?? []) : [];
    return this.#failingTaskChecks(
      oldTree,
      [...builders, ...inspectingChecks],
      inspectingChecks,
      false,
    );
  }

  /**
   * Returns the names of the task checks in `own` that fail on `tree` for a genuine reason. `all`
   * is the tree's full list of checks, which includes `own`.
   */
  async #failingTaskChecks(
    tree: string,
    all: readonly work.CheckSpec[],
    own: readonly work.CheckSpec[],
    hasNewTests: boolean,
  ): Promise<string[]> {
    if (own.length === 0) return [];
    const runsTests = ({ kind, command }: work.CheckSpec): boolean =>
      kind === 'tests' && !inspectsFiles(command);
    const verdicts = await this.#runs.verdicts(tree, all, {
      wants: (spec) => own.includes(spec),
      blames: ({ check, status }) =>
        status === 'red' && runsTests(this.#currentVerdict(check).spec),
    });

    const found: string[] = [];
    for (const old of verdicts?.values() ?? []) {
      // A null exit code means that the check was killed, timed out or never started, which is no
      // evidence.
      if (
        old.exitCode === null ||
        old.exitCode === 0 ||
        this.#runs.unstable.some((test) => test.startsWith(old.check))
      ) {
        continue;
      }
      const now = this.#currentVerdict(old.check);
      if (!runsTests(now.spec) || (await this.#ranAndFailed(old, now, hasNewTests)).length > 0) {
        found.push(old.check);
      }
    }
    return found;
  }

  /** Finds new or edited tests that fail twice on the old code. */
  async #failingTests(
    { tree, tests }: Swapped,
    specs: readonly work.CheckSpec[],
  ): Promise<string[]> {
    const setAside = this.#runs.accepted.compared.flatMap(({ before }) =>
      before !== null && isSetAside(before) ? [before.check] : [],
    );
    const wanted = specs.flatMap(({ name, kind }) =>
      kind === 'tests' && !setAside.includes(name) ? name : [],
    );
    const failures = (old: Verdict): readonly string[] =>
      this.#failures(old, this.#currentVerdict(old.check));
    const verdicts = await (this.#focus = new FocusedTrials(this.#runs, tests)).verdicts(
      tree,
      specs,
      wanted,
      failures,
    );
    const found: string[] = [];
    for (const old of verdicts?.values() ?? []) {
      found.push(
        ...qualifiedNames(
          old.check,
          await this.#ranAndFailed(old, this.#currentVerdict(old.check), true),
        ),
      );
    }
    return found;
  }

  /**
   * Returns the tests that pass in `now` and really ran and failed in `old`. Tests without a
   * meaningful result in `old` are recorded as unproven. If `only` is not empty, only the tests
   * with those names are considered.
   */
  async #ranAndFailed(
    old: Verdict,
    now: VerdictWithSpec,
    hasNewTests: boolean,
    only: readonly string[] = [],
  ): Promise<readonly string[]> {
    if (!wasSeenToPass(now)) return [];
    const passedAsWhole = old.status === 'green' && old.tests === null;
    if (old.exitCode === null || missesCoverageOnly(old) || passedAsWhole) return [];

    const wanted = (tests: readonly string[]): string[] =>
      tests.filter((test) => only.length === 0 || only.includes(test));
    const failed = wanted(this.#failures(old, now));
    if (
      failed.length > 0 &&
      (await this.#isGenuineFailure(old, failed.includes(WHOLE_CHECK), hasNewTests))
    ) {
      return failed;
    }

    const isRepaired = old.status !== 'green' && now.status === 'green';
    const absentWithoutNames = isRepaired ? [WHOLE_CHECK] : [];
    const absent = now.tests !== null ? this.#newPassing(now, old) : absentWithoutNames;
    if (failed.some((test) => test !== WHOLE_CHECK)) this.#failedByName.add(now.check);
    this.#recordUnproven(now.check, [...failed, ...wanted(absent)]);
    return [];
  }

  /**
   * Returns false if the failures in `old` may be caused only by missing code, names or packages.
   * `isWhole` is true if the whole check failed, rather than named tests.
   */
  async #isGenuineFailure(old: Verdict, isWhole: boolean, hasNewTests: boolean): Promise<boolean> {
    const output = await this.#readOutput(old);
    const changesPackages = (await this.#change()).files.some(
      ({ path }) => isManifest(path) || isLockFile(path),
    );
    // New tests may need a package that the old tree lacks.
    if (changesPackages && isWhole && hasNewTests) return false;
    const mayNotHaveBuilt = changesPackages || (isWhole && testCounts(old) === null);
    if (mayNotHaveBuilt && hasCompileError(output)) return false;
    return !(await (await this.#addedCode()).mayExplainFailure(output, hasNewTests));
  }

  /** Returns the tests that pass in `now`, but passed neither in the baseline nor in `old`. */
  #newPassing(now: VerdictWithSpec, old: Verdict | null): string[] {
    const before = this.#runs.accepted.compared.find(({ after }) => after === now)?.before ?? null;
    const known = new Set([...passingToo(before, now), ...passingToo(old, now)]);
    return testsInState(now, 'pass').filter((test) => !known.has(test));
  }

  #recordUnproven(check: string, tests: readonly string[]): void {
    const unstable = new Set(this.#runs.unstable);
    const stable = tests.filter((test) => !unstable.has(qualifiedNames(check, [test])[0]!));
    if (stable.length > 0) {
      this.#unproven.set(check, new Set([...(this.#unproven.get(check) ?? []), ...stable]));
    }
  }

  /**
   * Returns the tests that pass in `now` and are reported as failed in `old`. A test file that
   * failed to load may be listed as a failed test, and is excluded. If the tests cannot be compared
   * by name, the result may be `WHOLE_CHECK` instead.
   */
  #failures(old: Verdict, now: Verdict): readonly string[] {
    const { tests, whole } = findProof(old, now, [...this.#runs.unstable, ...(old.flaky ?? [])]);
    const ran = tests.filter(
      (test) => !old.findings.some((finding) => finding.startsWith(`${test}: `)),
    );
    if (tests.length > 0 || !whole) return ran;
    const loads = old.findings.every((finding) => now.findings.includes(finding));
    return loads && (testCounts(now) === null || (testCounts(old)?.failed ?? 0) > 0)
      ? [WHOLE_CHECK]
      : [];
  }

  /** Finds unproven tests that run and fail, twice, when the new functions are emptied. */
  async #findFailuresOnEmptiedCode(): Promise<string[]> {
    if (this.#unproven.size === 0) return [];

    const added = await this.#addedCode();
    if (!added.hasAssertion) this.#failedByName.clear();
    const { taskChecks } = this.#runs.accepted;
    const proved = (emptied: Verdict): string[] =>
      this.#failures(emptied, this.#currentVerdict(emptied.check)).filter((test) =>
        this.#unproven.get(emptied.check)!.has(test),
      );
    const { verdicts, notes } = await runOnEmptiedCode({
      specs: [...this.#sharedSpecs(), ...taskChecks.map(withTrialTimeout)],
      tests: this.#unproven,
      tree: (lintSafe) => added.emptiedTree(lintSafe),
      run: (tree, specs, wanted) =>
        (this.#focus ?? new FocusedTrials(this.#runs, null)).verdicts(tree, specs, wanted, proved),
    });
    this.#checkNotes = notes;

    const found: string[] = [];
    for (const emptied of verdicts) {
      this.#failedByName.delete(emptied.check);
      const tests = proved(emptied);
      const isTaskCheck = taskChecks.some(({ check }) => check === emptied.check);
      if (tests.includes(WHOLE_CHECK)) {
        // A failure of the whole check is weak evidence, so two more conditions apply:
        // - There must be a sign that tests ran, because the script may have stopped at a linter.
        // - If one of the run's checks names failing tests, one of them must be new. Existing tests
        //   may fail just because existing code calls the new functions.
        const output = await this.#readOutput(emptied);
        const ran =
          testCounts(emptied) !== null ||
          (!hasCompileError(output) && /assert|(?<!un)expect|fail/i.test(output));
        const { failing = [] } = emptied;
        if (
          !ran ||
          !(
            isTaskCheck ||
            failing.length === 0 ||
            failing.some((test) => added.addsToTests(testTitle(test)))
          )
        ) {
          continue;
        }
      }
      found.push(
        ...qualifiedNames(emptied.check, isTaskCheck && tests.length > 0 ? [WHOLE_CHECK] : tests),
      );
    }
    return found;
  }

  /** Returns the run's checks, as opposed to the task's own, with shortened timeouts. */
  #sharedSpecs(): work.CheckSpec[] {
    return this.#runs.accepted.compared.flatMap(({ after }) =>
      after === null ? [] : withTrialTimeout(after),
    );
  }

  /** Returns a check's verdict on the changed tree. */
  #currentVerdict(check: string): VerdictWithSpec {
    return this.#runs.current(check)!;
  }

  #addedCode(): Promise<AddedCode> {
    return (this.#added ??= this.#change().then((change) => AddedCode.read(change)));
  }

  /** Returns a verdict's full output, or only its tail if the output is no longer stored. */
  async #readOutput({ output, tail }: Verdict): Promise<string> {
    const whole = output === null ? null : await this.#runs.io.blobs.get(output).catch(() => null);
    return whole?.toString('utf8') ?? tail;
  }
}

/**
 * The exit code serves only where no names are available. Counts can contradict it, but never
 * replace it.
 */
function wasSeenToPass({ tests, counts, exitCode }: Verdict): boolean {
  if (tests !== null) return Object.values(tests).includes('pass');
  return exitCode === 0 && (counts === null || (counts.passed > 0 && counts.failed === 0));
}

function withTrialTimeout({ spec, durationMs }: VerdictWithSpec): work.CheckSpec {
  return {
    ...spec,
    timeout: Math.min(
      spec.timeout,
      Math.max(OLD_CODE_TIMEOUT_MS_MIN, OLD_CODE_TIME_FACTOR * durationMs),
    ),
  };
}

/** Returns the tests that passed in `other`, under their names in `now`. */
function passingToo(other: Verdict | null, now: Verdict): string[] {
  return pairTests(other?.tests ?? null, now.tests).flatMap(({ before, after }) =>
    before?.state === 'pass' ? (after?.name ?? []) : [],
  );
}

function qualifiedNames(check: string, tests: readonly string[]): string[] {
  return tests.map((test) => (test === WHOLE_CHECK ? check : `${check}: ${test}`));
}
