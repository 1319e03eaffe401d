/**
 * Plans the run of a change's previous tests on its code. A test that the change leaves alone has already run on that code, so it
 * needs no second run, unless an edited test could have influenced it: in a shared process, as its helper, or through files.
 */
import type { work } from '../../../core/contracts/index.ts';
import {
  type ChangedFile,
  fileInTestName,
  loadedTestFiles,
  narrowToFiles,
  testsInState,
  type Verdict,
  type VerdictWithSpec,
  withRunnerCommand,
} from '../checks/io/index.ts';
import { addedLines } from './added-code.ts';
import { containsTestCases } from './core/screening/ambiguous-files.ts';
import { baseName, isCode } from './core/screening/file-roles.ts';
import { onlyAddsTests } from './core/screening/test-edits.ts';
import type { Swapped } from './test-swap.ts';
import { grepTree } from './tree-search.ts';
import type { Trial, TrialRuns } from './trial-runs.ts';

const FILES_MAX = 200;
const WRITES_OR_STARTS =
  /\b(?:writeFile|appendFile|copyFile|cp|rename|symlink|createWriteStream|exec|execa|execFile|spawn|fork)(?:Sync)?\b|\bos\.(?:WriteFile|Create|OpenFile|Rename)\b/;

/** A check with its verdicts before and after the change. */
export interface CheckPair {
  readonly before: VerdictWithSpec;
  readonly after: VerdictWithSpec | null;
}

/**
 * Runs the checks that `trial` wants on the tree with the `restored` tests. `specs` has the previous version of each check in
 * `pairs`. The verdicts are those that whole runs would give. Returns null if the tree's dependencies cannot be installed.
 */
export async function runPreviousTests(
  runs: TrialRuns,
  restored: Swapped,
  pairs: readonly CheckPair[],
  specs: readonly work.CheckSpec[],
  trial: Trial,
): Promise<Map<string, Verdict> | null> {
  const found = new Map<string, Verdict>();
  if (await areSelfContained(runs, restored))
    for (const [index, spec] of specs.entries()) {
      const verdict = trial.wants(spec) ? await runEditedFiles(runs, restored, pairs[index]!, specs, trial) : null;
      if (verdict !== null) found.set(spec.name, verdict);
    }
  const whole = await runs.verdicts(restored.tree, specs, {
    ...trial,
    wants: (spec) => trial.wants(spec) && !found.has(spec.name),
  });
  return whole === null ? null : new Map([...found, ...whole]);
}

/** Whether only files of test cases were edited, which no other code names and whose new lines write no files. */
async function areSelfContained(runs: TrialRuns, { tests, settings }: Swapped): Promise<boolean> {
  if (settings.length > 0 || tests.length > FILES_MAX || !tests.every(({ path }) => containsTestCases(path))) return false;
  const trees = await runs.trees();
  await trees.load(tests.flatMap(({ before, after }) => [before, after]));
  const added = tests.map(({ path, before, after }) =>
    addedLines({ path, before: trees.text(before) ?? '', after: trees.text(after) ?? '' }),
  );
  if (added.some((text) => WRITES_OR_STARTS.test(text))) return false;
  const stems = tests.map(({ path }) => baseName(path).replace(/\.\w+$/, ''));
  const search = ['-l', '-F', '-w', ...[...stems, 'isolate: false'].flatMap((text) => ['-e', text])];
  const referrers = await grepTree(runs.io, runs.accepted.payload, search, []);
  return referrers?.every((path) => !isCode(path) || tests.some((test) => test.path === path)) === true;
}

/** Returns the verdict of the previous version of one check, or null if it takes a whole run. */
async function runEditedFiles(
  runs: TrialRuns,
  { tree, tests: edited }: Swapped,
  { before, after }: CheckPair,
  specs: readonly work.CheckSpec[],
  trial: Trial,
): Promise<Verdict | null> {
  if (after === null || after.spec.command !== before.spec.command) return null;
  if (after.spec.kind !== 'tests') {
    // A type checker has seen all the previous lines if the new tests were only added to them.
    const trees = await runs.trees();
    const onlyAdds = (file: ChangedFile): boolean => onlyAddsTests(file.path, trees.text(file.before), trees.text(file.after));
    return after.status === 'green' && edited.every(onlyAdds) ? after : null;
  }
  const check = await withRunnerCommand(after.spec, runs.accepted.payload, runs.io);
  const { files, areIsolated } = loadedTestFiles(
    check,
    edited.map(({ path }) => path),
  );
  // The runner's configuration may select tests outside the check's directory.
  const others = edited.flatMap(({ path }) => (files.includes(path) ? [] : baseName(path)));
  if (Object.keys(before.tests ?? {}).some((test) => others.some((name) => test.includes(name)))) return null;
  if (files.length === 0) return after;
  if (!areIsolated || after.tests === null || before.tests === null || after.findings.length > 0) return null;

  const own = edited.filter(({ path }) => files.includes(path));
  // Go runs a whole package, whose other files are as good a way to name it.
  const pathsIn = (side: 'before' | 'after'): string[] =>
    own.flatMap((file) => (file[side] !== null || file.path.endsWith('.go') ? file.path : []));
  const runFiles = async (onTree: string, paths: readonly string[], blames: Trial['blames']): Promise<Verdict | null> => {
    if (paths.length === 0) return { ...after, status: 'green', exitCode: 0, tests: {} };
    const command = narrowToFiles(check, paths, false);
    if (command === null) return null;
    const narrowed = specs.map((spec) => (spec.name === after.check ? { ...check, command } : spec));
    const verdict = (await runs.verdicts(onTree, narrowed, { ...trial, wants: ({ name }) => name === after.check, blames }))?.get(
      after.check,
    );
    const isExplained = verdict?.status === 'green' || (verdict?.status === 'red' && testsInState(verdict, 'fail').length > 0);
    return isExplained && verdict.tests !== null ? verdict : null;
  };

  // The tests of the edited files are known from their names, or else from running those files as they are now.
  const relative = pathsIn('after').map((path) => path.slice(check.directory === '' ? 0 : check.directory.length + 1));
  const named = Object.keys(after.tests).filter((test) => relative.includes(fileInTestName(test) ?? ''));
  const areNamed = relative.every((path) => named.some((test) => fileInTestName(test) === path));
  const runAlone = async (): Promise<string[] | null> => {
    const tests = (await runFiles(runs.accepted.payload.tree, pathsIn('after'), () => false))?.tests;
    return tests != null && Object.entries(tests).every(([test, state]) => after.tests![test] === state)
      ? Object.keys(tests)
      : null;
  };
  const ownTests = areNamed ? named : await runAlone();
  if (ownTests === null) return null;
  const inside = new Set(ownTests);
  const outside = Object.entries(after.tests).filter(([test]) => !inside.has(test));

  const asWhole = (verdict: Verdict): Verdict => {
    const failsElsewhere = after.status === 'red' && outside.some(([, state]) => state === 'fail');
    const status = failsElsewhere ? { status: after.status, exitCode: after.exitCode } : {};
    return { ...verdict, ...status, tests: { ...Object.fromEntries(outside), ...verdict.tests }, counts: null };
  };
  const previous = await runFiles(tree, pathsIn('before'), (verdict) => verdict.tests !== null && trial.blames(asWhole(verdict)));
  // Tests of the same name in different files cannot be told apart.
  if (previous === null || outside.some(([test]) => Object.hasOwn(previous.tests!, test))) return null;
  // A failure must not come from running the files alone.
  return previous.status === 'green' || (await runAlone()) !== null ? asWhole(previous) : null;
}
