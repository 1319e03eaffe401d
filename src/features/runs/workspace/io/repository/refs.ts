/**
 * Reads refs in the user's repository, and updates Skein's own (`refs/heads/skein/` and
 * `refs/skein/`). It never modifies any other ref.
 */
import {
  closeSync,
  existsSync,
  fsync,
  mkdirSync,
  openSync,
  readdirSync,
  readFileSync,
  renameSync,
  rmSync,
  writeFileSync,
} from 'node:fs';
import { rm, stat } from 'node:fs/promises';
import { dirname, join } from 'node:path';
import { setTimeout } from 'node:timers/promises';
import { promisify } from 'node:util';
import { assert } from '../../../../../core/kernel/index.ts';
import { DURABLE, gitFailure, git, type GitIo, type GitOptions, type Repository } from './git.ts';

/**
 * A ref lock older than this was left by a killed git process, since an update holds its lock for
 * milliseconds, or seconds on a slow disk. If a live process loses its lock anyway, its update
 * fails and is retried.
 */
const LOCK_AGE_MS_MAX = 10_000;
const LOCK_WAIT_MS = 100;

const OWN_REF = /^refs\/(heads\/skein|skein)\//;

function readTrimmed(path: string): string {
  try {
    return readFileSync(path, 'utf8').trim();
  } catch {
    return '';
  }
}

const commonDirOptions = (repository: Repository): GitOptions => ({
  cwd: repository.commonDir,
  gitDir: repository.commonDir,
});

export async function readRef(
  io: GitIo,
  repository: Repository,
  ref: string,
): Promise<string | null> {
  // Try the ref's own file first, which saves a git process. Such a "loose" ref takes precedence
  // over a packed one, and Skein's refs stay loose until the user packs them.
  const loose = OWN_REF.test(ref) ? readTrimmed(join(repository.commonDir, ref)) : '';
  if (/^[0-9a-f]{40,64}$/.test(loose)) return loose;
  const result = await git(
    io,
    ['rev-parse', '--verify', '--quiet', `${ref}^{commit}`],
    commonDirOptions(repository),
  );
  return result.code === 0 ? result.out.trim() : null;
}

/**
 * Sets a ref whose only purpose is to protect a commit from garbage collection. It writes the ref's
 * file directly, as git would (lock, flush, rename), which saves two processes per task. It falls
 * back to git if the write fails, or if refs are not ordinary files in this repository
 * (`plainRefs`).
 */
export async function keepRef(
  io: GitIo,
  repository: Repository,
  ref: string,
  to: string,
): Promise<void> {
  assert(ref.startsWith('refs/skein/'), `${ref} does not just keep a commit`);
  if (repository.plainRefs && (await writeLoose(join(repository.commonDir, ref), to))) return;
  await moveRef(io, repository, ref, to, undefined, 'kept');
}

async function writeLoose(path: string, to: string): Promise<boolean> {
  let file: number | null = null;
  try {
    mkdirSync(dirname(path), { recursive: true });
    file = openSync(`${path}.lock`, 'wx');
    writeFileSync(file, `${to}\n`);
    await promisify(fsync)(file);
    renameSync(`${path}.lock`, path);
    return true;
  } catch {
    if (file !== null) rmSync(`${path}.lock`, { force: true });
    return false;
  } finally {
    if (file !== null) closeSync(file);
  }
}

/**
 * Updates a ref by compare-and-swap. If `expected` is null the ref must not exist, and if it is
 * undefined any value is accepted. Returns true once the update is durable, or false on a mismatch.
 */
export async function moveRef(
  io: GitIo,
  repository: Repository,
  ref: string,
  to: string,
  expected: string | null | undefined,
  reason: string,
): Promise<boolean> {
  assert(OWN_REF.test(ref), `the runtime moves only its own refs, not ${ref}`);
  const old = expected === undefined ? [] : [expected ?? '0'.repeat(to.length)];
  const args = ['update-ref', '--create-reflog', '-m', `skein: ${reason}`, ref, to, ...old];
  const options = { ...commonDirOptions(repository), config: DURABLE };
  const result = await retryWhileLocked(io, repository, [ref], () => git(io, args, options));
  if (result.code === 0) return true;
  if (
    expected !== undefined &&
    /is at|reference already exists|unable to resolve reference/.test(result.err)
  ) {
    return false;
  }
  throw gitFailure(args, options, result);
}

export async function deleteRefs(
  io: GitIo,
  repository: Repository,
  refs: readonly string[],
): Promise<void> {
  assert(
    refs.every((ref) => OWN_REF.test(ref)),
    `the runtime deletes only its own refs, not all of ${refs.join(', ')}`,
  );
  const args = ['update-ref', '--stdin'];
  const options = {
    ...commonDirOptions(repository),
    stdin: refs.map((ref) => `delete ${ref}\n`).join(''),
  };
  const result = await retryWhileLocked(io, repository, refs, () => git(io, args, options));
  if (result.code !== 0) throw gitFailure(args, options, result);
}

/**
 * Retries an update while one of its refs is locked, and removes stale locks left by killed
 * processes.
 */
async function retryWhileLocked(
  io: GitIo,
  repository: Repository,
  refs: readonly string[],
  update: () => ReturnType<typeof git>,
): ReturnType<typeof git> {
  let result = await update();
  for (
    let waited = 0;
    result.code !== 0 &&
    /\.lock': File exists|couldn't set /.test(result.err) &&
    waited <= LOCK_AGE_MS_MAX;
    waited += LOCK_WAIT_MS
  ) {
    const locks = refs.map((ref) => join(repository.commonDir, `${ref}.lock`));
    const lockStats = await Promise.all(locks.map((lock) => stat(lock).catch(() => null)));
    const stale = locks.filter(
      (_, i) => Date.now() - (lockStats[i]?.mtimeMs ?? Infinity) > LOCK_AGE_MS_MAX,
    );
    if (stale.length > 0) {
      await Promise.all(stale.map((lock) => rm(lock, { force: true })));
    } else {
      await setTimeout(
        LOCK_WAIT_MS,
        undefined,
        io.signal === undefined ? {} : { signal: io.signal },
      );
    }
    result = await update();
  }
  return result;
}

/** Returns the working trees that have this branch checked out. */
export async function workingTreesOnBranch(
  io: GitIo,
  repository: Repository,
  ref: string,
): Promise<readonly string[]> {
  const linked = join(repository.commonDir, 'worktrees');
  const folders = [
    repository.commonDir,
    ...(existsSync(linked) ? readdirSync(linked).map((name) => join(linked, name)) : []),
  ];
  // Read the HEAD files first, and start git only if one of them names the branch or is
  // inconclusive. It is inconclusive if it is unreadable, or points to `.invalid`, as it always
  // does with the reftable format.
  const pointsElsewhere = (head: string): boolean =>
    head !== '' && head !== `ref: ${ref}` && !head.endsWith('/.invalid');
  if (folders.every((folder) => pointsElsewhere(readTrimmed(join(folder, 'HEAD'))))) return [];
  const result = await git(
    io,
    ['worktree', 'list', '--porcelain', '-z'],
    commonDirOptions(repository),
  );
  return result.out
    .split('\0\0')
    .map((entry) => entry.split('\0'))
    .filter((lines) => lines.includes(`branch ${ref}`))
    .map((lines) => lines.find((line) => line.startsWith('worktree '))?.slice(9) ?? '?');
}
