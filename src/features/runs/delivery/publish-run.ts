/** Implements `skein pr RUN`: it pushes a run's branch, and opens or updates its pull request. */
import { nextStep } from '../../../platform/next-step.ts';
import { ProblemError, unwrap } from '../../../platform/problem.ts';
import type { Outcome } from '../../../platform/types.ts';
import { derivedCommitMatcher, RunHistory } from '../workspace/io/repository/landed.ts';
import {
  contains,
  mergeBase,
  mergeCommits,
  objectStoreOptions,
} from '../workspace/io/repository/merge-commits.ts';
import { groupRounds, lastCommittedRound } from '../task-rounds.ts';
import type { PublishOptions, PullRequest, RunView } from '../types.ts';
import { commitToMerge, copyForPush, lastShared, type SharedCommit } from './commit-copies.ts';
import { amendingPicks } from './core/merges.ts';
import { Deliveries, findRunPullRequest } from './deliveries.ts';
import type { LandSite } from './land-site.ts';
import {
  formatRetryCommand,
  PullRequestService,
  type RemoteBranch,
  withoutPassword,
} from './pull-request-service.ts';
import { pullRequestTarget } from './pull-request-target.ts';
import { pullRequestText } from './pull-request-text.ts';
import { PublishedBranch } from './published-branch.ts';
import {
  confirmSelection,
  type SelectionRequest,
  selectTasks,
  withheldError,
} from './task-selection.ts';
import { catchProblem } from './reply-to-task.ts';
import type { Resolver } from './conflicts/request-resolution.ts';

export function publishRun(
  site: LandSite,
  view: RunView,
  text: { readonly title: string; readonly body: string } | null,
  options: PublishOptions,
  resolve?: Resolver,
): Promise<Outcome<PullRequest>> {
  return catchProblem(async () => {
    const { run } = view.run.spec;
    const branch = `skein/${run}`;
    const retryCommand = formatRetryCommand([run], options);

    const asIs = await findProposedTasks(site, view);
    const selection = await selectTasks(site.repository, view, { named: [], asIs });
    if (!selection.isBranchDeliverable) {
      const what = `${branch} also has the commits of tasks that were dismissed or sent back`;
      throw withheldError(view, selection, what, {
        next: `skein pr ${run} --each, or name the tasks`,
      });
    }
    if (amendingPicks(view.tasks).size > 0) {
      throw new ProblemError({
        kind: 'refused',
        what: `${branch} lacks what a reply changed in the resolution of a conflict`,
        next: `skein pr ${run} --each`,
      });
    }

    const service = await PullRequestService.open(site, view, options, retryCommand);
    if (typeof service === 'string') {
      const target = unwrap(await pullRequestTarget(site.repository, view.run.spec, options));
      const remote = target?.remote ?? '<remote>';
      return {
        published: false,
        why: service,
        commands: [`git push ${remote} ${branch}`, retryCommand],
      };
    }

    const knownUrl = await findRunPullRequest(
      site.repository,
      run,
      withoutPassword(service.target.remote),
    );
    const number = /[1-9]\d*$/.exec(knownUrl ?? '')?.[0];
    const known = number === undefined ? undefined : await service.read(Number(number));
    const open = known?.state === 'open' ? known : undefined;

    const keepsBase = !service.isBaseNamed;
    // Only the resolution of conflicts cannot do without the base.
    const base = await service
      .fetchBase(keepsBase ? open?.base : undefined)
      .catch((error: unknown) => {
        if (resolve !== undefined) throw error;
        return null;
      });

    const hasEnded = known !== undefined && open === undefined;
    const lastHead = hasEnded ? await service.fetchCommit(known.head) : null;
    const remote = await PublishedBranch.fetch(site, service, branch, {
      ended: lastHead === null ? [] : [lastHead],
      base: base?.commit,
    });
    const now = await updateBranch({ site, service, remote, base, resolve, asIs }, view);

    // A caller that supplies the text gets exactly that text.
    const content = text ?? {
      ...pullRequestText(now),
      ...(await service.template(base?.commit ?? view.run.spec.base)),
    };
    const { url, isNew } = await service.publish(
      { ...content, branch, base: service.target.base, keepsBase },
      open?.url,
    );
    return isNew ? { published: true, url } : { published: true, url, updated: true };
  });
}

/**
 * The tasks that a pull request has already. A reply that has changed nothing does not withdraw
 * them.
 */
