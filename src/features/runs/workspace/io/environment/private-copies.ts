/**
 * Private copies of installed dependencies. Normally the sandbox protects the user's packages with
 * an overlay mount. Where it cannot, each checkout gets copies of the packages.
 *
 * The copies for one checkout form a "set", a directory in `<prepared>/copies` named by a hash of
 * the checkout's path. When that checkout is deleted, the next checkout takes over the set, and the
 * imported `mirror` recopies only what differs. So there are only as many sets as concurrent
 * checkouts.
 *
 * A set contains:
 *
 *   owner        the checkout's path
 *   state.json   for each copy, hashes of file metadata ("signatures") by which `mirror` finds what changed
 *   ready        a list of the copies that the checkout uses
 *   tree/        copies of directories in the repository, at their relative paths; a `node_modules` moves into the checkout
 *   outside/     copies of other directories, at their absolute paths
 */
import { createHash } from 'node:crypto';
import {
  existsSync,
  mkdirSync,
  readFileSync,
  realpathSync,
  rmSync,
  statSync,
  writeFileSync,
} from 'node:fs';
import { basename, dirname, join, relative } from 'node:path';
import { escapeRegExp } from '../../../../../core/kernel/escape-regexp.ts';
import { ActivityError } from '../../../../../runtime/embedded/activity.ts';
import type { Sandbox } from '../../../../../runtime/embedded/exec.ts';
import {
  entryAt,
  move,
  namesIn,
  realPath,
  removeAll,
  within,
} from '../../../../../runtime/embedded/paths.ts';
import { removeTree } from '../repository/remove-tree.ts';
import { layersOnDisk } from '../../../../../runtime/embedded/supervisor/sandbox.ts';
import { mirror, type MirrorRules, ensureUsableDirectory, type Signatures } from './mirror.ts';

/**
 * Directories in `node_modules` that tools write to. They are not copied, so each checkout starts
 * with empty ones.
 */
export const TOOL_CACHES: ReadonlySet<string> = new Set(
  '.cache .vite .vite-temp .vitest .tmp .parcel-cache .turbo'.split(' '),
);

const VIRTUAL_ENV_PARTS = /^(?:pyvenv\.cfg$|(?:bin|lib|lib64|include|share)(?:\/|$))/;
const UNUSED_MS_MAX = 24 * 3_600_000;
const SHEBANG_BYTES_MAX = 127;

export interface Checkout {
  /** Real path of the checkout. */
  readonly clone: string;
  /** Real path of the user's repository. */
  readonly repository: string;
  /** Skein's cache directory, which all checkouts share. */
  readonly prepared: string;
}

const copiesByCheckout = new Map<string, PrivateCopies>();

/**
 * Whether private copies are needed, because the sandbox or a file system does not support overlays
 * that keep their writes.
 */
export async function needsCopies(
  mode: Sandbox['mode'],
  { clone, repository }: Checkout,
): Promise<boolean> {
  return mode !== 'full' || !(await layersOnDisk(clone)) || !(await layersOnDisk(repository));
}

/**
 * Takes the copies out of a checkout that no program uses any more, for the next checkout to
 * repair.
 */
export function reclaimCopies(clone: string): void {
  copiesByCheckout.get(join(realPath(dirname(clone)) ?? '', basename(clone)))?.reclaim();
}

/**
 * Returns the copies for a new or freshly cleaned checkout. Changes that earlier programs made to a
 * copy are reverted when it is next requested.
 */
export function freshCopies(checkout: Checkout): PrivateCopies {
  for (const clone of copiesByCheckout.keys()) {
    if (!existsSync(clone)) copiesByCheckout.delete(clone);
  }
  const copies = new PrivateCopies(checkout, false);
  copiesByCheckout.set(checkout.clone, copies);
  return copies;
}

/** Returns the copies that a checkout already has, even if an earlier process prepared it. */
export function currentCopies(checkout: Checkout): PrivateCopies {
  const copies = copiesByCheckout.get(checkout.clone) ?? new PrivateCopies(checkout, true);
  copiesByCheckout.set(checkout.clone, copies);
  return copies;
}

