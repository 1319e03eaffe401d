/**
 * Copies ("transplants") selected commits of a run onto another branch, the target. The tasks that
 * were not selected are "left out".
 *
 * The caller's `rebase` applies each change. If that fails, a resolution from the run may be
 * reused. If the target was merged into the run's branch, the conflict was already resolved there.
 * A conflicting file then gets the run's version, with the changes of the left-out tasks reverted.
 * Otherwise the result is `Blocked`.
 */
import { buildCommit, readCommit, writeCommit, writeTemporaryCommit } from './commits.ts';
import { mergeTrees } from './compose.ts';
import { GIT_EMAIL, type GitIo, gitOk } from './git.ts';
import type { LoggedCommit } from './landing.ts';
import {
  contains,
  mergeBase,
  mergeCommits,
  type Merged,
  type ObjectOptions,
} from './merge-commits.ts';
import { findTreeEntry } from './resolve-conflicts.ts';
import { editTree, listTreeFiles } from './trees.ts';

export interface ReadyCommit extends LoggedCommit {
  readonly task: string;
}

/** Why a commit cannot be copied. `conflicts` lists the conflicting paths. */
export interface Blocked {
  readonly ok: false;
  readonly conflicts: readonly string[];
  /**
   * A commit that must first be merged into the run's branch, so that the conflict is resolved
   * there.
   */
  readonly merge?: string;
  /** The commit whose change an agent could put on `onto` by itself. */
  readonly pick?: { readonly change: string; readonly onto: string } | undefined;
  /** Why keeping both sides was not accepted. */
  readonly rejection?: string | undefined;
  /**
   * A left-out task whose change to the conflicting files cannot be separated from the change that
   * is being copied.
   */
  readonly entangled?: string;
  /** Why derived files, which a command generates from other files, could not be regenerated. */
  readonly failure?: string;
}

/** Applies the difference between `base` and `change` to `onto`. */
export type Rebase = (commits: {
  readonly base: string;
  readonly onto: string;
  readonly change: string;
  /** The ids of the tasks that are left out. */
  readonly leftOut: readonly string[];
}) => Promise<{ readonly ok: true; readonly tree: string } | Blocked>;

export interface TransplantPlan {
  /** The tip of the run's branch. */
  readonly tip: string;
  /**
   * The commit of the target branch that the result builds on, or null if the run's files must
   * resolve no conflict.
   */
  readonly upstream: string | null;
  /** The commits of the tasks to exclude from the result, oldest first. */
  readonly leftOut: readonly ReadyCommit[];
  /**
   * The tips of other branches that the result builds on. People may have pushed commits of their
   * own to them.
   */
  readonly heads?: readonly string[];
  /** The address with which Skein committed to those branches, if that is not its own. */
  readonly committer?: string | undefined;
  /** Default: git's plain three-way merge. */
  readonly rebase?: Rebase | undefined;
  /**
   * The commits for which `rebase` has a newer version, so that they are never used as they are.
   */
  readonly amended?: Pick<ReadonlySet<string>, 'has'> | undefined;
}

type TransplantResult = { readonly ok: true; readonly commit: string } | Blocked;

export class Transplant {
  readonly #io: GitIo;
  readonly #options: ObjectOptions;
  readonly #plan: TransplantPlan;
  /**
   * The paths whose conflict was resolved with the run's final version. Commits that are copied
   * later must not change them.
   */
  readonly #resolvedPaths = new Set<string>();

  constructor(io: GitIo, options: ObjectOptions, plan: TransplantPlan) {
    this.#io = io;
    this.#options = options;
    this.#plan = plan;
  }

