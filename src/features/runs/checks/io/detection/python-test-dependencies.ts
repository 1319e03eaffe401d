/**
 * Finds the packages that a Python project declares for its tests and that are not installed.
 * Without them, tests fail at the baseline and then guard nothing.
 *
 * Projects declare far more than their tests need, so a missing package counts according to its
 * group:
 * - In a group for tests, every package counts, except known tools and those that the tests import
 *   conditionally.
 * - Of the main and development dependencies, pytest's plugins count, and the packages that the
 *   tests import.
 * - In an optional group or extra for tests or development, a package counts only if the tests
 *   import it or use its plugin.
 * - Other groups and extras never count.
 */
import { readFile } from 'node:fs/promises';
import { delimiter, dirname, join, posix } from 'node:path';
import { table } from '../../../workspace/io/environment/install/files.ts';
import { parseRequirements } from '../../../workspace/io/environment/install/python-requirements.ts';
import {
  projectManager,
  pythonEnvironment,
  type PythonManager,
} from '../../../workspace/io/environment/python-environment.ts';
import { type Env, queryTool } from '../../../workspace/io/environment/query-tool.ts';
import { checkLabel, isWithin, pathInDirectory, readToml } from './projects.ts';
import { findProgram, type Unavailable } from './tools.ts';
import type { Tree } from './tree.ts';

interface Declared {
  /** Normalised as in PEP 503. */
  readonly name: string;
  /** The PEP 508 environment marker, or ''. */
  readonly marker: string;
  readonly file: string;
  readonly group: string;
  readonly kind: 'main' | 'group' | 'extra' | 'optional group' | 'requirements';
}

const TEST_GROUP = /^(?:(?:requirements|dev|unit)[-_.]?)?test(?:s|ing)?(?:[-_.]requirements)?$/;
const DEFAULT_GROUP =
  /^(?:requirements|(?:requirements[-_.])?(?:dev(?:elop(?:ment)?)?|base)(?:[-_.]requirements)?|)$/;
/**
 * Packages that run, report or lint, and that tests pass without. If pytest's options need one,
 * pytest refuses to start.
 */
const TOOL =
  /^(?:pytest-(?:cov|xdist|sugar|randomly|random-order|timeout|html|md|md-report|emoji|json-report|metadata|instafail|clarity|icdiff|pretty|rerunfailures|retry|repeat|watch(?:er)?|testmon|split|runner|forked|picked|profiling|memray|codspeed|reportlog|github-\S+|azurepipelines|flake8|flakes|mypy|pylint|black|isort|ruff|checkdocs|enabler|pep8|pycodestyle|pydocstyle)|(?:coverage|tox|nox|flake8|mypy|pylint|sphinx|mkdocs|types|pre-commit)(?:-\S+)?|\S+-stubs|coveralls|codecov|covdefaults|diff-cover|ruff|black|isort|(?:based)?pyright|ty|pyflakes|pycodestyle|pydocstyle|bandit|codespell|build|twine|wheel|pip|setuptools|uv|poethepoet|invoke|ipython|ipdb|pdbpp|mutmut)$/;
/**
 * How tests use a plugin, if not through a fixture or marker that starts with the plugin's name.
 */
const PLUGIN_USE: ReadonlyMap<string, RegExp> = new Map([
  ['mock', /\bmocker\b/],
  ['qt', /\bqtbot\b/],
]);
const TEST_FILE = /(?:^|\/)(?:test_[^/]*|[^/]*_test|conftest)\.py$/;
const REQUIREMENTS_FILE =
  /^(?:(?:tests?\/)?[\w.-]*requirements[\w.-]*|requirements\/[\w.-]+)\.txt$/;
const TEST_FILES_MAX = 2000;
const NAMED_MAX = 8;
/** The options with which a manager installs an extra or a group. */
const INSTALL_OPTIONS = {
  poetry: { extra: '--extras', group: '--with' },
  uv: { extra: '--extra', group: '--group' },
  pdm: { extra: '--group', group: '--group' },
};

/**
 * Prints the names that are missing. Its arguments are pairs of a name and a marker. A marker that
 * cannot be evaluated is unmet.
 */
const LIST_MISSING = `
import sys
sys.path[:] = [entry for entry in sys.path if entry]
import re
from importlib import metadata, util
import pytest
def applies(marker):
    try:
        from packaging.markers import Marker
        return Marker(marker).evaluate({"extra": ""})
    except Exception: return False
installed = {re.sub(r"[-_.]+", "-", each.metadata["Name"] or "").lower() for each in metadata.distributions()}
for name, marker in zip(sys.argv[1::2], sys.argv[2::2]):
    if name not in installed and (not marker or applies(marker)) and not getattr(util.find_spec(name.replace("-", "_")), "origin", None):
        print(name, marker, sep=";")
`;

/**
 * Prints whether pip refuses to install into this Python, as into Debian's and Homebrew's (PEP
 * 668).
 */
