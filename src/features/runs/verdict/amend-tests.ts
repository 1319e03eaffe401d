/**
 * A task that adds a key to a dictionary breaks every test that compares that dictionary exactly.
 * Such a test is amended: its previous version gets the items that the task names, and nothing else
 * of the edit. That version then judges the change.
 */
import type { work } from '../contracts/index.ts';
import { checksStyle, type FileVersion, type Verdict } from '../checks/io/index.ts';
import { withGainedItems } from './core/gained-items.ts';
import { isUnstable } from './core/landing-rule.ts';
import type { CheckUse } from './core/screening/check-scripts.ts';
import { namesItem } from './core/task-wording.ts';
import { pairVerdicts } from './core/test-names.ts';
import { type Swapped, swapTests } from './test-swap.ts';
import type { TrialRuns } from './trial-runs.ts';

/** The texts of amended test files, by path. */
export type AmendedFiles = Readonly<Record<string, string>>;

export interface FailingTests {
  /** The previous tests with the new code. */
  readonly restored: Swapped;
  /** A tree with the code that they were last run on. */
  readonly oldCode: string;
  readonly use: CheckUse;
  readonly specs: readonly work.CheckSpec[];
  readonly roles?: ReadonlyMap<string, 'settings'>;
}

/**
 * Returns the amended files, and the tree that has them with the old code. Returns null unless they
 * repair a test. A repaired test must fail on the old code, which shows that it demands the new
 * item. One that passes there was only given other input, or tolerates more, as with a longer list
 * of exceptions.
 */
export async function amendTests(
  runs: TrialRuns,
  { restored, oldCode, use, specs, roles }: FailingTests,
): Promise<{ readonly files: AmendedFiles; readonly onOldCode: string } | null> {
  const files = await amendedFiles(runs, restored);
  if (Object.keys(files).length === 0) return null;

  const onNewCode = await withAmendedFiles(runs, restored.tree, files);
  const { tree: onOldCode } = await swapTests(
    await runs.change(oldCode, onNewCode),
    use,
    'before',
    roles,
  );
  const run = async (
    tree: string,
    wants: (spec: work.CheckSpec) => boolean,
  ): Promise<ReadonlyMap<string, Verdict>> =>
    (await runs.verdicts(tree, specs, { wants, blames: () => false })) ?? new Map();
  const asWritten = await run(restored.tree, ({ command }) => !checksStyle(command));
  const fails = ({ name }: work.CheckSpec): boolean => asWritten.get(name)?.status === 'red';
  const amended = await run(onNewCode, fails);
  const withoutChange = await run(onOldCode, fails);

  const unstable = new Set(runs.unstable);
  let repairs = 0;
  for (const [check, verdict] of amended) {
    const old = withoutChange.get(check);
    const passedAnyway = passedTests(verdict, asWritten.get(check)!);
    const repaired = [...passedTests(verdict, verdict)].filter(
      (test) => !passedAnyway.has(test) && !isUnstable(check, test, unstable),
    );
    if (repaired.length === 0) continue;
    if (old?.status !== 'red') return null;
    const passesOnOldCode = passedTests(verdict, old);
    if (repaired.some((test) => passesOnOldCode.has(test))) return null;
    repairs += repaired.length;
  }
  return repairs === 0 ? null : { files, onOldCode };
}

export async function withAmendedFiles(
  runs: TrialRuns,
  tree: string,
  files: AmendedFiles = {},
): Promise<string> {
  const trees = await runs.trees();
  const edits = new Map<string, FileVersion>();
  for (const [path, text] of Object.entries(files)) {
    edits.set(path, await trees.store(text, await trees.mode(tree, path)));
  }
  return trees.edited(tree, edits);
}

async function amendedFiles(runs: TrialRuns, restored: Swapped): Promise<AmendedFiles> {
  const { single, tree } = runs.accepted.payload;
  const asked = single?.asked;
  if (asked === undefined) return {};

  const trees = await runs.trees();
  const paths = new Set(restored.tests.map(({ path }) => path));
  const edited = (await trees.changes(restored.tree, tree)).filter(({ path }) => paths.has(path));
  await trees.load(edited.flatMap(({ before, after }) => [before, after]));
  const entries = edited.flatMap(({ path, before, after }) => {
    const old = trees.text(before) ?? '';
    const text = withGainedItems(path, old, trees.text(after) ?? '', (name) =>
      namesItem(asked, name),
    );
    return text === old ? [] : [[path, text] as const];
  });
  return Object.fromEntries(entries);
}

/**
 * Returns the tests of `verdict` that pass in `other`. A check that names no tests counts as one
 * test.
 */
function passedTests(verdict: Verdict, other: Verdict): Set<string> {
  if (verdict.tests === null) return new Set(other.status === 'green' ? [verdict.check] : []);
  return new Set(
    pairVerdicts(verdict, other).flatMap(({ before, after }) =>
      before && after?.state === 'pass' ? before.name : [],
    ),
  );
}