  /**
   * Cherry-picks `commit` onto `onto` and returns the new commit, or `onto` if the result is empty.
   *
   * A merge commit is skipped if `onto` lacks its second parent. Otherwise only the edits that the
   * agent made outside the conflicting files are picked.
   */
  async pick(commit: string, onto: string): Promise<TransplantResult> {
    const io = this.#io;
    const options = this.#options;
    const original = await readCommit(io, commit, options);
    const [parent, merged] = original.parents as [string, string?];
    if (parent === onto && merged === undefined && this.#plan.amended?.has(commit) !== true) {
      return { ok: true, commit };
    }
    let base = parent;
    if (merged !== undefined) {
      if (!(await contains(io, options, onto, merged))) return { ok: true, commit: onto };
      // Isolate those edits. The base of the pick is git's automatic merge, with the conflicting
      // files as the agent resolved them.
      const automaticMerge = await mergeCommits(io, options, parent, merged);
      const tree =
        (await this.#withFiles(
          automaticMerge.tree,
          automaticMerge.ok ? [] : automaticMerge.conflicts,
          commit,
        )) ?? original.tree;
      if (tree === original.tree) return { ok: true, commit: onto };
      base = await writeTemporaryCommit(options.objects, tree);
    }
    const sides = { base, onto, change: commit };
    const resolved = await this.#apply(sides, () => mergeTrees(io, options, sides));
    if (!resolved.ok) return resolved;
    // Once a conflict was resolved, keep even an empty commit, because its trailers record that the
    // task is on the branch.
    if (
      this.#resolvedPaths.size === 0 &&
      resolved.tree === (await readCommit(io, onto, options)).tree
    ) {
      return { ok: true, commit: onto };
    }
    return {
      ok: true,
      commit: await writeCommit(options.objects, {
        ...original,
        tree: resolved.tree,
        parents: [onto],
      }),
    };
  }

  /**
   * Merges `other` into `head`, and returns a commit that has both as ancestors. `squashed` lists
   * commits of `head` whose changes `other` contains under different ids. If the ordinary merge
   * conflicts, each of those is tried as the merge base.
   */
  async merge(
    head: string,
    other: string,
    message: string,
    squashed: readonly string[],
  ): Promise<TransplantResult> {
    const io = this.#io;
    const options = this.#options;
    if (await contains(io, options, head, other)) return { ok: true, commit: head };
    if (await contains(io, options, other, head)) return { ok: true, commit: other };
    let merged = await mergeCommits(io, options, head, other);
    for (const base of squashed) {
      const retried = merged.ok
        ? merged
        : await mergeTrees(io, options, { base, onto: other, change: head });
      if (retried.ok) merged = retried;
    }
    const base = merged.ok
      ? null
      : (squashed.at(-1) ?? (await mergeBase(io, options, head, other)));
    const resolved = await (base === null
      ? this.#resolve(merged)
      : this.#apply({ base, onto: other, change: head }, async () => merged));
    if (!resolved.ok) return resolved;
    const parts = {
      tree: resolved.tree,
      parent: head,
      merged: other,
      message,
      author: 'Skein',
      time: Math.floor(Date.now() / 1000),
    };
    return { ok: true, commit: await writeCommit(options.objects, buildCommit(parts)) };
  }

  async #apply(
    sides: Omit<Parameters<Rebase>[0], 'leftOut'>,
    mergePlainly: () => Promise<Merged>,
  ): ReturnType<Rebase> {
    const rebased = await this.#plan.rebase?.({
      ...sides,
      leftOut: this.#plan.leftOut.map(({ task }) => task),
    });
    if (rebased?.ok !== false) return this.#resolve(rebased ?? (await mergePlainly()));
    const merged = await mergePlainly();
    if (rebased.failure !== undefined || merged.ok) return rebased;
    const resolved = await this.#resolve(merged);
    return resolved.ok ? resolved : { ...resolved, ...rebased };
  }

  /**
   * Resolves the conflicts of `merged` with the run's versions of the files, or returns why that is
   * impossible:
   * 1. Merge `upstream` into the run's tip, which gives `source`.
   * 2. Revert the left-out tasks in `source`.
   * 3. Take the conflicting paths, and those that were resolved earlier, from `source`.
   */
  async #resolve(merged: Merged): Promise<{ readonly ok: true; readonly tree: string } | Blocked> {
    const io = this.#io;
    const options = this.#options;
    const { tip, upstream, leftOut, heads = [], committer } = this.#plan;
    const conflicts = merged.ok ? [] : merged.conflicts;
    const paths = new Set([...conflicts, ...this.#resolvedPaths]);
    if (paths.size === 0) return merged;
    const blocked = { ok: false, conflicts } as const;
    if (upstream === null) return blocked;
    const conflictsInPaths = (other: Merged): boolean =>
      !other.ok && other.conflicts.some((path) => paths.has(path));
    // Do not overwrite edits to these paths that someone other than Skein committed and that the
    // run has not merged.
    for (const head of heads) {
      const committers = await gitOk(
        io,
        [
          'log',
          '--format=%ce %(trailers:key=Skein-Run,keyonly,separator=)',
          '--full-history',
          head,
          `^${tip}`,
          `^${upstream}`,
          '--',
          ...paths,
        ],
        options,
      );
      const isOwn = (line: string): boolean =>
        line.startsWith(`${GIT_EMAIL} `) || line.startsWith(`${committer} Skein-Run`);
      if (committers.split('\n').some((line) => line !== '' && !isOwn(line))) {
        return { ...blocked, merge: head };
      }
    }
    const runWithUpstream = await mergeCommits(io, options, tip, upstream);
    if (conflictsInPaths(runWithUpstream)) return { ...blocked, merge: upstream };

    let source = await writeTemporaryCommit(options.objects, runWithUpstream.tree);
    const upstreamFiles = await listTreeFiles(
      io,
      options,
      (await readCommit(io, upstream, options)).tree,
    );
    for (const { commit, task } of leftOut.toReversed()) {
      const { parents } = await readCommit(io, commit, options);
      if (parents.length > 1) continue;
      const applied = await mergeTrees(io, options, {
        base: parents[0]!,
        onto: upstream,
        change: commit,
      });
      const files = await listTreeFiles(io, options, applied.tree);
      // Skip a left-out task that does not affect these files, or whose change the target branch
      // already has.
      if (
        !conflictsInPaths(applied) &&
        [...paths].every((path) => files.get(path) === upstreamFiles.get(path))
      ) {
        continue;
      }
      const reverted = await mergeTrees(io, options, {
        base: commit,
        onto: source,
        change: parents[0]!,
      });
      if (conflictsInPaths(reverted)) return { ...blocked, entangled: task };
      source = await writeTemporaryCommit(options.objects, reverted.tree);
    }
    // Without a merge commit in the run, nobody resolved this conflict, so the run's version must
    // not win. For example, the target may have deliberately reverted an earlier task.
    if (
      (await gitOk(
        io,
        ['rev-list', '--merges', '--first-parent', '-1', tip, `^${upstream}`],
        options,
      )) === ''
    ) {
      return blocked;
    }
    const tree = await this.#withFiles(merged.tree, paths, source);
    for (const path of tree === null ? [] : paths) this.#resolvedPaths.add(path);
    return tree === null ? blocked : { ok: true, tree };
  }

  /**
   * Returns `tree` with `paths` replaced by their versions in `commit`, or null if a file would
   * replace a directory or the reverse.
   */
  async #withFiles(tree: string, paths: Iterable<string>, commit: string): Promise<string | null> {
    const edits = new Map<string, Awaited<ReturnType<typeof findTreeEntry>>>();
    for (const path of paths) {
      edits.set(path, await findTreeEntry(this.#io, this.#options, commit, path, /blob|commit/));
    }
    return editTree(this.#io, this.#options, tree, edits);
  }
}
