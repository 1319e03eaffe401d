/**
 * The remote operations of `skein pr`: fetching and pushing branches, and managing pull requests through `gh` or a configured
 * forge (GitHub, GitLab or Gitea).
 */
import { failure, unwrap } from '../../../platform/problem.ts';
import { type Forge, ForgeError, type ForgePullRequest, mergeDescription, openForge } from '../../forges/index.ts';
import { findOnPath } from '../agents/io/presets/resolve-agent.ts';
import { taskSlug } from '../workspace/io/repository/names.ts';
import type { PublishOptions, RunView } from '../types.ts';
import { asUser } from './as-user.ts';
import type { LandSite } from './land-run.ts';
import { ghFlags, type PullRequestTarget, pullRequestTarget } from './pull-request-target.ts';
import { readPullRequestTemplate } from './pull-request-template.ts';

export interface Draft {
  readonly branch: string;
  /** The target branch, or undefined for the repository's default branch. */
  readonly base: string | undefined;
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
 * Performs the remote operations for one run. Every method throws `ProblemError` on failure. Pushes and pull requests are refused
 * while the run is halted.
 */
export class PullRequestService {
  readonly target: PullRequestTarget;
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
    if (options.forge === undefined && findOnPath('gh', process.env.PATH ?? '') === null) return 'gh is not on PATH';
    let forge: Forge | null = null;
    if (options.forge !== undefined) {
      const url = (await asUser(site.repository, ['git', 'ls-remote', '--get-url', '--', target.receiving])).stdout.toString();
      forge = await openForge({ kind: options.forge, remoteUrl: url.trim(), env: process.env });
    }
    const service = new PullRequestService(site, spec, target, forge, options, retryCommand);
    await service.checkHalts();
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
    [this.#site, this.#spec, this.target, this.#forge, this.#retryCommand] = [site, spec, target, forge, retryCommand];
    this.#options = options;
  }

  /** Fetches the target branch, or returns null if the remote does not have it. */
  fetchBase(): Promise<RemoteBranch | null> {
    return this.#fetch(this.target.receiving, this.target.base);
  }

