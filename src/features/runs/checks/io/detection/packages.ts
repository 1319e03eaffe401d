/**
 * Finds a repository's JavaScript packages and determines their package manager, for check
 * detection.
 */
import { existsSync } from 'node:fs';
import { join } from 'node:path';
import { isRecord } from '../../../../../core/kernel/copy.ts';
import { shellWord } from '../../../../../core/kernel/shell-quote.ts';
import { splitChain, splitWords } from '../../../agents/io/split-words.ts';
import { table, type Table } from '../../../workspace/io/environment/install/files.ts';
import { type Buildable, entryPoints } from './built-packages.ts';
import { matchesWorkspaceGlob, pathInDirectory } from './projects.ts';
import { programArgs } from './script.ts';
import { INSTALL, onPath } from './tools.ts';
import type { Tree } from './tree.ts';

export interface PackageManager {
  readonly name: 'npm' | 'pnpm' | 'yarn' | 'bun';
  /** From the `packageManager` field, or '' if there is none. */
  readonly version: string;
  /**
   * How it was determined: a lock file, the `packageManager` field, or `package.json` for the
   * default.
   */
  readonly source: string;
  /** Whether the package manager is on the PATH. */
  readonly found: boolean;
}

export interface Package extends Buildable {
  readonly needsInstall: boolean;
  /** The `packageManager` field of package.json, or ''. */
  readonly packageManager: string;
  /**
   * Whether the package is a member of the root workspace. A member uses the root's installed
   * packages and lock file.
   */
  readonly member: boolean;
}

/**
 * Returns the root package first, followed by its workspace members and the packages that have
 * their own lock file.
 */
export async function findJsPackages(
  tree: Tree,
  files: ReadonlySet<string>,
  notes: string[],
): Promise<Package[]> {
  const globs: string[] = [];
  const root = await packageAt('', false);
  if (root !== null) {
    globs.push(...[root.workspaces, table(root.workspaces).packages].flat().filter(isText));
    const pnpm = await tree.readFile('pnpm-workspace.yaml');
    if (pnpm !== null) {
      try {
        const value: unknown = (await import('yaml')).parse(pnpm);
        globs.push(...[table(value).packages].flat().filter(isText));
      } catch {
        notes.push('pnpm-workspace.yaml is not readable as YAML: its packages are not checked');
      }
    }
  }

  const others = [...files]
    .filter(
      (file) =>
        file.endsWith('/package.json') &&
        !/(?:^|\/)(?:node_modules|fixtures?|__fixtures__|examples?|templates?)\//.test(file),
    )
    .map((file) => file.slice(0, -'/package.json'.length))
    .toSorted();
  const isMember = (directory: string): boolean =>
    globs.some((glob) => !glob.startsWith('!') && matchesWorkspaceGlob(glob, directory)) &&
    !globs.some((glob) => glob.startsWith('!') && matchesWorkspaceGlob(glob.slice(1), directory));

  // Choose workspace members and packages with their own lock file. Without a root package, also
  // choose every package in the top two directory levels.
  const chosen = others.filter(
    (directory) =>
      isMember(directory) ||
      LOCKS.some(([file]) => files.has(pathInDirectory(directory, file))) ||
      (root === null && directory.split('/').length <= 2),
  );

  const found: Package[] = root === null ? [] : [root];
  for (const directory of chosen) {
    const one = await packageAt(directory, isMember(directory));
    if (one !== null) found.push(one);
  }
  return found;

  async function packageAt(
    directory: string,
    member: boolean,
  ): Promise<(Package & { workspaces: unknown }) | null> {
    const text = await tree.readFile(pathInDirectory(directory, 'package.json'));
    if (text === null) return null;
    try {
      const value: unknown = JSON.parse(text.replace(/^\uFEFF/, ''));
      if (!isRecord(value)) throw new Error('not an object');
      const scripts = readScripts(value);
      const needsInstall = [value.dependencies, value.devDependencies].some(
        (names) => Object.keys(table(names)).length > 0,
      );
      const packageManager = isText(value.packageManager) ? value.packageManager : '';
      const needs = [value.dependencies, value.devDependencies, value.peerDependencies]
        .filter(isRecord)
        .flatMap(Object.keys);
      const identity = {
        directory,
        name: isText(value.name) ? value.name : '',
        entries: entryPoints(value),
        needs,
      };
      return {
        ...identity,
        scripts,
        needsInstall,
        packageManager,
        member,
        workspaces: value.workspaces,
      };
    } catch (error) {
      notes.push(
        `${pathInDirectory(directory, 'package.json')} is not readable: ${(error as Error).message}`,
      );
      return null;
    }
  }
}

