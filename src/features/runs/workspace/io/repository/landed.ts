/**
 * Recognises a run's commits on the user's branches, even after they were rebased, signed, reworded
 * or squashed.
 */
import { type GitIo, repositoryAt } from './git.ts';
import { parseLandingKeys, parseLanding, type LoggedCommit, readLog } from './landing.ts';
import { baseRef, runBranchRef } from './names.ts';
import { readRef } from './refs.ts';
import type { ReadyCommit } from './transplant.ts';

/**
 * The history of a run's branch. It follows first parents only, so it excludes the commits that
 * were merged into the branch.
 */
export class RunHistory {
  readonly tip: string;
  /** Oldest first. */
  readonly commits: readonly LoggedCommit[];
  /** The commits that tasks created. */
  readonly landings: readonly ReadyCommit[];
  /** Null if the ref that marks the run's base is gone. */
  readonly base: string | null;
  /** Lists the commits that are reachable from `heads` but not from the run's base. */
  readonly since: (...heads: readonly string[]) => Promise<readonly LoggedCommit[]>;

  /** Returns null if the run has no branch. */
  static async read(io: GitIo, top: string, run: string): Promise<RunHistory | null> {
    const repository = await repositoryAt(io, top);
    const tip = await readRef(io, repository, runBranchRef(run));
    const base = await readRef(io, repository, baseRef(run));
    if (tip === null) return null;
    const since: RunHistory['since'] = (...range) =>
      readLog(io, repository, [...range, ...(base === null ? [] : [`^${base}`])]);
    return new RunHistory(tip, base, await since('--first-parent', tip), since);
  }

  private constructor(
    tip: string,
    base: string | null,
    commits: readonly LoggedCommit[],
    since: RunHistory['since'],
  ) {
    this.tip = tip;
    this.base = base;
    this.commits = commits;
    this.since = since;
    this.landings = commits.flatMap((commit) =>
      parseLanding(commit).map(({ task }) => ({ ...commit, task })),
    );
  }
}

/**
 * Returns a function that tells whether a run's commit (`original`) is among `commits`, possibly in
 * rewritten form. It compares landing keys: the run, task and fencing token in the `Skein-Run` and
 * `Skein-Task` trailers of a commit message.
 */
export function derivedCommitMatcher(
  commits: readonly LoggedCommit[],
): (original: LoggedCommit) => boolean {
  const byKey = new Map<string, LoggedCommit[]>();
  for (const commit of commits) {
    for (const key of parseLandingKeys(commit.message)) {
      byKey.set(key, [...(byKey.get(key) ?? []), commit]);
    }
  }
  // Run numbers and task ids repeat between clones, so the author date or the subject has to match
  // as well.
  return ({ message, authored }) =>
    (byKey.get(parseLandingKeys(message).at(-1) ?? '') ?? []).some(
      (commit) =>
        commit.authored === authored || commit.message.includes(message.split('\n', 1)[0]!),
    );
}

/**
 * Counts the commits on the run's branch that no other branch contains, either as they are or in
 * rewritten form. Those of the `ignored` tasks do not count.
 */
export async function unlandedCommits(
  io: GitIo,
  top: string,
  run: string,
  ignored: ReadonlySet<string> = new Set(),
): Promise<number> {
  const repository = await repositoryAt(io, top);
  const tip = await readRef(io, repository, runBranchRef(run));
  if (tip === null) return 0;
  const own = await readLog(io, repository, [
    '--no-merges',
    tip,
    '--not',
    `--exclude=skein/${run}`,
    '--branches',
    '--remotes',
  ]);
  if (own.length === 0) return 0;
  const base = (await readRef(io, repository, baseRef(run))) ?? tip;
  const isLanded = derivedCommitMatcher(
    await readLog(io, repository, [
      '--grep=Skein-Task: ',
      '--exclude=skein/*',
      '--branches',
      '--remotes',
      `^${base}`,
    ]),
  );
  return own.filter(
    (commit) => !isLanded(commit) && !parseLanding(commit).some(({ task }) => ignored.has(task)),
  ).length;
}
