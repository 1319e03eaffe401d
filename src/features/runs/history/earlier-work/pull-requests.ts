/**
 * Finds the pull requests in which tasks wait. It uses the network only for a configured forge, and
 * for the pull requests that `skein pr` opened from this repository.
 */
import { errorMessage } from '../../../../core/kernel/errors.ts';
import { ProblemError, unwrap } from '../../../../platform/problem.ts';
import { type Forge, ForgeError, openForge } from '../../forges/index.ts';
import { asUser } from '../../delivery/as-user.ts';
import { type Delivered, Deliveries } from '../../delivery/deliveries.ts';
import { pullRequestTarget } from '../../delivery/pull-request-target.ts';
import type { PublishOptions } from '../../types.ts';
import { parseLanding } from '../../workspace/io/repository/landing.ts';
import { type BranchTip, RUN_BRANCH, type RunBranch } from './run-branches.ts';

/** A task's commit that was offered for review. `why` says why the state is `unknown`. */
export interface Proposal {
  readonly state: 'open' | 'merged' | 'unknown' | 'closed';
  readonly commit: string;
  readonly branch: string;
  readonly url?: string;
  readonly why?: string;
}

type State = Pick<Proposal, 'state' | 'why'>;

const TIMEOUT_MS = 60_000;
/** If a task has several pull requests, the first of these states decides. */
const PRECEDENCE = ['open', 'merged', 'unknown', 'closed'] as const;

export class PullRequests {
  /**
   * The branches of runs that have an open pull request on the configured forge. Their commits have
   * been fetched.
   */
  open: readonly BranchTip[] = [];
  /** Why the configured forge could not be asked, or null. */
  failure: string | null = null;
  readonly #top: string;
  readonly #deliveries: Deliveries;
  readonly #delivered = new Map<string, Promise<Delivered>>();
  readonly #states = new Map<string, Promise<State>>();
  #forge: Forge | null = null;

  private constructor(top: string) {
    this.#deliveries = new Deliveries(top);
    this.#top = top;
  }

  static async open(
    top: string,
    kind: PublishOptions['forge'],
    baseBranch: string | undefined,
  ): Promise<PullRequests> {
    const pullRequests = new PullRequests(top);
    try {
      if (kind !== undefined) await pullRequests.#listOpen(kind, baseBranch);
    } catch (error) {
      if (!(error instanceof ForgeError || error instanceof ProblemError)) throw error;
      pullRequests.failure = error.message;
    }
    return pullRequests;
  }

  /**
   * Returns the pull request of a task, or undefined if it has none. Each of `branches` has the
   * task.
   */
  async find(task: string, branches: readonly RunBranch[]): Promise<Proposal | undefined> {
    const proposals: Proposal[] = [];
    const recorded = new Set<string>();
    for (const { run, name, tasks } of branches.filter(({ kind }) => kind === 'local')) {
      const commit = tasks.get(task)!;
      const url = (await this.#deliveredBy(run)).pullRequestOf(
        parseLanding(commit)[0]?.task ?? task,
        undefined,
      );
      if (url === null) continue;
      recorded.add(`${run} ${commit.authored}`);
      proposals.push({ ...(await this.#state(url)), commit: commit.commit, branch: name, url });
    }
    // A stacked branch also has the tasks below it, so the shortest branch is the task's own.
    for (const { run, name, kind, tasks } of branches.toSorted(
      (a, b) => a.commits.length - b.commits.length,
    )) {
      const { commit, authored } = tasks.get(task)!;
      if (recorded.has(`${run} ${authored}`)) continue;
      if (kind === 'open') proposals.push({ state: 'open', commit, branch: name });
      if (kind === 'remote' && this.#forge === null) {
        proposals.push({
          state: 'unknown',
          commit,
          branch: name,
          why: this.failure ?? 'no "forge" is configured',
        });
      }
    }
    return proposals.toSorted(
      (a, b) => PRECEDENCE.indexOf(a.state) - PRECEDENCE.indexOf(b.state),
    )[0];
  }

  /** Fetches only objects, so that the user's remote-tracking branches stay as they are. */
  async #listOpen(
    kind: NonNullable<PublishOptions['forge']>,
    baseBranch: string | undefined,
  ): Promise<void> {
    const target = unwrap(
      await pullRequestTarget(
        this.#top,
        { run: '', ...(baseBranch === undefined ? {} : { baseBranch }) },
        {},
      ),
    );
    if (target === null) return;
    const remoteUrl = (
      await this.#run(['git', 'ls-remote', '--get-url', '--', target.receiving])
    ).trim();
    const forge = await openForge({ kind, remoteUrl, env: process.env });
    const names = [...(await forge.versions('skein/')).keys()].filter((name) =>
      RUN_BRANCH.test(name),
    );
    if (names.length > 0) {
      const remote = target.pushUrl ?? target.remote;
      const variables = await forge.gitEnvironment();
      const listed = await this.#run(
        ['git', 'ls-remote', '--', remote, ...names.map((name) => `refs/heads/${name}`)],
        variables,
      );
      const tips = [...listed.matchAll(/^(\w+)\trefs\/heads\/(.+)$/gm)].flatMap(
        ([, commit, name]): BranchTip[] =>
          names.includes(name!) ? [{ name: name!, commit: commit!, kind: 'open' }] : [],
      );
      const flags = [
        '--quiet',
        '--no-tags',
        '--no-write-fetch-head',
        '--no-recurse-submodules',
        '--refmap=',
      ];
      if (tips.length > 0) {
        await this.#run(
          ['git', 'fetch', ...flags, '--', remote, ...tips.map(({ name }) => `refs/heads/${name}`)],
          variables,
        );
      }
      this.open = tips;
    }
    this.#forge = forge;
  }

  #deliveredBy(run: string): Promise<Delivered> {
    if (!this.#delivered.has(run)) {
      this.#delivered.set(run, this.#deliveries.read({ run, startedAt: null, landed: 1 }));
    }
    return this.#delivered.get(run)!;
  }

  #state(url: string): Promise<State> {
    const state =
      this.#states.get(url) ??
      this.#readState(url).catch((error: unknown): State => ({
        state: 'unknown',
        why: errorMessage(error),
      }));
    this.#states.set(url, state);
    return state;
  }

  async #readState(url: string): Promise<State> {
    if (this.failure !== null) return { state: 'unknown', why: this.failure };
    if (this.#forge !== null) {
      const found = await this.#forge.read(Number(/\d+$/.exec(url)?.[0]));
      return found.url === url
        ? { state: found.state }
        : { state: 'unknown', why: 'it is not in the repository of the remote' };
    }
    const { state = '' } = JSON.parse(
      await this.#run(['gh', 'pr', 'view', url, '--json', 'state']),
    ) as { state?: string };
    const known = PRECEDENCE.find((one) => one === state.toLowerCase());
    return known === undefined
      ? { state: 'unknown', why: `gh reports the state "${state}"` }
      : { state: known };
  }

  async #run(
    argv: readonly string[],
    variables: Readonly<Record<string, string>> = {},
  ): Promise<string> {
    const { exitCode, ended, stdout, stderr } = await asUser(
      this.#top,
      argv,
      undefined,
      TIMEOUT_MS,
      variables,
    );
    if (exitCode === 0) return stdout.toString();
    const cause =
      stderr.toString().trim().split('\n', 1)[0] ||
      (ended === 'not-started' ? 'it is not installed' : ended);
    throw new ForgeError('unavailable', `${argv.slice(0, 2).join(' ')} failed: ${cause}`);
  }
}