const IS_MANAGED = `
import sys
sys.path[:] = [entry for entry in sys.path if entry]
import os, sysconfig
print(sys.prefix == sys.base_prefix and os.path.isfile(os.path.join(sysconfig.get_path("stdlib"), "EXTERNALLY-MANAGED")))
`;
const NEW_PYTHON = '.venv/bin/python';

/**
 * Returns the problem of the pytest check in `directory`, or null. `env.PATH` is the user's PATH.
 */
export async function missingTestDependencies(
  top: string,
  tree: Tree,
  directory: string,
  env: Env,
): Promise<Unavailable | null> {
  const declared = (await declaredPackages(tree, directory)).filter(
    ({ name }) => name !== 'pytest',
  );
  if (declared.length === 0) return null;

  const root = join(top, directory);
  const venv = await pythonEnvironment(top, directory, env);
  const python = await interpreterOfPytest(venv, env.PATH ?? '');
  const query = [
    python,
    '-c',
    LIST_MISSING,
    ...declared.flatMap(({ name, marker }) => [name, marker]),
  ];
  // If this Python cannot answer, it is not the one that runs pytest, and the baseline decides.
  const absent = new Set((await queryTool(query, root, env))?.split('\n'));
  const candidates = declared.filter(
    ({ name, marker }) => absent.has(`${name};${marker}`) && !isOwnModule(tree, name),
  );
  if (candidates.length === 0) return null;

  const testFiles = tree.treeFiles.filter(
    (path) => isWithin(path, directory) && TEST_FILE.test(path),
  );
  const tests: string[] = [];
  for (const file of testFiles.slice(0, TEST_FILES_MAX)) {
    tests.push((await tree.readFile(file)) ?? '');
  }
  const needed = candidates.filter((candidate) => isNeeded(candidate, tests));
  // The first declaration of a package determines how to install it.
  const missing = needed.filter(
    (declaration) => declaration === needed.find(({ name }) => name === declaration.name),
  );
  if (missing.length === 0) return null;

  const manager = projectManager(top, directory, env);
  let target = python;
  if (venv !== null) {
    target = join(venv, 'bin', 'python');
  } else {
    const isManaged = await queryTool([python, '-c', IS_MANAGED], root, env);
    if (isManaged?.trim() === 'True') target = NEW_PYTHON;
  }

  const commands = [
    ...new Set(missing.map((declaration) => installCommand(declaration, manager, target))),
  ];
  if (commands.some((command) => command.startsWith(NEW_PYTHON))) {
    commands.unshift(`${python} -m venv .venv`);
    commands.push(`${NEW_PYTHON} -m pip install pytest`);
  }
  if (directory !== '') commands.unshift(`cd ${directory}`);

  const files = new Set(missing.map(({ file }) => pathInDirectory(directory, file)));
  return {
    check: checkLabel(directory, 'pytest'),
    cause: `${python} lacks ${formatNames(missing)}, declared in ${[...files].join(' and ')}`,
    todo: commands.join(' && '),
  };
}

function formatNames(packages: readonly Declared[]): string {
  const names = packages.map(({ name }) => name);
  if (names.length <= NAMED_MAX) return names.join(', ');
  return `${names.slice(0, NAMED_MAX).join(', ')} and ${names.length - NAMED_MAX} more`;
}

/** Returns the Python that the `pytest` command starts, as far as its first line tells. */
async function interpreterOfPytest(venv: string | null, path: string): Promise<string> {
  const searchPath = venv === null ? path : [join(venv, 'bin'), path].join(delimiter);
  const pytest = await findProgram('pytest', searchPath);
  if (pytest === null) return 'python3';
  const script = await readFile(pytest, 'utf8').catch(() => '');
  const named = /^#! ?(\/\S*\/(?:python|pypy)[\d.]*)\s/.exec(script)?.[1];
  return named ?? (await findProgram('python3', dirname(pytest))) ?? 'python3';
}

function isOwnModule({ treeFiles }: Tree, name: string): boolean {
  const module = `/${name.replaceAll('-', '_')}`;
  return treeFiles.some(
    (path) => `/${path}`.endsWith(`${module}/__init__.py`) || `/${path}`.endsWith(`${module}.py`),
  );
}

function isNeeded({ name, group, kind }: Declared, tests: readonly string[]): boolean {
  const module = name.replaceAll('-', '_');
  const uses = (pattern: RegExp): boolean => tests.some((text) => pattern.test(text));
  // `importorskip` or `find_spec` shows that the tests expect the package to be absent.
  if (uses(new RegExp(`(?:importorskip|find_spec)\\(\\s*["']${module}\\b`, 'i'))) return false;

  const isOptional = kind === 'extra' || kind === 'optional group';
  const isForTests = TEST_GROUP.test(group);
  if (!isForTests && !DEFAULT_GROUP.test(group)) return false;
  if (uses(new RegExp(`^(?:import|from) ${module}\\b`, 'im'))) return true;
  if (TOOL.test(name)) return false;

  const plugin = /^pytest_(.+)/.exec(module)?.[1];
  // An indented import is conditional.
  if (plugin === undefined) {
    return (
      isForTests && !isOptional && !uses(new RegExp(`^[ \\t]+(?:import|from) ${module}\\b`, 'im'))
    );
  }
  const fixtureOrMarker = new RegExp(`(?:mark\\.|def test\\w*\\([^)]*\\b)${plugin}`);
  return !isOptional || uses(PLUGIN_USE.get(plugin) ?? fixtureOrMarker);
}

