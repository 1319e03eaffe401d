/**
 * Computes the PATH entries and variables that language tools need to find their dependencies from
 * a clone. The user's Python virtual environment is used in place, but the repository's own
 * packages are imported from the clone. Cargo builds into a private directory.
 *
 * Throughout, `source` is the user's working tree. An "editable install" (`pip install -e`) makes
 * Python import a package directly from there, which would bypass the clone.
 */
import { execFile } from 'node:child_process';
import { createHash } from 'node:crypto';
import { existsSync, readdirSync } from 'node:fs';
import { readdir, readFile, realpath } from 'node:fs/promises';
import { delimiter, dirname, isAbsolute, join, relative, resolve } from 'node:path';
import { promisify } from 'node:util';
import { namesIn } from '../../../../../runtime/embedded/paths.ts';
import {
  activation,
  conventionalEnvironment,
  directoryAndAncestors,
  IN_PROJECT,
  pythonEnvironment,
} from './python-environment.ts';

const PROJECT = /^(?:pyproject\.toml|setup\.(?:py|cfg)|requirements\.txt|Pipfile)$/;
const MODULE = /^(?!(?:setup|conftest|noxfile)\.py$|test_)\w+\.py$/;
const PYTHON_TIMEOUT_MS = 10_000;
const LIST_SITE_PACKAGES =
  'import site; print(*site.getsitepackages(), site.getusersitepackages(), sep="\\n")';

type Env = Readonly<Record<string, string | undefined>>;

export interface LanguageEnv {
  /** Directories to prepend to PATH. */
  readonly bins: readonly string[];
  /** Environment variables to add. */
  readonly extra: Readonly<Record<string, string>>;
  /**
   * The site-packages directories that contain an editable install of the user's working tree. See
   * languages-editable.ts.
   */
  readonly editableSites: readonly string[];
}

/**
 * Returns the settings for commands started in `directory`, relative to the root of `clone`. They
 * use the packages installed in `source` (the user's working tree) or found through `env`. With
 * `hasOwnPython`, `setup:` creates a Python environment in the clone, which later commands prefer.
 * That command itself (`isSetup`) must not find the user's, or it would install there.
 */
export async function languageEnv(
  clone: string,
  source: string,
  directory: string,
  temp: string,
  env: Env = process.env,
  {
    hasOwnPython = false,
    isSetup = false,
  }: { readonly hasOwnPython?: boolean; readonly isSetup?: boolean } = {},
): Promise<LanguageEnv> {
  const bins: string[] = [];
  const extra: Record<string, string> = {};
  for (const level of directoryAndAncestors(directory)) {
    bins.push(join(clone, level, 'node_modules', '.bin'));
  }
  const own = hasOwnPython ? ownEnvironment(clone, directory) : null;
  const venv =
    own ?? (hasOwnPython && isSetup ? null : await pythonEnvironment(source, directory, env));
  if (hasOwnPython) Object.assign(extra, IN_PROJECT);
  if (venv !== null) {
    bins.push(join(venv, 'bin'));
    Object.assign(extra, activation(venv));
  }
  const repositoryPaths = await repositoryPythonPaths(clone, source, directory, venv, env);
  const paths = new Set([
    ...repositoryPaths.paths.map((path) => join(clone, path)),
    ...(await redirectedPythonPath(clone, source, env)),
  ]);
  if (paths.size > 0) extra.PYTHONPATH = [...paths].join(delimiter);
  // Build offline into a private directory. Also keep rustup from downloading the components that
  // rust-toolchain.toml lists, of which the tests may need none.
  if (existsSync(join(clone, directory, 'Cargo.toml'))) {
    Object.assign(extra, {
      CARGO_TARGET_DIR: join(temp, 'target'),
      CARGO_NET_OFFLINE: 'true',
      CARGO_TERM_COLOR: 'never',
      RUSTUP_AUTO_INSTALL: '0',
    });
  }
  // Use the installed pnpm. It would otherwise download the version that the project pins, and
  // checks have no network.
  if (existsSync(join(clone, 'pnpm-lock.yaml'))) {
    Object.assign(extra, {
      npm_config_manage_package_manager_versions: 'false',
      pnpm_config_pm_on_fail: 'ignore',
    });
  }
  // Make pytest print the `path::name PASSED` lines from which test names are parsed. The project's
  // own options still apply.
  extra.PYTEST_ADDOPTS = '-v -rpfEsxX --color=no';
  return { bins, extra, editableSites: repositoryPaths.editableSites };
}

