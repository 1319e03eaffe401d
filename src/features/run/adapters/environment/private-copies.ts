/**
 * Private copies of installed dependencies, for checkouts whose programs get no throwaway layer over the user's own. The copies of
 * one checkout are a set in `<prepared>/copies`, named after the checkout's path. Once that path is gone, the next checkout takes the
 * set over and repairs what differs, so only as many full copies are made as there are checkouts at one time.
 *
 *   owner        the checkout's path
 *   state.json   the signatures of each copied directory (mirror.ts)
 *   ready        the copies that the checkout uses
 *   tree/        copies of directories of the repository, at their relative paths
 *   outside/     copies of other directories, at their absolute paths
 */
import { createHash } from 'node:crypto';
import { existsSync, mkdirSync, readFileSync, realpathSync, renameSync, rmSync, statSync, writeFileSync } from 'node:fs';
import { basename, dirname, join, relative } from 'node:path';
import { ActivityError } from '../../../../runtime/embedded/activity.ts';
import type { Sandbox } from '../../../../runtime/embedded/exec.ts';
import { entryAt, namesIn, realPath, within } from '../../../../runtime/embedded/paths.ts';
import { removeTree } from '../repository/remove-tree.ts';
import { hasLayers } from '../../../../runtime/embedded/warden/sandbox.ts';
import { mirror, type MirrorRules, openDirectory, type Signatures } from './mirror.ts';

/** Directories of a `node_modules` that tools write into while they run: each checkout has its own, empty. */
export const TOOL_CACHES: ReadonlySet<string> = new Set('.cache .vite .vite-temp .vitest .tmp .parcel-cache .turbo'.split(' '));

const VIRTUAL_ENV_PARTS = /^(?:pyvenv\.cfg$|(?:bin|lib|lib64|include|share)(?:\/|$))/;
const UNUSED_MS_MAX = 24 * 3_600_000;
const SHEBANG_BYTES_MAX = 127;

export interface Checkout {
  /** Real path of the checkout. */
  readonly clone: string;
  /** Real path of the user's repository. */
  readonly repository: string;
  /** `places.prepared`. */
  readonly prepared: string;
}

const open = new Map<string, PrivateCopies>();

/** Whether programs under this mode would write to the user's dependencies, or could not write to them at all. */
export async function needsCopies(mode: Sandbox['mode']): Promise<boolean> {
  return mode !== 'full' || !(await hasLayers());
}

/** For a checkout that was just made or cleaned: whatever earlier programs did to its copies is undone when they are next asked for. */
export function freshCopies(checkout: Checkout): PrivateCopies {
  for (const clone of open.keys()) if (!existsSync(clone)) open.delete(clone);
  const copies = new PrivateCopies(checkout, false);
  open.set(checkout.clone, copies);
  return copies;
}

/** The copies that a checkout has so far, also when an earlier process prepared it. */
export function currentCopies(checkout: Checkout): PrivateCopies {
  const copies = open.get(checkout.clone) ?? new PrivateCopies(checkout, true);
  open.set(checkout.clone, copies);
  return copies;
}

export class PrivateCopies {
  readonly #checkout: Checkout;
  readonly #set: string;
  /** By the path of a copy, relative to the set. Null until the set is acquired. */
  #state: Record<string, Signatures> | null = null;
  /** Copies that are in use and must not be repaired again. */
  readonly #ready = new Set<string>();
  #turn: Promise<unknown> = Promise.resolve();

  constructor(checkout: Checkout, isResumed: boolean) {
    this.#checkout = checkout;
    mkdirSync(checkout.prepared, { recursive: true });
    this.#set = join(realpathSync.native(checkout.prepared), 'copies', nameOf(checkout.clone));
    const ready = join(this.#set, 'ready');
    if (entryAt(ready) === null) return;
    if (isResumed) for (const path of readText(ready).match(/[^\0]+/g) ?? []) this.#ready.add(path);
    else rmSync(ready);
  }

  /** The copies in use, which the checkout's programs may write to. */
  get directories(): string[] {
    return [...this.#ready].map((path) => join(this.#set, path)).filter((path) => realPath(path) === path);
  }

  /**
   * Returns the copy of a directory, and copies what its links lead to as well. `top` is the repository, or an installation with
   * the same layout. Links to the repository's own files lead into the checkout.
   * @throws ActivityError when the copy cannot be written.
   */
  directory(path: string, top: string = this.#checkout.repository): Promise<string> {
    return this.#inTurn(path, async () => {
      const copy = this.#placeOf(path, top);
      const linked = new Set<string>();
      await this.#update(path, copy, top, linked);
      await this.#updateAll(linked, top);
      return copy;
    });
  }

