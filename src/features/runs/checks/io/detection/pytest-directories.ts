/**
 * Decides where pytest runs in a Python project that contains other projects, such as a uv
 * workspace. Tests run at the manifest nearest to them. Each test file belongs to one run.
 */
import { posix } from 'node:path';
import { shellWord } from '../../../../../core/kernel/shell-quote.ts';
import { table } from '../../../workspace/io/environment/install/files.ts';
import { directoryAndAncestors } from '../../../workspace/io/environment/python-environment.ts';
import {
  hasPythonManifest,
  isWithin,
  matchesWorkspaceGlob,
  pathInDirectory,
  readToml,
} from './projects.ts';
import type { Tree } from './tree.ts';

export interface PytestRun {
  readonly directory: string;
  readonly command: string;
  /** Whether the directory has pytest settings of its own. */
  readonly isConfigured: boolean;
}

/** The paths are relative to the repository, and may be globs. */
interface Settings {
  readonly isConfigured: boolean;
  /** pytest's `testpaths`. Empty if pytest searches the whole directory. */
  readonly testPaths: readonly string[];
  /** Whether pytest also collects files that `TEST_FILE` does not match. */
  readonly collectsOtherFiles: boolean;
  /** The members of a uv workspace, and the directories that it excludes. */
  readonly members: readonly string[];
  readonly excluded: readonly string[];
}

const TEST_FILE = /(?:^|\/)(?:test_[^/]*|[^/]*_test)\.py$/;
/** pytest's default `norecursedirs`. */
const NOT_COLLECTED = /(?:^|\/)(?:\.[^/]*|[^/]*\.egg|build|dist|node_modules|venv)\//;
/**
 * A manifest in one of these directories is test data, or lists the requirements of the enclosing
 * project's tests.
 */
const AUXILIARY =
  /(?:^|\/)(?:tests?|testing|testdata|vendor|third_party|fixtures?|examples?|templates?|docs?)\//;
/** How many test files of a project are searched for imports from the enclosing one. */
const IMPORTERS_MAX = 20;

/** Returns the runs that cover the tests below `root`. */
export async function pytestRuns(
  tree: Tree,
  files: ReadonlySet<string>,
  root: string,
): Promise<PytestRun[]> {
  const allTests = tree.treeFiles.filter((file) => isWithin(file, root) && TEST_FILE.test(file));
  return runsIn(root, allTests);

  async function runsIn(directory: string, tests: readonly string[]): Promise<PytestRun[]> {
    const settings = await readSettings(tree, directory);
    const { isConfigured, testPaths } = settings;
    const isCollected = (file: string): boolean =>
      !NOT_COLLECTED.test(relativeTo(directory, file)) &&
      (testPaths.length === 0 ||
        testPaths.some((path) => matchesWorkspaceGlob(`${path}/**`, file)));
    const coversNested = isConfigured || files.has(pathInDirectory(directory, 'conftest.py'));
    const testsOf = (nested: string): string[] => tests.filter((file) => isWithin(file, nested));

    const isSeparate = async (nested: string): Promise<boolean> => {
      if (!hasPythonManifest(files, nested)) return false;
      const isCovered = testsOf(nested).some(isCollected);
      if (isCovered && coversNested) return false;
      const matches = (glob: string): boolean => matchesWorkspaceGlob(glob, nested);
      if (settings.members.some(matches) && !settings.excluded.some(matches)) return true;
      if (!isCovered || AUXILIARY.test(`${relativeTo(directory, nested)}/`)) return false;
      return (
        !files.has(`${nested}/__init__.py`) &&
        !(await importsFrom(tree, directory, nested, testsOf(nested)))
      );
    };

    const testDirectories = new Set(tests.flatMap((file) => directoryAndAncestors(file).slice(1)));
    let separate: string[] = [];
    const isInSeparate = (path: string): boolean => separate.some((outer) => isWithin(path, outer));
    // A directory sorts before those inside it.
    for (const nested of [...testDirectories].toSorted()) {
      if (nested.length <= directory.length || isInSeparate(nested)) continue;
      if (await isSeparate(nested)) separate.push(nested);
    }

    let hasOwnTests = isConfigured || tests.length > 0;
    if (separate.length > 0) {
      hasOwnTests =
        settings.collectsOtherFiles ||
        tests.some((file) => isCollected(file) && !isInSeparate(file));
    }

    const runs: PytestRun[] = [];
    if (hasOwnTests) {
      // `--ignore` has no effect on a path that `testpaths` names, so such a project would be
      // tested twice.
      separate = separate.filter((nested) => !testPaths.some((path) => pointsInto(path, nested)));
      const options = separate
        .filter((nested) => testsOf(nested).some(isCollected))
        .map((nested) => ` --ignore=${shellWord(relativeTo(directory, nested))}`);
      runs.push({ directory, command: `pytest${options.join('')}`, isConfigured });
    }
    for (const nested of separate) runs.push(...(await runsIn(nested, testsOf(nested))));
    return runs;
  }
}

