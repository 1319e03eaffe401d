/**
 * Finds where the work of runs has been delivered: to pull requests, and to the branch that the
 * user has checked out. Results are cached, because a server requests them on every status query.
 */
import { setImmediate as nextTurn } from 'node:timers/promises';
import { direct } from '../../../runtime/embedded/exec.ts';
import { repositoryPlaces } from '../../../runtime/embedded/places.ts';
import { readEntryRange } from '../../../runtime/embedded/store/ledger/entries.ts';
import { derivedCommitMatcher, RunHistory } from '../workspace/io/repository/landed.ts';
import { runBranchRef, taskSlug } from '../workspace/io/repository/names.ts';
import { type Branches, readBranches } from './branches.ts';
import type { Presence, RunCommits } from './task-places.ts';

const HEAD_CACHE_MS = 3000;
const ENTRIES_PER_READ = 1000;
const RUNS_KEPT = 500;
const io = { exec: direct };

/**
 * Where a ready task is now. `missing` means that neither the run's branch nor the checked-out one
 * has it.
 */
export interface TaskPlace {
  readonly kind: 'run-branch' | 'user-branch' | 'reverted' | 'missing';
  readonly branch: string;
  /** Whether the branch has another version of the change than the one that the run checked. */
  readonly isChanged: boolean;
}

export interface Delivered {
  /** By ready task. Empty if `commits` was not given, or if git failed. */
  readonly places: ReadonlyMap<string, TaskPlace>;
  /**
   * The checked-out branch and the tasks whose commits it contains, even after a rebase or squash.
   * Null if it contains none.
   */
  readonly landing: { readonly branch: string; readonly tasks: ReadonlySet<string> } | null;
  /** The URL of the latest pull request of each branch, from the run's ledger. */
  readonly pullRequests: readonly string[];
  /**
   * Returns the URL of the pull request that contains a task. A pull request for the task's own
   * branch comes first. Otherwise it is the run's pull request, if the task was ready before the
   * run's last push. For a follow-up, `follows` is the original task, whose branch it shares.
   */
  pullRequestOf(task: string, follows: string | undefined): string | null;
}

/**
 * What a run's ledger says about its deliveries. `entries` is how many entries have been read, and
 * `pushed` the last pushed commit.
 */
interface LedgerFacts {
  entries: number;
  /** Pull request URLs by branch. */
  readonly urls: Map<string, string>;
  /** By task, the mark of its last dismissal. */
  readonly dismissals: Map<string, string>;
  pushed: string | null;
}

const ledgers = new Map<string, LedgerFacts>();

interface CachedRun {
  /** Cached results, each valid as long as its `key` is unchanged. */
  pushedTasks?: { readonly key: string; readonly found: Promise<Set<string>> };
  places?: { readonly key: string; readonly found: Promise<Map<string, TaskPlace>> };
}

export class Deliveries {
  readonly #repository: string;
  readonly #runs = new Map<string, CachedRun>();
  #head: { readonly until: number; readonly branches: Promise<Branches> } | null = null;

  constructor(repository: string) {
    this.#repository = repository;
  }

  /** Drops the cached HEAD. Call it after moving the branch. */
  refresh(): void {
    this.#head = null;
  }

