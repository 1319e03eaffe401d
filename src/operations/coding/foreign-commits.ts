/**
 * Finds out where the commits come from that have appeared on a task's branch since the task last
 * saw it.
 */
import type { LoggedCommit, Remote, Tip } from './remote.ts';

export interface BranchChange {
  /** The newest commit of the branch when the task last saw it, and now. */
  readonly seen: string;
  readonly pushed: string;
  readonly base: Tip;
  /** The commits of bases that the task already knows the branch to have. */
  readonly bases: readonly Tip[];
}

/**
 * Returns the tips of the history that people have rebased the task's work onto, or merged into it,
 * and that the base lacks. The base may have had those commits and lost them before Skein looked,
 * and git keeps no record of that. So they count as commits of the base, unless an earlier base of
 * the task still has them.
 */
export async function findInheritedTips(
  remote: Remote,
  change: BranchChange,
  signal: AbortSignal,
): Promise<Tip[]> {
  const { seen, pushed, base, bases } = change;
  const known = [base, ...bases].map(({ commit }) => commit);
  const tips = inheritedTips(await remote.log(pushed, known), await remote.log(seen, known));
  const found = new Map(tips.map((commit) => [commit, base.branch]));
  for (const branch of new Set(bases.map((one) => one.branch))) {
    const head =
      tips.length === 0 || branch === base.branch ? null : await remote.pushed(branch, signal);
    for (const commit of tips) {
      if (head !== null && (await remote.contains(head, commit))) found.set(commit, branch);
    }
  }
  return [...found].map(([commit, branch]) => ({ branch, commit }));
}

/**
 * The task's work is its earlier commits, their copies, and whatever was committed on top of them.
 * If people have left no recognizable copy, only the newest commit is certain to be meant for the
 * task. Both lists have parents before children.
 */
function inheritedTips(
  commits: readonly LoggedCommit[],
  earlier: readonly LoggedCommit[],
): string[] {
  const byId = new Map(commits.map((one) => [one.id, one]));
  const own = new Set(
    earlier.flatMap((one) => (byId.has(one.id) ? one.id : copiesOf(one, commits))),
  );
  if (own.size === 0) {
    let newest = commits.at(-1);
    for (
      ;
      newest !== undefined;
      newest = newest.parents.length > 1 ? byId.get(newest.parents[0]!) : undefined
    ) {
      own.add(newest.id);
    }
  }
  for (const { id, parents } of commits) if (parents.some((parent) => own.has(parent))) own.add(id);
  const parents = commits.flatMap((one) => (own.has(one.id) ? one.parents : []));
  return [...new Set(parents)].filter((id) => byId.has(id) && !own.has(id));
}

/**
 * A rebase and an amendment keep the author and the author's time. The subject tells commits of the
 * same second apart.
 */
function copiesOf(
  { author, at, subject }: LoggedCommit,
  commits: readonly LoggedCommit[],
): string[] {
  const candidates = commits.filter((one) => one.author === author && one.at === at);
  const copy = candidates.find((one) => one.subject === subject) ?? candidates.at(-1);
  return copy === undefined ? [] : [copy.id];
}

/**
 * Returns the time of the newest commit that Skein made for this task and that the task's state
 * does not know, or null. That happens when the state was restored from a backup, or lost. `isOwn`
 * recognizes the task's id in a commit's trailer.
 */
export async function findUnrecordedWork(
  remote: Remote,
  pushed: string,
  known: readonly string[],
  isOwn: (task: string) => boolean,
): Promise<number | null> {
  const commits = await remote.log(pushed, known);
  return (
    commits.findLast(({ parents, task }) => parents.length === 1 && task !== '' && isOwn(task))
      ?.at ?? null
  );
}
