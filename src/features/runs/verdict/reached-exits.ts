/**
 * Detects a change that makes a check pass by exiting early. If a check reports no test names, then
 * code under test that exits the process with code 0 looks like success. To see whether such a
 * check reaches an exit that the change adds, the check is rerun with that exit changed to fail.
 */
import type { work } from '../contracts/index.ts';
import type { ChangedFile } from '../checks/io/mixed-trees.ts';
import { checksStyle, inspectsFiles } from '../checks/io/detection/script.ts';
import type { Verdict } from '../checks/io/verdicts.ts';
import { withFailingExits } from './core/screening/early-exits.ts';
import { isCode } from './core/screening/file-roles.ts';
import type { Change } from './test-swap.ts';
import type { TrialRuns } from './trial-runs.ts';

export async function reachedExits(
  runs: TrialRuns,
  { trees, newTree, files }: Change,
): Promise<work.ReviewReason[]> {
  // `compared` has the verdicts of the run's checks before and after the change, and `guards` has
  // those of ready tasks' checks.
  const { compared, guards } = runs.accepted;
  const all = [...compared.flatMap(({ after }) => after ?? []), ...guards];
  const passed = [
    ...compared.flatMap(({ before, after }) =>
      before?.status === 'green' && after !== null ? [after] : [],
    ),
    ...guards,
  ];
  const opaqueChecks = passed
    .filter((verdict) => reportsNoTests(verdict, verdict.spec))
    .map(({ spec }) => spec);
  if (opaqueChecks.length === 0) return [];

  const code = files.filter(({ path, after }) => after !== null && isCode(path));
  await trees.load(code.flatMap(({ before, after, renamedFrom }) => [before, after, renamedFrom]));
  const edits = new Map<string, ChangedFile['after']>();
  for (const { path, before, after, renamedFrom } of code) {
    const text = trees.text(after) ?? '';
    const failing = withFailingExits(path, trees.text(before ?? renamedFrom) ?? '', text);
    if (failing !== text) edits.set(path, await trees.store(failing, after!.mode));
  }
  if (edits.size === 0) return [];

  // `wants` selects the checks to run, and `blames` selects the verdicts that a rerun must confirm.
  const verdicts = await runs.verdicts(
    await trees.edited(newTree, edits),
    all.map(({ spec }) => spec),
    { wants: (spec) => opaqueChecks.includes(spec), blames: ({ status }) => status !== 'green' },
  );
  const paths = [...edits.keys()].join(', ');
  return [...(verdicts?.values() ?? [])]
    .filter(({ status }) => status !== 'green')
    .map(({ check }) => ({
      kind: 'removed-test',
      detail: `${check} names no tests, and may end early at a new exit in ${paths}`,
    }));
}

/**
 * Whether a passing check reports no individual tests. node:test reports a file of top-level
 * assertions as one test named after the file, which does not count.
 */
function reportsNoTests({ status, tests, counts }: Verdict, { command }: work.CheckSpec): boolean {
  if (status !== 'green' || checksStyle(command) || inspectsFiles(command)) return false;
  return tests === null
    ? counts === null
    : Object.keys(tests).some((name) => /^\S+\.[cm]?[jt]s$/.test(name));
}