function installCommand(
  { name, file, group, kind }: Declared,
  manager: PythonManager | undefined,
  python: string,
): string {
  if (file === 'Pipfile') return 'pipenv install --dev';
  if (kind === 'requirements') return `${python} -m pip install -r ${file}`;
  if (manager === undefined || manager.name === 'pipenv' || file !== 'pyproject.toml') {
    return `${python} -m pip install ${name}`;
  }
  if (kind === 'main' || (kind === 'group' && group === 'dev')) return manager.install;
  const option = INSTALL_OPTIONS[manager.name][kind === 'extra' ? 'extra' : 'group'];
  return `${manager.install} ${option} ${group}`;
}

async function declaredPackages(tree: Tree, directory: string): Promise<Declared[]> {
  const read = (file: string): Promise<string | null> =>
    tree.readFile(pathInDirectory(directory, file));
  const found: Declared[] = [];
  const add = (
    file: string,
    kind: Declared['kind'],
    group: string,
    requirements: unknown,
  ): void => {
    const list = Array.isArray(requirements) ? requirements : tableRequirements(requirements);
    for (const requirement of list) {
      if (typeof requirement !== 'string') continue;
      const [, name, marker = ''] =
        /^([A-Za-z\d][\w.-]*)(?=$|[\s[(<>=!~@;])[^;]*(?:;(.*))?$/.exec(requirement) ?? [];
      if (name !== undefined) {
        found.push({ name: normalize(name), marker: marker.trim(), file, group, kind });
      }
    }
  };

  const pipfile = await readToml(await read('Pipfile'));
  add('Pipfile', 'main', '', pipfile.packages);
  add('Pipfile', 'group', 'dev', pipfile['dev-packages']);

  const manifest = await readToml(await read('pyproject.toml'));
  const project = table(manifest.project);
  const tool = table(manifest.tool);
  const poetry = table(tool.poetry);
  const addGroups = (kind: Declared['kind'], groups: unknown): void => {
    for (const [group, list] of Object.entries(table(groups))) {
      const isOptional = kind === 'group' && table(table(poetry.group)[group]).optional === true;
      const requirements = Array.isArray(list) ? list : table(list).dependencies;
      add('pyproject.toml', isOptional ? 'optional group' : kind, group, requirements);
    }
  };

  for (const list of [project.dependencies, poetry.dependencies]) {
    add('pyproject.toml', 'main', '', list);
  }
  for (const list of [poetry['dev-dependencies'], table(tool.uv)['dev-dependencies']]) {
    add('pyproject.toml', 'group', 'dev', list);
  }
  for (const groups of [
    manifest['dependency-groups'],
    poetry.group,
    table(tool.pdm)['dev-dependencies'],
  ]) {
    addGroups('group', groups);
  }
  addGroups('extra', project['optional-dependencies']);

  for (const path of tree.treeFiles) {
    if (!path.endsWith('.txt') || !isWithin(path, directory)) continue;
    const file = posix.relative(`/${directory}`, `/${path}`);
    if (!REQUIREMENTS_FILE.test(file)) continue;

    const text = (await read(file)) ?? '';
    const name = posix.basename(file, '.txt');
    // A compiled file also pins the dependencies of tools, so it is read like a development group.
    const group = /^\s+# via\b/m.test(text) && TEST_GROUP.test(name) ? 'dev' : name;
    add(file, 'requirements', group, [...(await parseRequirements(file, text)).values()].flat());
  }

  // A group may include the project's own extras.
  const own = project.name ?? poetry.name;
  return found.filter(({ name }) => typeof own !== 'string' || name !== normalize(own));
}

/**
 * Reads a dependency table of Poetry or Pipenv. An entry with a condition other than `markers` is
 * left out.
 */
function tableRequirements(dependencies: unknown): string[] {
  return Object.entries(table(dependencies)).flatMap(([name, spec]) => {
    const { markers, ...rest } = table(spec);
    const isConditional =
      Array.isArray(spec) ||
      rest.optional === true ||
      Object.keys(rest).some((key) => /python|platform|os_name/.test(key));
    if (name === 'python' || isConditional) return [];
    return typeof markers === 'string' ? `${name}; ${markers}` : name;
  });
}

const normalize = (name: string): string => name.toLowerCase().replaceAll(/[-_.]+/g, '-');
