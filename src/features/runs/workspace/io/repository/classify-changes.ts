/**
 * Classifies the differences between an agent's workspace and its base commit. Each difference is
 * either a change to commit, or a violation that is left out of the commit, such as an unsafe path
 * or an oversized file. `GITLINK` is git's file mode for a submodule.
 */
import {
  accessSync,
  type BigIntStats,
  constants,
  lstatSync,
  readlinkSync,
  realpathSync,
} from 'node:fs';
import { dirname, join } from 'node:path';
import type { work } from '../../../contracts/index.ts';
import { type Entry, GITLINK, fileStamp } from './index-file.ts';
import { linkProblem, PathCollisionIndex, pathProblem } from './path-validation.ts';

/**
 * The size limits are well above what real commits need. Anything over them is left out of the
 * commit and reported.
 */
const FILES_MAX = 20_000;
const FILE_BYTES_MAX = 100 * 1024 * 1024; // the largest file that GitHub accepts
const TOTAL_BYTES_MAX = 1024 * 1024 * 1024;

export interface Workspace {
  /** The path of the workspace's directory. */
  readonly tree: string;
  /**
   * Output of `git ls-files -t -m -d -o`: `C path` for a changed file, `R path` for a removed file,
   * and `? path` for an untracked one.
   */
  readonly listing: readonly string[];
  /** The index entries of the base commit. */
  readonly base: readonly Entry[];
  /** Index entries that the agent staged or an earlier attempt added. */
  readonly staged: readonly Entry[];
  /**
   * Untracked paths that existed before the agent started, and so are not part of its change.
   * Folders end in `/`.
   */
  readonly prepared: readonly string[];
  /** True if filters or line ending settings can make an unmodified file differ from its blob. */
  readonly converts: boolean;
}

export interface ClassifiedChanges {
  readonly removed: readonly string[];
  /**
   * Added or modified files and links, and submodules that are checked out at a different commit.
   */
  readonly written: readonly string[];
  /** Submodules whose new commit was staged but not checked out. */
  readonly gitlinks: readonly Pick<Entry, 'sha' | 'path'>[];
  readonly violations: readonly work.Violation[];
}

/**
 * Classifies the workspace's differences. `isInLfs` tells whether Git LFS stores a file's content
 * outside git, in which case its size does not count.
 */
export async function classifyChanges(
  workspace: Workspace,
  isInLfs: (path: string) => Promise<boolean>,
): Promise<ClassifiedChanges> {
  const { tree, base } = workspace;
  const entries = new Map(base.map((entry) => [entry.path, entry]));
  const { removed, changed, gitlinks } = differences(workspace, entries);
  const violations: work.Violation[] = [];
  const addViolation = (rule: work.Violation['rule'], detail: string): void =>
    void violations.push({ rule, detail });
  const names = new PathCollisionIndex();
  // `names` detects paths that would be the same on a case-insensitive file system. Only new paths
  // can collide, so skip indexing a large tree if there are none.
  if ([...changed].some((path) => !entries.has(path))) {
    for (const { path } of base) if (!removed.has(path)) names.add(path);
  }
  const written: string[] = [];
  let total = 0;
  for (const path of [...changed].filter((one) => !removed.has(one)).toSorted()) {
    const before = entries.get(path);
    // Git lists a nested repository as a directory. It is accepted only as a submodule.
    if (path.endsWith('/')) {
      if (!gitlinks.some((link) => `${link.path}/` === path)) {
        addViolation(
          'unsafe-path',
          `${path}: a repository inside the repository; remove its .git or the directory`,
        );
      }
      continue;
    }
    const file = tryLstat(join(tree, path));
    if (file === null) {
      // A name that is not valid UTF-8 was decoded with replacement characters, so the file cannot
      // be found.
      if (path.includes('\uFFFD')) addViolation('unsafe-path', `${path}: ${pathProblem(path)}`);
      continue;
    }
    if (file.isDirectory()) {
      if (before?.mode === GITLINK) written.push(path);
      else removed.add(path); // a file became a directory, whose contents are listed separately
      continue;
    }
    // With conversions, git may list an untouched file as changed. Skip the file if its metadata
    // (`stamp`) is the same as at checkout.
    if (workspace.converts && before?.stamp === fileStamp(file)) continue;
    const link = file.isSymbolicLink() ? readlinkSync(join(tree, path)) : null;
    const collides = before === undefined ? names.collision(path) : null;
    const problem =
      (before === undefined ? pathProblem(path) : null) ??
      (link === null ? null : linkProblem(path, link)) ??
      (file.isFile() || link !== null ? null : 'neither a file nor a link') ??
      (collides === null
        ? null
        : `the same name as ${collides} on a case-insensitive file system`) ??
      (link !== null || isReadable(join(tree, path)) ? null : 'cannot be read');
    const exceedsLimit = file.size > FILE_BYTES_MAX || total + Number(file.size) > TOTAL_BYTES_MAX;
    const size = problem === null && exceedsLimit && (await isInLfs(path)) ? 0 : Number(file.size);
    if (problem !== null) {
      addViolation('unsafe-path', `${path}: ${problem}`);
    } else if (size > FILE_BYTES_MAX) {
      addViolation(
        'too-large',
        `${path}: ${size} bytes, at most ${FILE_BYTES_MAX} are allowed outside Git LFS`,
      );
    } else if (total + size > TOTAL_BYTES_MAX) {
      addViolation(
        'too-large',
        `${path}: the files of this change are over ${TOTAL_BYTES_MAX} bytes together`,
      );
    } else {
      total += size;
      written.push(path);
      names.add(path);
    }
  }
  const count = written.length + removed.size;
  if (count > FILES_MAX) {
    addViolation('too-large', `${count} files changed, at most ${FILES_MAX} are allowed`);
  }
  return {
    removed: [...removed].toSorted().slice(0, FILES_MAX),
    written: written.slice(0, FILES_MAX),
    gitlinks: gitlinks.filter(({ path }) => !written.includes(path)),
    violations,
  };
}

