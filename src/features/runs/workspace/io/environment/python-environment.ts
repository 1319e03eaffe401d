/**
 * Locates the virtual environment of a Python project in the user's working tree. Poetry, uv, PDM
 * and Pipenv can keep it anywhere, so the project's manager is asked. Without an answer, it is
 * `.venv` or `venv`.
 */
import { existsSync, readFileSync, statSync } from 'node:fs';
import { dirname, isAbsolute, join, resolve } from 'node:path';
import { parseObject, table } from './install/files.ts';
import { type Env, queryTool } from './query-tool.ts';

export interface PythonManager {
  readonly name: 'poetry' | 'uv' | 'pdm' | 'pipenv';
  /** The command that creates the environment, with the default development dependencies. */
  readonly install: string;
  /** A file that only this manager uses. */
  readonly files: readonly string[];
  /** Matches a table of pyproject.toml that only this manager reads. */
  readonly settings: RegExp | null;
  /**
   * Returns the candidates for the environment of the project in `root`, best first. They need not
   * exist.
   */
  locate(root: string, env: Env): Promise<readonly string[]>;
}

const lastLine = (output: string | null): string[] => output?.trim().split('\n').slice(-1) ?? [];

const MANAGERS: readonly PythonManager[] = [
  {
    name: 'uv',
    install: 'uv sync',
    files: ['uv.lock'],
    settings: /^\[+tool\.uv[.\]]/m,
    async locate(root, env) {
      const options = [
        '--dry-run',
        '--frozen',
        '--offline',
        '--no-cache',
        '--no-python-downloads',
        '--output-format',
        'json',
      ];
      const { path } = table(
        table(parseObject(await queryTool(['uv', 'sync', ...options], root, env))?.sync)
          .environment,
      );
      // uv gives no answer without a lock file, or before version 0.8.
      return [
        typeof path === 'string' ? path : resolve(root, env.UV_PROJECT_ENVIRONMENT || '.venv'),
      ];
    },
  },
  {
    name: 'poetry',
    install: 'poetry install',
    files: ['poetry.lock', 'poetry.toml'],
    settings: /^\[+tool\.poetry[.\]]/m,
    locate: async (root, env) =>
      lastLine(await queryTool(['poetry', 'env', 'info', '--path', '--no-plugins'], root, env)),
  },
  {
    name: 'pdm',
    install: 'pdm install',
    files: ['pdm.lock', '.pdm-python'],
    // `tool.pdm.build` and `tool.pdm.version` belong to the build backend, which other managers use
    // too.
    settings: /^\[+tool\.pdm(?:\]|\.(?!build|version))/m,
    async locate(root, env) {
      // `pdm info` creates a missing environment, so read the interpreter that PDM has recorded
      // instead.
      const python = env.PDM_PYTHON || readText(join(root, '.pdm-python')).trim();
      const selected = dirname(dirname(resolve(root, python)));
      if (python !== '' && isVirtualEnv(selected)) return [selected];
      const list = await queryTool(['pdm', 'venv', 'list'], root, {
        ...env,
        PDM_CHECK_UPDATE: 'false',
        COLUMNS: '4096',
      });
      return [...(list ?? '').matchAll(/^[*-] +[^:\n]+: (\/.+)$/gm)].map((match) => match[1]!);
    },
  },
  {
    name: 'pipenv',
    install: 'pipenv install --dev',
    files: ['Pipfile'],
    settings: null,
    locate: async (root, env) => lastLine(await queryTool(['pipenv', '--venv'], root, env)),
  },
];

/** The user's settings that determine a manager's answer. */
const SETTING = /^(?:HOME|VIRTUAL_ENV|CONDA_PREFIX|WORKON_HOME)$|^(?:XDG|POETRY|UV|PDM|PIPENV)_/;
/** The managers' answers. Each takes up to a second, and is needed for every check. */
const answers = new Map<string, Promise<readonly string[]>>();

/** Makes the next lookups ask the managers again. A long-lived process calls it for each run. */
export function forgetPythonEnvironments(): void {
  answers.clear();
}

/**
 * Returns the managers of the project in the directory `root`. Those with a file of their own, such
 * as a lock file, come first.
 */
