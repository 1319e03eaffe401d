/**
 * Runs checks on trees that combine the code of one version with the tests of another, for
 * verifying a change. Verdicts come from the cache where possible.
 */
import type { work } from '../contracts/index.ts';
import type { ActivityIo } from '../../../runtime/embedded/index.ts';
import {
  type Accepted,
  type Checks,
  type CoverageProbe,
  filesOfTests,
  findOldFlakes,
  isStatic,
  narrowToFiles,
  runChecks,
  TreeEditor,
  type Verdict,
  type VerdictWithSpec,
  withRunnerCommand,
} from '../checks/io/index.ts';
import { readTree } from '../workspace/io/repository/read-tree.ts';
import type { ChangedCode } from './changed-code.ts';
import { containsTestCases } from './core/screening/ambiguous-files.ts';
import type { CheckUse } from './core/screening/check-scripts.ts';
import { previousFailures } from './core/test-review.ts';
import { readCheckUse } from '../checks/check-use.ts';
import type { Change } from './test-swap.ts';

type Specs = readonly work.CheckSpec[];

/** How to run the checks on one tree. `wants` selects the checks whose verdicts are needed. */
export interface Trial {
  readonly wants: (spec: work.CheckSpec) => boolean;
  /** Whether a verdict must be confirmed by a rerun before it counts. */
  readonly blames: (verdict: Verdict) => boolean;
  /**
   * Returns the earlier verdict with which a check is compared. A test that is known to be unstable
   * is rerun if it passed there and fails now.
   */
  readonly before?: (check: string) => Verdict | undefined;
  /** If true, cached verdicts are ignored. */
  readonly again?: boolean;
}

/**
 * The trial runs for one change. `accepted` has the change's verdicts so far, and `flaky` collects
 * the tests that turn out to be flaky.
 */
export class TrialRuns {
  readonly accepted: Accepted;
  readonly io: ActivityIo;
  readonly flaky: string[] = [];
  readonly checks: Checks;
  /** Returns the code of the change. Call it only if the payload asks for evidence. */
  readonly changedCode: () => Promise<ChangedCode>;
  /**
   * Tests that were unstable in the baseline, but failed in every run on a trial tree. Their
   * failures do count.
   */
  readonly #persistent = new Set<string>();
  /** The verdicts that have pictures, by their tree. */
  readonly #withPictures = new Map<string, Verdict[]>();
  #trees: Promise<TreeEditor> | null = null;
  /** The tree with the change's tests and the code without the change, once it is built. */
  oldCodeTree = '';

  constructor(
    checks: Checks,
    accepted: Accepted,
    changedCode: () => Promise<ChangedCode>,
    io: ActivityIo,
  ) {
    this.changedCode = changedCode;
    this.checks = checks;
    this.accepted = accepted;
    this.io = io;
  }

  /** The unstable and flaky checks and tests, whose failures do not count against the change. */
  get unstable(): readonly string[] {
    return [...this.accepted.unstable, ...this.flaky].filter((name) => !this.#persistent.has(name));
  }

  /**
   * Returns the runs for the larger change that starts at `commit`, or null if its dependencies
   * cannot be installed.
   */
  async since(commit: string, mends: readonly string[]): Promise<TrialRuns | null> {
    const { accepted } = this;
    const pairs = accepted.compared.filter(({ after }) => after !== null);
    const specs = pairs.map(({ after }) => after!.spec);
    const tree = await (await this.trees()).readTreeId(commit);
    const wants = (spec: work.CheckSpec): boolean => !isStatic(spec) || mends.includes(spec.name);
    const verdicts = await this.verdicts(tree, specs, { wants, blames: () => false });
    if (verdicts === null) return null;

    const compared = pairs.map((pair) => {
      const before = verdicts.get(pair.after!.check) ?? pair.after!;
      return { ...pair, before: { ...before, spec: pair.after!.spec } };
    });
    const payload = { ...accepted.payload, mends };
    return new TrialRuns(
      this.checks,
      { ...accepted, payload, compared, guards: [], earlier: [] },
      this.changedCode,
      this.io,
    );
  }

  /** Returns what records the coverage of the change, if anything does. */
  async probe(): Promise<CoverageProbe | undefined> {
    if (this.accepted.payload.evidence?.depth === 'off') return undefined;
    return (await this.changedCode().catch(() => undefined))?.probe;
  }

  /** Whether the file holds test cases, by its name or by the report of a JavaScript runner. */
  holdsTests(path: string, side: 'before' | 'after'): boolean {
    const isReported = (): boolean =>
      this.accepted.compared.some((pair) => reportedFiles(pair[side]).has(path));
    return containsTestCases(path) || (/\.[cm]?[jt]sx?$/.test(path) && isReported());
  }

  /**
   * The verdicts with pictures that the change's tests have had so far on the code without the
   * change.
   */
  onOldCode(): readonly Verdict[] {
    return this.#withPictures.get(this.oldCodeTree) ?? [];
  }

  /** Returns a check's verdict with the change. */
  current(check: string): VerdictWithSpec | undefined {
    const { compared, taskChecks, guards } = this.accepted;
    return (
      [...compared.map(({ after }) => after), ...taskChecks, ...guards].find(
        (each) => each?.check === check,
      ) ?? undefined
    );
  }

  /**
   * Returns the check with a command that runs only these test files, or null if there is none.
   * `needsAll` lets it omit none.
   */
  async narrowed(
    spec: work.CheckSpec,
    files: readonly string[],
    needsAll = true,
  ): Promise<work.CheckSpec | null> {
    const check = await withRunnerCommand(spec, this.accepted.payload, this.io);
    const reported = reportedFiles(this.current(spec.name));
    const commandFor = (paths: readonly string[]): string | null =>
      narrowToFiles(check, paths, false, reported);
    const command =
      needsAll && files.some((file) => commandFor([file]) === null) ? null : commandFor(files);
    return command === null ? null : { ...check, command };
  }

  /** Runs the `narrowed` form of one of `specs`. */
  async runNarrowed(
    tree: string,
    specs: Specs,
    narrowed: work.CheckSpec,
    trial?: Partial<Trial>,
  ): Promise<Verdict | undefined> {
    const replaced = specs.map((spec) => (spec.name === narrowed.name ? narrowed : spec));
    const verdicts = await this.verdicts(tree, replaced, {
      blames: () => false,
      ...trial,
      wants: (spec) => spec === narrowed,
    });
    return verdicts?.get(narrowed.name);
  }

  trees(): Promise<TreeEditor> {
    return (this.#trees ??= TreeEditor.open(
      this.io,
      this.checks.options.places,
      this.accepted.payload,
    ));
  }