async function readSettings(tree: Tree, directory: string): Promise<Settings> {
  const read = async (name: string): Promise<string | null> =>
    tree.readFile(pathInDirectory(directory, name));
  const manifest = await read('pyproject.toml');
  const tools = table((await readToml(manifest)).tool);
  const workspace = table(table(tools.uv).workspace);
  const paths = (value: unknown): string[] => {
    const listed = typeof value === 'string' ? value.match(/\S+/g) : value;
    return [listed]
      .flat()
      .filter((path) => typeof path === 'string')
      .map((path) => resolveIn(directory, path));
  };

  // In pytest's order of precedence.
  let options: Readonly<Record<string, unknown>> | null = null;
  const ini = await read('pytest.ini');
  if (ini !== null) {
    options = iniSection(ini, 'pytest') ?? {};
  } else if (tools.pytest !== undefined || /^\[tool\.pytest/m.test(manifest ?? '')) {
    options = table(table(tools.pytest).ini_options ?? tools.pytest);
  }
  options ??=
    iniSection(await read('tox.ini'), 'pytest') ??
    iniSection(await read('setup.cfg'), 'tool:pytest');

  const testPaths = paths(options?.testpaths);
  return {
    isConfigured: options !== null,
    testPaths: testPaths.includes(directory) ? [] : testPaths,
    collectsOtherFiles:
      options?.python_files !== undefined ||
      JSON.stringify(options?.addopts ?? '').includes('--doctest'),
    members: paths(workspace.members),
    excluded: paths(workspace.exclude),
  };
}

/** Returns the options in a section of an INI file, or null if there is no such section. */
function iniSection(text: string | null, name: string): Record<string, string> | null {
  const section = (text ?? '')
    .replaceAll('\r', '')
    .split(/^(?=\[)/m)
    .find((part) => part.startsWith(`[${name}]`));
  if (section === undefined) return null;
  const options = [...section.matchAll(/^(\w+)[ \t]*[=:](.*(?:\n[ \t].*)*)/gm)];
  return Object.fromEntries(options.map(([, key = '', value = '']) => [key, value]));
}

/**
 * Whether the tests of `nested` import a module that only the directory `outer` provides, and so
 * must run from there.
 */
async function importsFrom(
  tree: Tree,
  outer: string,
  nested: string,
  tests: readonly string[],
): Promise<boolean> {
  const modulesIn = (directory: string): Set<string> =>
    new Set(
      tree.treeFiles
        .filter((file) => file.endsWith('.py') && isWithin(file, directory))
        .map((file) =>
          relativeTo(directory, file)
            .replace(/^src\//, '')
            .replace(/[/.].*/s, ''),
        ),
    );
  const provided = modulesIn(outer);
  const own = modulesIn(nested);

  for (const file of tests.slice(0, IMPORTERS_MAX)) {
    const text = (await tree.readFile(file)) ?? '';
    for (const [, name = ''] of text.matchAll(/^(?:from|import) +(\w+)/gm)) {
      if (provided.has(name) && !own.has(name)) return true;
    }
  }
  return false;
}

/** Whether the glob names `directory` or a path inside it. */
function pointsInto(glob: string, directory: string): boolean {
  return directoryAndAncestors(glob).some((start) => matchesWorkspaceGlob(start, directory));
}

const relativeTo = (directory: string, path: string): string =>
  directory === '' ? path : path.slice(directory.length + 1);
const resolveIn = (directory: string, path: string): string =>
  posix.join(directory, path, '.').replace(/^\.$/, '');
