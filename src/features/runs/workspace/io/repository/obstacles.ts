/**
 * Finds the untracked files that moving a working tree to another commit would overwrite or delete.
 * Git protects untracked files, but treats ignored ones as disposable. Lookups go through the file
 * system, so its own case and Unicode rules apply.
 */
import { type BigIntStats, readdirSync } from 'node:fs';
import { join } from 'node:path';
import { type GitIo, gitOk } from './git.ts';
import { tryLstat } from './classify-changes.ts';

export interface Move {
  /** Every path that differs between the two commits. */
  readonly paths: readonly string[];
  /** Untracked or ignored files and links that are in the way. */
  readonly obstacles: readonly string[];
}

/**
 * The file modes that `git diff-tree` prints for a path that does not exist, and for a submodule.
 */
const ABSENT = '000000';
const SUBMODULE = '160000';

/** Returns the paths affected by moving the working tree at `top` from one commit to another. */
export async function inspectMove(io: GitIo, top: string, from: string, to: string): Promise<Move> {
  const args = [
    'diff-tree',
    '-r',
    '-z',
    '--raw',
    '--no-renames',
    '--ignore-submodules=none',
    from,
    to,
  ];
  const listing = await gitOk(io, args, { cwd: top, asUser: true });
  const changes = [...listing.matchAll(/:(\d+) (\d+) [^\0]*\0([^\0]*)\0/g)].map(
    ([, before, after, path]) => ({
      path: path!,
      before,
      after,
    }),
  );
  // The inodes of the files that the move deletes. Names would not do: on a case-insensitive disk,
  // a rename that changes only the case would find the old file in its way.
  const removed = new Set(
    changes.flatMap(({ path, after }) => {
      const file = after === ABSENT ? tryLstat(join(top, path)) : undefined;
      return file ? [inodeKey(file)] : [];
    }),
  );
  const obstacles = changes.flatMap(({ path, before, after }) => {
    const isCreated =
      after !== ABSENT && before !== after && (before === ABSENT || before === SUBMODULE);
    return isCreated ? findObstacles(top, path, after === SUBMODULE, removed) : [];
  });
  return { paths: changes.map(({ path }) => path), obstacles: [...new Set(obstacles)] };
}

/** The paths of `edited` that equal one of `moved`, lie inside one, or contain one. */
export function overlapping(edited: readonly string[], moved: readonly string[]): string[] {
  const exact = new Set(moved);
  const withParents = new Set(moved.flatMap(pathPrefixes));
  return edited.filter(
    (path) => withParents.has(path) || pathPrefixes(path).some((prefix) => exact.has(prefix)),
  );
}

const inodeKey = ({ dev, ino }: BigIntStats): string => `${dev}:${ino}`;

/** `a/b/c` gives `a`, `a/b` and `a/b/c`. */
function pathPrefixes(path: string): string[] {
  return path.split('/').map((_, at, names) => names.slice(0, at + 1).join('/'));
}

/**
 * Returns the file, if any, that prevents creating `path`: a file at the path itself, in place of a
 * parent directory, or inside a directory at the path. Files whose inodes are in `removed` do not
 * count, because the move deletes them anyway.
 */
function findObstacles(
  top: string,
  path: string,
  isSubmodule: boolean,
  removed: ReadonlySet<string>,
): string[] {
  for (const prefix of pathPrefixes(path)) {
    const file = tryLstat(join(top, prefix));
    if (!file) return [];
    if (!file.isDirectory()) return removed.has(inodeKey(file)) ? [] : [prefix];
  }
  // The path is a directory. Git keeps it if the new entry is a submodule, but deletes it if the
  // new entry is a file.
  const survivor = isSubmodule ? null : firstFileIn(top, path, removed);
  return survivor === null ? [] : [survivor];
}

function firstFileIn(top: string, directory: string, removed: ReadonlySet<string>): string | null {
  let names: string[];
  try {
    names = readdirSync(join(top, directory));
  } catch {
    return directory;
  }
  for (const name of names) {
    const path = `${directory}/${name}`;
    const file = tryLstat(join(top, path));
    if (file?.isDirectory() === true) {
      const found = firstFileIn(top, path, removed);
      if (found !== null) return found;
    } else if (!file || !removed.has(inodeKey(file))) {
      return path;
    }
  }
  return null;
}
