/**
 * Tells which finished tasks of many runs are still *ready*, and which have *landed*: on the branch
 * that is checked out, or on the one that their run started from. Finding a rebased or squashed
 * commit takes several git commands, so a run's answer is kept until a new commit touches one of
 * its files.
 */
import { direct } from '../../../runtime/embedded/exec.ts';
import type { Places } from '../../../runtime/embedded/places.ts';
import { runCache } from '../history/run-cache.ts';
import { git } from '../workspace/io/repository/git.ts';
import { runBranchRef } from '../workspace/io/repository/names.ts';
import { type Branches, readBranches } from './branches.ts';

const io = { exec: direct };

export interface FinishedWork {
  readonly run: string;
  /** The version of the run's store. */
  readonly version: string;
  readonly startedAt: number;
  readonly base: string;
  readonly baseBranch: string | null;
  readonly hasPullRequests: boolean;
  readonly tasks: readonly {
    readonly id: string;
    readonly original: string;
    readonly commit: string;
    readonly isMerge?: boolean;
  }[];
  /** The paths that those tasks change, or null if they are not all known. */
  readonly paths: readonly string[] | null;
}

/**
 * A task is in neither list if it was reverted, is in a pull request, or is no longer on the run's
 * branch.
 */
export interface TaskProgress {
  readonly ready: readonly string[];
  readonly landed: readonly string[];
}

/**
 * Reads the branches once, so use it for one listing. Its methods throw `ActivityError` if git
 * fails.
 */
export class ReadyTasks {
  readonly #repository: string;
  readonly #places: Places;
  readonly #touched = new Map<string, Promise<ReadonlySet<string> | null>>();
  #branches: Promise<Branches> | undefined;

  constructor(repository: string, places: Places) {
    this.#repository = repository;
    this.#places = places;
  }

  async read(work: FinishedWork): Promise<TaskProgress> {
    if (work.tasks.length === 0) return { ready: [], landed: [] };
    const { checkedOut, commits } = await (this.#branches ??= readBranches(io, this.#repository));
    const runTip = commits.get(runBranchRef(work.run));
    const baseTip = commits.get(`refs/heads/${work.baseBranch}`);
    const tips = [checkedOut?.commit ?? baseTip, baseTip ?? checkedOut?.commit].flatMap(
      (tip) => tip ?? [],
    );
    const key = `${work.version} ${runTip} ${tips.length}`;
    const cache = runCache<TaskProgress & { readonly tips: readonly string[] }>(
      this.#places,
      work.run,
      'progress',
      key,
    );
    const cached = cache.get();
    if (cached?.tips.join() === tips.join()) return cached;
    const isCurrent =
      cached !== undefined && !(await this.#isTouched(work.paths, cached.tips, tips));
    const progress = isCurrent ? cached : await this.#search(work, runTip, tips);
    cache.put({ ...progress, tips });
    return progress;
  }

  async #isTouched(
    paths: FinishedWork['paths'],
    before: readonly string[],
    now: readonly string[],
  ): Promise<boolean> {
    for (const [at, tip] of now.entries()) {
      if (tip === before[at]) continue;
      const touched = await this.#touchedPaths(`${before[at]}...${tip}`);
      if (paths === null || touched === null || paths.some((path) => touched.has(path))) {
        return true;
      }
    }
    return false;
  }

  /** Resolves with null if git cannot tell, for example because an old commit is gone. */
  #touchedPaths(range: string): Promise<ReadonlySet<string> | null> {
    const flags = [
      '--format=',
      '--name-only',
      '-z',
      '--no-renames',
      '--no-show-signature',
      '--diff-merges=first-parent',
    ];
    const found =
      this.#touched.get(range) ??
      git(io, ['log', ...flags, range, '--'], { cwd: this.#repository }).then(
        ({ code, out, outputLimit }) =>
          code !== 0 || outputLimit ? null : new Set(out.split('\0')),
      );
    this.#touched.set(range, found);
    return found;
  }

  async #search(
    work: FinishedWork,
    runTip: string | undefined,
    tips: readonly string[],
  ): Promise<TaskProgress> {
    const { findTasksOn } = await import('./task-places.ts');
    const { run, base, tasks, startedAt } = work;
    const commits = { base, tasks: new Map(tasks.map(({ id, commit }) => [id, commit])) };
    const find = (tip: string): ReturnType<typeof findTasksOn> =>
      findTasksOn(io, this.#repository, run, commits, tip);
    const onUsers = (await Promise.all([...new Set(tips)].map(find))).flatMap((found) => [
      ...found,
    ]);
    const landed = new Set(
      onUsers.flatMap(([id, presence]) => (presence === 'reverted' ? [] : id)),
    );
    const seen = new Set(onUsers.map(([id]) => id));
    const rest = tasks.filter(({ id }) => !seen.has(id));
    if (rest.length === 0 || runTip === undefined) return { ready: [], landed: [...landed] };
    const onRuns = await find(runTip);
    const row = {
      run,
      startedAt: new Date(startedAt).toISOString(),
      landed: work.hasPullRequests ? tasks.length : 0,
    };
    const { Deliveries } = await import('./deliveries.ts');
    const delivered = await new Deliveries(this.#repository).read(row);
    const ready = rest.filter(
      ({ id, original }) =>
        (onRuns.get(id) ?? 'reverted') !== 'reverted' &&
        delivered.pullRequestOf(id, original) === null,
    );
    return { ready: ready.map(({ id }) => id), landed: [...landed] };
  }
}
