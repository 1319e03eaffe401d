/**
 * Finds the JavaScript projects of a checkout, and the files that decide what their package manager
 * installs.
 */
import { existsSync } from 'node:fs';
import { readdir } from 'node:fs/promises';
import { join, posix } from 'node:path';
import { compileGlob } from '../../../../../../core/structures/glob.ts';
import {
  readCheckoutBytes,
  parentDirectory,
  parseObject,
  type Table,
  table,
  readCheckoutText,
} from './files.ts';
import type { InstallContext } from './request.ts';

/**
 * A single package, or a monorepo of packages, that one command installs. `root` is its directory
 * in the repository.
 */
export interface NodeProject {
  readonly root: string;
  /** Directories of its packages, the root first. */
  readonly members: readonly string[];
  readonly manager: 'npm' | 'pnpm' | 'yarn' | 'Yarn 2 or later' | 'bun';
  /** Path of the lock file in the checkout, or null. */
  readonly lock: string | null;
}

/** The dependency declarations of a project in one tree. */
export interface DependencyDeclarations {
  /**
   * Each package.json by directory, reduced to the fields that an installation reads. Null if it is
   * missing or not valid JSON.
   */
  readonly manifests: ReadonlyMap<string, Table | null>;
  /** The content of the lock file, the monorepo settings, patches and local packages, by path. */
  readonly files: ReadonlyMap<string, Buffer>;
  /** Local dependencies that lie outside the repository. */
  readonly outside: readonly string[];
}

const LOCKS = [
  ['pnpm-lock.yaml', 'pnpm'],
  ['yarn.lock', 'yarn'],
  ['bun.lock', 'bun'],
  ['bun.lockb', 'bun'],
  ['npm-shrinkwrap.json', 'npm'],
  ['package-lock.json', 'npm'],
] as const;
const SECTIONS = ['dependencies', 'devDependencies', 'optionalDependencies', 'peerDependencies'];
const SETTINGS = [
  'peerDependenciesMeta',
  'dependenciesMeta',
  'overrides',
  'resolutions',
  'pnpm',
  'workspaces',
  'allowScripts',
];
/**
 * Further package.json fields that an installation needs. `scripts` is left out, because a script
 * could read files that are not part of the installation's cache key.
 */
const IDENTITY = ['name', 'version', 'private', 'bin', 'packageManager'];

/**
 * Groups the checkout's package.json files into projects. Outer directories come first, so a
 * package joins the project whose workspace globs match it, or else starts a project of its own.
 */
export async function nodeProjects({ clone, files }: InstallContext): Promise<NodeProject[]> {
  const directories = files
    .filter((path) => posix.basename(path) === 'package.json')
    .map(parentDirectory);
  const projects: (NodeProject & { members: string[]; includes(directory: string): boolean })[] =
    [];
  for (const directory of directories.toSorted((a, b) => a.length - b.length || (a < b ? -1 : 1))) {
    const owner = projects.findLast((project) => project.includes(directory));
    if (owner !== undefined) {
      owner.members.push(directory);
    } else if (!/(^|\/)(_{0,2}fixtures?_{0,2}|testdata|vendor)(\/|$)/.test(directory)) {
      const manifest =
        parseObject(await readCheckoutText(clone, join(directory, 'package.json'))) ?? {};
      const workspace = await readCheckoutText(clone, join(directory, 'pnpm-workspace.yaml'));
      const globs =
        workspace === null
          ? (table(manifest.workspaces).packages ?? manifest.workspaces)
          : await pnpmPackages(workspace);
      const locks = LOCKS.filter(([name]) => files.includes(join(directory, name)));
      const named = /^(npm|pnpm|yarn|bun)@/.exec(
        typeof manifest.packageManager === 'string' ? manifest.packageManager : '',
      )?.[1];
      const manager =
        (named as NodeProject['manager'] | undefined) ??
        locks[0]?.[1] ??
        (workspace === null ? 'npm' : 'pnpm');
      const lock = locks.find(([, other]) => other === manager)?.[0];
      projects.push({
        root: directory,
        members: [directory],
        manager:
          manager === 'yarn' && files.includes(join(directory, '.yarnrc.yml'))
            ? 'Yarn 2 or later'
            : manager,
        lock: lock === undefined ? null : join(directory, lock),
        includes: matcher(
          directory,
          Array.isArray(globs) ? globs.filter((glob) => typeof glob === 'string') : [],
        ),
      });
    }
  }
  return projects;
}

async function pnpmPackages(text: string): Promise<unknown> {
  const { parse } = await import('yaml');
  try {
    return table(parse(text)).packages;
  } catch {
    return []; // pnpm will report the syntax error
  }
}

/**
 * Returns a function that tells whether the workspace globs `patterns`, relative to `root`, include
 * a directory.
 */
function matcher(root: string, patterns: readonly string[]): (directory: string) => boolean {
  const matches = (pattern: string, directory: string): boolean => {
    const glob = compileGlob(posix.join(pattern, 'package.json'));
    return (
      glob.ok &&
      glob.matches(posix.join(posix.relative(`/${root}`, `/${directory}`), 'package.json'))
    );
  };
  return (directory) =>
    (root === '' || directory.startsWith(`${root}/`)) &&
    patterns.some((pattern) => matches(pattern, directory)) &&
    !patterns.some((pattern) => pattern.startsWith('!') && matches(pattern.slice(1), directory));
}

