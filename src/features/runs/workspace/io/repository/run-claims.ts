/**
 * Tracks which run numbers are taken. A run claims its number by creating the ref
 * `refs/skein/base/<run>`, so the refs also reveal runs that were killed before they wrote anything
 * else. Commits and pull requests keep naming a run after it is removed, so a tombstone in the
 * state directory then keeps its number taken.
 */
import { existsSync, mkdirSync, readdirSync, readFileSync, rmSync } from 'node:fs';
import { join } from 'node:path';
import { syncPathSync, writeAtomicSync } from '../../../../../runtime/embedded/atomic-file.ts';
import { commonDirOptions, git, type GitIo, repositoryAt } from './git.ts';
import { baseRef, runBranchRef } from './names.ts';
import { readRef } from './refs.ts';

/**
 * Only the highest tombstone is needed to allocate a number. The others improve the error for a
 * removed run.
 */
const TOMBSTONES_KEPT = 1000;

const tombstoneDirectory = (home: string): string => join(home, 'removed-runs');

/** The numbers that have a tombstone in the state directory `home`, highest first. */
export function removedRuns(home: string): readonly string[] {
  const names = existsSync(tombstoneDirectory(home)) ? readdirSync(tombstoneDirectory(home)) : [];
  return names
    .filter((name) => /^[1-9]\d{0,8}$/.test(name))
    .toSorted((a, b) => Number(b) - Number(a));
}

/**
 * Call it before the run's claim is deleted. `message` is the id of the fleet's message that
 * started the run, or ''.
 */
export function writeTombstone(home: string, run: string, message: string): void {
  const directory = tombstoneDirectory(home);
  mkdirSync(directory, { recursive: true });
  writeAtomicSync(join(directory, run), message, { flush: true });
  syncPathSync(directory);
  for (const old of removedRuns(home).slice(TOMBSTONES_KEPT)) {
    rmSync(join(directory, old), { force: true });
  }
}

/** Returns the `message` of the run's tombstone, or null if it has none. */
export function readTombstone(home: string, run: string): string | null {
  if (!/^[1-9]\d{0,8}$/.test(run)) return null;
  try {
    return readFileSync(join(tombstoneDirectory(home), run), 'utf8');
  } catch (error) {
    if (['ENOENT', 'ENOTDIR'].includes((error as NodeJS.ErrnoException).code!)) return null;
    throw error;
  }
}

/** Copies the tombstones that the state directory `to` lacks. */
export function copyTombstones(from: string, to: string): void {
  for (const run of removedRuns(from)) {
    if (readTombstone(to, run) === null) writeTombstone(to, run, readTombstone(from, run) ?? '');
  }
}

export async function claimedRuns(io: GitIo, top: string): Promise<readonly string[]> {
  const listed = await git(
    io,
    ['for-each-ref', '--format=%(refname:lstrip=3)', 'refs/skein/base/'],
    await commonDirOptions(io, top),
  );
  return listed.out.split('\n').filter((run) => /^[1-9]\d{0,8}$/.test(run));
}

/**
 * Lists all working trees of the repository. They share its branches, but each has its own runs.
 */
export async function workingTrees(io: GitIo, top: string): Promise<readonly string[]> {
  const listed = await git(
    io,
    ['worktree', 'list', '--porcelain'],
    await commonDirOptions(io, top),
  );
  return listed.out
    .split('\n')
    .flatMap((line) => (line.startsWith('worktree ') ? [line.slice('worktree '.length)] : []));
}

/**
 * For a run without commits, returns when it claimed its number, in ms since the epoch, or 0 if
 * there is no reflog. Returns null if its branch has moved from the base.
 */
export async function emptyRunClaimTime(
  io: GitIo,
  top: string,
  run: string,
): Promise<number | null> {
  const repository = await repositoryAt(io, top);
  const tip = await readRef(io, repository, runBranchRef(run));
  if (tip !== null && tip !== (await readRef(io, repository, baseRef(run)))) return null;
  const first = [
    'reflog',
    'show',
    '--max-count=1',
    '--date=unix',
    '--format=%gd',
    baseRef(run),
    '--',
  ];
  const done = await git(io, first, await commonDirOptions(io, top));
  return Number(/@\{(\d+)\}/.exec(done.out)?.[1] ?? 0) * 1000;
}
