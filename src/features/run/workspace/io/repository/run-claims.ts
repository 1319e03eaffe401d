/**
 * Read-only queries about run numbers. A run claims its number by creating the ref `refs/skein/base/<run>`, so the refs also
 * reveal runs that were killed before they wrote anything else.
 */
import { git, type GitIo, type GitOptions, repositoryAt } from './git.ts';
import { baseRef, runBranchRef } from './names.ts';
import { readRef } from './refs.ts';

async function commonDirOptions(io: GitIo, top: string): Promise<GitOptions> {
  const { commonDir } = await repositoryAt(io, top);
  return { cwd: commonDir, gitDir: commonDir };
}

export async function claimedRuns(io: GitIo, top: string): Promise<readonly string[]> {
  const listed = await git(
    io,
    ['for-each-ref', '--format=%(refname:lstrip=3)', 'refs/skein/base/'],
    await commonDirOptions(io, top),
  );
  return listed.out.split('\n').filter((run) => /^[1-9]\d{0,8}$/.test(run));
}

/** Lists all working trees of the repository. They share its branches, but each has its own runs. */
export async function workingTrees(io: GitIo, top: string): Promise<readonly string[]> {
  const listed = await git(io, ['worktree', 'list', '--porcelain'], await commonDirOptions(io, top));
  return listed.out.split('\n').flatMap((line) => (line.startsWith('worktree ') ? [line.slice('worktree '.length)] : []));
}

/**
 * For a run without commits, returns when it claimed its number, in ms since the epoch, or 0 if there is no reflog. Returns null
 * if its branch has moved from the base.
 */
export async function emptyRunClaimTime(io: GitIo, top: string, run: string): Promise<number | null> {
  const repository = await repositoryAt(io, top);
  const tip = await readRef(io, repository, runBranchRef(run));
  if (tip !== null && tip !== (await readRef(io, repository, baseRef(run)))) return null;
  const first = ['reflog', 'show', '--max-count=1', '--date=unix', '--format=%gd', baseRef(run), '--'];
  const done = await git(io, first, await commonDirOptions(io, top));
  return Number(/@\{(\d+)\}/.exec(done.out)?.[1] ?? 0) * 1000;
}
