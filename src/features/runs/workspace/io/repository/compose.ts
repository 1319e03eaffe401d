/**
 * Composes a task's change as a single commit on top of another commit. It uses only git plumbing,
 * with fixed dates and no working tree, hooks, signing or user configuration. The same payload
 * always gives the same commit id, so repeating it after a crash is harmless.
 */
import type { work } from '../../../contracts/index.ts';
import type { Places } from '../../../../../runtime/embedded/places.ts';
import { buildCommit, readCommit, trailers, writeCommit, writeTemporaryCommit } from './commits.ts';
import { type GitIo, type GitOptions, repositoryAt, runtimeDirectory } from './git.ts';
import { mergeCommits, type Merged } from './merge-commits.ts';
import { composedRef, runtimeGitPath } from './names.ts';
import { keepRef } from './refs.ts';
import { mergeDisjoint } from './trees.ts';

/**
 * Three-way merge that applies the difference between `base` and `change` to `onto`. Conflicts are
 * reported by path.
 */
export async function mergeTrees(
  io: GitIo,
  options: GitOptions & { readonly objects: string },
  { base, onto, change }: { readonly base: string; readonly onto: string; readonly change: string },
): Promise<Merged> {
  const [from, ours, theirs] = await Promise.all([
    readCommit(io, base, options),
    readCommit(io, onto, options),
    readCommit(io, change, options),
  ]);
  if (ours.tree === from.tree) return { ok: true, tree: theirs.tree };
  // If the two sides changed different files, merge in memory without starting git.
  const disjoint = await mergeDisjoint(io, options, from.tree, ours.tree, theirs.tree);
  if (disjoint !== null) return { ok: true, tree: disjoint };
  // Git would derive the merge base from the real history, which may not give `base`, and git
  // before 2.40 has no option to set it. So merge placeholder commits that have the same trees and
  // the right ancestry.
  const root = await writeTemporaryCommit(options.objects, from.tree);
  const [left, right] = await Promise.all([
    writeTemporaryCommit(options.objects, ours.tree, root),
    writeTemporaryCommit(options.objects, theirs.tree, root),
  ]);
  return mergeCommits(io, options, left, right);
}

/**
 * Returns the options for git commands that read and write the objects of the user's repository,
 * but use none of the user's configuration.
 */
export async function runtimeGit(
  io: GitIo,
  places: Places,
  of: { readonly run: string; readonly repository: string },
): Promise<GitOptions & { readonly objects: string }> {
  const repository = await repositoryAt(io, of.repository);
  const runtime = runtimeDirectory(runtimeGitPath(places, of.run), repository);
  return { cwd: runtime, gitDir: runtime, objects: repository.objects };
}

/** Commits `tree` on `payload.onto`. */
export async function commitTree(
  io: GitIo,
  places: Places,
  payload: work.ComposePayload,
  tree: string,
): Promise<work.ComposeResult> {
  const repository = await repositoryAt(io, payload.repository);
  const onto = await readCommit(io, payload.onto, await runtimeGit(io, places, payload));
  // `onto` already contains the change. Report that as a failure without conflicts, instead of
  // creating an empty commit. A merge commit may be empty.
  if (tree === onto.tree && payload.merge === undefined) return { ok: false, conflicts: [] };
  const commit = await writeCommit(
    repository.objects,
    buildCommit({
      tree,
      parent: payload.onto,
      merged: payload.merge,
      message: payload.message,
      author: trailers(payload.message, 'Skein-Agent').at(-1) ?? 'agent',
      time: payload.time,
    }),
  );
  // Until the commit lands, only this ref protects it from the user's `git gc --prune=now`.
  await keepRef(io, repository, composedRef(payload.run, payload.task, payload.fence), commit);
  return { ok: true, commit, tree };
}