  /**
   * Returns the deliveries of a run. `startedAt` distinguishes it from an earlier run with the same
   * number, and `landed` is the number of its ready tasks.
   */
  async read({
    run,
    startedAt,
    landed: readyCount,
    commits,
  }: {
    readonly run: string;
    readonly startedAt: string | null;
    readonly landed: number;
    readonly commits?: RunCommits | undefined;
  }): Promise<Delivered> {
    if (readyCount === 0) {
      return { places: new Map(), landing: null, pullRequests: [], pullRequestOf: () => null };
    }
    const cached: CachedRun = this.#runs.get(`${run} ${startedAt}`) ?? {};
    this.#runs.set(`${run} ${startedAt}`, cached);
    if (this.#runs.size > RUNS_KEPT) this.#runs.delete(this.#runs.keys().next().value!);
    const ledger = await readRunLedger(this.#repository, run, Date.parse(startedAt ?? ''));
    const key = `${readyCount} ${ledger.pushed} ${ledger.urls.size}`;
    if (cached.pushedTasks?.key !== key) {
      cached.pushedTasks = { key, found: this.#readPushed(run, ledger) };
    }
    const pushed = await cached.pushedTasks.found.catch(() => {
      delete cached.pushedTasks;
      return new Set<string>();
    });
    const places =
      commits === undefined
        ? new Map<string, TaskPlace>()
        : await this.#cachedPlaces(run, commits, cached);
    const delivered = [...places].filter(([, { kind }]) => kind === 'user-branch');
    return {
      places,
      landing:
        delivered[0] === undefined
          ? null
          : { branch: delivered[0][1].branch, tasks: new Set(new Map(delivered).keys()) },
      pullRequests: [...ledger.urls.values()],
      pullRequestOf: (task, follows) =>
        ledger.urls.get(`skein/${run}-${taskSlug(follows ?? task)}`) ??
        (pushed.has(task) ? ledger.urls.get(`skein/${run}`) : null) ??
        null,
    };
  }

  #readBranches(): Promise<Branches> {
    if (this.#head === null || this.#head.until < performance.now()) {
      this.#head = {
        until: performance.now() + HEAD_CACHE_MS,
        branches: readBranches(io, this.#repository),
      };
    }
    return this.#head.branches;
  }

  async #cachedPlaces(
    run: string,
    commits: RunCommits,
    cached: CachedRun,
  ): Promise<Map<string, TaskPlace>> {
    try {
      // The cached branches may be older than the run's latest task.
      if (cached.places?.key.startsWith(`${commits.tasks.size} `) !== true) this.refresh();
      const { checkedOut, commits: tips } = await this.#readBranches();
      const tip = tips.get(runBranchRef(run));
      const key = `${commits.tasks.size} ${tip} ${checkedOut?.branch} ${checkedOut?.commit}`;
      if (cached.places?.key !== key) {
        cached.places = { key, found: this.#readPlaces(run, commits, tip, checkedOut) };
      }
      return await cached.places.found;
    } catch {
      delete cached.places;
      return new Map();
    }
  }

  async #readPlaces(
    run: string,
    commits: RunCommits,
    runTip: string | undefined,
    checkedOut: Branches['checkedOut'],
  ): Promise<Map<string, TaskPlace>> {
    const { findTasksOn } = await import('./task-places.ts');
    const find = async (tip: string | undefined): Promise<Map<string, Presence>> =>
      tip === undefined ? new Map() : findTasksOn(io, this.#repository, run, commits, tip);
    const onUsers = await find(checkedOut?.commit);
    const onRuns = await find(onUsers.size === commits.tasks.size ? undefined : runTip);
    const place = (task: string): TaskPlace => {
      const users = onUsers.get(task);
      const runs = onRuns.get(task) ?? 'reverted';
      if (users === undefined) {
        return {
          kind: runs === 'reverted' ? 'missing' : 'run-branch',
          branch: `skein/${run}`,
          isChanged: runs === 'rewritten',
        };
      }
      return {
        kind: users === 'reverted' ? users : 'user-branch',
        branch: checkedOut!.branch,
        isChanged: users === 'rewritten',
      };
    };
    return new Map([...commits.tasks.keys()].map((task) => [task, place(task)]));
  }

  /**
   * Returns the tasks in the run's pull request: those up to the commit `pushed`, recognized by
   * their `Skein-Task` trailer.
   */
  async #readPushed(run: string, { pushed, urls }: LedgerFacts): Promise<Set<string>> {
    if (!urls.has(`skein/${run}`)) return new Set();
    const history = await RunHistory.read(io, this.#repository, run);
    const { landings = [] } = history ?? {};
    // The pushed commit may be a signed copy. Once git has pruned it, every task counts as pushed.
    const pushedCommits =
      history === null || pushed === null ? null : await history.since(pushed).catch(() => null);
    const isPushed = pushedCommits === null ? () => true : derivedCommitMatcher(pushedCommits);
    return new Set(landings.filter(isPushed).map(({ task }) => task));
  }
}

/**
 * Returns the URL of the latest pull request for the whole run that was published through `remote`,
 * from the run's ledger.
 */
export async function findRunPullRequest(
  repository: string,
  run: string,
  remote: string,
): Promise<string | undefined> {
  const facts = noFacts();
  await readLedger(repository, run, facts, remote);
  return facts.urls.get(`skein/${run}`);
}

/**
 * Reads only the entries that this process has not seen. `startedAt` tells the run from an earlier
 * one with the same number.
 */
export async function readRunLedger(
  repository: string,
  run: string,
  startedAt: number,
): Promise<Readonly<LedgerFacts>> {
  const key = `${repository} ${run} ${startedAt}`;
  const facts = ledgers.get(key) ?? noFacts();
  ledgers.set(key, facts);
  if (ledgers.size > RUNS_KEPT) ledgers.delete(ledgers.keys().next().value!);
  // A damaged run must not break a list of runs. It shows no delivery, and `skein verify` reports
  // the damage.
  await readLedger(repository, run, facts).catch(() => {});
  return facts;
}

function noFacts(): LedgerFacts {
  return { entries: 0, urls: new Map(), dismissals: new Map(), pushed: null };
}

/**
 * Reads the run's new ledger entries, and adds them to `cached`: all pull requests, or `only` those
 * of one remote.
 */
async function readLedger(
  repository: string,
  run: string,
  cached: LedgerFacts,
  only?: string,
): Promise<void> {
  // A pull request's entry does not name the remote, but it follows the push of its branch.
  let lastRemote = only;
  for (;;) {
    const { length, entries } = readEntryRange(
      repositoryPlaces(repository).store(run),
      cached.entries,
      ENTRIES_PER_READ,
    );
    for (const { body } of entries) {
      const text = Buffer.from(body ?? []).toString();
      if (!text.includes('"sent":') && !text.includes('"dismissed":')) continue;
      const { sent, branch, url, commit, remote, task, dismissed } = JSON.parse(text) as Record<
        'sent' | 'branch' | 'url' | 'commit' | 'remote' | 'task' | 'dismissed',
        string
      >;
      if (typeof dismissed === 'string') cached.dismissals.set(task, dismissed);
      if (sent === 'pull-request' && (only === undefined || only === lastRemote)) {
        cached.urls.set(branch, url);
      }
      if (sent === 'push' && branch === `skein/${run}`) {
        cached.pushed = commit;
        lastRemote = remote;
      }
    }
    cached.entries = Math.min(length, cached.entries + ENTRIES_PER_READ);
    if (cached.entries === length) return;
    await nextTurn();
  }
}
