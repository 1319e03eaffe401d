/** Reading and moving the runtime's own refs in the user's repository. It never moves a ref that is not the runtime's. */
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
import { assert } from '../../../../core/kernel/index.ts';
import { DURABLE, failure, git, type GitIo, type GitOptions, type Repository } from './git.ts';

/**
 * An update holds its lock for milliseconds, and for seconds where the disk is slow to say that it has written; one this old was left
 * by a git that was killed. Who loses its lock all the same is told that it could not set the ref, and tries again.
 */
const LOCK_AGE_MS_MAX = 10_000;
const LOCK_WAIT_MS = 100;

const OWN = /^refs\/(heads\/skein|skein)\//;

function textOf(path: string): string {
  try {
    return readFileSync(path, 'utf8').trim();
  } catch {
    return '';
  }
}

const inside = (repository: Repository): GitOptions => ({ cwd: repository.commonDir, gitDir: repository.commonDir });

export async function readRef(io: GitIo, repository: Repository, ref: string): Promise<string | null> {
  // A loose ref takes precedence over a packed one, and the runtime's own refs are loose until the user packs them.
  const loose = OWN.test(ref) ? textOf(join(repository.commonDir, ref)) : '';
  if (/^[0-9a-f]{40,64}$/.test(loose)) return loose;
  const done = await git(io, ['rev-parse', '--verify', '--quiet', `${ref}^{commit}`], inside(repository));
  return done.code === 0 ? done.out.trim() : null;
}

/**
 * Points a ref that only keeps a commit from garbage collection. It is written as git writes a loose ref (lock, flush, rename), which
 * saves two processes a task; whatever is unusual about the repository or the lock is left to git.
 */
export async function keepRef(io: GitIo, repository: Repository, ref: string, to: string): Promise<void> {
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

/** Compare-and-swap; `expected` null = must not exist, undefined = whatever it is. Durable when it returns true. */
export async function moveRef(
  io: GitIo,
  repository: Repository,
  ref: string,
  to: string,
  expected: string | null | undefined,
  reason: string,
): Promise<boolean> {
  assert(OWN.test(ref), `the runtime moves only its own refs, not ${ref}`);
  const old = expected === undefined ? [] : [expected ?? '0'.repeat(to.length)];
  const args = ['update-ref', '--create-reflog', '-m', `skein: ${reason}`, ref, to, ...old];
  const options = { ...inside(repository), config: DURABLE };
  const done = await despiteLocks(io, repository, [ref], () => git(io, args, options));
  if (done.code === 0) return true;
  if (expected !== undefined && /is at|reference already exists|unable to resolve reference/.test(done.err)) return false;
  throw failure(args, options, done);
}

export async function deleteRefs(io: GitIo, repository: Repository, refs: readonly string[]): Promise<void> {
  assert(
    refs.every((ref) => OWN.test(ref)),
    `the runtime deletes only its own refs, not all of ${refs.join(', ')}`,
  );
  const args = ['update-ref', '--stdin'];
  const options = { ...inside(repository), stdin: refs.map((ref) => `delete ${ref}\n`).join('') };
  const done = await despiteLocks(io, repository, refs, () => git(io, args, options));
  if (done.code !== 0) throw failure(args, options, done);
}

/** Repeats an update while one of its refs is locked, and removes a lock that a killed process has left. */
async function despiteLocks(
  io: GitIo,
  repository: Repository,
  refs: readonly string[],
  update: () => ReturnType<typeof git>,
): ReturnType<typeof git> {
  let done = await update();
  for (
    let waited = 0;
    done.code !== 0 && /\.lock': File exists|couldn't set /.test(done.err) && waited <= LOCK_AGE_MS_MAX;
    waited += LOCK_WAIT_MS
  ) {
    const locks = refs.map((ref) => join(repository.commonDir, `${ref}.lock`));
    const left = await Promise.all(locks.map((lock) => stat(lock).catch(() => null)));
    const stale = locks.filter((_, i) => Date.now() - (left[i]?.mtimeMs ?? Infinity) > LOCK_AGE_MS_MAX);
    if (stale.length > 0) await Promise.all(stale.map((lock) => rm(lock, { force: true })));
    else await setTimeout(LOCK_WAIT_MS, undefined, io.signal === undefined ? {} : { signal: io.signal });
    done = await update();
  }
  return done;
}

/** Working trees that have this branch checked out. */
export async function checkedOutIn(io: GitIo, repository: Repository, ref: string): Promise<readonly string[]> {
  const linked = join(repository.commonDir, 'worktrees');
  const folders = [repository.commonDir, ...(existsSync(linked) ? readdirSync(linked).map((name) => join(linked, name)) : [])];
  // Git is asked only when a HEAD file names the branch or does not tell, as with reftable.
  const isOther = (head: string): boolean => head !== '' && head !== `ref: ${ref}` && !head.endsWith('/.invalid');
  if (folders.every((folder) => isOther(textOf(join(folder, 'HEAD'))))) return [];
  const done = await git(io, ['worktree', 'list', '--porcelain', '-z'], inside(repository));
  return done.out
    .split('\0\0')
    .map((entry) => entry.split('\0'))
    .filter((lines) => lines.includes(`branch ${ref}`))
    .map((lines) => lines.find((line) => line.startsWith('worktree '))?.slice(9) ?? '?');
}