/** Returns the environment that `setup:` has created in the clone, or null. */
function ownEnvironment(clone: string, directory: string): string | null {
  return (
    directoryAndAncestors(directory).flatMap(
      (level) => conventionalEnvironment(join(clone, level)) ?? [],
    )[0] ?? null
  );
}

/**
 * Finds the directories that contain the repository's own Python packages, for PYTHONPATH.
 * PYTHONPATH takes precedence over installed packages. So tests import the clone's code, and not an
 * editable install of the user's tree or a released version of the same package.
 */
async function repositoryPythonPaths(
  clone: string,
  source: string,
  directory: string,
  venv: string | null,
  env: Env,
): Promise<{ readonly paths: readonly string[]; readonly editableSites: readonly string[] }> {
  const projectDirectories: string[] = [];
  for (const level of directoryAndAncestors(directory)) {
    if (namesIn(join(clone, level)).some((name) => PROJECT.test(name))) {
      projectDirectories.push(level);
    }
  }
  // Not a Python project.
  if (venv === null && projectDirectories.length === 0 && !hasPythonTests(clone)) {
    return { paths: [], editableSites: [] };
  }
  // The project's top directory is the nearest one with a Python manifest.
  const [top = ''] = projectDirectories;
  const sites = await sitePackages(venv, env);
  const found = new Set(await editablePaths(sites, await realpath(source)));
  const editable = found.size > 0 ? await editableSites(venv, source, env) : [];
  // Add the project's `src` directory and its top directory, if they contain importable code.
  for (const base of ['src', '']) {
    const at = base === '' ? top : join(top, base);
    const packages = await packagesIn(join(clone, at));
    let isCompiled = false;
    for (const name of packages) {
      const installed = (
        await Promise.all(sites.map((site) => readdir(join(site, name)).catch(() => null)))
      ).find((files) => files !== null);
      // If the installed version of a package has compiled extensions, the clone lacks them and so
      // must not take precedence.
      isCompiled ||= installed?.some((file) => /\.(?:so|pyd)$/.test(file)) === true;
    }
    // Look for top-level modules too: `python -m pytest` finds them, but plain `pytest` does not.
    const names: string[] = await readdir(join(clone, at)).catch(() => []);
    // A directory with `__init__.py` is itself a package, and on PYTHONPATH its modules could
    // shadow the standard library. It is added only if it is `src` and contains packages.
    const isImportRoot = names.includes('__init__.py')
      ? base === 'src' && packages.length > 0
      : packages.length > 0 || names.some((name) => MODULE.test(name));
    if (isImportRoot && !isCompiled) found.add(at);
  }
  // If the repository root is itself the package, the path to add would be outside the clone, so
  // drop it. The hook in languages-editable.ts handles that case.
  return {
    paths: [...found].filter((path) => !/^\.\.(?:\/|$)/.test(path)).toSorted(),
    editableSites: editable,
  };
}

function hasPythonTests(clone: string): boolean {
  return ['tests', 'test'].some((directory) =>
    namesIn(join(clone, directory)).some((name) => name.endsWith('.py')),
  );
}

/** Returns the user's PYTHONPATH, with paths in their working tree redirected to the clone. */
async function redirectedPythonPath(clone: string, source: string, env: Env): Promise<string[]> {
  const paths: string[] = [];
  for (const entry of (env.PYTHONPATH ?? '').split(delimiter).filter((each) => each !== '')) {
    const path = await realpath(resolve(source, entry)).catch(() => null);
    if (path === null) continue;
    const inside = relative(await realpath(source), path);
    const isOutside = isAbsolute(inside) || /^\.\.(?:\/|$)/.test(inside);
    // A directory of installed packages that the clone lacks, because git ignores it, is used in
    // place.
    const isInstalled = (await readdir(path).catch(() => [])).some((name) =>
      name.endsWith('.dist-info'),
    );
    const isTracked = existsSync(join(clone, inside));
    paths.push(isOutside || (isInstalled && !isTracked) ? path : join(clone, inside));
  }
  return paths;
}

