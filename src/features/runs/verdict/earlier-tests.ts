/**
 * Keeps enforcing tests after a change has edited them. A change that edits tests can land if their
 * previous version still passes. So one task could weaken a test, and the next task could break
 * what it tested. To prevent that, the previous version of the tests is stored, and is also run
 * against the run's later changes.
 *
 * `runs` executes checks on arbitrary trees, and `runs.accepted` describes the change under
 * examination.
 */
import type { work } from '../contracts/index.ts';
import type { Accepted } from '../checks/io/candidate.ts';
import { type AmendedFiles, amendTests, withAmendedFiles } from './amend-tests.ts';
import { isCode } from './core/screening/file-roles.ts';
import { onlyAddsTests } from './core/screening/test-edits.ts';
import { selfContainedEdits } from './edited-tests.ts';
import { type Change, type Swapped, swapTests } from './test-swap.ts';
import type { TrialRuns } from './trial-runs.ts';

/**
 * One stored version of the tests:
 * - `task`: the task that replaced these tests.
 * - `tree`: the git tree that still has them.
 * - `amended`: test files that replace those of `tree`, because their expected values gained items
 *   that a task named.
 * - `checks`: the checks that run them.
 * - `scripts`: code files that the checks run, which are restored together with the tests.
 * - `reference`: the tree whose code gives the expected results of these tests.
 * - `isOutdated`: true once a change that fails some of the tests is ready.
 */
type EarlierTests = Accepted['earlier'][number];

/**
 * The most stored versions, since each costs a run of its tests for every later change. The oldest
 * is always kept, because it has the tests that the run started with.
 */
const VERSIONS_MAX = 3;

/**
 * Runs the stored test versions against the change. Returns the reasons for review, and the updated
 * versions to store if the change lands in spite of these reasons.
 */
export async function runEarlierTests(
  runs: TrialRuns,
): Promise<{ review: work.ReviewReason[]; earlier: EarlierTests[] }> {
  const { tree } = runs.accepted.payload;
  const review: work.ReviewReason[] = [];
  const earlier: EarlierTests[] = [];
  for (const stored of runs.accepted.earlier) {
    const { version, failures } = await runVersion(runs, stored);
    for (const failure of failures) {
      review.push({ kind: 'edited-test', detail: `${failure} (edited by task ${version.task})` });
    }
    earlier.push(
      failures.length === 0 ? version : { ...version, reference: tree, isOutdated: true },
    );
  }
  return { review, earlier };
}

/**
 * Runs one stored version against the change. If its tests fail for lack of items that the task
 * names, the returned `version` is amended with them, and `failures` are those that remain.
 */
async function runVersion(
  runs: TrialRuns,
  stored: EarlierTests,
): Promise<{ version: EarlierTests; failures: string[] }> {
  const { tree } = runs.accepted.payload;
  const specs = stored.checks;
  // Which scripts and tools the version's checks use. The role `settings` makes `swapTests`
  // restore a file with the tests.
  const use = await runs.checkUse(stored.tree, specs);
  const roles = new Map(stored.scripts.map((path) => [path, 'settings' as const]));
  const withCode = async (code: string, { amended }: EarlierTests): Promise<Swapped> => {
    const tests = await withAmendedFiles(runs, stored.tree, amended);
    return swapTests(await runs.change(tests, code), use, 'after', roles);
  };

  const reference = await withCode(stored.reference, stored);
  const failuresOf = async (restored: Swapped): Promise<string[]> => {
    const found: string[] = [];
    for (const spec of specs.filter(({ kind }) => kind === 'tests')) {
      found.push(...(await findFailures(runs, specs, spec, reference.tree, restored)));
    }
    return found;
  };

  const restored = await withCode(tree, stored);
  const failures = await failuresOf(restored);
  if (failures.length === 0) return { version: stored, failures };

  const amended = await amendTests(runs, { restored, oldCode: reference.tree, use, specs, roles });
  if (amended === null) return { version: stored, failures };
  const version = { ...stored, amended: { ...stored.amended, ...amended.files }, reference: tree };
  return { version, failures: await failuresOf(await withCode(tree, version)) };
}

/**
 * Describes the `restored` tests of one check that pass on the tree `reference`, and fail with the
 * change.
 */
async function findFailures(
  runs: TrialRuns,
  specs: readonly work.CheckSpec[],
  spec: work.CheckSpec,
  reference: string,
  restored: Swapped,
): Promise<string[]> {
  const edits = await selfContainedEdits(runs, restored, spec);
  const files = edits?.filter(({ path, before }) => before !== null || path.endsWith('.go'));
  if (files?.length === 0) return [];

  const narrowed = await runs.narrowed(spec, files?.map(({ path }) => path) ?? []);
  for (const check of narrowed === null ? [spec] : [narrowed, spec]) {
    const before = await runs.runNarrowed(reference, specs, check);
    if (before === undefined) continue;

    // A test that does not pass without the other files would protect nothing.
    const states = Object.entries(before.tests ?? {});
    const worksAlone =
      states.length > 0 &&
      states.every(
        ([test, state]) => state === 'pass' || state === runs.current(spec.name)?.tests?.[test],
      );
    if (check === spec || (worksAlone && before.findings.length === 0)) {
      const checks = specs.with(specs.indexOf(spec), check);
      return runs.regressions(restored.tree, checks, new Map([[spec.name, before]]));
    }
  }
  return [];
}

export interface TestEdit {
  readonly change: Change;
  /** The checks before the change. */
  readonly checks: readonly work.CheckSpec[];
  /** The tree with the new code and the previous tests. */
  readonly restored: string;
  /** Changed files that are classified as code, but that a check runs or reads. */
  readonly operands: readonly string[];
  readonly amended: AmendedFiles | undefined;
}

/**
 * Returns `earlier` with a new version for the tests that this change replaces. Nothing is added if
 * the change only adds tests, or if the newest stored version already has the replaced tests.
 */
export async function withReplacedTests(
  runs: TrialRuns,
  earlier: readonly EarlierTests[],
  { change, checks, restored, operands, amended }: TestEdit,
): Promise<readonly EarlierTests[]> {
  const { trees, oldTree, newTree } = change;
  const edited = restored === newTree ? [] : await trees.changes(restored, newTree);
  await trees.load(edited.flatMap(({ before, after }) => [before, after]));

  const scripts = operands.filter(isCode);
  const replaced = new Set(scripts);
  for (const { path, before, after } of edited) {
    const oldText = before === null ? null : (trees.text(before) ?? '');
    if (!onlyAddsTests(path, oldText, trees.text(after))) replaced.add(path);
  }
  if (replaced.size === 0 || !checks.some(({ kind }) => kind === 'tests')) return earlier;

  const newest = earlier.at(-1);
  // The newest version is enough if it is not outdated, has the same scripts, and none of the
  // replaced files changed since.
  const mayCover =
    newest?.isOutdated === false && scripts.every((path) => newest.scripts.includes(path));
  if (mayCover) {
    const changedSince = await trees.changes(newest.tree, oldTree);
    if (!changedSince.some(({ path }) => replaced.has(path))) return earlier;
  }

  const version = {
    task: runs.accepted.payload.task,
    tree: oldTree,
    checks,
    scripts,
    reference: newTree,
    isOutdated: false,
  };
  const kept = earlier.length < VERSIONS_MAX ? earlier : earlier.toSpliced(1, 1);
  return [...kept, amended ? { ...version, amended } : version];
}