/**
 * Combines git's listing and the agent's staged entries into removed paths, changed paths and
 * staged submodule commits.
 */
function differences(
  { tree, listing, staged, prepared }: Workspace,
  entries: ReadonlyMap<string, Entry>,
): {
  readonly removed: Set<string>;
  readonly changed: Set<string>;
  readonly gitlinks: ClassifiedChanges['gitlinks'];
} {
  const existedBefore = isAmong(prepared);
  const removed = new Set<string>();
  const changed = new Set<string>();
  for (const line of listing) {
    const path = line.slice(2);
    if (line.startsWith('R')) removed.add(path);
    else if (line.startsWith('C') || !existedBefore(path)) changed.add(path);
  }
  // Any cleanup may delete a submodule's empty folder, so treat a submodule as removed only if
  // `.gitmodules` changed too.
  const changesGitmodules = removed.has('.gitmodules') || changed.has('.gitmodules');
  for (const path of removed) {
    if (entries.get(path)?.mode !== GITLINK || changesGitmodules) continue;
    removed.delete(path);
    changed.delete(path);
  }
  const gitlinks: Pick<Entry, 'sha' | 'path'>[] = [];
  for (const { mode, sha, path } of staged) {
    const before = entries.get(path);
    if (before?.sha === sha || removed.has(path) || !isInside(tree, path) || existedBefore(path)) {
      continue;
    }
    if (mode !== GITLINK) {
      // An ignored file staged with `git add -f`.
      if (before === undefined && tryLstat(join(tree, path))?.isDirectory() === false) {
        changed.add(path);
      }
    } else if (before?.mode === GITLINK || (changesGitmodules && pathProblem(path) === null)) {
      gitlinks.push({ sha, path });
    }
  }
  return { removed, changed, gitlinks };
}

/**
 * Returns a predicate for the paths that are listed, or inside a listed folder. Folders end in `/`.
 */
export function isAmong(paths: readonly string[]): (path: string) => boolean {
  const listed = new Set(paths);
  return (path) => {
    for (let end = path.indexOf('/'); end > 0; end = path.indexOf('/', end + 1)) {
      if (listed.has(path.slice(0, end + 1))) return true;
    }
    return listed.has(path);
  };
}

/**
 * Whether a path from the agent's untrusted index is normalised and passes through no symbolic
 * link.
 */
export function isInside(tree: string, path: string): boolean {
  if (path.split('/').some((part) => ['', '.', '..'].includes(part))) return false;
  try {
    return realpathSync(join(tree, dirname(path))) === join(realpathSync(tree), dirname(path));
  } catch {
    return false;
  }
}

export function tryLstat(path: string): BigIntStats | null {
  try {
    return lstatSync(path, { bigint: true });
  } catch {
    return null;
  }
}

function isReadable(path: string): boolean {
  try {
    accessSync(path, constants.R_OK);
    return true;
  } catch {
    return false;
  }
}
