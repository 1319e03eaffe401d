/**
 * A pull request's branch on the remote, with the commits that people have removed from it. Every
 * commit at which Skein leaves or finds the branch is kept in a ref. Whatever those commits contain
 * and the branch now lacks was removed by a force push.
 */
import { shellWord } from '../../../core/kernel/shell-quote.ts';
import { ProblemError } from '../../../platform/problem.ts';
import { git, gitOk, repositoryAt } from '../workspace/io/repository/git.ts';
import { derivedCommitMatcher, type RunHistory } from '../workspace/io/repository/landed.ts';
import { type LoggedCommit, readLog } from '../workspace/io/repository/landing.ts';
import { contains, objectStoreOptions } from '../workspace/io/repository/merge-commits.ts';
import { deleteRefs, keepRef } from '../workspace/io/repository/refs.ts';
import type { LandSite } from './land-site.ts';
import type { PullRequestService } from './pull-request-service.ts';

const COMMITS_SHOWN = 10;

export class PublishedBranch {
  readonly name: string;
  /** Its commit on the remote, or null if it is not there. */
  tip: string | null = null;
  /** The commits at which it was seen before. */
  earlier: readonly string[] = [];
  removed: readonly LoggedCommit[] = [];
  readonly #site: LandSite;
  readonly #service: PullRequestService;
  readonly #prefix: string;

  /**
   * Fetches the branch. If it was deleted, `ended`, the last commits of its closed and merged pull
   * requests, tell how people left it. A commit that `base` contains does not count as removed.
   */
  static async fetch(
    site: LandSite,
    service: PullRequestService,
    name: string,
    { ended, base }: { readonly ended: readonly string[]; readonly base: string | undefined },
  ): Promise<PublishedBranch> {
    const branch = new PublishedBranch(site, service, name);
    const tip = (branch.tip = await service.fetchBranch(name));
    const earlier = (branch.earlier = await branch.#readEarlier());
    const current = tip === null ? ended : [tip];
    if (current.length > 0 && earlier.length > 0) {
      const range = [...earlier, '--not', ...current, ...(base === undefined ? [] : [base])];
      branch.removed = await readLog(site.io, await repositoryAt(site.io, site.repository), range);
    }
    if (tip !== null) await branch.#remember(tip);
    return branch;
  }

  private constructor(site: LandSite, service: PullRequestService, name: string) {
    this.#site = site;
    this.#service = service;
    this.name = name;
    this.#prefix = service.refPrefix('seen', name);
  }

  /** Returns those of the commits that were removed from the branch, as they are or as copies. */
  removedAmong<T extends LoggedCommit>(commits: readonly T[]): T[] {
    const ids = new Set(this.removed.map(({ commit }) => commit));
    const isCopied = derivedCommitMatcher(this.removed);
    return commits.filter((one) => ids.has(one.commit) || isCopied(one));
  }

  /**
   * Whether a force push has removed or replaced commits that the run has. Its files may then hold
   * what people took out.
   */
  async isRewritten(history: RunHistory): Promise<boolean> {
    return (
      this.removed.length > 0 && this.removedAmong(await history.since(history.tip)).length > 0
    );
  }

  /**
   * The error for a push that would restore removed commits. `missing` lists the run's commits that
   * the branch lacks.
   */
  refusal(missing: readonly LoggedCommit[]): Error {
    const { remote } = this.#service.target;
    const removed = new Set(this.removedAmong(missing));
    const newer = missing
      .filter((one) => !removed.has(one))
      .map(({ commit }) => commit.slice(0, 12));
    const checkOut = `git fetch ${shellWord(remote)} ${this.name} && git switch --detach FETCH_HEAD`;
    let next = `to continue from the branch as it is now: ${checkOut}, then start a new run`;
    if (this.tip === null) {
      next = 'start a new run from the base branch';
    } else if (newer.length > 0) {
      next = `to add only the newer commits: ${checkOut} && git cherry-pick ${newer.join(' ')} && git push ${shellWord(remote)} HEAD:${this.name}`;
    }
    const what = `${this.name} on ${remote} was force-pushed, and publishing could bring back what was removed; nothing was pushed`;
    return new ProblemError({ kind: 'refused', what, next, details: this.listRemoved() });
  }

  listRemoved(): string[] {
    const lines = this.removed.map(
      ({ commit, message }) => `removed: ${commit.slice(0, 12)} ${message.split('\n', 1)[0]}`,
    );
    return lines.length <= COMMITS_SHOWN
      ? lines
      : [...lines.slice(0, COMMITS_SHOWN), `and ${lines.length - COMMITS_SHOWN} more`];
  }

  /**
   * Adds commits to the branch. Fails if the branch has changed since it was fetched, even if it
   * was only rewound.
   */
  async push(commit: string, suggestedCommand?: string): Promise<void> {
    const { io, repository } = this.#site;
    const isAhead =
      this.tip !== null &&
      (await contains(io, await objectStoreOptions(io, repository), commit, this.tip));
    await this.#service.push(commit, this.name, isAhead ? this.tip : null, suggestedCommand);
    await this.#remember(commit);
  }

  /**
   * Git's log of the remote-tracking branch adds the pushes that have no ref: the user's own, and
   * one after which Skein was killed.
   */
  async #readEarlier(): Promise<string[]> {
    const { io, repository } = this.#site;
    const own = (await this.#listRefs()).map((ref) => ref.slice(this.#prefix.length));
    const args = [
      'log',
      '--walk-reflogs',
      '--format=%H %gs',
      `refs/remotes/${this.#service.target.remote}/${this.name}`,
      '--',
    ];
    const { out } = await git(io, args, await objectStoreOptions(io, repository));
    const pushes = [...out.matchAll(/^(\w+) update by push$/gm)].map(([, commit]) => commit!);
    return [...new Set([...own, ...(own.length === 0 ? pushes : pushes.slice(0, 1))])];
  }

  /** Earlier commits are forgotten only as long as nothing was removed. */
  async #remember(commit: string): Promise<void> {
    const { io } = this.#site;
    const repository = await repositoryAt(io, this.#site.repository);
    const kept = new Set([commit, ...(this.removed.length === 0 ? [] : this.earlier)]);
    for (const one of kept) await keepRef(io, repository, `${this.#prefix}${one}`, one);
    const outdated = (await this.#listRefs()).filter(
      (ref) => !kept.has(ref.slice(this.#prefix.length)),
    );
    if (outdated.length > 0) await deleteRefs(io, repository, outdated);
  }

  async #listRefs(): Promise<string[]> {
    const { io, repository } = this.#site;
    const listed = await gitOk(
      io,
      ['for-each-ref', '--format=%(refname)', this.#prefix],
      await objectStoreOptions(io, repository),
    );
    return listed.split('\n').filter((ref) => ref !== '');
  }
}
