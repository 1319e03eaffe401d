/**
 * Plans the run of a change's previous tests on its code. A test that the change leaves alone has
 * already run on that code, so it needs no second run, unless an edited test could have influenced
 * it: in a shared process, as its helper, or through files.
 */
import type { work } from '../contracts/index.ts';
import {
  filesOfTests,
  isStatic,
  testsInState,
  type Verdict,
  type VerdictWithSpec,
} from '../checks/io/index.ts';
import { missesCoverageOnly, previousFailures } from './core/test-review.ts';
import { mayWeakenStaticChecks, selfContainedEdits } from './edited-tests.ts';
import type { Swapped } from './test-swap.ts';
import type { Trial, TrialRuns } from './trial-runs.ts';

/** A check with its verdicts before and after the change. */
export interface CheckPair {
  readonly before: VerdictWithSpec;
  readonly after: VerdictWithSpec | null;
}

/**
 * Runs the checks that `trial` wants on the tree with the `restored` tests. `specs` has the
 * previous version of each check in `pairs`. The verdicts are those that whole runs would give.
 * Returns null if the tree's dependencies cannot be installed.
 */
export async function runPreviousTests(
  runs: TrialRuns,
  restored: Swapped,
  pairs: readonly CheckPair[],
  specs: readonly work.CheckSpec[],
  trial: Trial,
): Promise<Map<string, Verdict> | null> {
  const found = new Map<string, Verdict>();
  for (const [index, spec] of specs.entries()) {
    if (!trial.wants(spec)) continue;
    const verdict = await runEditedFiles(runs, restored, pairs[index]!, specs, trial);
    if (verdict !== null) found.set(spec.name, verdict);
  }

  const whole = await runs.verdicts(restored.tree, specs, {
    ...trial,
    wants: (spec) => trial.wants(spec) && !found.has(spec.name),
  });
  return whole === null ? null : new Map([...found, ...whole]);
}

/** Returns the verdict of the previous version of one check, or null if it takes a whole run. */
async function runEditedFiles(
  runs: TrialRuns,
  restored: Swapped,
  { before, after }: CheckPair,
  specs: readonly work.CheckSpec[],
  trial: Trial,
): Promise<Verdict | null> {
  if (after === null || after.spec.command !== before.spec.command) return null;
  if (isStatic(after.spec)) {
    const isUnaffected = after.status === 'green' && !(await mayWeakenStaticChecks(runs, restored));
    return isUnaffected ? after : null;
  }

  const edits = await selfContainedEdits(runs, restored, after.spec);
  if (edits?.length === 0) return after;
  const afterTests = after.tests;
  const hasNames = afterTests !== null && before.tests !== null;
  if (edits === null || !hasNames || after.findings.length > 0) return null;

  // Go runs a whole package.
  const isGo = edits[0]!.path.endsWith('.go');
  const pathsIn = (side: 'before' | 'after'): string[] =>
    edits.flatMap((file) => (file[side] !== null || isGo ? file.path : []));
  const previousFiles = await runs.narrowed(after.spec, pathsIn('before'));
  const currentFiles = await runs.narrowed(after.spec, pathsIn('after'));
  const { directory } = previousFiles ?? currentFiles ?? after.spec;
  const places = (verdict: Verdict): Map<string, string> =>
    isGo ? packagesOfGoTests(verdict) : filesOfTests(verdict, directory);
  const placeOf = places(after);
  if (placeOf.size === 0) return null;

  // Adds the results of the files that did not run again. A title that several files have is
  // displayed with its file.
  const asWhole = (verdict: Verdict | undefined): Verdict | null => {
    if (verdict?.tests == null) return null;
    const hasPassed = verdict.status === 'green' || missesCoverageOnly(verdict);
    const hasFailingTests = verdict.status === 'red' && testsInState(verdict, 'fail').length > 0;
    if (!hasPassed && !hasFailingTests) return null;

    const repeated = new Set([...pathsIn('after'), ...places(verdict).values()]);
    const tests = new Map(
      Object.entries(afterTests).filter(([test]) => !repeated.has(placeOf.get(test) ?? '')),
    );
    const failsElsewhere = after.status === 'red' && [...tests.values()].includes('fail');
    for (const [title, state] of Object.entries(verdict.tests)) {
      const qualified = `${title} (in ${verdict.files?.[title]})`;
      if (tests.has(title)) return null;
      tests.set(placeOf.has(qualified) ? qualified : title, state);
    }

    const isGreen = hasPassed && !failsElsewhere;
    return {
      ...verdict,
      status: isGreen ? 'green' : 'red',
      exitCode: isGreen ? 0 : 1,
      tests: Object.fromEntries(tests),
      files: { ...after.files, ...verdict.files },
      counts: null,
    };
  };

  if (pathsIn('before').length === 0) {
    return asWhole({ ...after, status: 'green', tests: {}, files: {} });
  }
  if (previousFiles === null) return null;

  const blames = (verdict: Verdict): boolean => trial.blames(asWhole(verdict) ?? before);
  const previous = asWhole(
    await runs.runNarrowed(restored.tree, specs, previousFiles, { ...trial, blames }),
  );
  if (previous === null || isGo) return previous;
  const failures = previousFailures({ before, after, previous }, runs.unstable, true);
  if (failures.length === 0) return previous;

  // A failure must not come from running the files alone.
  const control =
    currentFiles &&
    asWhole(await runs.runNarrowed(runs.accepted.payload.tree, specs, currentFiles));
  const isSameAlone = Object.entries(afterTests).every(
    ([test, state]) => control?.tests?.[test] === state,
  );
  return isSameAlone ? previous : null;
}

/** The name of a Go test starts with its package. */
function packagesOfGoTests({ tests }: Verdict): Map<string, string> {
  return new Map(Object.keys(tests ?? {}).map((test) => [test, test.split(' ')[0]!]));
}
