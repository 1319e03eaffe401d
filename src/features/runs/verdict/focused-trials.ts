/**
 * Runs only the test files that a change adds or edits on another version of the code, to find
 * tests that fail there.
 */
import type { work } from '../contracts/index.ts';
import {
  type ChangedFile,
  loadedTestFiles,
  type Verdict,
  withRunnerCommand,
} from '../checks/io/index.ts';
import { containsTestCases } from './core/screening/ambiguous-files.ts';
import { pairTests } from './core/test-names.ts';
import type { TrialRuns } from './trial-runs.ts';

/** Returns the tests whose failure in this verdict would be evidence. */
type Failures = (verdict: Verdict) => readonly string[];

export class FocusedTrials {
  readonly #runs: TrialRuns;
  readonly #cases: readonly string[];
  /** True if the change also touches fixtures, helpers or inline tests, which any test may use. */
  readonly #hasOtherFiles: boolean;

  /** With null for the changed test files, every check runs whole. */
  constructor(runs: TrialRuns, tests: readonly ChangedFile[] | null) {
    this.#runs = runs;
    this.#cases = (tests ?? []).flatMap(({ path, after }) =>
      after !== null && runs.holdsTests(path, 'after') ? path : [],
    );
    this.#hasOtherFiles = tests?.some(({ path }) => !containsTestCases(path)) ?? true;
  }

  /**
   * Runs the checks that are named in `wanted` on `tree`, and confirms their `failures`. A check
   * that loads none of the changed tests is left out. Returns null if the tree's dependencies
   * cannot be installed.
   */
  async verdicts(
    tree: string,
    specs: readonly work.CheckSpec[],
    wanted: readonly string[],
    failures: Failures,
  ): Promise<Map<string, Verdict> | null> {
    const found = new Map<string, Verdict>();
    const whole = new Set<string>();
    for (const spec of specs.filter(({ name }) => wanted.includes(name))) {
      const check = await withRunnerCommand(spec, this.#runs.accepted.payload, this.#runs.io);
      const { files } = loadedTestFiles(check, this.#cases);
      if (files.length === 0 && !this.#hasOtherFiles) continue;
      const verdict = await this.#runFiles(tree, specs, spec, files, failures);
      if (verdict === null) whole.add(spec.name);
      else found.set(spec.name, verdict);
    }

    const blames = (verdict: Verdict): boolean => failures(verdict).length > 0;
    const rest = await this.#runs.verdicts(tree, specs, {
      wants: ({ name }) => whole.has(name),
      blames,
    });
    return rest === null ? null : new Map([...found, ...rest]);
  }

  /** Returns null unless running these files alone settles the question. */
  async #runFiles(
    tree: string,
    specs: readonly work.CheckSpec[],
    check: work.CheckSpec,
    files: readonly string[],
    failures: Failures,
  ): Promise<Verdict | null> {
    const runs = this.#runs;
    const now = runs.current(check.name)!;
    const narrowed = now.tests === null ? null : await runs.narrowed(check, files, false);
    if (narrowed === null) return null;

    const blames = (each: Verdict): boolean => each.tests !== null && failures(each).length > 0;
    const verdict = await runs.runNarrowed(tree, specs, narrowed, { blames });
    if (verdict === undefined || (verdict.tests === null && verdict.findings.length === 0)) {
      return null;
    }
    const failing = failures(verdict);
    if (failing.length === 0) {
      return this.#hasOtherFiles && verdict.findings.length === 0 ? null : verdict;
    }

    // A test may fail alone whatever the code, because it depends on the others or on the script
    // that starts them.
    const isWhole = Object.keys(now.tests!).every((test) => verdict.tests?.[test] !== undefined);
    if (isWhole && narrowed.command.split(' ')[0] === check.command.split(' ')[0]) return verdict;
    const control = await runs.runNarrowed(runs.accepted.payload.tree, specs, narrowed);
    const passing = pairTests(now.tests, control?.tests ?? null).filter(
      ({ after }) => after?.state === 'pass',
    );
    return failing.every((test) => passing.some(({ before }) => before?.name === test))
      ? verdict
      : null;
  }
}