async function findProposedTasks(
  { repository }: LandSite,
  { run, tasks }: RunView,
): Promise<string[]> {
  const startedAt = new Date(run.startedAt).toISOString();
  const delivered = await new Deliveries(repository).read({
    run: run.spec.run,
    startedAt,
    landed: run.landed,
  });
  return [...groupRounds(tasks)].flatMap(([id, rounds]) =>
    delivered.pullRequestOf(lastCommittedRound(rounds).spec.id, id) === null ? [] : id,
  );
}

interface Context extends Pick<SelectionRequest, 'asIs'> {
  readonly site: LandSite;
  readonly service: PullRequestService;
  readonly remote: PublishedBranch;
  readonly base: RemoteBranch | null;
  /** Makes the run merge a commit. Without it, nothing is merged. */
  readonly resolve: Resolver | undefined;
}

/**
 * Pushes the commits of the run that the remote branch lacks, and returns the run's state
 * afterwards.
 */
async function updateBranch(context: Context, view: RunView): Promise<RunView> {
  const { site, service, remote } = context;
  const { run } = view.run.spec;
  let history = await readHistory(site, run);
  const published = remote.tip === null ? [] : await history.since(remote.tip);
  const isPublished = derivedCommitMatcher(published);

  if (await remote.isRewritten(history)) {
    const merges = new Set(
      view.tasks.flatMap(({ spec, merge }) => (merge === undefined ? [] : spec.id)),
    );
    const missing = history.landings.filter(
      (commit) => !merges.has(commit.task) && !isPublished(commit),
    );
    if (missing.length > 0) throw remote.refusal(missing);
    return view; // the branch has every task, in the form that people gave it
  }

  // A deleted branch continues from the copies that it had, because the base may contain them.
  const isDeleted = remote.tip === null && remote.earlier.length > 0;
  const copies = isDeleted ? await history.since(...remote.earlier) : published;
  const shared = await lastShared(site, history.commits, copies);

  // A remote branch with none of this run's commits may belong to another clone's run with the same
  // number. It is not merged, and the push fails.
  const isForeign = remote.tip !== null && !history.landings.some(isPublished);
  const now = isForeign ? undefined : await mergeRemoteChanges(context, history.tip, shared);
  if (now !== undefined) history = await readHistory(site, run);

  if (remote.tip === null || shared?.original !== history.tip) {
    const commit = await copyForPush(site, service.identity, {
      head: history.tip,
      chain: history.commits,
      shared,
    });
    const named = history.landings.map(({ task }) => task);
    await confirmSelection(site.repository, view, { named, asIs: context.asIs });

    const isPlainPush = commit === history.tip && remote.tip === null;
    const command = `git push ${service.target.remote} ${remote.name}`;
    await remote.push(commit, isPlainPush ? command : undefined);
  }
  return now ?? view;
}

async function readHistory({ io, repository }: LandSite, run: string): Promise<RunHistory> {
  const history = await RunHistory.read(io, repository, run);
  if (history === null) {
    throw new ProblemError({
      kind: 'missing',
      what: `run ${run} has no branch skein/${run}`,
      ...nextStep('list-runs'),
    });
  }
  return history;
}

/**
 * Brings the run's branch up to date before it is pushed. The run merges any commits that people
 * pushed to the remote branch, and then the pull request's base branch if that conflicts. Returns
 * the run's new state if it merged anything.
 */
async function mergeRemoteChanges(
  { site, remote: { tip: pushed }, base, resolve }: Context,
  tip: string,
  shared: SharedCommit | null,
): Promise<RunView | undefined> {
  if (resolve === undefined) return undefined;
  const { io, repository } = site;
  const objects = await objectStoreOptions(io, repository);
  const conflictsWithBase = async (head: string): Promise<boolean> =>
    base !== null &&
    (await mergeBase(io, objects, head, base.commit)) !== null &&
    !(await mergeCommits(io, objects, head, base.commit)).ok;
  const isUpToDate = pushed !== null && shared?.original === tip;
  if (isUpToDate && !(await conflictsWithBase(pushed))) return undefined;

  let now: RunView | undefined;
  if (pushed !== null && pushed !== shared?.copy && !(await contains(io, objects, tip, pushed))) {
    now = await resolve(await commitToMerge(site, pushed, shared), 'what was pushed to its branch');
  }
  if (base !== null && (await conflictsWithBase(now?.run.tip ?? tip))) {
    now = await resolve(base.commit, base.name);
  }
  return now;
}
