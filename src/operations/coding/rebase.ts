/**
 * Replaces a task's commits by copies on their base, for a forge that merges by rebasing. Such a
 * forge drops merge commits, and with them every resolved conflict and repaired check. The run
 * still merges and checks the base as usual. The last copy has exactly the files of that result,
 * and the task continues from it in a new run.
 */
import type { LoggedCommit, Remote } from './remote.ts';
import { type TaskState, totalCost, withNewRun } from './task-state.ts';
import { emptyVerdict } from './verdict.ts';

/**
 * Returns a commit with the files of `tip` and no merges since the base. Returns null if `tip` has
 * no merges, or if it has commits that are not Skein's own work on the task.
 */
export async function rebaseOwnCommits(
  remote: Remote,
  state: TaskState,
  tip: string,
  baseHead: string,
): Promise<string | null> {
  const onto = state.hasPushes === true ? null : await remote.mergeBase(tip, baseHead);
  if (onto === null) return null;
  for (const { commit } of state.bases ?? []) {
    const shared = await remote.mergeBase(tip, commit);
    if (shared !== null && !(await remote.contains(onto, shared))) return null;
  }

  const commits = await remote.log(tip, [onto]);
  const changes = commits.filter(({ parents }) => parents.length === 1);
  if (
    changes.length === 0 ||
    changes.length === commits.length ||
    commits.some(({ task }) => task === '')
  ) {
    return null;
  }

  let head = onto;
  let uncopied: LoggedCommit[] = [];
  for (const [index, change] of changes.entries()) {
    uncopied.push(change);
    // A copy includes the merges that followed its original. One that conflicts with the base is
    // squashed into the next.
    const tree = await remote.mergedTree(changes[index + 1]?.parents[0] ?? tip, onto);
    if (tree === null) continue;
    head = await remote.copyCommit(change.id, {
      tree,
      parent: head,
      message: uncopied.map(({ message }) => message).join('\n'),
    });
    uncopied = [];
  }
  return uncopied.length === 0 ? head : null;
}

/**
 * The state once the branch has the rebased `commit`. The run is given up, because it has the
 * replaced commits.
 */
export function afterRebase(state: TaskState, branch: string, commit: string): TaskState {
  const next = withNewRun(state, null);
  const verdict = state.verdict ?? {
    ...emptyVerdict(totalCost(next)),
    ...next.summary,
    state: 'landed',
  };
  return {
    ...next,
    pushed: { branch, commit, isUnchecked: false },
    seen: { branch, commit },
    verdict: { ...verdict, commit, run: '', version: '' },
  };
}

/**
 * The commit of a rebase that has reached the remote, but was interrupted before that was stored,
 * or null.
 */
export async function findUnstoredRebase(
  remote: Remote,
  { seen }: TaskState,
  branch: string,
  pushed: string | null,
): Promise<string | null> {
  if (
    seen?.branch !== branch ||
    seen.pushing === undefined ||
    seen.commit === null ||
    pushed === null
  ) {
    return null;
  }
  // Every other push contains the commit that it replaces.
  return (await remote.contains(pushed, seen.pushing)) &&
    !(await remote.contains(seen.pushing, seen.commit))
    ? seen.pushing
    : null;
}
