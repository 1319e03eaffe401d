/**
 * Finds the branches of runs, here and on remotes, that have tasks of a list in commits which the
 * base branch lacks.
 */
import { repositoryPlaces } from '../../../../runtime/embedded/places.ts';
import { readStore } from '../../../../runtime/embedded/store/reading.ts';
import { viewFromRecords } from '../../projection.ts';
import { parseLanding } from '../../workspace/io/repository/landing.ts';
import type { Commit, CommitLog } from './commit-log.ts';
import type { TaskMatcher } from './task-matcher.ts';

export interface BranchTip {
  /** `skein/N`, or `skein/N-TASK` for the pull request of a single task. */
  readonly name: string;
  readonly commit: string;
  /**
   * `local` for a run of this clone, `remote` for a remote-tracking branch, and `open` if the forge
   * lists its pull request.
   */
  readonly kind: 'local' | 'remote' | 'open';
}

export interface RunBranch extends BranchTip {
  readonly run: string;
  /** Its commits since the run started, along first parents, oldest first. */
  readonly commits: readonly Commit[];
  /**
   * The commit of the base branch from which it descends, or undefined if they share no history.
   */
  readonly fork: string | undefined;
  /** The commit of each task of the list that it has. */
  readonly tasks: ReadonlyMap<string, Commit>;
}

/** Captures the run's number. The branches of tickets do not match. */
export const RUN_BRANCH: RegExp = /^skein\/([1-9]\d*)(?:-[^/]+)?$/;

/**
 * `open` has the branches of open pull requests. The result also has `edited`: a pushed commit of
 * another version of a task.
 */
export async function findRunBranches(
  log: CommitLog,
  {
    top,
    base,
    open,
  }: { readonly top: string; readonly base: string; readonly open: readonly BranchTip[] },
  matcher: TaskMatcher,
): Promise<{ readonly branches: RunBranch[]; readonly edited: ReadonlyMap<string, string> }> {
  const tips = [...(await branchTips(log, top)), ...open];
  const unmerged =
    tips.length === 0 ? [] : await log.read([...tips.map(({ commit }) => commit), `^${base}`]);
  const byId = new Map(unmerged.map((commit) => [commit.commit, commit]));
  const edited = new Map<string, string>();
  const branches = tips.flatMap((tip) => {
    const run = RUN_BRANCH.exec(tip.name)![1]!;
    const chain: Commit[] = [];
    for (let at = byId.get(tip.commit); at !== undefined; at = byId.get(at.parents[0] ?? '')) {
      chain.push(at);
    }
    // The run may have started from a branch with unmerged commits, which are not its work.
    const start = chain.findLastIndex((commit) => parseLanding(commit)[0]?.run === run);
    const commits = chain.slice(0, start + 1).toReversed();
    const tasks = new Map<string, Commit>();
    for (const commit of commits) {
      const matches = matcher.match(commit.message);
      for (const task of matches.same) tasks.set(task, commit);
      if (tip.kind !== 'local') for (const task of matches.edited) edited.set(task, commit.commit);
    }
    return tasks.size === 0
      ? []
      : [{ ...tip, run, commits, fork: chain.at(-1)!.parents[0], tasks }];
  });
  return { branches, edited };
}

async function branchTips(log: CommitLog, top: string): Promise<BranchTip[]> {
  const patterns = ['refs/heads/skein/', 'refs/remotes/*/skein/*', 'refs/skein/base/'];
  const { out } = await log.run(['for-each-ref', '--format=%(objectname) %(refname)', ...patterns]);
  const tips = [...out.matchAll(/^(\w+) refs\/(heads|remotes\/[^/\n]+)\/(.+)$/gm)].flatMap(
    ([, commit, where, name]): BranchTip[] =>
      RUN_BRANCH.test(name!)
        ? [{ name: name!, commit: commit!, kind: where === 'heads' ? 'local' : 'remote' }]
        : [],
  );
  // People delete a branch after they have squashed it. The run's records still name its last
  // commit.
  const local = new Set(tips.flatMap(({ name, kind }) => (kind === 'local' ? name : [])));
  for (const [, run] of out.matchAll(/ refs\/skein\/base\/([1-9]\d*)$/gm)) {
    const commit = local.has(`skein/${run}`) ? undefined : recordedTip(top, run!);
    if (commit !== undefined) tips.push({ name: `skein/${run}`, commit, kind: 'local' });
  }
  return tips;
}

function recordedTip(top: string, run: string): string | undefined {
  try {
    return viewFromRecords(readStore(repositoryPlaces(top).store(run)).records)?.run.tip;
  } catch {
    return undefined; // a damaged run must not prevent new ones, and `skein verify` reports it
  }
}
