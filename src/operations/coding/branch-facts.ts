/**
 * Compares a task's branch with its base on the git remote, for the decision whether its pull
 * request may be merged.
 */
import type { Remote, Tip } from './remote.ts';

export interface BranchQuestion {
  readonly branch: string;
  readonly base: string;
  /** The commits that people have approved. */
  readonly approved: readonly string[];
  /** The commits of base branches that were merged into the branch, or that it started from. */
  readonly bases: readonly Tip[];
}

export interface BranchFacts {
  /** The newest commit of the branch, or null if there is no such branch. */
  readonly head: string | null;
  /** The newest commit of the base, or null if there is no such branch. */
  readonly baseHead: string | null;
  /** Whether the base has commits that `head` lacks. */
  readonly isBehind: boolean;
  /**
   * Whether git merges the base into `head` without a conflict. Absent if they cannot be compared.
   */
  readonly mergesCleanly?: boolean;
  /** Present if `head` has merge commits that the base lacks. */
  readonly hasMerges?: true;
  /** Present if one of them has changes of its own, such as a resolved conflict or a repair. */
  readonly hasEditedMerge?: true;
  /**
   * The branches from which `head` has commits that the base lacks. That is the base itself if it
   * was rewritten, or an earlier base of the pull request.
   */
  readonly carriedFrom: readonly string[];
  /** The approved commits from which `head` differs by nothing but an update from the base. */
  readonly stillApproved: readonly string[];
}

const COMMIT = /^[0-9a-f]{40}(?:[0-9a-f]{24})?$/;

/** The base is read last, because a merge may follow at once. */
export async function readBranchFacts(
  remote: Remote,
  question: BranchQuestion,
  signal: AbortSignal,
): Promise<BranchFacts> {
  const head = await remote.pushed(question.branch, signal);
  // After a rebase, another node may never have had the approved commit.
  for (const commit of new Set(question.approved)) {
    if (commit !== head && COMMIT.test(commit)) await remote.fetchCommit(commit, signal);
  }
  const baseHead = await remote.pushed(question.base, signal);
  const forkPoint =
    head === null || baseHead === null ? null : await remote.mergeBase(head, baseHead);
  if (head === null || baseHead === null || forkPoint === null) {
    return { head, baseHead, isBehind: true, carriedFrom: [], stillApproved: [] };
  }

  const carriedFrom = new Set<string>();
  for (const { branch, commit } of question.bases) {
    if (await remote.contains(forkPoint, commit)) continue;
    const shared = await remote.mergeBase(head, commit);
    if (shared !== null && !(await remote.contains(baseHead, shared))) carriedFrom.add(branch);
  }

  const stillApproved: string[] = [];
  for (const commit of new Set(question.approved)) {
    if (
      commit === head ||
      (COMMIT.test(commit) && (await isUpdateOf(remote, commit, head, forkPoint)))
    ) {
      stillApproved.push(commit);
    }
  }

  const isBehind = forkPoint !== baseHead;
  const mergesCleanly = !isBehind || (await remote.mergedTree(head, baseHead)) !== null;
  const hasMerges = await remote.hasMerges(head, baseHead);
  return {
    head,
    baseHead,
    isBehind,
    mergesCleanly,
    ...(hasMerges && { hasMerges }),
    ...(hasMerges && (await hasEditedMerge(remote, head, baseHead)) && { hasEditedMerge: true }),
    carriedFrom: [...carriedFrom],
    stillApproved,
  };
}

async function hasEditedMerge(remote: Remote, head: string, base: string): Promise<boolean> {
  for (const { id, parents } of await remote.log(head, [base])) {
    if (
      parents.length > 1 &&
      (await remote.mergedTree(parents[0]!, parents[1]!)) !== (await remote.tree(id))
    ) {
      return true;
    }
  }
  return false;
}

/**
 * Whether `head` is `earlier` brought up to `base`, by a merge or a rebase: it has as many commits
 * of its own, and exactly the files that git produces when it merges the two.
 */
async function isUpdateOf(
  remote: Remote,
  earlier: string,
  head: string,
  base: string,
): Promise<boolean> {
  return (
    (await remote.mergeBase(earlier, base)) !== null &&
    (await remote.countCommits(earlier, base)) === (await remote.countCommits(head, base)) &&
    (await remote.mergedTree(earlier, base)) === (await remote.tree(head))
  );
}
