/**
 * Remembers the pull requests of one task in the names of git refs: the number of each, and the
 * base that Skein last chose, which tells Skein's own choice of a base from a person's.
 */
import { gitOk, repositoryAt } from '../workspace/io/repository/git.ts';
import { objectStoreOptions } from '../workspace/io/repository/merge-commits.ts';
import { taskSlug } from '../workspace/io/repository/names.ts';
import { deleteRefs, keepRef } from '../workspace/io/repository/refs.ts';
import type { LandSite } from './land-site.ts';
import type { PullRequestService } from './pull-request-service.ts';

export class TaskPullRequests {
  /** The last commits of the merged pull requests. */
  readonly merged: string[] = [];
  /** The last commits of the merged and the closed ones. */
  readonly ended: string[] = [];
  /** The branch that the latest one was merged into, unless that belongs to the stack. */
  mergedInto: string | undefined;
  open: { readonly url: string; readonly base: string | undefined } | undefined;
  readonly #site: LandSite;
  readonly #run: string;
  readonly #prefix: string;
  #baseRefs: readonly string[] = [];

  static async read(
    site: LandSite,
    service: PullRequestService,
    run: string,
    task: string,
  ): Promise<TaskPullRequests> {
    const found = new TaskPullRequests(site, run, task);
    const args = [
      'for-each-ref',
      '--sort=version:refname',
      '--format=%(refname) %(objectname)',
      found.#prefix,
    ];
    const refs = await gitOk(site.io, args, await objectStoreOptions(site.io, site.repository));
    found.#baseRefs = refs.match(/^\S+\/base-[^/\s]+(?= )/gm) ?? [];
    for (const [, number, commit] of refs.matchAll(/\/pull-([1-9]\d*) (\w+)$/gm)) {
      const { state, url, base, head } = await service.read(Number(number));
      if (state === 'open') found.open = { url, base };
      else found.ended.push((await service.fetchCommit(head)) ?? commit!);
      if (state !== 'merged') continue;
      found.merged.push(found.ended.at(-1)!);
      found.mergedInto = base === undefined || found.#isInStack(base) ? undefined : base;
    }
    return found;
  }

  private constructor(site: LandSite, run: string, task: string) {
    this.#prefix = `refs/skein/${run}/${taskSlug(task)}/`;
    this.#site = site;
    this.#run = run;
  }

  /**
   * Returns the base of the open pull request if it must stay, although Skein would choose
   * `wanted`. Skein moves a pull request only into, within or out of its own stack, and only from
   * the base that it set itself.
   */
  baseToKeep(wanted: string): string | undefined {
    const current = this.open?.base;
    if (current === undefined || current === wanted) return undefined;
    // Without a recorded base, any base in the stack counts as Skein's.
    const isOwn =
      this.#baseRefs.length === 0
        ? this.#isInStack(current)
        : this.#baseRefs.includes(this.#baseRef(current));
    return isOwn && (this.#isInStack(current) || this.#isInStack(wanted)) ? undefined : current;
  }

  /**
   * Records a pull request after it was opened or updated. `base` is the one that Skein chose, or
   * would have chosen.
   */
  async record(url: string, commit: string, base: string): Promise<void> {
    const { io } = this.#site;
    const repository = await repositoryAt(io, this.#site.repository);
    await keepRef(io, repository, `${this.#prefix}pull-${/\d+$/.exec(url)?.[0] ?? 0}`, commit);
    await keepRef(io, repository, this.#baseRef(base), commit);
    const outdated = this.#baseRefs.filter((ref) => ref !== this.#baseRef(base));
    if (outdated.length > 0) await deleteRefs(io, repository, outdated);
  }

  #baseRef(base: string): string {
    return `${this.#prefix}base-${taskSlug(base)}`;
  }

  #isInStack(branch: string): boolean {
    return branch.startsWith(`skein/${this.#run}-`);
  }
}