export class PrivateCopies {
  readonly #checkout: Checkout;
  readonly #set: string;
  /**
   * The signatures of each copy, keyed by its path relative to the set. Null until the set is
   * acquired.
   */
  #state: Record<string, Signatures> | null = null;
  /** The copies that are up to date and in use, so that they must not be mirrored again. */
  readonly #ready = new Set<string>();
  /** The relative paths of the `node_modules` that are in the checkout. */
  readonly #lent = new Set<string>();
  #queue: Promise<unknown> = Promise.resolve();

  /**
   * `isResumed` means that the checkout was already in use, so the copies that the `ready` file
   * lists stay as they are. Otherwise each copy is updated on first use.
   */
  constructor(checkout: Checkout, isResumed: boolean) {
    this.#checkout = checkout;
    mkdirSync(checkout.prepared, { recursive: true });
    this.#set = join(realpathSync.native(checkout.prepared), 'copies', setName(checkout.clone));
    const ready = join(this.#set, 'ready');
    if (entryAt(ready) === null) return;
    if (isResumed) {
      for (const path of readText(ready).match(/[^\0]+/g) ?? []) this.#ready.add(path);
    } else {
      rmSync(ready);
    }
  }

  /** The copies in use, which the checkout's programs may write to. */
  get directories(): string[] {
    return [...this.#ready]
      .map((path) => join(this.#set, path))
      .filter((path) => realPath(path) === path);
  }

  /**
   * Copies the directory `path` into the set, and returns the path of the copy. Symbolic links to
   * the repository's own files are redirected into the checkout. If a link points to an outside
   * directory, that directory is copied too.
   * @throws ActivityError when the copy cannot be written.
   */
  async directory(path: string): Promise<string> {
    const top = this.#checkout.repository;
    const isInRepository = path !== top && within(path, top);
    const key = isInRepository ? join('tree', relative(top, path)) : join('outside', path);
    await this.#copy(path, key, top);
    return join(this.#set, key);
  }

  /**
   * Copies `top/modules` to the same place in the checkout. `top` is the repository, or an
   * installation with its layout.
   */
  async intoCheckout(top: string, modules: string): Promise<void> {
    await this.#copy(
      join(top, modules),
      join('tree', modules),
      top,
      join(this.#checkout.clone, modules),
    );
    this.#lent.add(modules);
  }

  reclaim(): void {
    for (const modules of this.#lent) {
      const path = join(this.#checkout.clone, modules);
      // A program may have replaced the directory, or removed its permissions.
      if (realPath(path) !== path || (statSync(path).mode & 0o700) !== 0o700) continue;
      // A cache may hold the code of a reproduction, which no agent may read.
      for (const name of namesIn(path)) if (TOOL_CACHES.has(name)) removeAll(join(path, name));
      move(path, join(this.#set, 'tree', modules));
    }
    this.#lent.clear();
  }

  #copy(path: string, key: string, top: string, inCheckout?: string): Promise<void> {
    const job = async (): Promise<void> => {
      // The outside directories that copied links point to. The set grows during the loop.
      const linked = new Set<string>();
      await this.#update(path, key, top, linked, inCheckout);
      for (const outside of linked) {
        await this.#update(outside, join('outside', outside), top, linked);
      }
    };
    const turn = this.#queue.then(job).catch((cause: unknown) => {
      const next = 'free disk space, or set SKEIN_CACHE to another directory';
      throw new ActivityError(
        `cannot copy ${path} to ${this.#set}: ${(cause as Error).message}; ${next}`,
        { retryable: false },
      );
    });
    this.#queue = turn.catch(() => undefined);
    return turn;
  }

  async #update(
    path: string,
    key: string,
    top: string,
    linked: Set<string>,
    inCheckout?: string,
  ): Promise<void> {
    if ([...this.#ready].some((ready) => within(key, ready))) return;
    this.#state ??= await acquireSet(this.#set, this.#checkout.clone);
    const state = this.#state;

    let parent = this.#set;
    for (const name of dirname(key).split('/')) {
      parent = join(parent, name);
      await ensureUsableDirectory(parent);
    }

    const from = realpathSync.native(path);
    const to = inCheckout ?? join(this.#set, key);
    if (inCheckout !== undefined) move(join(this.#set, key), inCheckout);
    const rules = this.#rules({ path, from, to, top, linked });
    state[key] = await mirror(from, to, state[key] ?? {}, rules);

    if (inCheckout === undefined) this.#ready.add(key);
    writeFileSync(join(this.#set, 'state.json'), JSON.stringify(state));
    writeFileSync(join(this.#set, 'ready'), [...this.#ready].join('\0'));
  }

  /**
   * Builds the rules for mirroring one directory: where its symbolic links point, which entries are
   * skipped, and how paths in launcher scripts are rewritten. In `job`:
   * - `path` is the directory as requested, `from` is its real path, and `to` is its copy.
   * - `linked` collects the outside directories that links point to.
   */
  #rules(job: {
    path: string;
    from: string;
    to: string;
    top: string;
    linked: Set<string>;
  }): MirrorRules {
    const { path, from, to, top, linked } = job;
    const { clone, repository } = this.#checkout;
    const isVirtualEnv = existsSync(join(from, 'pyvenv.cfg'));
    // After `python -m venv .`, the virtual environment is the repository itself. Only the
    // `VIRTUAL_ENV_PARTS` are copied then.
    const enclosesRepository = this.#encloses(from);
    // Maps a link target inside the repository to its counterpart for this checkout. Returns null
    // for any other target.
    const inRepository = (target: string): string | null => {
      const base = [top, repository].find((root) => within(target, root));
      return base === undefined ? null : join(clone, relative(base, target));
    };

    const moved = new Map([
      [path, to],
      [from, to],
    ]);
    // The launchers of a pnpm workspace's member also name the root's `node_modules`.
    if (within(to, clone)) moved.set(top, clone);
    const movedPattern = new RegExp(
      `(?:${[...moved.keys()].map(escapeRegExp).join('|')})(?![\\w.-])`,
      'g',
    );
    const adaptLauncher = (text: string): string => {
      const relocated = text.replaceAll(movedPattern, (original) => moved.get(original)!);
      return withUsableShebang(relocated, to);
    };
    const launcherDirectory = isVirtualEnv ? 'bin' : '.bin';

    return {
      link: (sourcePath, destination, target) => {
        if (within(target, from)) {
          return relative(dirname(destination), join(to, relative(from, target))) || '.';
        }

        const real = realPath(sourcePath);
        const isFile = real !== null && statSync(real).isFile();
        // Keep the link to the Python interpreter, which locates its libraries relative to its real
        // path.
        const isPython =
          dirname(sourcePath) === join(from, 'bin') &&
          /^(?:python|pypy)/.test(basename(sourcePath));
        if (isVirtualEnv && isFile && isPython) return target;

        const redirected = inRepository(target) ?? inRepository(real ?? target);
        if (redirected !== null) return relative(dirname(destination), redirected) || '.';
        // Point a dangling link into the set, since writing through it would otherwise create its
        // target among the user's files.
        if (real === null) return join(this.#set, 'outside', target);
        // Null makes `mirror` copy the linked file in place of the link.
        if (isFile && !real.includes('/node_modules/')) return null;
        return this.#externalCopyPath(real, linked);
      },
      skips: (inner) => {
        if (enclosesRepository) return !VIRTUAL_ENV_PARTS.test(inner);
        return inner === '.git' || (basename(path) === 'node_modules' && TOOL_CACHES.has(inner));
      },
      launchers: (directory) => (directory === launcherDirectory ? adaptLauncher : null),
    };
  }

  /**
   * Whether a directory contains the repository or the set. Such a directory is never copied in
   * full.
   */
  #encloses(directory: string): boolean {
    return within(this.#set, directory) || within(this.#checkout.repository, directory);
  }

  /**
   * Handles a link to `real`, a path outside the repository. Adds the directories to copy to
   * `linked`, and returns the new link target.
   */
  #externalCopyPath(real: string, linked: Set<string>): string {
    const at = real.indexOf('/node_modules/');
    const directory = at < 0 ? real : real.slice(0, at + '/node_modules'.length);
    if (this.#encloses(directory) || entryAt(directory)?.isDirectory() !== true) return real;
    linked.add(directory);
    // A linked package may resolve its own dependencies from a `node_modules` in a parent
    // directory, so copy those too.
    for (let above = dirname(directory); !this.#encloses(above); above = dirname(above)) {
      if (existsSync(join(above, 'node_modules/'))) linked.add(join(above, 'node_modules'));
    }
    return join(this.#set, 'outside', real);
  }
}

const setName = (clone: string): string =>
  createHash('sha256').update(clone).digest('hex').slice(0, 12);

/**
 * Rewrites a shebang that the kernel would reject because the interpreter path is too long or has a
 * space. The replacement lines are valid in both sh and Python.
 */
function withUsableShebang(text: string, directory: string): string {
  if (!text.startsWith(`#!${directory}/`)) return text;
  const rest = text.slice(`#!${directory}`.length);
  const [line = '', program = '', options = ''] = /^(\S*)(.*)/.exec(rest) ?? [];
  const isShortEnough = Buffer.byteLength(`#!${directory}${line}`) <= SHEBANG_BYTES_MAX;
  if (isShortEnough && !/\s/.test(directory)) return text;

  const quoted = `"${(directory + program).replaceAll(/["$`\\]/g, '\\$&')}"`;
  return `#!/bin/sh\n'''exec' ${quoted}${options} "$0" "$@"\n' '''${rest.slice(line.length)}`;
}

/**
 * Prepares the directory `set` for the checkout `clone`, and returns the stored signatures. If that
 * directory does not exist yet, the set of a deleted checkout is renamed to it. Other sets that
 * were not used for a day are removed.
 */
async function acquireSet(set: string, clone: string): Promise<Record<string, Signatures>> {
  const pool = dirname(set);
  mkdirSync(pool, { recursive: true, mode: 0o700 });
  const abandoned: string[] = [];
  const others = namesIn(pool).map((name) => ({
    name,
    usedAt: entryAt(join(pool, name, 'owner'))?.mtimeMs ?? 0,
  }));

  for (const { name, usedAt } of others.toSorted((a, b) => b.usedAt - a.usedAt)) {
    const other = join(pool, name);
    const owner = readText(join(pool, name, 'owner'));
    // A set is named by the hash of its owner. A mismatch means that another process has renamed
    // the set to take it over, and has not written `owner` yet. The directory's ctime shows when
    // that happened.
    const isOwned = setName(owner) === name;
    if (other === set || (isOwned && existsSync(owner))) continue;

    // Take over the set if there is none yet. Otherwise mark it for removal if it is old. A move
    // fails if another process renamed the set first.
    const lastUsedAt = isOwned ? usedAt : (entryAt(other)?.ctimeMs ?? Date.now());
    if (isOwned && !existsSync(set)) {
      move(other, set);
    } else if (Date.now() - lastUsedAt > UNUSED_MS_MAX) {
      const removed = join(pool, `removed-${setName(name)}`);
      if (move(other, removed)) abandoned.push(removed);
    }
  }

  mkdirSync(set, { recursive: true });
  writeFileSync(join(set, 'owner'), clone);
  for (const path of abandoned) await removeTree(path).catch(() => undefined);

  try {
    return JSON.parse(readText(join(set, 'state.json'))) as Record<string, Signatures>;
  } catch {
    return {}; // the file is missing or was truncated by a crash, so copy everything
  }
}

function readText(path: string): string {
  try {
    return readFileSync(path, 'utf8');
  } catch {
    return '';
  }
}
