/**
 * The remote operations of `skein pr`: fetching and pushing branches, and managing pull requests
 * through `gh` or a configured forge (GitHub, GitLab or Gitea).
 */
import { ProblemError, unwrap } from '../../../platform/problem.ts';
import {
  type Forge,
  ForgeError,
  type ForgePullRequest,
  mergeDescription,
  openForge,
} from '../forges/index.ts';
import { findOnPath } from '../agents/io/presets/resolve-agent.ts';
import { taskSlug } from '../workspace/io/repository/names.ts';
import { resolveCommit } from '../workspace/io/repository/open.ts';
import { checkUserIdentity, type UserIdentity } from '../workspace/io/repository/user-commits.ts';
import type { PublishOptions, RunView } from '../types.ts';
import { asUser } from './as-user.ts';
import type { LandSite } from './land-site.ts';
import { ghFlags, type PullRequestTarget, pullRequestTarget } from './pull-request-target.ts';
import { readPullRequestTemplate } from './pull-request-template.ts';

const FETCH_FLAGS = ['--quiet', '--no-tags', '--no-write-fetch-head', '--no-recurse-submodules'];

export interface Draft {
  readonly branch: string;
  /** The target branch, or undefined for the repository's default branch. */
  readonly base: string | undefined;
  /** Leaves the base of an existing pull request as it is. */
  readonly keepsBase: boolean;
  readonly title: string;
  readonly body: string;
  /** The text that a new pull request starts from. */
  readonly template?: string;
}

export interface RemoteBranch {
  readonly name: string;
  readonly commit: string;
}

/**
 * Performs the remote operations for one run. Every method throws `ProblemError` on failure. Pushes
 * and pull requests are refused while the run is halted.
 */
export class PullRequestService {
  readonly target: PullRequestTarget;
  /** The identity that pushed commits get, or null for Skein's own. */
  identity: UserIdentity | null = null;
  readonly #site: LandSite;
  readonly #spec: RunView['run']['spec'];
  readonly #forge: Forge | null;
  readonly #options: PublishOptions;
  /** The command that error messages suggest for a retry. */
  readonly #retryCommand: string;

  /** Returns the service, or a string that explains why no pull request can be opened here. */
  static async open(
    site: LandSite,
    { run: { spec } }: RunView,
    options: PublishOptions,
    retryCommand: string,
  ): Promise<PullRequestService | string> {
    const target = unwrap(await pullRequestTarget(site.repository, spec, options));
    if (target === null) return 'this repository has no remote';
    if (options.forge === undefined && findOnPath('gh', process.env.PATH ?? '') === null) {
      return 'gh is not on PATH';
    }
    let forge: Forge | null = null;
    if (options.forge !== undefined) {
      const url = (
        await asUser(site.repository, ['git', 'ls-remote', '--get-url', '--', target.receiving])
      ).stdout.toString();
      forge = await openForge({ kind: options.forge, remoteUrl: url.trim(), env: process.env });
    }
    const service = new PullRequestService(site, spec, target, forge, options, retryCommand);
    await service.checkHalts();
    service.identity = unwrap(await checkUserIdentity(site.io, site.repository));
    return service;
  }

  private constructor(
    site: LandSite,
    spec: RunView['run']['spec'],
    target: PullRequestTarget,
    forge: Forge | null,
    options: PublishOptions,
    retryCommand: string,
  ) {
    this.#site = site;
    this.#spec = spec;
    this.target = target;
    this.#forge = forge;
    this.#retryCommand = retryCommand;
    this.#options = options;
  }

  /** Whether the caller has named the base, which then also applies to an open pull request. */
  get isBaseNamed(): boolean {
    return this.#options.base !== undefined;
  }

  /** The start of the names of the refs that store something about a branch of the remote. */
  refPrefix(kind: string, branch: string): string {
    return `refs/skein/${this.#spec.run}/${kind}.${taskSlug(`${branch} ${withoutPassword(this.target.remote)}`)}/`;
  }

  /**
   * Fetches a branch of the receiving repository, by default the target branch. Returns null if
   * there is no such branch.
   */
  fetchBase(name: string | undefined = this.target.base): Promise<RemoteBranch | null> {
    return this.#fetch(this.target.receiving, name);
  }