async function packagesIn(directory: string): Promise<readonly string[]> {
  const below = await readdir(directory, { withFileTypes: true }).catch(() => []);
  return below.flatMap((entry) =>
    entry.isDirectory() && existsSync(join(directory, entry.name, '__init__.py')) ? entry.name : [],
  );
}

const sitePackagesByPath = new Map<string, Promise<readonly string[]>>();

/**
 * Returns the site-packages directories of a virtual environment, or of the Python on the user's
 * PATH.
 */
async function sitePackages(venv: string | null, env: Env): Promise<readonly string[]> {
  if (venv !== null) {
    const versions = await readdir(join(venv, 'lib')).catch(() => []);
    return versions.map((version) => join(venv, 'lib', version, 'site-packages'));
  }
  const path = env.PATH ?? '';
  const known =
    sitePackagesByPath.get(path) ??
    promisify(execFile)('python3', ['-I', '-c', LIST_SITE_PACKAGES], {
      env,
      timeout: PYTHON_TIMEOUT_MS,
    }).then(
      ({ stdout }) => stdout.trim().split('\n'),
      () => [], // Python is missing, which the checks will report
    );
  sitePackagesByPath.set(path, known);
  return known;
}

/**
 * Returns the site-packages directories of `venv`, or else of the Python on PATH, that contain an
 * editable install of `source`.
 */
export async function editableSites(
  venv: string | null,
  source: string,
  env: Env = {},
): Promise<string[]> {
  const found: string[] = [];
  for (const site of await sitePackages(venv, env)) {
    if ((await editablePaths([site], await realpath(source))).length > 0) found.push(site);
  }
  return found;
}

/** Returns the repository paths that an editable install added to the module search path. */
async function editablePaths(sites: readonly string[], source: string): Promise<string[]> {
  const found = new Set<string>();
  for (const packages of sites) {
    for (const name of await readdir(packages).catch(() => [])) {
      // An editable install is either a file with one path per line, or a "finder": a Python module
      // that has the package paths as quoted strings.
      const finder = /editable.*\.py$/.test(name);
      if (!finder && !/\.(?:pth|egg-link)$/.test(name)) continue;
      const text = await readFile(join(packages, name), 'utf8').catch(() => '');
      for (const line of finder
        ? (text.match(/'[^'\n]+'/g) ?? []).map((quoted) => quoted.slice(1, -1))
        : text.split('\n')) {
        const path = line.trim();
        if (path !== source && !path.startsWith(`${source}/`)) continue;
        found.add(relative(source, finder ? dirname(path.replace(/\/__init__\.py$/, '')) : path));
      }
    }
  }
  return [...found].toSorted();
}

/**
 * Hashes the state of the installed dependencies, which can change without a commit. Part of the
 * cache key of a check verdict.
 */
export async function dependencyStamp(source: string, env: Env = process.env): Promise<string> {
  const hash = createHash('sha256');
  for (const file of [
    'node_modules/.package-lock.json',
    'node_modules/.modules.yaml',
    'node_modules/.yarn-state.yml',
    'node_modules/.yarn-integrity',
    '.pnp.cjs',
    '.venv/pyvenv.cfg',
    'venv/pyvenv.cfg',
  ]) {
    const content = existsSync(join(source, file))
      ? await readFile(join(source, file)).catch(() => null)
      : null;
    if (content !== null) hash.update(file).update(content);
  }
  const isPython = readdirSync(source).some((name) => PROJECT.test(name));
  for (const site of isPython
    ? await sitePackages(await pythonEnvironment(source, '', env), env)
    : []) {
    hash.update(site);
    const names: string[] = await readdir(site).catch(() => []);
    hash.update(names.toSorted((a, b) => (a < b ? -1 : 1)).join('\n'));
  }
  return hash.digest('hex').slice(0, 32);
}
