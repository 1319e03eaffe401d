/**
 * Finds which of a run's ready tasks a branch has now, after whatever people have done with git
 * since.
 */
import { type Commit, CommitLog } from '../history/earlier-work/commit-log.ts';
import { findLandedTasks } from '../history/earlier-work/landed-tasks.ts';
import type { RunBranch } from '../history/earlier-work/run-branches.ts';
import type { Matches } from '../history/earlier-work/task-matcher.ts';
import { cachedCommit } from '../workspace/io/repository/commits.ts';
import { type GitIo, repositoryAt } from '../workspace/io/repository/git.ts';
import { derivedCommitMatcher } from '../workspace/io/repository/landed.ts';
import { parseLandingKeys } from '../workspace/io/repository/landing.ts';
import { RECHECKED_TRAILER } from './core/commit-message.ts';

/**
 * What a run's records say: the commit that it started from, and the commit of each ready task.
 */
export interface RunCommits {
  readonly base: string;
  readonly tasks: ReadonlyMap<string, string>;
}

/**
 * `rewritten`: the branch has the task in a tree that Skein never checked, as after an amendment or
 * the user's own rebase.
 */
export type Presence = 'exact' | 'rewritten' | 'reverted';

/**
 * Returns the tasks that the history of `tip` has or has reverted. Throws `ActivityError` if git
 * fails.
 */
export async function findTasksOn(
  io: GitIo,
  top: string,
  run: string,
  { base, tasks }: RunCommits,
  tip: string,
): Promise<Map<string, Presence>> {
  const log = new CommitLog(io, await repositoryAt(io, top));
  const taskOf = new Map([...tasks].map(([task, commit]) => [commit, task]));
  const format = ['--format=%H', '--no-show-signature'];
  const present = new Set(
    cachedRange(base, tip) ?? (await log.text(format, [tip, `^${base}`])).match(/\w+/g),
  );
  if ([...present].every((commit) => taskOf.has(commit))) {
    return new Map([...present].map((one) => [taskOf.get(one)!, 'exact'] as const));
  }

  const originals = (await log.read([...taskOf.keys(), `^${base}`])).filter(({ commit }) =>
    taskOf.has(commit),
  );
  const byKey = Map.groupBy(originals, ({ message }) => parseLandingKeys(message).at(-1));
  const positions = new Map(originals.map(({ commit }, at) => [taskOf.get(commit)!, at]));
  const carriedBy = (commit: Commit): string[] =>
    parseLandingKeys(commit.message).flatMap((key) => {
      const known = byKey.get(key)?.filter(derivedCommitMatcher([commit]));
      if (known !== undefined) return known.map((original) => taskOf.get(original.commit)!);
      // Git prunes the original once its branch is deleted. Only the trailers are left to go by.
      const task = key.slice(run.length + 1, key.lastIndexOf(' '));
      return key.startsWith(`${run} `) && tasks.has(task) && !positions.has(task) ? [task] : [];
    });
  const absent = originals.filter(({ commit }) => !present.has(commit));
  const branches = absent.slice(0, 1).map(({ parents: [fork] }): RunBranch => {
    const own = new Map(absent.map((one) => [taskOf.get(one.commit)!, one]));
    return {
      name: `skein/${run}`,
      commit: absent.at(-1)!.commit,
      kind: 'local',
      run,
      commits: absent,
      fork,
      tasks: own,
    };
  });
  const match = (commit: Commit): Matches => ({ same: carriedBy(commit), edited: [], moved: [] });
  const { landed, reverted } = await findLandedTasks(log, tip, match, branches, false, base);

  const listing = await log.text(
    [
      '--no-walk',
      `--format=%H %T %(trailers:key=${RECHECKED_TRAILER},valueonly,separator=%x20)`,
      '--no-show-signature',
    ],
    [tip, ...taskOf.keys(), ...landed.values()],
  );
  const rows = [...listing.matchAll(/^(\w+) (\w+) ?(.*)$/gm)];
  const trees = new Map(rows.map(([, commit, tree]) => [commit!, tree!]));
  const rechecked = new Set(
    rows.flatMap(([, commit, tree, named]) => (named === tree ? commit! : [])),
  );
  const lastWithTree = new Map(originals.map(({ commit }, at) => [trees.get(commit), at]));
  // A signed copy keeps the task's tree, and a squash has that of a later task.
  const isExact = (task: string, commit: string): boolean =>
    rechecked.has(commit) ||
    (lastWithTree.get(trees.get(commit)) ?? -1) >= (positions.get(task) ?? Infinity);
  return new Map([
    ...[...reverted.keys()].map((task): [string, Presence] => [task, 'reverted']),
    ...[...landed].map(([task, commit]): [string, Presence] => [
      task,
      isExact(task, commit) ? 'exact' : 'rewritten',
    ]),
  ]);
}

/**
 * Lists `base..tip` without git if it is a linear chain of cached commits, as in the process that
 * created them.
 */
function cachedRange(base: string, tip: string): string[] | null {
  if (tip === base) return [];
  const [parent, merged] = cachedCommit(tip)?.parents ?? [];
  const earlier = parent === undefined || merged !== undefined ? null : cachedRange(base, parent);
  return earlier && [tip, ...earlier];
}