  /**
   * Makes the last commit of a pull request available, even if its branch is gone. Returns null if
   * the remote does not send it.
   */
  async fetchCommit(commit: string): Promise<string | null> {
    if (!/^[0-9a-f]{40,64}$/.test(commit)) return null;
    const find = (): Promise<string | null> =>
      resolveCommit(this.#site.io, this.#site.repository, commit);
    const argv = ['git', 'fetch', ...FETCH_FLAGS, '--', this.target.receiving, commit];
    return (await find()) ?? this.#run(argv, 'git fetch').then(find, () => null);
  }

  /** Reads the pull request template of a commit, as a field of `Draft`. */
  async template(commit: string): Promise<Pick<Draft, 'template'>> {
    const template = await readPullRequestTemplate(
      this.#site.repository,
      commit,
      this.#options.forge ?? 'github',
    );
    return template === null ? {} : { template };
  }

  async fetchBranch(branch: string): Promise<string | null> {
    return (await this.#fetch(this.target.pushUrl ?? this.target.remote, branch))?.commit ?? null;
  }

  /**
   * Pushes a commit without replacing any, so that nothing a person pushed is lost. `expected` is
   * null, or an ancestor of `commit` at which the branch must still be. `suggestedCommand` is the
   * command to suggest if the push fails.
   */
  async push(
    commit: string,
    branch: string,
    expected: string | null,
    suggestedCommand: string = this.#retryCommand,
  ): Promise<void> {
    await this.checkHalts();
    const { remote } = this.target;
    const lease = expected === null ? [] : [`--force-with-lease=refs/heads/${branch}:${expected}`];
    await this.#run(
      ['git', 'push', ...lease, remote, `${commit}:refs/heads/${branch}`],
      `git push to ${remote}`,
      suggestedCommand,
    );
    this.#site.onSent?.({ sent: 'push', remote: withoutPassword(remote), branch, commit });
  }

  async read(number: number): Promise<Pick<ForgePullRequest, 'state' | 'head' | 'url' | 'base'>> {
    if (this.#forge !== null) {
      return this.#forge.read(number).catch((error: unknown) => this.#rethrow(error));
    }
    const fields = await this.#ghView(String(number), 'state,headRefOid,url,baseRefName');
    const { state = '', headRefOid = '', url = '', baseRefName } = fields;
    const base = baseRefName === undefined ? {} : { base: baseRefName };
    return {
      state: state === 'MERGED' ? 'merged' : state === 'OPEN' ? 'open' : 'closed',
      head: headRefOid,
      url,
      ...base,
    };
  }

  /**
   * Opens or updates a pull request, preserving people's edits of its description. Pass `openUrl`
   * if the branch already has an open pull request. That one is then updated.
   */
  async publish(
    draft: Draft,
    openUrl?: string,
  ): Promise<{ readonly url: string; readonly isNew: boolean }> {
    await this.checkHalts();
    const { url, isNew } = await this.#openOrUpdate(draft, openUrl);
    this.#site.onSent?.({ sent: 'pull-request', branch: draft.branch, url, isNew });
    return { url, isNew };
  }

  async #openOrUpdate(
    draft: Draft,
    openUrl?: string,
  ): Promise<{ readonly url: string; readonly isNew: boolean }> {
    const { fork } = this.target;
    if (this.#forge !== null) {
      const base = draft.base ?? (await this.fetchBase())?.name ?? '';
      const request = { ...draft, base, ...(fork === undefined ? {} : { fork }) };
      return this.#forge.publish(request).catch((error: unknown) => this.#rethrow(error));
    }

    let url = openUrl;
    if (url === undefined) {
      const { title, body } = mergeDescription(null, draft);
      const argv = [
        'gh',
        'pr',
        'create',
        ...ghFlags(this.target, draft.branch, draft.base),
        '--title',
        title,
        '--body-file',
        '-',
      ];
      const { exitCode, stdout, stderr } = await asUser(this.#site.repository, argv, body);
      if (exitCode === 0) {
        return { url: stdout.toString().trim().split('\n').at(-1) ?? '', isNew: true };
      }

      // Creation fails if an open pull request already has this head and base, even across forks.
      // The error then names its URL, and that pull request is updated below.
      url = /already exists:\s+(https?:\/\/\S+)/.exec(stderr.toString())?.[1];
      if (url === undefined) {
        throw new ProblemError({
          kind: 'missing',
          what: `gh pr create failed with exit code ${exitCode}`,
          next: this.#retryCommand,
          details: [stderr.toString().trim()],
        });
      }
    }

    const current = await this.#ghView(url, 'title,body,baseRefName');
    const { title, body } = mergeDescription(
      { title: current.title ?? draft.title, body: current.body ?? '' },
      draft,
    );
    const base =
      draft.keepsBase || draft.base === undefined || draft.base === current.baseRefName
        ? []
        : ['--base', draft.base];
    await this.#run(
      ['gh', 'pr', 'edit', url, '--title', title, '--body-file', '-', ...base],
      'gh pr edit',
      this.#retryCommand,
      body,
    );
    return { url, isNew: false };
  }

