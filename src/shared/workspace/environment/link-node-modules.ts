/**
 * Gives a clone its `node_modules` without downloading or copying the whole tree: the clone gets its own directory, whose entries
 * are symbolic links to the user's installed packages.
 *
 * In a monorepo, `node_modules` also has links to the repository's own packages, here called "siblings". Those links are
 * redirected into the clone, so that checks see the change rather than the user's files. Node resolves modules from real paths,
 * so a linked package that depends on a sibling would load the user's version of the sibling. Those few packages are copied
 * instead.
 *
 * This file never writes to the user's tree. Programs cannot do so through a link either: the sandbox discards such writes with
 * an overlay mount, or else the links point to private copies of the packages (`PrivateCopies`).
 */
import { isUtf8 } from 'node:buffer';
import { createHash } from 'node:crypto';
import { type Dirent, mkdirSync, realpathSync } from 'node:fs';
import {
  cp,
  copyFile,
  link,
  lstat,
  mkdir,
  readdir,
  readFile,
  readlink,
  realpath,
  rm,
  stat,
  symlink,
  writeFile,
} from 'node:fs/promises';
import { dirname, isAbsolute, join, relative, resolve, sep } from 'node:path';
import { entryAt } from '../../../runtime/embedded/paths.ts';
import { projectFiles } from './install/files.ts';
import { type PrivateCopies, TOOL_CACHES } from './private-copies.ts';

export interface LinkedModules {
  /** The directories, relative to the repository root, that received a `node_modules`. */
  readonly directories: readonly string[];
  readonly links: number;
  /** Packages that were copied instead of linked. */
  readonly copied: readonly string[];
  /** Warnings for the user, about links that leave the repository and packages too large to copy. */
  readonly notes: readonly string[];
}

/**
 * Directories inside `node_modules` in which pnpm, Bun and others store the real packages. They may contain links to siblings.
 */
const STORES = new Set(['.pnpm', '.bun', '.store']);
/**
 * Shared ESLint configs must be copied too. Their file patterns are relative to their real location, so through a link ESLint
 * would ignore every file of the clone.
 */
const LOCATION_SENSITIVE = /(?:^|[/+])eslint-config(?:-|@|$)/;
/**
 * The largest package that is copied. It is generous, since a package that depends on a sibling is nearly always a plugin of a
 * few kilobytes.
 */
const COPY_BYTES_MAX = 32 * 1024 * 1024;
/** Text files in `.bin` up to this size are treated as pnpm or bun launcher scripts, whose absolute paths must be rewritten. */
const LAUNCHER_BYTES_MAX = 64 * 1024;

/**
 * Links the packages installed in `source` into `clone`.
 *
 * - `links` is a cache of symbolic links, on the same disk and shared between clones. Each symbolic link is created once and then
 * hard-linked from there, because creating an inode can cost fifty times as much on a busy disk. Symbolic links are immutable, so
 * sharing them is safe.
 * - `packages` lists the directories to handle. Default: all with a package.json.
 * - With `copies`, the links point to the clone's private copies of the packages instead of `source`.
 */
export async function linkNodeModules(
  clone: string,
  source: string,
  links: string | null = null,
  packages?: readonly string[],
  copies?: PrivateCopies,
): Promise<LinkedModules> {
  // Links to private copies are never shared between clones.
  const linkCache = process.platform === 'linux' && copies === undefined ? links : null;
  const linker = new NodeModulesLinker(realpathSync.native(clone), realpathSync.native(source), linkCache, copies);
  if (links !== null) mkdirSync(links, { recursive: true });
  const wanted = (packages ?? packageDirectories(await projectFiles(linker.clone))).toSorted();
  // The trailing slash follows a symbolic link and matches only a directory.
  const directories = wanted.filter((directory) => entryAt(join(linker.source, directory, 'node_modules/')) !== null);
  for (const directory of directories) await linker.linkDirectory(directory);
  return { directories, links: linker.links, copied: linker.copied.toSorted(), notes: linker.notes };
}

