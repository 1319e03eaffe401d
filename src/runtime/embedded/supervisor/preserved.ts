/**
 * Keeps chosen paths (`Sandbox.preserved`) unchanged, although they are inside a directory that a
 * sandboxed program may write to.
 *
 * Simply mounting over such a path has two problems: the path must exist, and the program would
 * fail when it renames a file onto it. So each writable directory that leads to a preserved path is
 * replaced by a private directory, called a view. In a view:
 *
 * - a preserved file is a copy and a preserved directory is an overlay, and neither is written back
 * - every other subdirectory is the real one
 * - every other file is a copy, synchronized in both directions while the program runs (see
 *   `state-view.ts`)
 *
 * The real preserved paths are never writable, so neither a crash nor a concurrent program can
 * change them.
 */
import * as fs from 'node:fs';
import { basename, dirname, join, relative, resolve } from 'node:path';
import type { Sandbox } from '../exec.ts';
import { entryAt, namesIn, realPath, removeAll, within } from '../paths.ts';
import { recordCopies } from './login-copies.ts';
import type { RequestedMount } from './mount-plan.ts';
import { collectErrors, StateView } from './state-view.ts';

export interface Preservation {
  readonly mounts: readonly RequestedMount[];
  /**
   * Writes back the permitted changes and removes the views, after the program has ended. Returns
   * what failed, or ''.
   */
  close(): string;
}

const LINKS_MAX = 40; // the kernel's limit on symbolic links in one path
// Limits for a directory that is copied on every start of a program.
const COPY_ENTRIES_MAX = 2_000;
const COPY_BYTES_MAX = 20 * 1024 * 1024;

/**
 * Creates the views below the directory `store`, which no sandbox can see, and returns the mounts
 * that put them in place. If `layers` is false, overlays are unsupported, so a preserved directory
 * is copied instead, or is read-only if it is large.
 */
export function preserve(sandbox: Sandbox, store: string, layers: boolean): Preservation {
  const writable = sandbox.writable.map((path) => fs.realpathSync.native(path));
  const viewRoot = fs.mkdtempSync(join(store, `${process.pid}-`));
  const mounts: RequestedMount[] = [];
  const views: StateView[] = [];
  const { privateState } = sandbox;
  const discardingWrites = (path: string): RequestedMount => {
    const source = join(viewRoot, `copy${mounts.length}`);
    return !layers && copyIfSmall(path, source)
      ? { kind: 'writable', path, source }
      : { kind: 'layer', path };
  };
  try {
    const { guarded, whole } = guardedNames(sandbox.preserved ?? [], writable);
    for (const path of whole) {
      if (entryAt(path)?.isDirectory() === true) {
        mounts.push(discardingWrites(path));
      } else if (writable.includes(path)) {
        const source = join(viewRoot, `copy${mounts.length}`);
        fs.copyFileSync(path, source);
        mounts.push({ kind: 'writable', path, source });
      }
    }
    for (const [path, names] of guarded) {
      const gated = sandbox.gatedLogins?.filter(({ file }) => realPath(dirname(file)) === path);
      views.push(
        new StateView(
          path,
          join(viewRoot, String(views.length)),
          names,
          join(privateState ?? '/', path),
          gated,
        ),
      );
    }
    mounts.push(
      ...views.map(({ real, view }): RequestedMount => ({
        kind: 'writable',
        path: real,
        source: view,
      })),
    );
    for (const view of views) {
      for (const source of view.populate()) {
        const path = join(view.real, basename(source));
        const wouldLeak =
          privateState !== undefined &&
          source === path &&
          !guarded.get(dirname(path))!.has(basename(path));
        mounts.push(wouldLeak ? discardingWrites(path) : { kind: 'writable', path, source });
      }
    }
    // List the copied login files, so that their refreshed tokens can be recovered if this process
    // is killed.
    recordCopies(
      viewRoot,
      views.flatMap((view) => view.logins),
    );
  } catch (error) {
    removeAll(viewRoot);
    throw error;
  }
  // Start synchronizing each view with its real directory.
  for (const view of views) view.follow();
  return {
    mounts,
    close() {
      const problems = views.flatMap((view) => view.close());
      problems.push(...collectErrors(() => removeAll(viewRoot)));
      return problems.length === 0
        ? ''
        : `not all of the program's state was saved: ${problems.join('; ')}`;
    },
  };
}

function copyIfSmall(from: string, to: string): boolean {
  const paths = [from];
  let bytes = 0;
  for (const path of paths) {
    const entry = entryAt(path);
    if (entry?.isDirectory() === true) {
      for (const name of namesIn(path)) paths.push(join(path, name));
    } else {
      bytes += entry?.size ?? 0;
    }
    if (paths.length > COPY_ENTRIES_MAX || bytes > COPY_BYTES_MAX) return false;
  }
  return (
    collectErrors(() => fs.cpSync(from, to, { recursive: true, verbatimSymlinks: true })).length ===
    0
  );
}

/**
 * Walks to each preserved path, following symbolic links and creating missing writable parent
 * directories. Returns:
 *
 * - `guarded`: for each writable directory on the way, the names in it that lead to a preserved
 *   path, and so must not be replaced
 * - `whole`: the preserved paths inside writable directories, with links resolved
 */
function guardedNames(
  preserved: readonly string[],
  writable: readonly string[],
): { guarded: Map<string, Set<string>>; whole: Set<string> } {
  const guarded = new Map<string, Set<string>>();
  const whole = new Set<string>();
  const isWritable = (path: string): boolean =>
    writable.some((directory) => within(path, directory));
  const walk = (target: string, links: number): void => {
    let directory = '/';
    for (const name of target.split('/').filter((step) => step !== '')) {
      if ([...whole].some((path) => within(directory, path))) return;
      const path = join(directory, name);
      if (isWritable(directory)) {
        guarded.set(directory, (guarded.get(directory) ?? new Set<string>()).add(name));
      }
      const entry = entryAt(path);
      if (entry?.isSymbolicLink() === true) {
        if (links < LINKS_MAX) {
          walk(resolve(directory, fs.readlinkSync(path), relative(path, target)), links + 1);
        }
        return;
      }
      if (path !== target && entry === null && isWritable(directory)) {
        fs.mkdirSync(path, { recursive: true, mode: 0o700 });
      } else if (path === target || entry?.isDirectory() !== true) {
        break;
      }
      directory = path;
    }
    if (isWritable(target)) whole.add(target);
  };
  for (const path of preserved.toSorted((a, b) => a.length - b.length)) walk(resolve(path), 0);
  return { guarded, whole };
}
