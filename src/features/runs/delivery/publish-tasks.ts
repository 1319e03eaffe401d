/**
 * Implements `skein pr RUN TASK`, which gives a task its own branch and pull request. The task's
 * commits are cherry-picked from the run's branch, together with those of its follow-ups, whose
 * `follows` names it. If the task depends on other tasks, its pull request is stacked on theirs.
 *
 * Each branch only adds to what the remote has, so it is never force-pushed.
 */
import { violationText } from '../../../core/structures/plain-names.ts';
import { hint } from '../../../core/kernel/edit-distance.ts';
import { shellWord } from '../../../core/kernel/shell-quote.ts';
import { nextStep } from '../../../platform/next-step.ts';
import { ProblemError } from '../../../platform/problem.ts';
import type { Outcome } from '../../../platform/types.ts';
import { repositoryAt } from '../workspace/io/repository/git.ts';
import { derivedCommitMatcher, RunHistory } from '../workspace/io/repository/landed.ts';
import { readLog } from '../workspace/io/repository/landing.ts';
import {
  contains,
  mergeBase,
  mergeCommits,
  objectStoreOptions,
  type ObjectOptions,
} from '../workspace/io/repository/merge-commits.ts';
import { taskSlug } from '../workspace/io/repository/names.ts';
import {
  type Blocked,
  type ReadyCommit,
  Transplant,
} from '../workspace/io/repository/transplant.ts';
import type { work } from '../contracts/index.ts';
import type { PublishOptions, RunView, TaskPullRequest } from '../types.ts';
import { copyForPush } from './commit-copies.ts';
import { Placement, type PlacementChecks } from './conflicts/placement.ts';
import { findChangingTasks } from './conflicts/other-changes.ts';
import type { LandSite } from './land-site.ts';
import { amendingPicks } from './core/merges.ts';
import { recheck } from './recheck.ts';
import {
  formatRetryCommand,
  PullRequestService,
  type RemoteBranch,
} from './pull-request-service.ts';
import { escapeMarkdown } from '../verdict/core/markdown-text.ts';
import { pullRequestText } from './pull-request-text.ts';
import { PublishedBranch } from './published-branch.ts';
import { catchProblem } from './reply-to-task.ts';
import type { Resolver } from './conflicts/request-resolution.ts';
import { carriedTasks, confirmSelection, selectTasks, withheldError } from './task-selection.ts';
import { TaskPullRequests } from './task-pull-requests.ts';
import { READY } from '../contracts/stored-names.ts';

/**
 * The pull requests that together contain a task's work. Tasks that depend on it are stacked on
 * these.
 */
interface Stack {
  /** The branches whose pull requests are open. */
  readonly open: readonly (RemoteBranch & { readonly url: string })[];
  /** The last commits of pull requests that were merged. */
  readonly merged: readonly string[];
  /** The branch that they were merged into. */
  readonly mergedInto: string | undefined;
}

/**
 * Returns the ids of the tasks to publish: those in `named`, or all ready tasks if it is empty. A
 * follow-up is replaced by its original task. Throws `ProblemError`.
 */
export function tasksToPublish(
  { run: { spec }, tasks }: RunView,
  named: readonly string[],
): string[] {
  const ready = tasks
    .filter(({ state, follows }) => state === READY && follows === undefined)
    .map((task) => task.spec.id);

  const originals = named.map((id) => {
    const task = tasks.find((record) => record.spec.id === id);
    const next = nextStep('show-run', spec.run);
    if (task === undefined) {
      throw new ProblemError({
        kind: 'usage',
        what: `run ${spec.run} has no task ${id}${hint(id, ready)}`,
        ...next,
      });
    }
    if (!ready.includes(task.follows ?? id)) {
      throw new ProblemError({
        kind: 'refused',
        what: `task ${id} of run ${spec.run} is not ready`,
        ...next,
      });
    }
    return task.follows ?? id;
  });
  return named.length === 0 ? ready : [...new Set(originals)];
}