/** Returns the root ('') and every directory in `files` that contains a package.json. */
export function packageDirectories(files: readonly string[]): string[] {
  return ['', ...files.flatMap((path) => /^(.*)\/package\.json$/.exec(path)?.[1] ?? [])];
}

class NodeModulesLinker {
  readonly clone: string;
  readonly source: string;
  links = 0;
  readonly copied: string[] = [];
  readonly notes: string[] = [];
  /** The cache of symbolic links, named by the hash of their target. If null, every link is created from scratch. */
  readonly #linkCache: string | null;
  /** The names of the siblings found so far. The root is processed first, so its siblings are known in nested directories. */
  readonly #siblings = new Set<string>();
  /** The names of the packages that depend on a sibling. */
  readonly #siblingDependents = new Set<string>();
  readonly #copies: PrivateCopies | undefined;
  /**
   * `from` is the user's `node_modules` that is being processed. `to` is where the new links point: either `from` itself, or a
   * private copy of it.
   */
  #modules = { from: '', to: '' };

  constructor(clone: string, source: string, linkCache: string | null, copies?: PrivateCopies) {
    this.#copies = copies;
    this.clone = clone;
    this.#linkCache = linkCache;
    this.source = source;
  }

  async linkDirectory(directory: string): Promise<void> {
    const from = join(this.source, directory, 'node_modules');
    const to = join(this.clone, directory, 'node_modules');
    await rm(to, { recursive: true, force: true });
    await mkdir(to, { recursive: true });
    this.#modules = { from, to: (await this.#copies?.directory(from, this.source)) ?? from };
    const entries = await list(from);
    const toCopy = await this.packagesToCopy(from, entries);
    await Promise.all(entries.map((entry) => this.linkEntry(from, to, entry, toCopy)));
  }

  async linkEntry(from: string, to: string, entry: Dirent, toCopy: ReadonlySet<string>): Promise<void> {
    const sourcePath = join(from, entry.name);
    const destination = join(to, entry.name);
    // Directories that tools write caches to start empty.
    if (TOOL_CACHES.has(entry.name)) await mkdir(destination);
    else if (entry.isSymbolicLink()) await this.recreateLink(sourcePath, destination);
    else if (entry.name === '.bin') await this.linkBinaries(sourcePath, destination);
    else if (STORES.has(entry.name) && entry.isDirectory()) await this.linkStore(sourcePath, destination);
    else if (entry.isFile()) await copyFile(sourcePath, destination);
    else if (entry.isDirectory() && entry.name.startsWith('@')) {
      await mkdir(destination);
      for (const scoped of await list(sourcePath))
        await this.linkPackage(join(sourcePath, scoped.name), join(destination, scoped.name), scoped, toCopy);
    } else await this.linkPackage(sourcePath, destination, entry, toCopy);
  }

  async linkPackage(sourcePath: string, destination: string, entry: Dirent, toCopy: ReadonlySet<string>): Promise<void> {
    if (entry.isSymbolicLink()) return this.recreateLink(sourcePath, destination);
    if (toCopy.has(sourcePath)) return this.copy(sourcePath, destination, toCopy);
    return this.linkInstalled(sourcePath, destination);
  }