/** Reads a project's declarations from `top`, which is the checkout or the user's working tree. */
export async function readDeclared(
  top: string,
  project: NodeProject,
): Promise<DependencyDeclarations> {
  const manifests = new Map<string, Table | null>();
  const files = new Map<string, Buffer>();
  const outside: string[] = [];
  const addFile = async (path: string): Promise<boolean> => {
    const bytes = await readCheckoutBytes(top, path);
    if (bytes !== null) files.set(path, bytes);
    return bytes !== null;
  };
  const addDirectory = async (directory: string): Promise<void> => {
    for (const entry of await readdir(join(top, directory), { withFileTypes: true }).catch(
      () => [],
    )) {
      if (entry.isFile()) {
        await addFile(join(directory, entry.name));
      } else if (entry.isDirectory() && !/^(node_modules|\.git)$/.test(entry.name)) {
        await addDirectory(join(directory, entry.name));
      }
    }
  };
  const directories = new Set(project.members);
  for (const directory of directories) {
    const manifest = parseObject(await readCheckoutText(top, join(directory, 'package.json')));
    const fields = Object.entries(manifest ?? {}).filter(([name]) =>
      [SECTIONS, SETTINGS, IDENTITY].some((names) => names.includes(name)),
    );
    manifests.set(directory, manifest === null ? null : Object.fromEntries(fields));
    for (const spec of [...SECTIONS, 'overrides', 'resolutions'].flatMap((name) =>
      Object.values(table(manifest?.[name])),
    )) {
      // A local dependency is written as `file:path`, `link:path` or a plain path. It is either an
      // archive, which is added to `files`, or a directory, which this loop then visits too.
      const local =
        typeof spec === 'string' ? /^(?:(file|link):|(?=\.{0,2}\/))(.*)$/.exec(spec) : null;
      if (local === null) continue;
      const path = posix.join(directory, local[2]!).replace(/\/$/, '').replace(/^\.$/, '');
      // An absolute path means the same from any directory, so nothing has to be copied.
      if (/^[/~]/.test(local[2]!)) continue;
      if (/^\.\.(\/|$)/.test(path)) {
        outside.push(local[0]);
      } else if (!(await addFile(path)) && existsSync(join(top, path, 'package.json'))) {
        directories.add(path);
        // npm links a local directory, but the other package managers copy it and so need its
        // files.
        if (project.manager !== 'npm' && local[1] !== 'link' && path !== project.root) {
          await addDirectory(path);
        }
      }
    }
  }
  if (project.lock !== null) await addFile(project.lock);
  if (project.manager === 'pnpm') {
    await addFile(join(project.root, 'pnpm-workspace.yaml'));
    await addDirectory(join(project.root, 'patches'));
  }
  return { manifests, files, outside };
}

/**
 * Flattens the declarations into a set of strings, so that two trees can be compared. If the sets
 * differ, a new installation is needed. If one is a subset of the other, dependencies were only
 * removed.
 */
export function declarationEntries(
  { manifests, files }: DependencyDeclarations,
  project: NodeProject,
): Set<string> {
  const entries = new Set<string>();
  for (const [directory, manifest] of manifests) {
    if (manifest === null) continue;
    for (const section of SECTIONS) {
      for (const [name, spec] of Object.entries(table(manifest[section]))) {
        entries.add(JSON.stringify([directory, name, spec]));
      }
    }
    for (const name of directory === project.root ? SETTINGS : ['name', 'bin']) {
      if (manifest[name] !== undefined) {
        entries.add(JSON.stringify([directory, [name], manifest[name]]));
      }
    }
  }
  for (const [path, bytes] of files) {
    if (path !== project.lock) {
      if (posix.basename(path) !== 'package.json') {
        entries.add(`${path}\0${bytes.toString('latin1').replaceAll('\r\n', '\n')}`);
      }
      continue;
    }
    const packages =
      project.manager === 'npm' ? parseObject(bytes.toString('utf8'))?.packages : undefined;
    // An npm lock file gives one entry per package. Any other lock file is split into blocks of
    // lines, so that removing a dependency only removes entries.
    if (packages === undefined) {
      for (const block of bytes
        .toString('latin1')
        .replaceAll('\r\n', '\n')
        .split(/\n\n|\n(?= {6}[^ ]+:\n)/)) {
        entries.add(block.trim());
      }
    }
    for (const [at, entry] of Object.entries(table(packages))) {
      const { version, integrity, resolved } = table(entry);
      if (at.includes('node_modules/')) {
        entries.add(JSON.stringify([at, version, integrity ?? resolved]));
      }
    }
  }
  return entries;
}

/** Returns the names in `dependencies` and `devDependencies`. */
export function requiredDependencies(manifest: Table | null | undefined): string[] {
  return Object.keys({ ...table(manifest?.dependencies), ...table(manifest?.devDependencies) });
}

/** Returns the names in all dependency sections, including optional and peer dependencies. */
export function allDependencyNames(manifest: Table | null | undefined): string[] {
  return SECTIONS.flatMap((section) => Object.keys(table(manifest?.[section])));
}

/**
 * Resolves the package `name` from `directory` as Node would, searching no higher than `top`.
 * Returns its directory or null.
 */
export function resolvePackage(top: string, directory: string, name: string): string | null {
  for (let at = directory; ; at = parentDirectory(at)) {
    const path = join(top, at, 'node_modules', name);
    if (existsSync(path)) return path;
    if (at === '') return null;
  }
}