export function publishTasks(
  site: LandSite,
  view: RunView,
  named: readonly string[],
  options: PublishOptions,
  resolve?: Resolver,
): Promise<Outcome<readonly TaskPullRequest[]>> {
  return catchProblem(async () => {
    const { run } = view.run.spec;
    tasksToPublish(view, named); // an unknown task is reported before the remote is contacted
    const taskArguments = named.length === 0 ? ['--each'] : named.map(shellWord);
    const retryCommand = formatRetryCommand([run, ...taskArguments], options);

    const service = await PullRequestService.open(site, view, options, retryCommand);
    if (typeof service === 'string') {
      const { tasks, leftOut } = await separateWithheld(site, view, named);
      const unpublished = { published: false as const, why: service, commands: [retryCommand] };
      return [
        ...leftOut,
        ...tasks.map((task) => ({ task, ...pullRequestText(view, task), ...unpublished })),
      ];
    }

    const base = await service.fetchBase();
    if (base === null) {
      const what = `${service.target.receiving} has no branch ${service.target.base ?? 'to propose the change for'}`;
      throw new ProblemError({
        kind: 'missing',
        what,
        next: 'push it, or name another one with --base',
      });
    }

    const objects = await objectStoreOptions(site.io, site.repository);
    const { tasks, leftOut } = await separateWithheld(site, view, named, base.commit);
    const publisher = new TaskPublisher(
      { site, service, objects, base, resolve, tasks, named },
      view,
    );
    // A task that fails does not prevent the others from being published.
    for (const task of tasks) await catchProblem(() => publisher.publish(task));
    const visited = new Set(publisher.results.map(({ task }) => task));
    return [...leftOut.filter(({ task }) => !visited.has(task)), ...publisher.results];
  });
}

/** Returns the tasks to publish, and a result for each that is left out. Throws if none remains. */
async function separateWithheld(
  { repository }: LandSite,
  view: RunView,
  named: readonly string[],
  destination?: string,
): Promise<{ readonly tasks: readonly string[]; readonly leftOut: readonly TaskPullRequest[] }> {
  const asked = tasksToPublish(view, named);
  const selection = await selectTasks(repository, view, { named, destination });
  const tasks = asked.filter((id) => selection.tasks.includes(id));
  const refusal = (ids: readonly string[]): ProblemError =>
    withheldError(view, selection, `${ids.join(', ')} cannot be published`);
  if (tasks.length === 0 && selection.isRefused) throw refusal(asked);

  const leftOut = selection.withheld
    .filter(({ task }) => asked.includes(task))
    .map(({ task, detail }) => {
      const result = {
        task,
        ...pullRequestText(view, task),
        published: false as const,
        why: detail,
        commands: [],
      };
      return named.length === 0 ? result : { ...result, problem: refusal([task]).problem };
    });
  return { tasks, leftOut };
}

interface Context {
  readonly site: LandSite;
  readonly service: PullRequestService;
  readonly objects: ObjectOptions;
  readonly base: RemoteBranch;
  /** The tasks to publish, and the ids that the caller has named. */
  readonly tasks: readonly string[];
  readonly named: readonly string[];
  /**
   * Makes the run merge a commit, with an agent resolving any conflict. Undefined if conflicts
   * should fail instead.
   */
  readonly resolve: Resolver | undefined;
}

/** One try to build a task's branch. */
interface Proposal {
  readonly task: string;
  readonly pulls: TaskPullRequests;
  readonly remote: PublishedBranch;
  readonly stack: Stack;
  readonly target: Target;
}

interface Target {
  /** The branch at the bottom of the stack, which the task's branch is built on. */
  readonly base: RemoteBranch;
  /** The branch that Skein would make the pull request target. */
  readonly wanted: string;
  /** The branch that it has to keep as its target instead, if any. */
  readonly kept: string | undefined;
}

