/** Implements `skein pr RUN`: it pushes a run's branch, and opens or updates its pull request. */
import { unwrap } from '../../../platform/problem.ts';
import type { Outcome } from '../../../platform/types.ts';
import { derivedCommitMatcher, RunHistory } from '../workspace/io/repository/landed.ts';
import { contains, mergeBase, mergeCommits, objectStoreOptions } from '../workspace/io/repository/merge-commits.ts';
import type { PublishOptions, PullRequest, RunView } from '../types.ts';
import type { LandSite } from './land-run.ts';
import { formatRetryCommand, PullRequestService } from './pull-request-service.ts';
import { pullRequestTarget } from './pull-request-target.ts';
import { pullRequestText } from './pull-request-text.ts';
import { catchProblem } from './reply-to-task.ts';
import type { Resolver } from './resolve-conflicts.ts';

export function publishRun(
  site: LandSite,
  view: RunView,
  text: { readonly title: string; readonly body: string } | null,
  options: PublishOptions,
  resolve?: Resolver,
): Promise<Outcome<PullRequest>> {
  return catchProblem(async () => {
    const { run } = view.run.spec;
    const [branch, retryCommand] = [`skein/${run}`, formatRetryCommand([run], options)];
    const service = await PullRequestService.open(site, view, options, retryCommand);
    if (typeof service === 'string') {
      const remote = unwrap(await pullRequestTarget(site.repository, view.run.spec, options))?.remote ?? '<remote>';
      return { published: false, why: service, commands: [`git push ${remote} ${branch}`, retryCommand] };
    }
    const { now = view, isPushed = false } = resolve === undefined ? {} : await mergeRemoteChanges(site, service, run, resolve);
    if (!isPushed) await service.push(`refs/heads/${branch}`, branch, `git push ${service.target.remote} ${branch}`);
    // A caller that supplies the text gets exactly that text.
    const base = await service.fetchBase().catch(() => null);
    const content = text ?? { ...pullRequestText(now), ...(await service.template(base?.commit ?? view.run.spec.base)) };
    const { url, isNew } = await service.publish({ ...content, branch, base: service.target.base });
    return { published: true, url, ...(isNew ? {} : { updated: true as const }) };
  });
}

/**
 * Brings the run's branch up to date before it is pushed. The run merges any commits that people pushed to the remote branch, and
 * then the pull request's base branch if that conflicts. `resolve` performs each merge. Returns the run's updated state as `now`,
 * and `isPushed` if the remote already has all of the run's branch.
 */
async function mergeRemoteChanges(
  { io, repository }: LandSite,
  service: PullRequestService,
  run: string,
  resolve: Resolver,
): Promise<{ readonly now?: RunView | undefined; readonly isPushed?: boolean }> {
  const history = await RunHistory.read(io, repository, run);
  if (history === null) return {};
  const objects = await objectStoreOptions(io, repository);
  const [pushed, base] = [await service.fetchBranch(`skein/${run}`), await service.fetchBase()];
  const isPushed = pushed !== null && (await contains(io, objects, pushed, history.tip));
  // If the remote branch has none of this run's commits, it may belong to another clone's run with the same number. Do not merge
  // it, and let the push fail.
  if (pushed !== null && !isPushed && !history.landings.some(derivedCommitMatcher(await history.since(pushed)))) return {};
  const conflictsWithBase = async (head: string): Promise<boolean> =>
    base !== null &&
    (await mergeBase(io, objects, head, base.commit)) !== null &&
    !(await mergeCommits(io, objects, head, base.commit)).ok;
  if (isPushed && !(await conflictsWithBase(pushed))) return { isPushed };
  let now: RunView | undefined;
  if (pushed !== null && !(await contains(io, objects, history.tip, pushed)))
    now = await resolve(pushed, 'what was pushed to its branch');
  if (await conflictsWithBase(now?.run.tip ?? history.tip)) now = await resolve(base!.commit, base!.name);
  return { now };
}
