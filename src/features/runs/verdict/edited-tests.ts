/** Decides which tests and checks an edit of test files can have influenced. */
import { posix } from 'node:path';
import type { work } from '../contracts/index.ts';
import {
  type ChangedFile,
  grepTree,
  loadedTestFiles,
  withRunnerCommand,
} from '../checks/io/index.ts';
import { addedLines } from './added-code.ts';
import { containsTestCases } from './core/screening/ambiguous-files.ts';
import { baseName, isCode, isTestFile } from './core/screening/file-roles.ts';
import { onlyAddsTests } from './core/screening/test-edits.ts';
import { isToolConfig } from './core/screening/tool-config.ts';
import type { Swapped } from './test-swap.ts';
import type { TrialRuns } from './trial-runs.ts';

const FILES_MAX = 200;
const WRITES_OR_STARTS =
  /\b(?:writeFile|appendFile|copyFile|cp|rename|symlink|createWriteStream|exec|execa|execFile|spawn|fork)(?:Sync)?\b|\bos\.(?:WriteFile|Create|OpenFile|Rename)\b/;
const TYPE_TEST_PATH = /typ(?:e|ing)s?(?![a-z])|[.-](?:test-d|tst)\./i;
const TYPE_ASSERTION =
  /@ts-expect-error|\b(?:expectType|assertType|assert_type|reveal_type|satisfies |Expect<)/;

type Edit = ChangedFile & {
  readonly oldText: string;
  readonly newText: string;
  readonly holdsTests: boolean;
};

/**
 * Whether a type check, linter or build may pass only because of these edits: of its settings, a
 * helper or a test of types.
 */
export async function mayWeakenStaticChecks(runs: TrialRuns, restored: Swapped): Promise<boolean> {
  if (restored.settings.length > 0) return true;
  return (await readEdits(runs, restored)).some(
    ({ path, before, oldText, newText, holdsTests }) => {
      if (!holdsTests) return isCode(path) || isToolConfig(path, null);
      if (/\bdeclare (?:global|module)\b/.test(newText)) return true;
      const testsTypes = TYPE_TEST_PATH.test(path) || TYPE_ASSERTION.test(oldText);
      return testsTypes && before !== null && !onlyAddsTests(path, oldText, newText);
    },
  );
}

/**
 * Returns the edited test files that the check may load. Returns null if the edits may affect its
 * other tests: as their helper or configuration, through files, or in a shared process.
 */
export async function selfContainedEdits(
  runs: TrialRuns,
  restored: Swapped,
  spec: work.CheckSpec,
): Promise<Edit[] | null> {
  const now = runs.current(spec.name);
  if (
    now?.spec.command !== spec.command ||
    restored.settings.length > 0 ||
    restored.tests.length > FILES_MAX
  ) {
    return null;
  }
  const edits = await readEdits(runs, restored);
  const paths = edits.map(({ path }) => path);
  const { files, areIsolated } = loadedTestFiles(
    await withRunnerCommand(spec, runs.accepted.payload, runs.io),
    paths,
  );
  if (!areIsolated && files.length > 0) return null;

  for (const { path, oldText, newText, holdsTests } of edits) {
    const added = addedLines({ path, before: oldText, after: newText });
    if (!holdsTests || WRITES_OR_STARTS.test(added) || /\.(?:java|kt)$/.test(path)) return null;
    // The runner's configuration may select tests outside the check's directory.
    const mayBeSelected = (name: string): boolean =>
      name.includes(baseName(path)) || now.files?.[name] === path;
    if (!files.includes(path) && Object.keys(now.tests ?? {}).some(mayBeSelected)) return null;
  }

  const search = [
    '-l',
    '-F',
    '-w',
    ...[...paths.flatMap(importNames), 'isolate: false'].flatMap((text) => ['-e', text]),
  ];
  const referrers = await grepTree(runs.io, runs.accepted.payload, search, []);
  const mayImport = (path: string): boolean =>
    isCode(path) && (isTestFile(path) || isToolConfig(path, null) || paths.some(containsTestCases));
  const isUnused = referrers?.every((path) => !mayImport(path) || paths.includes(path)) === true;
  return isUnused ? edits.filter(({ path }) => files.includes(path)) : null;
}

/**
 * The words by which other code would import the file. A name such as `tests.py` or `test/add.js`
 * alone is too common.
 */
function importNames(path: string): string[] {
  const { dir, name, ext } = posix.parse(path);
  if (/[._-](?:tests?|spec)$|^test[_-]/.test(name)) return [name];
  if (ext === '.py') {
    return [`${baseName(dir)}.${name}`, `.${name}`, `import ${name}`, `from ${name}`];
  }
  return [`${baseName(dir)}/${name}`, `'./${name}`, `"./${name}`];
}

async function readEdits(runs: TrialRuns, { tests }: Swapped): Promise<Edit[]> {
  const trees = await runs.trees();
  await trees.load(tests.flatMap(({ before, after }) => [before, after]));
  return tests.map((file) => {
    const oldText = trees.text(file.before) ?? '';
    // node:test also reports a helper in its test directory as a test.
    const isHelper = /^export\b|^(?:module\.)?exports\b/m.test(oldText);
    const holdsTests =
      !isHelper && runs.holdsTests(file.path, file.before === null ? 'after' : 'before');
    return { ...file, oldText, newText: trees.text(file.after) ?? '', holdsTests };
  });
}
