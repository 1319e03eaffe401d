/**
 * Finds where the work of runs has been delivered: to pull requests, and to the branch that the user has checked out. Results are
 * cached, because a server requests them on every status query.
 */
import { setImmediate as nextTurn } from 'node:timers/promises';
import { direct } from '../../../runtime/embedded/exec.ts';
import { repositoryPlaces } from '../../../runtime/embedded/places.ts';
import { readEntryRange } from '../../../runtime/embedded/store/entries.ts';
import { git } from '../workspace/io/repository/git.ts';
import { derivedCommitMatcher, RunHistory } from '../workspace/io/repository/landed.ts';
import { taskSlug } from '../workspace/io/repository/names.ts';

const HEAD_CACHE_MS = 3000;
const ENTRIES_PER_READ = 1000;
const RUNS_KEPT = 500;
const io = { exec: direct };

export interface Delivered {
  /** The checked-out branch and the tasks whose commits it contains, even after a rebase or squash. Null if it contains none. */
  readonly landing: { readonly branch: string; readonly tasks: ReadonlySet<string> } | null;
  /** The URL of the latest pull request of each branch, from the run's ledger. */
  readonly pullRequests: readonly string[];
  /**
   * Returns the URL of the pull request that contains a task. A pull request for the task's own branch comes first. Otherwise it
   * is the run's pull request, if the task had landed before the run's last push. For a follow-up, `follows` is the original
   * task, whose branch it shares.
   */
  pullRequestOf(task: string, follows: string | undefined): string | null;
}

/** The cached state of one run. `entries` is how many ledger entries have been read, and `pushed` the last pushed commit. */
interface CachedRun {
  entries: number;
  /** Pull request URLs by branch. */
  readonly urls: Map<string, string>;
  pushed: string | null;
  /** The cached result of `#readHistory`, valid as long as `key` is unchanged. */
  history?: { readonly key: string; readonly found: Promise<{ readonly landed: Set<string>; readonly pushed: Set<string> }> };
}

export class Deliveries {
  readonly #repository: string;
  readonly #runs = new Map<string, CachedRun>();
  #head: { readonly until: number; readonly lines: Promise<string[]> } | null = null;

  constructor(repository: string) {
    this.#repository = repository;
  }

  /** Drops the cached HEAD. Call it after moving the branch. */
  refresh(): void {
    this.#head = null;
  }

  /**
   * Returns the deliveries of a run. `startedAt` distinguishes it from an earlier run with the same number, and `landed` is the
   * number of its landed tasks.
   */
  async read({
    run,
    startedAt,
    landed,
  }: {
    readonly run: string;
    readonly startedAt: string | null;
    readonly landed: number;
  }): Promise<Delivered> {
    if (landed === 0) return { landing: null, pullRequests: [], pullRequestOf: () => null };
    const cached: CachedRun = this.#runs.get(`${run} ${startedAt}`) ?? { entries: 0, urls: new Map(), pushed: null };
    this.#runs.set(`${run} ${startedAt}`, cached);
    if (this.#runs.size > RUNS_KEPT) this.#runs.delete(this.#runs.keys().next().value!);
    // A damaged run must not break a list of runs. It shows no delivery, and `skein verify` reports the damage.
    await readLedger(this.#repository, run, cached).catch(() => {});
    const [commit, branch = 'HEAD'] = await this.#readHead();
    // A detached HEAD, or one of Skein's own branches, is not a delivery.
    const head = branch === 'HEAD' || branch.startsWith('skein/') ? null : commit!;
    const key = `${head} ${landed} ${cached.pushed}`;
    if (cached.history?.key !== key) cached.history = { key, found: this.#readHistory(run, head, cached.pushed) };
    const found = await cached.history.found.catch(() => {
      delete cached.history;
      return { landed: new Set<string>(), pushed: new Set<string>() };
    });
    return {
      landing: found.landed.size === 0 ? null : { branch, tasks: found.landed },
      pullRequests: [...cached.urls.values()],
      pullRequestOf: (task, follows) =>
        cached.urls.get(`skein/${run}-${taskSlug(follows ?? task)}`) ??
        (found.pushed.has(task) ? cached.urls.get(`skein/${run}`) : null) ??
        null,
    };
  }

  #readHead(): Promise<string[]> {
    if (this.#head === null || this.#head.until < performance.now()) {
      const result = git(io, ['rev-parse', 'HEAD', '--abbrev-ref', 'HEAD'], { cwd: this.#repository });
      this.#head = {
        until: performance.now() + HEAD_CACHE_MS,
        lines: result.then(({ code, out }) => (code === 0 ? out.split('\n') : [])),
      };
    }
    return this.#head.lines;
  }

  /**
   * Returns two sets of task ids: `landed` has the tasks on the user's branch `head`, and `pushed` has those up to the commit
   * `pushed`. Commits are recognized by their `Skein-Task` trailer.
   */
  async #readHistory(run: string, head: string | null, pushed: string | null): NonNullable<CachedRun['history']>['found'] {
    const history = await RunHistory.read(io, this.#repository, run);
    const { landings = [] } = history ?? {};
    const isOnBranch = derivedCommitMatcher(
      history === null || head === null ? [] : await history.since('--grep=Skein-Task: ', head),
    );
    // The pushed commit may be a signed copy. Once git has pruned it, every task counts as pushed.
    const pushedCommits = history === null || pushed === null ? null : await history.since(pushed).catch(() => null);
    const isPushed = pushedCommits === null ? () => true : derivedCommitMatcher(pushedCommits);
    return {
      landed: new Set(landings.filter(isOnBranch).map(({ task }) => task)),
      pushed: new Set(landings.filter(isPushed).map(({ task }) => task)),
    };
  }
}

/** Returns the URL of the latest pull request for the whole run that was published through `remote`, from the run's ledger. */
export async function findRunPullRequest(repository: string, run: string, remote: string): Promise<string | undefined> {
  const cached: CachedRun = { entries: 0, urls: new Map(), pushed: null };
  await readLedger(repository, run, cached, remote);
  return cached.urls.get(`skein/${run}`);
}

/** Reads the run's new ledger entries, and records their pushes and pull requests in `cached`: all, or those of one remote. */
async function readLedger(repository: string, run: string, cached: CachedRun, only?: string): Promise<void> {
  // A pull request's entry does not name the remote, but it follows the push of its branch.
  let lastRemote = only;
  for (;;) {
    const { length, entries } = readEntryRange(repositoryPlaces(repository).store(run), cached.entries, ENTRIES_PER_READ);
    for (const { body } of entries) {
      const text = Buffer.from(body ?? []).toString();
      if (!text.includes('"sent":')) continue;
      const { sent, branch, url, commit, remote } = JSON.parse(text) as Record<
        'sent' | 'branch' | 'url' | 'commit' | 'remote',
        string
      >;
      if (sent === 'pull-request' && (only === undefined || only === lastRemote)) cached.urls.set(branch, url);
      if (sent === 'push' && branch === `skein/${run}`) [cached.pushed, lastRemote] = [commit, remote];
    }
    cached.entries = Math.min(length, cached.entries + ENTRIES_PER_READ);
    if (cached.entries === length) return;
    await nextTurn();
  }
}
