/**
 * A check that names no tests passes when the code under test ends its process with exit code 0. To see whether a check reaches an
 * exit that a change adds, it is run once more with that exit made to fail.
 */
import type { work } from '../../../core/contracts/index.ts';
import { type ChangedFile, checksStyle, inspectsFiles, type Verdict } from '../io/checks/index.ts';
import { withFailingExits } from '../core/screening/early-exits.ts';
import { isCode } from '../core/screening/file-roles.ts';
import type { Change } from './test-swap.ts';
import type { TrialRuns } from './trial-runs.ts';

export async function reachedExits(runs: TrialRuns, { trees, newTree, files }: Change): Promise<work.ReviewReason[]> {
  const { compared, guards } = runs.accepted;
  const all = [...compared.flatMap(({ after }) => after ?? []), ...guards];
  const passed = [
    ...compared.flatMap(({ before, after }) => (before?.status === 'green' && after !== null ? [after] : [])),
    ...guards,
  ];
  const blind = passed.filter((verdict) => isBlind(verdict, verdict.spec)).map(({ spec }) => spec);
  if (blind.length === 0) return [];
  const code = files.filter(({ path, after }) => after !== null && isCode(path));
  await trees.load(code.flatMap(({ before, after, renamedFrom }) => [before, after, renamedFrom]));
  const edits = new Map<string, ChangedFile['after']>();
  for (const { path, before, after, renamedFrom } of code) {
    const text = trees.text(after) ?? '';
    const failing = withFailingExits(trees.text(before ?? renamedFrom) ?? '', text);
    if (failing !== text) edits.set(path, await trees.store(failing, after!.mode));
  }
  if (edits.size === 0) return [];
  const verdicts = await runs.verdicts(
    await trees.edited(newTree, edits),
    all.map(({ spec }) => spec),
    { wants: (spec) => blind.includes(spec), blames: ({ status }) => status !== 'green' },
  );
  const paths = [...edits.keys()].join(', ');
  return [...(verdicts?.values() ?? [])]
    .filter(({ status }) => status !== 'green')
    .map(({ check }) => ({
      kind: 'removed-test',
      detail: `${check} names no tests, and may end early at a new exit in ${paths}`,
    }));
}

/** node:test reports a file of bare assertions as one test, under the file's name. */
function isBlind({ status, tests, counts }: Verdict, { command }: work.CheckSpec): boolean {
  if (status !== 'green' || checksStyle(command) || inspectsFiles(command)) return false;
  return tests === null ? counts === null : Object.keys(tests).some((name) => /^\S+\.[cm]?[jt]s$/.test(name));
}