  /** Copies a directory of `top` to the same place in the checkout, outside the set. */
  intoCheckout(path: string, top: string): Promise<void> {
    return this.#inTurn(path, async () => {
      const linked = new Set<string>();
      const [from, to] = [realpathSync.native(path), join(this.#checkout.clone, relative(top, path))];
      mkdirSync(dirname(to), { recursive: true });
      await mirror(from, to, {}, this.#rules({ path, from, to, top, linked, modules: this.#checkout.clone }));
      await this.#updateAll(linked, top);
    });
  }

  /** Removes each `node_modules` that only earlier checkouts used: Node would find packages in it. */
  async dropUnusedModules(): Promise<void> {
    for (const path of Object.keys(this.#state ?? {})) {
      const overlaps = [...this.#ready].some((used) => within(used, path) || within(path, used));
      if (overlaps || basename(path) !== 'node_modules') continue;
      if (realPath(dirname(join(this.#set, path))) === dirname(join(this.#set, path))) await removeTree(join(this.#set, path));
    }
  }

  #inTurn<T>(path: string, job: () => Promise<T>): Promise<T> {
    const turn = this.#turn.then(job).catch((cause: unknown) => {
      const next = 'free disk space, or set SKEIN_CACHE to another directory';
      throw new ActivityError(`cannot copy ${path} to ${this.#set}: ${(cause as Error).message}; ${next}`, { retryable: false });
    });
    this.#turn = turn.catch(() => undefined);
    return turn;
  }

  #placeOf(path: string, top: string): string {
    return path !== top && within(path, top) ? join(this.#set, 'tree', relative(top, path)) : join(this.#set, 'outside', path);
  }

  async #updateAll(linked: Set<string>, top: string): Promise<void> {
    for (const path of linked) await this.#update(path, join(this.#set, 'outside', path), top, linked); // the set grows meanwhile
  }

  async #update(path: string, to: string, top: string, linked: Set<string>): Promise<void> {
    const key = relative(this.#set, to);
    if ([...this.#ready].some((ready) => within(key, ready))) return;
    const state = (this.#state ??= await acquire(this.#set, this.#checkout.clone));
    let parent = this.#set;
    for (const name of dirname(key).split('/')) await openDirectory((parent = join(parent, name)));
    const from = realpathSync.native(path);
    const rules = this.#rules({ path, from, to, top, linked, modules: join(this.#set, 'tree') });
    state[key] = await mirror(from, to, state[key] ?? {}, rules);
    this.#ready.add(key);
    writeFileSync(join(this.#set, 'state.json'), JSON.stringify(state));
    writeFileSync(join(this.#set, 'ready'), [...this.#ready].join('\0'));
  }

  /** `path` is the directory as it was named, `from` its real path; the copies of the repository's packages lie below `modules`. */
  #rules(job: { path: string; from: string; to: string; top: string; linked: Set<string>; modules: string }): MirrorRules {
    const { path, from, to, top, linked, modules } = job;
    const { clone, repository } = this.#checkout;
    const isVirtualEnv = existsSync(join(from, 'pyvenv.cfg'));
    const isShared = this.#encloses(from); // as after `python -m venv .`
    const inRepository = (goal: string): string | null => {
      const base = [top, repository].find((each) => within(goal, each));
      const inner = base === undefined ? null : relative(base, goal);
      return inner === null ? null : join(inner.split('/').includes('node_modules') ? modules : clone, inner);
    };
    const moved = new RegExp([...new Set([path, from])].map((each) => `${escapeRegExp(each)}(?![\\w.-])`).join('|'), 'g');
    return {
      link: (here, there, goal) => {
        if (within(goal, from)) return relative(dirname(there), join(to, relative(from, goal))) || '.';
        const real = realPath(here);
        const found = real === null ? null : statSync(real);
        // An interpreter finds its libraries from where it really is.
        if (
          isVirtualEnv &&
          found?.isFile() === true &&
          dirname(here) === join(from, 'bin') &&
          /^(?:python|pypy)/.test(basename(here))
        )
          return goal;
        const own = inRepository(goal) ?? inRepository(real ?? goal);
        if (own !== null) return own;
        if (real === null) return join(this.#set, 'outside', goal); // a write through it would create the file
        return found!.isFile() && !real.includes('/node_modules/') ? null : this.#outside(real, linked);
      },
      skips: (inner) =>
        isShared
          ? !VIRTUAL_ENV_PARTS.test(inner)
          : inner === '.git' || (basename(from) === 'node_modules' && TOOL_CACHES.has(inner)),
      launchers: (directory) =>
        directory === (isVirtualEnv ? 'bin' : '.bin')
          ? (text) =>
              withUsableShebang(
                text.replaceAll(moved, () => to),
                to,
              )
          : null,
    };
  }

  /** A directory that holds the repository or the copies is never copied whole. */
  #encloses(directory: string): boolean {
    return within(this.#set, directory) || within(this.#checkout.repository, directory);
  }

  /** Adds what a link to this real path needs to `linked`, and returns the path's place among the copies. */
  #outside(real: string, linked: Set<string>): string {
    const at = real.indexOf('/node_modules/');
    const directory = at < 0 ? real : real.slice(0, at + '/node_modules'.length);
    if (this.#encloses(directory) || entryAt(directory)?.isDirectory() !== true) return real;
    linked.add(directory);
    // A package of another workspace finds its own dependencies further up.
    for (let above = dirname(directory); !this.#encloses(above); above = dirname(above))
      if (existsSync(join(above, 'node_modules/'))) linked.add(join(above, 'node_modules'));
    return join(this.#set, 'outside', real);
  }
}

const nameOf = (clone: string): string => createHash('sha256').update(clone).digest('hex').slice(0, 12);
const escapeRegExp = (text: string): string => text.replaceAll(/[\\^$.*+?()[\]{}|]/g, '\\$&');

/** The kernel cannot start an interpreter whose path is long or has a space. These lines are valid in both sh and Python. */
function withUsableShebang(text: string, directory: string): string {
  if (!text.startsWith(`#!${directory}/`)) return text;
  const [line = '', program = '', options = ''] = /^(\S*)(.*)/.exec(text.slice(2 + directory.length)) ?? [];
  if (!/\s/.test(directory) && Buffer.byteLength(`#!${directory}${line}`) <= SHEBANG_BYTES_MAX) return text;
  const quoted = `"${(directory + program).replaceAll(/["$`\\]/g, '\\$&')}"`;
  return `#!/bin/sh\n'''exec' ${quoted}${options} "$0" "$@"\n' '''${text.slice(2 + directory.length + line.length)}`;
}

/** Takes over a free set unless the checkout has one, removes sets that were not used for a day, and returns the signatures. */
async function acquire(set: string, clone: string): Promise<Record<string, Signatures>> {
  const pool = dirname(set);
  mkdirSync(pool, { recursive: true, mode: 0o700 });
  const abandoned: string[] = [];
  const others = namesIn(pool).map((name) => ({ name, usedAt: entryAt(join(pool, name, 'owner'))?.mtimeMs ?? 0 }));
  for (const { name, usedAt } of others.toSorted((a, b) => b.usedAt - a.usedAt)) {
    const [other, owner] = [join(pool, name), readText(join(pool, name, 'owner'))];
    // A set whose name and owner disagree is changing hands, which also sets the directory's change time.
    const isOwned = nameOf(owner) === name;
    if (other === set || (isOwned && existsSync(owner))) continue;
    const ageMs = Date.now() - (isOwned ? usedAt : (entryAt(other)?.ctimeMs ?? Date.now()));
    const to = isOwned && !existsSync(set) ? set : ageMs > UNUSED_MS_MAX ? join(pool, `removed-${nameOf(name)}`) : null;
    try {
      if (to !== null) renameSync(other, to);
      if (to !== null && to !== set) abandoned.push(to);
    } catch {
      // Another process was faster.
    }
  }
  mkdirSync(set, { recursive: true });
  writeFileSync(join(set, 'owner'), clone);
  for (const path of abandoned) await removeTree(path).catch(() => undefined);
  try {
    return JSON.parse(readText(join(set, 'state.json'))) as Record<string, Signatures>;
  } catch {
    return {}; // new, or cut short by a crash: everything is copied
  }
}

function readText(path: string): string {
  try {
    return readFileSync(path, 'utf8');
  } catch {
    return '';
  }
}
