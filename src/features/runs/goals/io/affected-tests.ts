/**
 * Runs the tests that import a change's files before the full checks, to reject a broken change
 * early. This only saves time. Any failure that cannot be attributed to the change with certainty
 * is left to the full checks.
 */
import { readFile } from 'node:fs/promises';
import { join } from 'node:path';
import type { work } from '../../contracts/index.ts';
import type { ActivityIo } from '../../../../runtime/embedded/activity.ts';
import { affectedTests, moduleGraph, narrow, runnerOf, testFiles } from '../../checks/io/index.ts';
import { type Checkout, runCheck, type RunCheckOptions } from '../../checks/io/run.ts';
import type { Checks } from '../../checks/io/checker.ts';
import { type VerdictWithSpec, testsInState, type Verdict } from '../../checks/io/verdicts.ts';
import { TreeEditor } from '../../checks/io/mixed-trees.ts';
import { withSpecs } from '../../../../migrations/features/runs/checks/io/stored-checks.ts';

const SLOW_CHECK_MS = 5000; // a faster test check is only run in full
// Skip the early run if more than this share of the test files is affected.
const AFFECTED_SHARE_MAX = 0.5;
const VIOLATIONS_MAX = 20;
const LISTING_BYTES = 32 * 1024 * 1024;
/** If one of these files changed, the baseline's test commands may no longer apply. */
const DEFINES_COMMANDS = /(?:^|\/)(?:package\.json|[^/]*\.config\.[^/]+|\.[^/]*rc(?:\.[^/]+)?)$/;

/**
 * Returns the baseline verdicts of the passing test checks that are so slow that running a few of
 * their tests first pays off.
 */
export function slowChecks(
  { serial, paths, checks }: work.VetPayload,
  baseline: readonly Verdict[],
): VerdictWithSpec[] {
  // If checks must run serially, a concurrent run could cause failures that would be blamed on the
  // change.
  if (serial || paths.some((path) => DEFINES_COMMANDS.test(path))) return [];
  return withSpecs(baseline, checks).filter(
    ({ spec, status, durationMs }) =>
      spec.kind === 'tests' &&
      status === 'green' &&
      durationMs > SLOW_CHECK_MS &&
      runnerOf(spec) !== null,
  );
}

export interface Tested {
  readonly files: number;
  readonly violations: readonly work.Violation[];
}
export const UNTESTED: Tested = { files: 0, violations: [] };

/**
 * Runs the affected tests if they are few. A test counts as a violation if it fails twice with the
 * change and passes on the change's base.
 */
export async function runAffectedTests(
  payload: work.VetPayload,
  slow: readonly VerdictWithSpec[],
  checks: Checks,
  checkout: Checkout,
  options: RunCheckOptions,
  io: ActivityIo,
): Promise<Tested> {
  if (slow.length === 0) return UNTESTED;

  const read = (path: string): Promise<string | null> =>
    readFile(join(checkout.directory, path), 'utf8').catch(() => null);
  const files = await listTrackedFiles(checkout.directory, options);
  const graph = await moduleGraph(files, read);

  const violations: work.Violation[] = [];
  let filesRun = 0;
  for (const before of slow) {
    const { spec } = before;
    const tests = testFiles(spec, files);
    const affectedFiles = tests === null ? null : affectedTests(graph, tests, payload.paths).tests;
    if (
      tests === null ||
      affectedFiles === null ||
      affectedFiles.length === 0 ||
      affectedFiles.length > tests.length * AFFECTED_SHARE_MAX
    ) {
      continue;
    }

    // `narrow` restricts the check's command to these test files, or returns null if it cannot.
    const command = narrow(spec, affectedFiles);
    if (command === null) continue;

    filesRun += affectedFiles.length;
    const partialCheck = { ...spec, command };
    const failing = testsInState(await runCheck(partialCheck, checkout, options), 'fail').filter(
      (name) =>
        before.tests?.[name] === 'pass' && !payload.unstable.includes(`${spec.name}: ${name}`),
    );
    if (failing.length === 0) continue;

    const secondRun = await runCheck(partialCheck, checkout, options);
    // Confirm that the tests pass when the same partial check runs on the change's base commit. The
    // baseline is not enough, for two reasons: it may be from a newer commit, and the tests may
    // need a step that only the full check performs.
    const tree = await (
      await TreeEditor.open(io, checks.options.places, payload)
    ).readTreeId(payload.base);
    const [base] = (await checks.runFresh({ ...payload, tree }, [partialCheck], 'vet base', io))
      .verdicts;
    for (const name of failing) {
      if (
        secondRun.tests?.[name] === 'fail' &&
        base!.tests?.[name] === 'pass' &&
        violations.length < VIOLATIONS_MAX
      ) {
        violations.push({ rule: 'affected-test-failed', detail: `${spec.name}: ${name}` });
      }
    }
  }

  return { files: filesRun, violations };
}

/** Lists the checkout's tracked regular files, without links and submodules. */
export async function listTrackedFiles(
  directory: string,
  options: RunCheckOptions,
): Promise<readonly string[]> {
  const env = { PATH: options.env.PATH ?? '', LC_ALL: 'C' };
  const bounds = { timeoutMs: 60_000, keepBytes: LISTING_BYTES, outputBytesMax: LISTING_BYTES };
  const listed = await options.exec(['git', 'ls-files', '-s', '-z'], {
    cwd: directory,
    env,
    ...bounds,
    plumbing: true,
  });
  const rows = listed.stdout.toString('utf8').split('\0');
  // Each row starts with the git mode, which is 100644 or 100755 for a regular file.
  return rows.filter((row) => row.startsWith('100')).map((row) => row.slice(row.indexOf('\t') + 1));
}