export function readScripts({ scripts }: Table): Record<string, string> {
  return Object.fromEntries(
    Object.entries(table(scripts)).filter((row): row is [string, string] => isText(row[1])),
  );
}

const NAMED_MANAGER = /^(npm|pnpm|yarn|bun)@([^+\s]+)/;
const LOCKS: readonly (readonly [string, PackageManager['name']])[] = [
  ['pnpm-lock.yaml', 'pnpm'],
  ['yarn.lock', 'yarn'],
  ['bun.lock', 'bun'],
  ['bun.lockb', 'bun'],
  ['package-lock.json', 'npm'],
  ['npm-shrinkwrap.json', 'npm'],
];

export async function detectPackageManager(
  first: Package,
  files: ReadonlySet<string>,
  path: string,
  notes: string[],
): Promise<PackageManager> {
  const named = NAMED_MANAGER.exec(first.packageManager);
  const locks = LOCKS.filter(([file]) => files.has(pathInDirectory(first.directory, file)));
  const name = managerName(first, files) ?? 'npm';
  const foreignLocks = locks.filter(([, other]) => other !== name);
  if (foreignLocks.length > 0) {
    notes.push(
      `${foreignLocks.map(([file]) => file).join(', ')} does not belong to ${name}, which is used`,
    );
  }
  const source = named !== null ? `packageManager: ${named[0]}` : (locks[0]?.[0] ?? 'package.json');
  return { name, version: named?.[2] ?? '', source, found: await onPath(name, path) };
}

export function installCommand(manager: PackageManager): string {
  if (manager.name === 'npm' || manager.version === '') return INSTALL[manager.name]!;
  return manager.name === 'yarn' && !manager.version.startsWith('1.')
    ? 'corepack enable'
    : `npm install --global ${manager.name}@${manager.version}`;
}

/**
 * Whether a command line starts the package manager. A call inside a script shows only when the
 * command runs.
 */
export function callsManager(line: string, { name }: PackageManager): boolean {
  return (splitChain(line) ?? []).some(
    (command) => programArgs(command)[0] === name && !splitWords(command)?.includes('npx'),
  );
}

/** Returns the packages whose dependencies are declared but not installed. */
export function findUninstalledPackages(
  repository: string,
  packages: readonly Package[],
  files: ReadonlySet<string>,
): Package[] {
  // Yarn Plug'n'Play has `.pnp.cjs` instead of `node_modules`.
  const isInstalled = (directory: string): boolean =>
    files.has(pathInDirectory(directory, '.pnp.cjs')) ||
    ['node_modules', '.pnp.cjs'].some((name) => existsSync(join(repository, directory, name)));
  return packages.filter(
    ({ needsInstall, directory, member }) =>
      needsInstall && !isInstalled(directory) && !(member && isInstalled('')),
  );
}

/**
 * Returns the command that installs a package's dependencies. A workspace member is installed from
 * the root.
 */
export function dependenciesCommand(
  pkg: Package,
  packages: readonly Package[],
  files: ReadonlySet<string>,
): string {
  const owner = pkg.member ? packages[0]! : pkg;
  const { directory } = owner;
  const name = managerName(owner, files) ?? managerName(packages[0]!, files) ?? 'npm';
  const verb =
    name === 'npm' && files.has(pathInDirectory(directory, 'package-lock.json')) ? 'ci' : 'install';
  return `${directory === '' ? '' : `cd ${shellWord(directory)} && `}${name} ${verb}`;
}

/** Returns the manager that the package's `packageManager` field or lock file names. */
function managerName(
  { packageManager, directory }: Package,
  files: ReadonlySet<string>,
): PackageManager['name'] | undefined {
  const named = NAMED_MANAGER.exec(packageManager)?.[1] as PackageManager['name'] | undefined;
  return named ?? LOCKS.find(([file]) => files.has(pathInDirectory(directory, file)))?.[1];
}

const isText = (value: unknown): value is string => typeof value === 'string';
