/**
 * Locates the projects among a repository's files, and builds the paths and names used for their
 * checks.
 */
import { posix } from 'node:path';
import { parseJson } from '../../../../../core/kernel/parse-json.ts';
import { table, type Table } from '../../../workspace/io/environment/install/files.ts';

/**
 * Returns the project roots: directories that contain one of the files in `names` and are not
 * inside another such directory.
 */
export function projectRoots(files: ReadonlySet<string>, names: readonly string[]): string[] {
  const found = [...files]
    .filter(
      (file) =>
        names.includes(file.slice(file.lastIndexOf('/') + 1)) &&
        !/(?:^|\/)(?:node_modules|vendor|testdata|fixtures?|examples?)\//.test(file),
    )
    .map((file) => (file.includes('/') ? file.slice(0, file.lastIndexOf('/')) : ''))
    .toSorted((a, b) => a.length - b.length || (a < b ? -1 : 1));
  const roots: string[] = [];
  for (const directory of found) {
    if (!roots.some((top) => top === '' || top === directory || directory.startsWith(`${top}/`))) {
      roots.push(directory);
    }
  }
  return roots;
}

/**
 * Returns the Go modules to check. `./...` stops at nested modules and matches nothing beside a
 * lone go.work, so each module with tests gets its own check.
 */
export function goModules(files: ReadonlySet<string>): string[] {
  const roots = projectRoots(files, ['go.mod']);
  const auxiliaryDirectory =
    /(?:^|\/)(?:[._][^/]*|node_modules|vendor|testdata|fixtures?|examples?|bench(?:marks?)?|fuzz|tools|hack)\//;
  const tested = new Set<string>();
  for (const file of files) {
    if (!file.endsWith('_test.go')) continue;
    let directory = file;
    do directory = directory.slice(0, Math.max(0, directory.lastIndexOf('/')));
    while (directory !== '' && !files.has(`${directory}/go.mod`));
    if (directory !== '' && !auxiliaryDirectory.test(`${directory}/`)) tested.add(directory);
  }
  return [...new Set([...roots, ...[...tested].toSorted()])];
}

export const pathInDirectory = (directory: string, file: string): string =>
  directory === '' ? file : `${directory}/${file}`;
export const checkLabel = (directory: string, name: string): string =>
  directory === '' ? name : `${directory}: ${name}`;

/**
 * Joins two paths into a repository-relative one. Returns null if the result is outside the
 * repository.
 */
export function joinInside(base: string, to: string): string | null {
  const path = posix.join('.', base, to, '.');
  return isWithin(path, '..') ? null : path.replace(/^\.$/, '');
}

/**
 * Parses a JSON file that may have comment lines. An invalid one counts as empty, since the tools
 * that read it will report it.
 */
export function readJson(text: string | null): Table {
  return table(parseJson((text ?? '').replaceAll(/^[ \t]*\/\/.*/gm, '').trim()));
}

/** Parses a TOML file, or returns an empty table. */
export async function readToml(text: string | null): Promise<Readonly<Record<string, unknown>>> {
  try {
    return table((await import('smol-toml')).parse(text ?? ''));
  } catch {
    return {}; // the tools that read the file will report its syntax error
  }
}

/** Whether `path` is `directory` or lies below it. */
export const isWithin = (path: string, directory: string): boolean =>
  directory === '' || path === directory || path.startsWith(`${directory}/`);

/** Matches a workspace glob, where `*` matches within a name and `**` across directories. */
export function matchesWorkspaceGlob(glob: string, directory: string): boolean {
  const pattern = glob
    .replaceAll(/^\.\/|\/+$/g, '')
    .split('/')
    .map((step) =>
      step === '**'
        ? '(?:[^/]+/)*'
        : `${step.replaceAll(/[.+^${}()|[\]\\?]/g, '\\$&').replaceAll('*', '[^/]*')}/`,
    );
  return new RegExp(`^${pattern.join('')}$`).test(`${directory}/`);
}

const PYTHON_MANIFESTS = [
  'pytest.ini',
  'pyproject.toml',
  'setup.cfg',
  'setup.py',
  'tox.ini',
  'requirements.txt',
  'Pipfile',
];

export const hasPythonManifest = (files: ReadonlySet<string>, directory: string): boolean =>
  PYTHON_MANIFESTS.some((name) => files.has(pathInDirectory(directory, name)));

/**
 * Returns the outermost Python projects. In a repository without any Python manifest, that is the
 * root.
 */
export function pythonProjects(files: ReadonlySet<string>): string[] {
  const hasManifest = [...files].some((file) =>
    PYTHON_MANIFESTS.includes(file.slice(file.lastIndexOf('/') + 1)),
  );
  return hasManifest ? projectRoots(files, PYTHON_MANIFESTS) : [''];
}