  async change(oldTree: string, newTree: string): Promise<Change> {
    const trees = await this.trees();
    const verdicts = this.accepted.compared.flatMap(({ before, after }) =>
      [before ?? [], after ?? []].flat(),
    );
    return { trees, oldTree, newTree, files: await trees.changes(oldTree, newTree), verdicts };
  }

  /** Returns the scripts, files and tools that these checks use in a commit or tree. */
  async checkUse(tree: string, specs: readonly work.CheckSpec[]): Promise<CheckUse> {
    return readCheckUse(await readTree(this.io, this.accepted.payload.repository, tree), specs);
  }

  /**
   * Runs the checks on `tree` and returns the verdicts by check name, or null if its dependencies
   * cannot be installed.
   */
  async verdicts(
    tree: string,
    specs: readonly work.CheckSpec[],
    trial: Trial,
  ): Promise<Map<string, Verdict> | null> {
    const { payload, unstable } = this.accepted;
    const search = trial.before && {
      findOldFlakes: (after: Verdict) => this.#findOldFlakes(after),
    };
    const request = { ...trial, ...search, checks: specs, serial: payload.serial, unstable };
    const { results, problem } = await runChecks(
      this.checks,
      { ...payload, tree },
      request,
      this.io,
    );
    for (const { verdict } of results) {
      this.flaky.push(...(verdict.flaky ?? []));
      for (const name of verdict.persistent ?? []) this.#persistent.add(name);
      if (verdict.pictures !== undefined) {
        this.#withPictures.set(tree, [...(this.#withPictures.get(tree) ?? []), verdict]);
      }
    }
    return problem === null
      ? new Map(results.map(({ verdict }) => [verdict.check, verdict]))
      : null;
  }

  /**
   * Runs the checks on `tree`, and describes what passed in `before` and now fails, one line each.
   * Checks that did not pass or fail in `before` are not run.
   */
  async regressions(
    tree: string,
    specs: readonly work.CheckSpec[],
    before: ReadonlyMap<string, Verdict>,
  ): Promise<string[]> {
    const failures = (previous: Verdict): string[] =>
      previousFailures(
        { before: before.get(previous.check)!, after: null, previous },
        [...this.unstable, ...(previous.flaky ?? [])],
        true,
      );
    const verdicts = await this.verdicts(tree, specs, {
      wants: ({ name }) => /^(?:green|red)$/.test(before.get(name)?.status ?? ''),
      blames: (verdict) => failures(verdict).length > 0,
      before: (check) => before.get(check),
    });
    return verdicts === null ? [NOT_INSTALLED] : [...verdicts.values()].flatMap(failures);
  }

  async #findOldFlakes(after: Verdict): Promise<string[]> {
    const baseline = this.accepted.compared.flatMap(({ before }) => before ?? []);
    const found = await findOldFlakes(
      this.checks,
      this.accepted.payload,
      { baseline, after },
      this.io,
    );
    this.flaky.push(...found);
    return found;
  }
}

function reportedFiles(verdict?: VerdictWithSpec | null): Set<string> {
  return new Set(verdict && filesOfTests(verdict, verdict.spec.directory).values());
}

export const NOT_INSTALLED =
  'the previous tests could not be run, because their dependencies could not be installed';