function pythonManagers(root: string, env: Env): PythonManager[] {
  const manifest = readText(join(root, 'pyproject.toml'));
  const found = new Set([
    ...MANAGERS.filter(({ files }) => files.some((file) => existsSync(join(root, file)))),
    ...MANAGERS.filter(({ settings }) => settings?.test(manifest) === true),
    ...MANAGERS.filter(
      ({ name }) => name === 'uv' && manifest !== '' && env.UV_PROJECT_ENVIRONMENT !== undefined,
    ),
  ]);
  return [...found];
}

/**
 * Returns the manager that installs the project in `directory` of the working tree `source`: its
 * own, or its uv workspace's.
 */
export function projectManager(
  source: string,
  directory: string,
  env: Env,
): PythonManager | undefined {
  const [own] = pythonManagers(join(source, directory), env);
  if (own?.files.some((file) => existsSync(join(source, directory, file))) === true) return own;
  const isInWorkspace = directoryAndAncestors(directory)
    .slice(1)
    .some((level) =>
      /^\[tool\.uv\.workspace\]/m.test(readText(join(source, level, 'pyproject.toml'))),
    );
  // A plain `uv sync` in a member would remove the other members from the shared environment.
  return isInWorkspace
    ? { ...MANAGERS.find(({ name }) => name === 'uv')!, install: 'uv sync --all-packages' }
    : own;
}

/**
 * Returns the virtual environment for commands that start in `directory` of the working tree
 * `source`, or null.
 */
export async function pythonEnvironment(
  source: string,
  directory: string,
  env: Env,
): Promise<string | null> {
  const settings = Object.entries(env).filter(([name]) => SETTING.test(name));
  for (const level of directoryAndAncestors(directory)) {
    const root = join(source, level);
    for (const manager of pythonManagers(root, env)) {
      const key = JSON.stringify([manager.name, root, settings]);
      const answer = answers.get(key) ?? manager.locate(root, env);
      answers.set(key, answer);
      answer.catch(() => answers.delete(key));
      const found = (await answer).find(isVirtualEnv);
      if (found !== undefined) return found;
    }
    const conventional = conventionalEnvironment(root);
    if (conventional !== null) return conventional;
  }
  return null;
}

/** Returns `.venv` or `venv` in the directory, if it is a virtual environment. */
export function conventionalEnvironment(root: string): string | null {
  return ['.venv', 'venv'].map((name) => join(root, name)).find(isVirtualEnv) ?? null;
}

/**
 * Returns the variables that make `poetry run`, `uv run`, `pdm run` and `pipenv run` use this
 * environment as it is. In a clone they would otherwise create another one, since they derive its
 * location from the project's path.
 */
export function activation(venv: string): Record<string, string> {
  return {
    VIRTUAL_ENV: venv,
    UV_PROJECT_ENVIRONMENT: venv,
    UV_NO_SYNC: '1',
    PDM_CHECK_UPDATE: 'false',
    PIPENV_VERBOSITY: '-1',
  };
}

/**
 * Whether a `setup:` command has a manager create the checkout's own environment, which then
 * replaces the user's.
 */
export function createsEnvironment(setup: string | null): boolean {
  return /\b(?:uv|poetry|pdm|pipenv)(?: +-\S+)* +(?:install|sync|venv)\b/.test(setup ?? '');
}

/**
 * Makes the managers create an environment as `.venv` in the checkout, where later commands find
 * it.
 */
export const IN_PROJECT: Readonly<Record<string, string>> = {
  POETRY_VIRTUALENVS_IN_PROJECT: 'true',
  PDM_VENV_IN_PROJECT: 'true',
  PIPENV_VENV_IN_PROJECT: '1',
};

/** Lists a directory and its ancestors: `a/b` gives `a/b`, `a` and ''. */
export function directoryAndAncestors(directory: string): string[] {
  const steps = directory === '' ? [] : directory.split('/');
  return [...steps.map((_, index) => steps.slice(0, steps.length - index).join('/')), ''];
}

const isVirtualEnv = (path: string): boolean =>
  isAbsolute(path) && existsSync(join(path, 'pyvenv.cfg'));

function readText(path: string): string {
  try {
    return statSync(path).isFile() ? readFileSync(path, 'utf8') : '';
  } catch {
    return '';
  }
}
