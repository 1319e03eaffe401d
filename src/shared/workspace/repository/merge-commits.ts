/** Merges two commits according to their history, as `git merge` does, but without a working tree. */
import type { work } from '../../../core/contracts/index.ts';
import { buildCommit, readCommit, writeCommit } from './commits.ts';
import { DURABLE, gitFailure, git, type GitIo, type GitOptions, repositoryAt } from './git.ts';
import { resolveConflicts } from './resolve-conflicts.ts';

export type ObjectOptions = GitOptions & { readonly objects: string };

export type Merged =
  | { readonly ok: true; readonly tree: string } /** On a conflict, `tree` contains conflict markers. */
  | { readonly ok: false; readonly conflicts: readonly string[]; readonly tree: string };

const CONFLICTS_LISTED = 50;

/**
 * Returns git options for the object store of the user's repository. Callers outside a running run use these, because the run's
 * private git directory is removed when the run ends.
 */
export async function objectStoreOptions(io: GitIo, top: string): Promise<ObjectOptions> {
  const { commonDir, objects } = await repositoryAt(io, top);
  return { cwd: commonDir, gitDir: commonDir, objects };
}

/** Merges `theirs` into `ours`. Conflict markers are labelled with the two commit ids. */
export async function mergeCommits(io: GitIo, options: ObjectOptions, ours: string, theirs: string): Promise<Merged> {
  const args = ['merge-tree', '--write-tree', '-z', '--name-only', '--no-messages', ours, theirs];
  const merged = await git(io, args, { ...options, config: DURABLE });
  const [tree = '', ...paths] = merged.out.split('\0').filter((part) => part !== '');
  if (merged.code === 0) return { ok: true, tree };
  if (merged.code !== 1 || tree === '') throw gitFailure(args, options, merged);
  return { ok: false, conflicts: [...new Set(paths)], tree };
}

/** Returns null if the commits have no common ancestor. */
export async function mergeBase(io: GitIo, options: GitOptions, one: string, other: string): Promise<string | null> {
  const args = ['merge-base', one, other];
  const found = await git(io, args, options);
  if (found.code > 1) throw gitFailure(args, options, found);
  return found.code === 0 ? found.out.trim() : null;
}

/** Whether `commit` is `head` or one of its ancestors. */
export async function contains(io: GitIo, options: GitOptions, head: string, commit: string): Promise<boolean> {
  return head === commit || (await mergeBase(io, options, head, commit)) === commit;
}

/**
 * Prepares a merge task, in which an agent resolves the conflicts of merging `commit` into `onto`. It writes two commits: `base`
 * is the merge with every conflict resolved in favour of `commit`, and its child `start` has the conflict markers. The same
 * arguments always give the same commits.
 */
export async function startMerge(io: GitIo, options: ObjectOptions, onto: string, commit: string): Promise<work.MergeStart> {
  const merged = await mergeCommits(io, options, onto, commit);
  const conflicts = merged.ok ? [] : merged.conflicts;
  const sides = { base: (await mergeBase(io, options, onto, commit))!, onto, change: commit, tree: merged.tree, conflicts };
  const theirs = merged.ok ? null : await resolveConflicts(io, options, sides, 'theirs');
  const { time } = await readCommit(io, onto, options);
  const write = (tree: string, [parent, second]: readonly string[], message: string): Promise<string> =>
    writeCommit(options.objects, buildCommit({ tree, parent: parent!, merged: second, message, author: 'Skein', time }));
  const base = await write(theirs ?? merged.tree, [onto, commit], `Merge ${commit}, taking its side of any conflict\n`);
  const start = await write(merged.tree, [base], 'Mark the conflicts\n');
  return { onto, base, start, conflicts: conflicts.slice(0, CONFLICTS_LISTED), conflictsTotal: conflicts.length };
}