  async #ghView(pullRequest: string, fields: string): Promise<Partial<Record<string, string>>> {
    const repo = this.target.repo === undefined ? [] : ['--repo', this.target.repo];
    const text = await this.#run(
      ['gh', 'pr', 'view', pullRequest, ...repo, '--json', fields],
      'gh pr view',
    );
    try {
      return JSON.parse(text) as Record<string, string>;
    } catch {
      throw new ProblemError({
        kind: 'missing',
        what: `gh pr view ${pullRequest} did not print JSON`,
        next: 'update gh',
      });
    }
  }

  /**
   * Fetches a branch, or the remote's default branch if `branch` is undefined, into a private ref.
   * Returns null if it does not exist.
   */
  async #fetch(remote: string, branch: string | undefined): Promise<RemoteBranch | null> {
    const wanted = branch === undefined ? 'HEAD' : `refs/heads/${branch}`;
    const lines = (
      await this.#run(['git', 'ls-remote', '--symref', '--', remote, wanted], 'git ls-remote')
    ).split('\n');
    const found = lines.filter((line) => line.endsWith(`\t${wanted}`));
    const name = branch ?? /^ref: refs\/heads\/(.*)\t/.exec(found[0] ?? '')?.[1];
    if (found.length === 0 || name === undefined) return null;
    const ref = `refs/skein/${this.#spec.run}/fetched.${taskSlug(name)}`;
    await this.#run(
      ['git', 'fetch', ...FETCH_FLAGS, '--', remote, `+${wanted}:${ref}`],
      'git fetch',
    );
    return {
      name,
      commit: (await this.#run(['git', 'rev-parse', '--verify', ref], 'git rev-parse')).trim(),
    };
  }

  async #run(
    argv: readonly string[],
    name: string,
    suggestedCommand: string = this.#retryCommand,
    stdin?: string,
  ): Promise<string> {
    const variables = await this.#forge
      ?.gitEnvironment()
      .catch((error: unknown) => this.#rethrow(error));
    const { exitCode, stdout, stderr } = await asUser(
      this.#site.repository,
      argv,
      stdin,
      undefined,
      variables,
    );
    if (exitCode !== 0) {
      throw new ProblemError({
        kind: 'missing',
        what: `${name} failed with exit code ${exitCode}`,
        next: suggestedCommand,
        details: [stderr.toString().trim()],
      });
    }
    return stdout.toString();
  }

  async checkHalts(): Promise<void> {
    const problem = await this.#site.halts.refusal([
      `run/${this.#spec.run}`,
      ...(this.#spec.scopes ?? []),
    ]);
    if (problem !== null) unwrap({ ok: false, problem });
  }

  #rethrow(error: unknown): never {
    throw error instanceof ForgeError
      ? new ProblemError({ kind: 'missing', what: error.message, next: this.#retryCommand })
      : error;
  }
}

/** A remote may be a URL, whose password must not be recorded. */
export function withoutPassword(remote: string): string {
  return remote.replace(/\/\/[^/]*@/, '//');
}

/** Formats the `skein pr` command with the same arguments, for a retry. */
export function formatRetryCommand(
  words: readonly string[],
  { remote, base }: PublishOptions,
): string {
  return [
    'skein pr',
    ...words,
    ...(remote === undefined ? [] : ['--remote', remote]),
    ...(base === undefined ? [] : ['--base', base]),
  ].join(' ');
}