interface TaskCommits {
  readonly all: readonly ReadyCommit[];
  /** Those that the task's branch still lacks. */
  readonly pending: readonly ReadyCommit[];
  /** `pending` without merges. */
  readonly newWork: readonly ReadyCommit[];
  /** Whether all of the task's own work was merged, or removed by people. */
  readonly isDone: boolean;
}

class TaskPublisher {
  /** The results, with each task after its dependencies. */
  readonly results: TaskPullRequest[] = [];
  readonly #context: Context;
  readonly #stacks = new Map<string, Promise<Stack>>();
  /**
   * For each task, the tasks that it depends on or whose lines it changes, directly or indirectly.
   */
  readonly #needs = new Map<string, Set<string>>();
  /** For each task, its branch if a force push has removed commits of the run from it. */
  readonly #rewritten = new Map<string, PublishedBranch>();
  #view: RunView;

  constructor(context: Context, view: RunView) {
    this.#context = context;
    this.#view = view;
  }

  /**
   * Publishes a task at most once. A failure is recorded in `results`, and thrown again for the
   * tasks that depend on this one.
   */
  publish(task: string): Promise<Stack> {
    const stack =
      this.#stacks.get(task) ??
      this.#publish(task).catch((error: unknown) => {
        if (!(error instanceof ProblemError)) throw error;
        const { problem } = error;
        const failed = {
          published: false as const,
          why: problem.what,
          commands: [problem.next],
          problem,
        };
        this.results.push({ task, ...pullRequestText(this.#view, task), ...failed });
        throw new ProblemError({
          kind: problem.kind,
          what: `it needs task ${task}, which was not published`,
          next: problem.next,
          ...(problem.step && { step: problem.step }),
        });
      });
    this.#stacks.set(task, stack);
    return stack;
  }

  async #publish(task: string): Promise<Stack> {
    const { site, service, objects } = this.#context;
    const { run } = this.#view.run.spec;
    const branch = `skein/${run}-${taskSlug(task)}`;
    const pulls = await TaskPullRequests.read(site, service, run, task);
    const remote = await PublishedBranch.fetch(site, service, branch, {
      ended: pulls.ended,
      base: this.#context.base.commit,
    });
    const pushed = remote.tip;
    const { spec } = this.#view.tasks.find((record) => record.spec.id === task)!;
    const needs = new Set(spec.needs.map((id) => this.#originalTaskId(id)));

    const reportHalt = async (error: unknown): Promise<never> => {
      await service.checkHalts(); // report a halt as such if it interrupted the checks
      throw error;
    };

    const requested = new Set<string>();
    let checks: PlacementChecks = 'code';
    // Each iteration tries to build and publish the branch. After a conflict the loop repeats,
    // either with one more task as a dependency, or once an agent has resolved it.
    for (;;) {
      const dependencyStack = await this.#publishDependencies(needs);
      this.#needs.set(
        task,
        new Set([...needs].flatMap((need) => [need, ...this.#needs.get(need)!])),
      );
      const stack = {
        open: dependencyStack.open,
        merged: [...pulls.merged, ...dependencyStack.merged],
        mergedInto: pulls.mergedInto ?? dependencyStack.mergedInto,
      };
      const target = await this.#chooseBase(pulls, stack);
      const { base } = target;
      const proposal = { task, pulls, remote, stack, target };

      const history = await RunHistory.read(site.io, site.repository, run);
      if (history === null) {
        throw new ProblemError({
          kind: 'missing',
          what: `run ${run} has no branch skein/${run}`,
          ...nextStep('list-runs'),
        });
      }
      const commits = await this.#findCommits(proposal, history);
      const skip = (): Stack => {
        const wasMerged = pulls.merged.length > 0;
        const why = wasMerged
          ? 'its pull request was merged'
          : `${base.name} has its changes already`;
        const text = pullRequestText(this.#view, task);
        this.results.push({ task, ...text, published: false, why, commands: [] });
        return stack;
      };
      if (commits.isDone) return skip();

      // After a force push, lines that the branch lacks were removed on purpose.
      const combines = this.#rewritten.has(task) ? 'none' : 'all';
      const placement = new Placement(site, objects, this.#view, checks, combines);
      const built = await this.#build(proposal, history, commits.pending, placement).catch(
        reportHalt,
      );
      if (!built.ok) {
        if (this.#rewritten.has(task)) throw remote.refusal(commits.newWork);
        const entangled = await this.#findTaskToStackOn(task, built, history);
        if (entangled !== undefined && !needs.has(entangled)) needs.add(entangled);
        else await this.#resolveConflict(task, built, base, requested);
        continue;
      }
      if (built.commit === built.from && pushed === null) return skip();

      await this.#refuseRemovedCommits(task, remote, built.commit);
      const changed = { from: built.from, to: built.commit, commits: commits.all };
      const checked = await recheck(site, this.#view, changed).catch(reportHalt);
      if (checked.violations.length > 0 && placement.isTentative && checks !== 'all') {
        checks = 'all';
        continue;
      }

      const details = checked.violations.map(violationText);
      if (checked.untested !== undefined) details.push(checked.untested);
      if (built.commit !== pushed && details.length > 0) {
        throw new ProblemError({
          kind: 'refused',
          what: `task ${task} fails the checks on a branch of its own`,
          next: this.#adviceForInseparable(task),
          step: { action: 'reply', run, task },
          details,
        });
      }
      return this.#propose(proposal, built.commit, checked.verdicts, placement.notes);
    }
  }

  /**
   * Compares the task's commits with its remote branch and base. Throws if the state of either
   * forbids a push.
   */
  async #findCommits(
    { task, pulls, remote, target: { base } }: Proposal,
    history: RunHistory,
  ): Promise<TaskCommits> {
    const { service } = this.#context;
    const { run } = this.#view.run.spec;
    const { merged } = pulls;
    const pushed = remote.tip;
    const all = history.landings.filter((commit) => this.#originalTaskId(commit.task) === task);

    // These predicates recognize copies of the run's commits by their Skein trailers, even after
    // a cherry-pick or squash.
    const isMerged = derivedCommitMatcher(await history.since(base.commit, ...merged));
    const carried = carriedTasks(this.#view, [task]);
    const absent = history.landings.find(
      (commit) => carried.includes(commit.task) && !isMerged(commit),
    );
    if (absent !== undefined) {
      const what = `task ${task} needs ${absent.task} of an earlier run, which ${base.name} does not have`;
      throw new ProblemError({
        kind: 'refused',
        what,
        next: `merge that task first, or publish both together: skein pr ${run}`,
      });
    }

    const isPushed = derivedCommitMatcher(pushed === null ? [] : await history.since(pushed));
    if (await remote.isRewritten(history)) this.#rewritten.set(task, remote);
    // What people removed before they merged the pull request stays out, and does not hold up
    // later work.
    const unpublished = all.filter((commit) => !isMerged(commit) && !isPushed(commit));
    const dropped = remote.removedAmong(unpublished);
    const pending = unpublished.filter((commit) => !dropped.includes(commit));

    const isWork = (commit: ReadyCommit): boolean => !this.#isMergeTask(commit.task);
    const newWork = pending.filter(isWork);
    if (merged.length === 0 && dropped.some(isWork)) throw remote.refusal(newWork);
    const hasPullRequest = pulls.open?.url !== undefined || merged.length > 0;
    if (pushed !== null && !hasPullRequest && !all.some(isPushed)) {
      throw new ProblemError({
        kind: 'refused',
        what: `${service.target.remote} has a branch ${remote.name} that is not from this run`,
        next: 'delete or rename it there',
      });
    }

    const isDone = all.every(
      (commit) => isMerged(commit) || dropped.includes(commit) || !isWork(commit),
    );
    return { all, pending, newWork, isDone };
  }

  /** Pushes the checked `head`, and opens or updates the task's pull request. */
  async #propose(
    { task, pulls, remote, stack, target: { base, wanted, kept } }: Proposal,
    head: string,
    verdicts: readonly work.VerdictSummary[],
    notes: readonly string[],
  ): Promise<Stack> {
    const { site, service, named } = this.#context;
    const branch = remote.name;
    const openUrl = pulls.open?.url;
    await confirmSelection(site.repository, this.#view, {
      named: [task],
      asIs: named,
      destination: base.commit,
    });
    const commit = await this.#push(remote, head, [base, ...stack.open]);

    const text = pullRequestText(this.#view, task, verdicts);
    if (stack.open.length > 0) {
      const list = stack.open
        .map(({ name, url }) => `- ${url} (${escapeMarkdown(name)})\n`)
        .join('');
      text.body = `Stacked on these pull requests; merge them first:\n\n${list}\n${text.body}`;
    }
    const template = openUrl === undefined ? await service.template(base.commit) : {};
    const keepsBase = kept !== undefined || (openUrl === undefined && !service.isBaseNamed);
    const { url, isNew } = await service.publish(
      { ...text, ...template, branch, base: wanted, keepsBase },
      openUrl,
    );
    await pulls.record(url, commit, wanted);

    this.results.push({
      task,
      ...text,
      branch,
      base: kept ?? wanted,
      published: true,
      url,
      ...(!isNew && { updated: true as const }),
      ...(notes.length > 0 && { notes }),
    });
    return { ...stack, open: [{ name: branch, commit, url }] };
  }

  /**
   * A task that cannot be separated from an earlier one is stacked on it, but only if that one is
   * published anyway.
   */
  async #findTaskToStackOn(
    task: string,
    { entangled }: Blocked,
    { landings }: RunHistory,
  ): Promise<string | undefined> {
    if (entangled === undefined) return undefined;
    const { site, service, tasks } = this.#context;
    const { run } = this.#view.run.spec;
    const other = this.#originalTaskId(entangled);

    const isPublished =
      tasks.includes(other) ||
      (await TaskPullRequests.read(site, service, run, other)).open !== undefined;
    const position = (id: string): number => landings.findIndex((commit) => commit.task === id);
    return isPublished && position(other) < position(task) ? other : undefined;
  }

  /**
   * Has the task's agent resolve the conflict, once for each commit. A merge into the run lets
   * later rounds build on the result. But if other tasks have changed the same files there, the
   * agent gets the task's change alone.
   */
  async #resolveConflict(
    task: string,
    blocked: Blocked,
    base: RemoteBranch,
    requested: Set<string>,
  ): Promise<void> {
    const { site, objects, resolve } = this.#context;
    const { tip, spec } = this.#view.run;
    const { merge, pick, rejection, conflicts } = blocked;
    const included = new Set([task, ...this.#needs.get(task)!]);
    const merged =
      merge === undefined ? undefined : await mergeCommits(site.io, objects, tip, merge);
    const paths = merged?.ok === false ? merged.conflicts : [];
    const changing = await findChangingTasks(site.io, objects, { from: spec.base, to: tip, paths });
    const isShared = changing.some((id) => id !== null && !included.has(this.#originalTaskId(id)));

    if (resolve !== undefined && merge !== undefined && !isShared && !requested.has(merge)) {
      requested.add(merge);
      const isBase = await contains(site.io, objects, base.commit, merge);
      this.#view = await resolve(merge, isBase ? base.name : 'what people pushed', task);
      return;
    }
    if (resolve !== undefined && pick !== undefined && !requested.has(pick.change)) {
      requested.add(pick.change);
      this.#view = await resolve(pick.onto, 'its branch', task, { change: pick.change, rejection });
      return;
    }

    const { entangled, failure } = blocked;
    const other =
      entangled === undefined ? 'newer commits' : `task ${this.#originalTaskId(entangled)}`;
    const cause = failure ?? `it conflicts with ${other}`;
    const canResolve = resolve === undefined && (merge ?? pick) !== undefined;
    const retry = `skein pr ${spec.run} ${shellWord(task)}`;
    throw new ProblemError({
      kind: 'refused',
      what: `task ${task} cannot be put on a branch of its own: ${cause}`,
      next: canResolve ? retry : this.#adviceForInseparable(task),
      step: { action: 'reply', run: spec.run, task },
      details: conflicts,
    });
  }

  /** The whole run is suggested only if no task was left out. */
  #adviceForInseparable(task: string): string {
    const { run } = this.#view.run.spec;
    const isWholeRun = tasksToPublish(this.#view, []).every((id) =>
      this.#context.tasks.includes(id),
    );
    if (isWholeRun) return `publish the whole run: skein pr ${run}`;
    return `have it work without the other tasks: skein reply ${run} ${shellWord(task)} -m TEXT`;
  }

  async #chooseBase(pulls: TaskPullRequests, stack: Stack): Promise<Target> {
    const { service } = this.#context;
    const fetchOr = async (
      name: string | undefined,
      fallback: RemoteBranch,
    ): Promise<RemoteBranch> => {
      if (name === undefined || name === fallback.name) return fallback;
      return (await service.fetchBase(name)) ?? fallback;
    };
    const mergedInto = service.isBaseNamed ? undefined : stack.mergedInto;
    const base = await fetchOr(mergedInto, this.#context.base);

    // Target the branch below this one in the stack, if there is one. A pull request from a fork
    // cannot target a branch of that fork, so it always targets the base.
    const below = service.target.fork === undefined ? stack.open.at(-1) : undefined;
    const wanted = (below ?? base).name;
    const kept = below === undefined && service.isBaseNamed ? undefined : pulls.baseToKeep(wanted);
    return { base: await fetchOr(kept, base), wanted, kept };
  }

  /**
   * Throws if `head` contains a commit that people removed from the task's branch, or from a branch
   * below it in the stack.
   */
  async #refuseRemovedCommits(task: string, own: PublishedBranch, head: string): Promise<void> {
    const { site, objects } = this.#context;
    const below = [...this.#needs.get(task)!].flatMap((need) => this.#rewritten.get(need) ?? []);
    for (const branch of [own, ...below]) {
      for (const { commit } of branch.removed) {
        if (!(await contains(site.io, objects, head, commit))) continue;
        const what = `${own.name} would contain commits that a force push removed from ${branch.name}; nothing was pushed`;
        throw new ProblemError({
          kind: 'refused',
          what,
          next: 'remove them from every branch of the stack, then publish again',
          details: branch.listRemoved(),
        });
      }
    }
  }

  /**
   * Pushes the commits that `head` adds to the branch and its bases, with the user's identity.
   * Returns the branch's new commit.
   */
  async #push(
    remote: PublishedBranch,
    head: string,
    bases: readonly RemoteBranch[],
  ): Promise<string> {
    if (head === remote.tip) return head;
    const { site, service } = this.#context;
    const known = bases.map(({ commit }) => commit);
    if (remote.tip !== null) known.push(remote.tip);
    const repository = await repositoryAt(site.io, site.repository);
    const chain = await readLog(site.io, repository, ['--first-parent', head, '--not', ...known]);

    const commit = await copyForPush(site, service.identity, { head, chain, shared: null });
    await remote.push(commit);
    return commit;
  }

  /**
   * Builds the task's branch. It merges the branches that the task is stacked on, where needed, and
   * then cherry-picks the `pending` commits. `Transplant` performs the merges and picks, leaving
   * out the changes of the run's other tasks.
   *
   * Returns the new head as `commit`. `from` is the baseline commit for its checks.
   */
  async #build(
    { task, remote: { tip: pushed }, stack, target: { base } }: Proposal,
    { tip, landings }: RunHistory,
    pending: readonly ReadyCommit[],
    placement: Placement,
  ): Promise<{ readonly ok: true; readonly commit: string; readonly from: string } | Blocked> {
    const { site, service, objects } = this.#context;
    const { io } = site;
    const bases = stack.open.length === 0 ? [base] : stack.open.toReversed();
    const top = stack.open.at(-1) ?? base;
    let head = pushed ?? top.commit;
    const upstream = await mergeBase(io, objects, top.commit, base.commit);
    if (upstream === null || (await mergeBase(io, objects, tip, upstream)) === null) {
      throw new ProblemError({
        kind: 'refused',
        what: `${base.name} and the run have no commit in common`,
        next: 'name another branch with --base',
      });
    }

    const included = new Set([task, ...this.#needs.get(task)!]);
    const transplant = new Transplant(io, objects, {
      tip,
      // The run's version of a file may have what people removed, so it must not resolve a conflict
      // after a force push.
      upstream: [...included].some((id) => this.#rewritten.has(id)) ? null : upstream,
      committer: service.identity?.email,
      leftOut: landings.filter((commit) => !included.has(this.#originalTaskId(commit.task))),
      heads: [head, ...bases.map(({ commit }) => commit)],
      rebase: placement.rebase,
      amended: amendingPicks(this.#view.tasks),
    });

    // Without new work, a base is merged in only if it conflicts with the branch, or after a squash
    // merge.
    const hasNewWork = pushed === null || pending.some((commit) => !this.#isMergeTask(commit.task));
    for (const { name, commit } of bases) {
      const squashed = await this.#findSquashed(head, commit, stack.merged);
      const mustMerge = hasNewWork || squashed.length > 0;
      if (!mustMerge && (await mergeCommits(io, objects, head, commit)).ok) continue;

      const message = `Merge ${name}\n\nSkein-Run: ${this.#view.run.spec.run}\n`;
      const result = await transplant.merge(head, commit, message, squashed);
      if (!result.ok) return result;
      head = result.commit;
    }

    const start = head;
    for (const { commit } of pending) {
      const result = await transplant.pick(commit, head);
      if (!result.ok) return result;
      head = result.commit;
    }
    const from = hasNewWork ? start : (await mergeBase(io, objects, head, top.commit))!;
    return { ok: true, commit: head, from };
  }

  /**
   * For each of the `merged` pull requests that was squashed, returns its last commit in `head`.
   * Until `base` is merged in, the diff of this pull request would show such commits again.
   */
  async #findSquashed(head: string, base: string, merged: readonly string[]): Promise<string[]> {
    const { site, objects } = this.#context;
    const squashed: string[] = [];
    for (const last of merged) {
      const shared = await mergeBase(site.io, objects, head, last);
      const since = await mergeBase(site.io, objects, head, base);
      if (shared === null || shared === since) continue;
      if (await contains(site.io, objects, shared, since ?? shared)) squashed.push(shared);
    }
    return squashed;
  }

  /**
   * Publishes the tasks in `needs` and returns their combined stack. If one of them depends on
   * another, its branch already includes the other's, which is then omitted.
   */
  async #publishDependencies(needs: ReadonlySet<string>): Promise<Stack> {
    const stacks = new Map<string, Stack>();
    for (const need of needs) stacks.set(need, await this.publish(need));
    const topmost = [...stacks].filter(
      ([need]) => ![...needs].some((other) => this.#needs.get(other)!.has(need)),
    );
    return {
      open: [...new Set(topmost.flatMap(([, { open }]) => open))],
      merged: [...stacks.values()].flatMap(({ merged }) => merged),
      mergedInto: [...stacks.values()].findLast(({ mergedInto }) => mergedInto !== undefined)
        ?.mergedInto,
    };
  }

  #originalTaskId(id: string): string {
    return this.#view.tasks.find(({ spec }) => spec.id === id)?.follows ?? id;
  }

  #isMergeTask(id: string): boolean {
    return this.#view.tasks.some(({ spec, merge }) => spec.id === id && merge !== undefined);
  }
}