  /** Reads the pull request template of a commit, as a field of `Draft`. */
  async template(commit: string): Promise<Pick<Draft, 'template'>> {
    const template = await readPullRequestTemplate(this.#site.repository, commit, this.#options.forge ?? 'github');
    return template === null ? {} : { template };
  }

  async fetchBranch(branch: string): Promise<string | null> {
    return (await this.#fetch(this.target.pushUrl ?? this.target.remote, branch))?.commit ?? null;
  }

  /**
   * Pushes `source` without force, so that nothing a person pushed is lost. `suggestedCommand` is the command to suggest if the push fails.
   */
  async push(source: string, branch: string, suggestedCommand: string = this.#retryCommand): Promise<void> {
    await this.checkHalts();
    const { remote } = this.target;
    const commit = (await this.#run(['git', 'rev-parse', '--verify', source], 'git rev-parse')).trim();
    await this.#run(['git', 'push', remote, `${source}:refs/heads/${branch}`], `git push to ${remote}`, suggestedCommand);
    // The remote may be a URL, so strip any password before it is recorded.
    this.#site.onSent?.({ sent: 'push', remote: remote.replace(/\/\/[^/]*@/, '//'), branch, commit });
  }

  async read(number: number): Promise<Pick<ForgePullRequest, 'state' | 'head' | 'url'>> {
    if (this.#forge !== null) return this.#forge.read(number).catch((error: unknown) => this.#rethrow(error));
    const { state = '', headRefOid = '', url = '' } = await this.#ghView(String(number), 'state,headRefOid,url');
    return { state: state === 'MERGED' ? 'merged' : state === 'OPEN' ? 'open' : 'closed', head: headRefOid, url };
  }

  /**
   * Opens or updates a pull request, preserving people's edits of its description. Pass `openUrl` if the branch already has an
   * open pull request. That one is then updated, including its base branch.
   */
  async publish(draft: Draft, openUrl?: string): Promise<{ readonly url: string; readonly isNew: boolean }> {
    await this.checkHalts();
    const { url, isNew } = await this.#openOrUpdate(draft, openUrl);
    this.#site.onSent?.({ sent: 'pull-request', branch: draft.branch, url, isNew });
    return { url, isNew };
  }

  async #openOrUpdate(draft: Draft, openUrl?: string): Promise<{ readonly url: string; readonly isNew: boolean }> {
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
      if (exitCode === 0) return { url: stdout.toString().trim().split('\n').at(-1) ?? '', isNew: true };
      // Creation fails if an open pull request already has this head and base, even across forks. The error then names its URL,
      // and that pull request is updated below.
      url = /already exists:\s+(https?:\/\/\S+)/.exec(stderr.toString())?.[1];
      if (url === undefined)
        throw failure('missing', `gh pr create failed with exit code ${exitCode}`, this.#retryCommand, [
          stderr.toString().trim(),
        ]);
    }
    const current = await this.#ghView(url, 'title,body,baseRefName');
    const { title, body } = mergeDescription({ title: current.title ?? draft.title, body: current.body ?? '' }, draft);
    const base = draft.base === undefined || draft.base === current.baseRefName ? [] : ['--base', draft.base];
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
    const text = await this.#run(['gh', 'pr', 'view', pullRequest, ...repo, '--json', fields], 'gh pr view');
    try {
      return JSON.parse(text) as Record<string, string>;
    } catch {
      throw failure('missing', `gh pr view ${pullRequest} did not print JSON`, 'update gh');
    }
  }

  /**
   * Fetches a branch, or the remote's default branch if `branch` is undefined, into a private ref. Returns null if it does not
   * exist.
   */
  async #fetch(remote: string, branch: string | undefined): Promise<RemoteBranch | null> {
    const wanted = branch === undefined ? 'HEAD' : `refs/heads/${branch}`;
    const lines = (await this.#run(['git', 'ls-remote', '--symref', '--', remote, wanted], 'git ls-remote')).split('\n');
    const found = lines.filter((line) => line.endsWith(`\t${wanted}`));
    const name = branch ?? /^ref: refs\/heads\/(.*)\t/.exec(found[0] ?? '')?.[1];
    if (found.length === 0 || name === undefined) return null;
    const ref = `refs/skein/${this.#spec.run}/fetched.${taskSlug(name)}`;
    const flags = ['--quiet', '--no-tags', '--no-write-fetch-head', '--no-recurse-submodules'];
    await this.#run(['git', 'fetch', ...flags, '--', remote, `+${wanted}:${ref}`], 'git fetch');
    return { name, commit: (await this.#run(['git', 'rev-parse', '--verify', ref], 'git rev-parse')).trim() };
  }

  async #run(
    argv: readonly string[],
    name: string,
    suggestedCommand: string = this.#retryCommand,
    stdin?: string,
  ): Promise<string> {
    const variables = await this.#forge?.gitEnvironment().catch((error: unknown) => this.#rethrow(error));
    const { exitCode, stdout, stderr } = await asUser(this.#site.repository, argv, stdin, undefined, variables);
    if (exitCode !== 0)
      throw failure('missing', `${name} failed with exit code ${exitCode}`, suggestedCommand, [stderr.toString().trim()]);
    return stdout.toString();
  }

  async checkHalts(): Promise<void> {
    const problem = await this.#site.halts.refusal([`run/${this.#spec.run}`, ...(this.#spec.scopes ?? [])]);
    if (problem !== null) unwrap({ ok: false, problem });
  }

  #rethrow(error: unknown): never {
    throw error instanceof ForgeError ? failure('missing', error.message, this.#retryCommand) : error;
  }
}

/** Formats the `skein pr` command with the same arguments, for a retry. */
export function formatRetryCommand(words: readonly string[], { remote, base }: PublishOptions): string {
  return [
    'skein pr',
    ...words,
    ...(remote === undefined ? [] : ['--remote', remote]),
    ...(base === undefined ? [] : ['--base', base]),
  ].join(' ');
}