  /** Creates a link at `destination` to an entry of the source `node_modules`, or to its private copy. */
  linkInstalled(sourcePath: string, destination: string): Promise<void> {
    return this.createSymlink(this.#modules.to + sourcePath.slice(this.#modules.from.length), destination);
  }

  /** Recreates a symbolic link. A target inside the repository is redirected into the clone, and any other target is kept. */
  async recreateLink(sourcePath: string, destination: string): Promise<void> {
    const target = await readlink(sourcePath);
    const resolvedTarget = resolve(dirname(sourcePath), target);
    if (within(resolvedTarget, this.source)) {
      const inClone = join(this.clone, relative(this.source, resolvedTarget));
      // The target is in a store (`node_modules/x -> .pnpm/...`) or is a sibling. Either way, point to the same place in the
      // clone.
      await this.createSymlink(inClone, destination, relative(dirname(destination), inClone));
      return;
    }
    // The link may also reach a sibling indirectly, through another symbolic link.
    const real = await realpath(sourcePath).catch(() => resolvedTarget);
    if (within(real, this.source) && !real.slice(this.source.length).split(sep).includes('node_modules')) {
      const inClone = join(this.clone, relative(this.source, real));
      await this.createSymlink(inClone, destination, relative(dirname(destination), inClone));
      return;
    }
    this.notes.push(`${relative(this.source, sourcePath)} links to ${real}, outside the repository: it is used as it is there`);
    await (this.#copies === undefined ? this.createSymlink(real, destination) : this.linkInstalled(sourcePath, destination));
  }

  /**
   * Creates a symbolic link at `destination`, from the cache if possible. `text` is the target as written in the link, which may
   * be relative.
   */
  async createSymlink(target: string, destination: string, text: string = target): Promise<void> {
    this.links += 1;
    const cachedLink =
      this.#linkCache === null ? null : join(this.#linkCache, createHash('sha256').update(text).digest('hex').slice(0, 32));
    if (cachedLink === null) return symlink(text, destination);
    try {
      await link(cachedLink, destination); // on Linux this hard-links the symbolic link itself, not its target
    } catch {
      // Hard-linking failed: the symbolic link is not cached yet, has reached the limit of 65,000 hard links, or is on another
      // disk.
      await symlink(text, destination);
      await link(destination, cachedLink).catch(() => undefined);
    }
  }

  async linkBinaries(sourcePath: string, destination: string): Promise<void> {
    await mkdir(destination);
    await Promise.all(
      (await list(sourcePath)).map(async (entry) => {
        const from = join(sourcePath, entry.name);
        const to = join(destination, entry.name);
        if (entry.isSymbolicLink()) return this.recreateLink(from, to);
        if (!entry.isFile()) return this.linkInstalled(from, to);
        const { size: bytes, mode } = await lstat(from);
        if (bytes > LAUNCHER_BYTES_MAX) return copyFile(from, to);
        const content = await readFile(from);
        if (content.includes(0) || !isUtf8(content)) return copyFile(from, to);
        return writeFile(to, content.toString().replaceAll(`${this.source}/`, `${this.clone}/`), { mode });
      }),
    );
  }

  /**
   * Recreates a store such as `.pnpm`. It has one directory per package version, which contains `node_modules/<package>` and
   * links to that package's dependencies.
   */
  async linkStore(sourcePath: string, destination: string): Promise<void> {
    await mkdir(destination);
    const entries = (await list(sourcePath)).filter((entry) => entry.name !== 'node_modules');
    const entriesToCopy = await this.storeEntriesToCopy(sourcePath, entries);
    await Promise.all(
      entries.map(async (entry) => {
        const from = join(sourcePath, entry.name);
        const to = join(destination, entry.name);
        if (!entry.isDirectory()) return entry.isSymbolicLink() ? this.recreateLink(from, to) : copyFile(from, to);
        if (!entriesToCopy.has(entry.name)) return this.linkInstalled(from, to);
        await mkdir(join(to, 'node_modules'), { recursive: true });
        return this.linkStoreMembers(join(from, 'node_modules'), join(to, 'node_modules'));
      }),
    );
    if ((await stat(join(sourcePath, 'node_modules')).catch(() => null)) !== null) {
      await mkdir(join(destination, 'node_modules'));
      await this.linkStoreMembers(join(sourcePath, 'node_modules'), join(destination, 'node_modules'));
    }
  }

  /** Recreates a `node_modules` inside a store: links are recreated and real packages are copied. */
  async linkStoreMembers(from: string, to: string): Promise<void> {
    for (const entry of await list(from)) {
      const sourcePath = join(from, entry.name);
      const destination = join(to, entry.name);
      if (entry.isSymbolicLink()) await this.recreateLink(sourcePath, destination);
      else if (entry.name === '.bin') await this.linkBinaries(sourcePath, destination);
      else if (entry.name.startsWith('@')) {
        await mkdir(destination, { recursive: true });
        await this.linkStoreMembers(sourcePath, destination);
      } else await this.copy(sourcePath, destination, new Set());
    }
  }

  /**
   * Returns the store entries that must be copied: ESLint configs, and entries whose links lead to a sibling, directly or not.
   */
  async storeEntriesToCopy(store: string, entries: readonly Dirent[]): Promise<Set<string>> {
    const needs = new Map<string, Set<string>>();
    const entriesToCopy = new Set<string>();
    await Promise.all(
      entries.map(async (entry) => {
        if (!entry.isDirectory()) return;
        if (LOCATION_SENSITIVE.test(entry.name)) entriesToCopy.add(entry.name);
        const own = new Set<string>();
        needs.set(entry.name, own);
        const top = join(store, entry.name, 'node_modules');
        for (const each of await list(top)) {
          const names =
            each.name.startsWith('@') && each.isDirectory()
              ? (await list(join(top, each.name))).map((one) => join(each.name, one.name))
              : [each.name];
          for (const name of names) {
            const target = await readlink(join(top, name)).catch(() => null);
            if (target === null) continue;
            const resolvedTarget = resolve(dirname(join(top, name)), target);
            if (within(resolvedTarget, store)) own.add(relative(store, resolvedTarget).split(sep)[0]!);
            else if (within(resolvedTarget, this.source)) entriesToCopy.add(entry.name);
          }
        }
      }),
    );
    addTransitiveDependents(needs, entriesToCopy);
    return entriesToCopy;
  }

  /**
   * Returns the packages of a flat `node_modules` that must be copied: ESLint configs, and direct or indirect dependents of a
   * sibling.
   */
  async packagesToCopy(from: string, entries: readonly Dirent[]): Promise<Set<string>> {
    const siblings = this.#siblings;
    const packages: [name: string, path: string][] = [];
    for (const entry of entries) {
      if (entry.name.startsWith('.')) continue;
      const names =
        entry.name.startsWith('@') && entry.isDirectory()
          ? (await list(join(from, entry.name))).map((one) => [join(entry.name, one.name), one] as const)
          : [[entry.name, entry] as const];
      for (const [name, one] of names) {
        if (one.isDirectory()) packages.push([name, join(from, name)]);
        else if (one.isSymbolicLink()) {
          const real = await realpath(join(from, name)).catch(() => '');
          if (within(real, this.source) && !real.slice(this.source.length).split(sep).includes('node_modules'))
            siblings.add(name);
        }
      }
    }
    const locationSensitive = packages.flatMap(([name, path]) => (LOCATION_SENSITIVE.test(name) ? [path] : []));
    if (siblings.size === 0) return new Set(locationSensitive);
    const needs = new Map<string, Set<string>>();
    const dependents = new Set<string>();
    const declared = await readHiddenLockFile(from);
    await Promise.all(
      packages.map(async ([name, path]) => {
        const names = declared?.get(name) ?? (await readDependencyNames(path));
        needs.set(name, new Set(names));
        if (names.some((needed) => siblings.has(needed) || this.#siblingDependents.has(needed))) dependents.add(name);
      }),
    );
    addTransitiveDependents(needs, dependents);
    for (const name of dependents) this.#siblingDependents.add(name);
    return new Set([...locationSensitive, ...[...dependents].map((name) => join(from, name))]);
  }

  /** Copies one package, or links it if it is too large. Its nested `node_modules` is handled entry by entry. */
  async copy(sourcePath: string, destination: string, toCopy: ReadonlySet<string>): Promise<void> {
    const bytes = await directorySize(sourcePath, COPY_BYTES_MAX);
    const name = relative(this.source, sourcePath);
    if (bytes > COPY_BYTES_MAX) {
      this.notes.push(
        `${name} needs a package of this repository and is too big to copy: it sees the user's version of that package`,
      );
      await this.linkInstalled(sourcePath, destination);
      return;
    }
    await cp(sourcePath, destination, {
      recursive: true,
      verbatimSymlinks: true,
      filter: (path) => path === sourcePath || !path.startsWith(join(sourcePath, 'node_modules')),
    });
    this.copied.push(name);
    const nested = join(sourcePath, 'node_modules');
    const own = await list(nested);
    if (own.length === 0) return;
    await mkdir(join(destination, 'node_modules'));
    for (const entry of own) await this.linkEntry(nested, join(destination, 'node_modules'), entry, toCopy);
  }
}

/**
 * Adds to `dependents` every package that depends, directly or not, on a package in that set. `needs` maps each package to its
 * dependencies.
 */
function addTransitiveDependents(needs: ReadonlyMap<string, ReadonlySet<string>>, dependents: Set<string>): void {
  const users = new Map<string, string[]>();
  for (const [name, own] of needs) for (const needed of own) users.set(needed, [...(users.get(needed) ?? []), name]);
  const pending = [...dependents];
  for (let name = pending.pop(); name !== undefined; name = pending.pop())
    for (const user of users.get(name) ?? []) {
      if (dependents.has(user)) continue;
      dependents.add(user);
      pending.push(user);
    }
}

/**
 * Reads the dependencies of all installed packages from `node_modules/.package-lock.json`, which takes one read instead of
 * hundreds.
 */
async function readHiddenLockFile(nodeModules: string): Promise<Map<string, string[]> | null> {
  try {
    const lock = JSON.parse(await readFile(join(nodeModules, '.package-lock.json'), 'utf8')) as {
      packages?: Record<string, Record<string, unknown>>;
    };
    const found = new Map<string, string[]>();
    for (const [path, entry] of Object.entries(lock.packages ?? {})) {
      if (!path.startsWith('node_modules/') || path.indexOf('/node_modules/') > 0) continue;
      found.set(path.slice('node_modules/'.length), dependencyNames(entry));
    }
    return found;
  } catch {
    return null;
  }
}

async function readDependencyNames(directory: string): Promise<string[]> {
  try {
    return dependencyNames(JSON.parse(await readFile(join(directory, 'package.json'), 'utf8')) as Record<string, unknown>);
  } catch {
    return [];
  }
}

function dependencyNames(manifest: Readonly<Record<string, unknown>>): string[] {
  return ['dependencies', 'peerDependencies', 'optionalDependencies'].flatMap((field) => Object.keys(manifest[field] ?? {}));
}

/** Returns the total size of the files in a directory. Stops counting above `max`. */
async function directorySize(directory: string, max: number): Promise<number> {
  let bytes = 0;
  const pending = [directory];
  for (let next = pending.pop(); next !== undefined && bytes <= max; next = pending.pop())
    for (const entry of await list(next)) {
      if (entry.isDirectory() && entry.name !== 'node_modules') pending.push(join(next, entry.name));
      else if (entry.isFile()) bytes += (await lstat(join(next, entry.name))).size;
    }
  return bytes;
}

function within(path: string, directory: string): boolean {
  return isAbsolute(path) && (path === directory || path.startsWith(directory + sep));
}

async function list(directory: string): Promise<Dirent[]> {
  return readdir(directory, { withFileTypes: true }).catch(() => []);
}

/**
 * Lists the directories outside the repository to which its root `node_modules` links, such as a linked package, a store or a
 * parent's `node_modules`. A sandboxed program needs access to them. A target inside a `node_modules` is replaced by that
 * `node_modules`.
 */
export async function externalLinkTargets(repository: string): Promise<string[]> {
  const top = await realpath(repository);
  const outside = new Set<string>();
  const visit = async (directory: string): Promise<void> => {
    for (const entry of await readdir(directory, { withFileTypes: true }).catch(() => [] as Dirent[])) {
      const path = join(directory, entry.name);
      if (entry.isDirectory() && entry.name.startsWith('@')) await visit(path);
      if (!entry.isSymbolicLink()) continue;
      const target = await realpath(path).catch(() => null); // skip dangling links
      if (target === null || target === top || target.startsWith(top + sep)) continue;
      const at = target.lastIndexOf(`${sep}node_modules${sep}`);
      outside.add(at < 0 ? target : target.slice(0, at + `${sep}node_modules`.length));
    }
  };
  await visit(join(top, 'node_modules'));
  return [...outside];
}
