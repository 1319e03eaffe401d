/**
 * Implements `skein land`: it runs the checks on a run's commits as applied to the user's
 * checked-out branch, and then moves that branch.
 */
import { randomUUID } from 'node:crypto';
import { join } from 'node:path';
import { violationText } from '../../../core/structures/plain-names.ts';
import { sha256Hex } from '../../../core/kernel/index.ts';
import type { work } from '../contracts/index.ts';
import { READY } from '../contracts/stored-names.ts';
import { applyCommitRules } from '../workspace/io/repository/commit-rules.ts';
import {
  applyLand,
  type LandOutline,
  type LandPlan,
  type LandRefusal,
  planLand,
} from '../workspace/io/repository/land-on-user-branch.ts';
import { objectStoreOptions } from '../workspace/io/repository/merge-commits.ts';
import { shellWord } from '../../../core/kernel/shell-quote.ts';
import { comparisonNotes, completionText, skipNotes } from '../contracts/completion.ts';
import {
  RECHECKED_TRAILER,
  completionTrailer,
  reworded,
  verdictTrailer,
} from './core/commit-message.ts';
import type { LocalLandSite } from './land-site.ts';
import { ProblemError } from '../../../platform/problem.ts';
import type { LandOptions, LandReport, RunView } from '../types.ts';
import {
  createUnrecordedRun,
  removeOrphanedRuns,
  removeRunDirectories,
} from '../workspace/unrecorded-run-files.ts';
import { installHints } from './install-hint.ts';
import {
  carriedTasks,
  confirmSelection,
  type Selection,
  selectTasks,
  withheldError,
} from './task-selection.ts';
import { catchProblem } from './reply-to-task.ts';
import { Placement, type PlacementChecks } from './conflicts/placement.ts';
import type { Resolver } from './conflicts/request-resolution.ts';
import { amendingPicks, isPick } from './core/merges.ts';
import { recheck, runHaltScopes } from './recheck.ts';
import { findDelivered } from './withheld-tasks.ts';
import type { Outcome } from '../../../platform/types.ts';

const HOOKS_PREFIX = 'hooks-';
const LANDING_METHODS = {
  fastForward: 'fast-forward',
  rebase: 'rebase',
  nothing: 'already there',
} as const;

/**
 * Lands the named `tasks` on the user's branch, or the whole run if the list is empty, as far as
 * `selectTasks` allows. It plans a fast-forward or rebase from `plan.from` to `plan.to`, runs the
 * checks on the result, applies the repository's commit hooks and signing, and finally moves the
 * branch.
 *
 * If `resolve` is given and a commit conflicts, or fails the checks there, its task's agent puts it
 * on the branch, and the landing is planned again.
 */
export function landRun(
  site: LocalLandSite,
  view: RunView,
  tasks: readonly string[],
  options: LandOptions,
  resolve?: Resolver,
): Promise<Outcome<LandReport>> {
  return catchProblem(async () => {
    const { run } = view.run.spec;
    if (options.message?.trim() === '') {
      throw new ProblemError({
        kind: 'usage',
        what: 'the commit message is empty',
        next: "skein land -m 'feat: {title}'",
      });
    }
    await refuseIfHalted(site, view);
    if (view.run.landed === 0) {
      throw new ProblemError({
        kind: 'refused',
        what: `run ${run} has no ready changes to put on your branch`,
        next: `skein runs open ${run}`,
        step: { action: 'show-run', run },
      });
    }
    const selection = await selectTasks(site.repository, view, {
      named: tasks,
      withNeeds: options.withNeeds,
      destination: 'HEAD',
    });
    if (selection.isRefused) {
      const what =
        tasks.length === 0
          ? `no task of run ${run} can land`
          : `${tasks.join(', ')} cannot land${tasks.length > 1 ? ' together' : ''}`;
      throw withheldError(view, selection, what);
    }
    return new Lander(site, view, { tasks, selection }, options, resolve).land();
  });
}

type Checked = Awaited<ReturnType<typeof recheck>>;

interface LandRequest {
  readonly tasks: readonly string[];
  readonly selection: Selection;
}

interface Planned {
  readonly plan: LandPlan | LandRefusal;
  readonly placement: Placement;
}

class Lander {
  readonly #site: LocalLandSite;
  readonly #options: LandOptions;
  /** The tasks that the caller has named, and what was selected for them. */
  readonly #request: LandRequest;
  readonly #resolve: Resolver | undefined;
  /** The picked commits whose agents have been asked. */
  readonly #asked = new Set<string>();
  /** Undefined for the whole run. */
  #named: readonly string[] | undefined;
  #view: RunView;

  constructor(
    site: LocalLandSite,
    view: RunView,
    request: LandRequest,
    options: LandOptions,
    resolve: Resolver | undefined,
  ) {
    this.#site = site;
    this.#view = view;
    this.#request = request;
    const { tasks, selection } = request;
    this.#named =
      tasks.length === 0 && selection.withheld.length === 0
        ? undefined
        : withMerges(view, selection.tasks);
    this.#options = options;
    this.#resolve = resolve;
  }

  async land(): Promise<LandReport> {
    const { dryRun = false, plan: expected, plansResolution = false } = this.#options;
    const first = await this.#plan('none');
    const outline = first.plan.ok ? first.plan : first.plan.conflict;
    if (outline === undefined) throw this.#refusal(first.plan as LandRefusal);
    const { withheld, notes } = this.#request.selection;
    if (first.plan.ok && first.plan.kind === 'nothing') {
      // The commits of the expected plan may be those that are now withheld.
      if (expected !== undefined && withheld.length > 0) throw this.#planChanged(outline.branch);
      return this.#report(first.plan, first.placement);
    }

    // A plan's id lets a caller confirm that nothing has changed since a dry run. It names the
    // commits on the run's branch where the result is not known in advance: an agent may resolve a
    // conflict, or a regenerated file may have a timestamp.
    const commits = outline.commits.map(({ was }) => was).join(' ');
    const planId = (to: string): string =>
      sha256Hex([outline.branch, outline.from, to, ...notes].join(' ')).slice(0, 16);
    const resolvingId = planId(`resolving ${commits}`);
    if (dryRun && plansResolution && (!first.plan.ok || first.placement.isTentative)) {
      const conflicts = first.plan.ok ? [] : [first.plan.message];
      const plan = first.plan.ok
        ? first.plan
        : { ...outline, kind: 'rebase' as const, to: outline.from, foreign: 0 };
      return { ...this.#report(plan, first.placement), plan: resolvingId, conflicts };
    }
    const mayResolve = !dryRun && (expected ?? resolvingId) === resolvingId;
    if (!mayResolve) {
      if (!first.plan.ok) throw this.#refusal(first.plan);
      const id = planId(this.#view.run.spec.regenerate === undefined ? first.plan.to : commits);
      if (dryRun) return { ...this.#report(first.plan, first.placement), plan: id };
      if (expected !== id) throw this.#planChanged(outline.branch);
    }

    // Tasks that become ready while an agent or a check works were not part of the request.
    this.#named ??= outline.tasks;
    return this.#checkAndApply(first, outline, mayResolve);
  }

  async #checkAndApply(
    first: Planned,
    start: Pick<LandPlan, 'branch' | 'from'>,
    mayResolve: boolean,
  ): Promise<LandReport> {
    const { addedChecks } = await import('./target-checks.ts');
    let checks: PlacementChecks = 'code';
    for (
      let planned = first.placement.isTentative ? await this.#plan(checks) : first;
      ;
      planned = await this.#plan(checks)
    ) {
      const { plan, placement } = planned;
      if (!plan.ok) {
        await this.#resolveConflict(plan, mayResolve);
        continue;
      }
      const hasMoved =
        plan.branch !== start.branch ||
        (this.#options.plan !== undefined && plan.from !== start.from);
      if (hasMoved) throw this.#planChanged(start.branch);
      if (plan.kind === 'nothing') return this.#report(plan, placement);

      const added = await addedChecks(this.#site, this.#view.run.spec, plan.from);
      const checked = await this.#unlessHalted(
        recheck(this.#site, this.#view, plan, { testsLabels: plan.kind === 'rebase', added }),
      );
      // Find the commit that is to blame. If git merged it cleanly, that is worth the checks only
      // if its agent may then repair it.
      const mayRepair = mayResolve && this.#resolve !== undefined && plan.kind === 'rebase';
      if (
        checked.violations.length > 0 &&
        checks === 'code' &&
        (mayRepair || placement.isTentative)
      ) {
        checks = mayRepair ? { every: added } : 'all';
        continue;
      }
      this.#requirePass(plan, checked, mayRepair);
      return this.#apply(plan, placement, checked);
    }
  }

  async #plan(checks: PlacementChecks): Promise<Planned> {
    const { io, repository } = this.#site;
    const { run } = this.#view.run.spec;
    const placement = new Placement(
      this.#site,
      await objectStoreOptions(io, repository),
      this.#view,
      checks,
    );
    const findSquashed = async (head: string): Promise<string[]> => [
      ...(await findDelivered(repository, this.#view, head)),
    ];
    return {
      plan: await this.#unlessHalted(
        planLand(io, repository, run, this.#named, {
          rebase: placement.rebase,
          amended: amendingPicks(this.#view.tasks),
          findSquashed,
        }),
      ),
      placement,
    };
  }

  async #resolveConflict(refusal: LandRefusal, mayResolve: boolean): Promise<void> {
    const resolve = this.#resolve;
    const { pick, rejection } = refusal.conflict ?? {};
    if (
      !mayResolve ||
      resolve === undefined ||
      pick === undefined ||
      this.#asked.has(pick.change)
    ) {
      throw this.#refusal(refusal);
    }
    this.#asked.add(pick.change);
    const resolved = await catchProblem(() =>
      resolve(pick.onto, 'your branch', refusal.tasks!.conflicting[0], {
        change: pick.change,
        rejection,
      }),
    );
    if (resolved.ok) {
      this.#view = resolved.value;
      return;
    }
    const { kind, what, details, next } = resolved.problem;
    throw new ProblemError({
      kind,
      what: `${refusal.message}, and ${what}`,
      next: [next, ...nextSteps(this.#view, refusal)].join('; or '),
      details,
    });
  }

  #requirePass(
    plan: LandPlan,
    { violations, untested, review = [] }: Checked,
    mayRepair: boolean,
  ): void {
    const { run } = this.#view.run.spec;
    const changes = `the changes of run ${run}`;
    const branch = `the current ${branchName(plan.branch)}`;
    if (violations.length > 0) {
      const leftOut = plan.leftOut.length === 0 ? '' : `, without ${plan.leftOut.join(', ')}`;
      const repair =
        plan.kind === 'rebase' && !mayRepair
          ? `; or let an agent repair that: ${this.#command(plan)}`
          : '';
      throw new ProblemError({
        kind: 'refused',
        what: `${changes} fail the checks on ${branch}${leftOut}`,
        next: `skein runs show ${run}${repair}`,
        step: { action: 'show-run', run },
        details: violations.map(violationText),
      });
    }

    const unchecked = `${changes} could not be checked on ${branch}`;
    if (untested !== undefined) {
      throw new ProblemError({
        kind: 'refused',
        what: unchecked,
        next: `install the changed dependencies with network access once, then: ${this.#command(plan)}`,
        details: [untested],
      });
    }

    const merge = `git merge ${plan.leftOut.length === 0 ? `skein/${run}` : plan.to.slice(0, 12)}`;
    const flaky = review.flatMap(({ kind, detail }) =>
      kind === 'flaky-test' && !acceptsFlakyTest(this.#view, detail) ? detail : [],
    );
    if (flaky.length > 0) {
      throw new ProblemError({
        kind: 'refused',
        what: `${changes} make a test flaky on ${branch}`,
        next: `repair the test and run ${this.#command(plan)} again, or merge without checks: ${merge}`,
        details: flaky,
      });
    }

    const unusable = review.flatMap(({ kind, detail }) =>
      kind === 'unusable-check' ? detail : [],
    );
    if (unusable.length > 0 && !acceptsUnusableChecks(this.#view)) {
      throw new ProblemError({
        kind: 'refused',
        what: unchecked,
        next: `repair the check and run ${this.#command(plan)} again, or merge without checks: ${merge}`,
        details: unusable,
      });
    }
  }

  async #apply(plan: LandPlan, placement: Placement, checked: Checked): Promise<LandReport> {
    const { io, repository, places } = this.#site;
    // The run's own workspaces are removed whenever one of its sessions ends, which a reply or a
    // dismissal can cause at any time.
    const owner = HOOKS_PREFIX + randomUUID().slice(0, 8);
    await removeOrphanedRuns(repository, HOOKS_PREFIX);
    await createUnrecordedRun(owner, places);
    let final: Awaited<ReturnType<typeof applyCommitRules>>;
    try {
      final = await applyCommitRules(io, repository, plan, {
        hooks: this.#options.hooks ?? true,
        scratch: join(places.workspaces(owner), 'hooks'),
        prepare: async (tree) =>
          (await import('../workspace/io/environment/install/node.ts')).copyUserModules(
            tree,
            repository,
            places.prepared,
          ),
        rebased: ({ task, tree, message }, later) =>
          withVerdict(message, checked.verdicts, later, checked.keepLabel.has(task) ? tree : null),
        reword: (task, message) => this.#reword(task, message),
      });
    } finally {
      await removeRunDirectories(owner, places);
    }
    if (!final.ok) throw this.#refusal(final);
    await refuseIfHalted(this.#site, this.#view); // check again, because hooks can take a long time
    const named = plan.commits.map(({ task }) => task);
    await confirmSelection(repository, this.#view, {
      named,
      asIs: this.#request.tasks,
      destination: plan.from,
    });
    const done = await applyLand(io, repository, final);
    if (!done.ok) throw this.#refusal(done);

    const report = this.#report({ ...plan, kind: final.kind, to: final.to }, placement);
    const uncommitted =
      plan.uncommitted === 0
        ? []
        : [`files with uncommitted edits, kept and not part of the checks: ${plan.uncommitted}`];
    const hints = await installHints(io, repository, plan.from, final.to);
    const notes = [
      ...comparisonNotes(checked.verdicts),
      ...skipNotes(checked.verdicts),
      ...final.notes,
      ...report.notes!,
      ...uncommitted,
      ...hints,
    ];
    return { ...report, verdicts: checked.verdicts, notes };
  }

  #reword(id: string, message: string): string {
    const template = this.#options.message;
    const task = this.#view.tasks.find(({ spec }) => spec.id === id);
    if (template === undefined || task === undefined) return message;
    return reworded(message, template, {
      run: this.#view.run.spec,
      task: task.spec,
      merge: task.merge,
    });
  }

  #report(
    {
      kind,
      branch,
      from,
      to,
      commits,
      foreign,
    }: LandOutline & Pick<LandPlan, 'kind' | 'to' | 'foreign'>,
    placement: Placement,
  ): LandReport {
    const skipped =
      foreign === 0
        ? []
        : [
            `commits on skein/${this.#view.run.spec.run} that belong to no task were skipped: ${foreign}`,
          ];
    const report = {
      branch: branchName(branch),
      how: LANDING_METHODS[kind],
      from,
      to,
      tasks: commits.map(({ task }) => task),
      leftOut: this.#request.selection.leftOut,
      verdicts: [],
    };
    if (kind === 'nothing') return { ...report, notes: skipped };
    return {
      ...report,
      notes: [...this.#request.selection.notes, ...placement.notes, ...skipped],
      ...(placement.combined.size > 0 && { combined: [...placement.combined] }),
    };
  }

  #refusal(refusal: LandRefusal): ProblemError {
    const { message, paths, conflict } = refusal;
    const steps = nextSteps(this.#view, refusal);
    if (conflict !== undefined && this.#asked.size === 0) {
      steps.push(`let its agent resolve the conflict: ${this.#command(conflict)}`);
    }
    const { run } = this.#view.run.spec;
    const isOnlyManual = steps.length === 1 && steps[0] === refusal.todo;
    const why = conflict?.rejection === undefined ? [] : conflict.rejection.split('\n');
    return new ProblemError({
      kind: 'refused',
      what: message,
      next: steps.join('; or ') || `skein status ${run}`,
      ...(!isOnlyManual && { step: { action: conflict === undefined ? 'show-run' : 'land', run } }),
      details: [...paths, ...why],
    });
  }

  #planChanged(branch: string): ProblemError {
    const { run } = this.#view.run.spec;
    const what = `${branchName(branch)} or run ${run} has changed since that plan was made; nothing was landed`;
    const advice = { next: `skein land ${run} --dry-run`, step: { action: 'try-again' as const } };
    return withheldError(this.#view, this.#request.selection, what, advice);
  }

  /** The command that lands the same tasks. */
  #command({ leftOut, tasks }: LandOutline): string {
    return [
      'skein land',
      this.#view.run.spec.run,
      ...(leftOut.length === 0 ? [] : tasks.map(shellWord)),
    ].join(' ');
  }

  /**
   * A halt during the checks must keep the branch from moving, and is reported instead of the error
   * that it causes.
   */
  async #unlessHalted<T>(pending: Promise<T>): Promise<T> {
    try {
      return await pending;
    } finally {
      await refuseIfHalted(this.#site, this.#view);
    }
  }
}

async function refuseIfHalted({ halts }: LocalLandSite, view: RunView): Promise<void> {
  const problem = await halts.refusal(runHaltScopes(view));
  if (problem !== null) throw new ProblemError(problem);
}

/**
 * Adds what must land with the chosen tasks: their merges, and the tasks of earlier runs that they
 * need. A pick is not on the run's branch.
 */
function withMerges(view: RunView, chosen: readonly string[]): string[] {
  const merges = view.tasks.filter(
    ({ merge, state, follows }) =>
      merge !== undefined && state === READY && chosen.includes(follows!),
  );
  const picked = new Map(
    view.tasks.flatMap((task) => (isPick(task) ? [[task.spec.id, task.follows!]] : [])),
  );
  const ids = [...carriedTasks(view, chosen), ...chosen, ...merges.map(({ spec }) => spec.id)];
  return [...new Set(ids.map((id) => picked.get(id) ?? id))];
}

function branchName(ref: string): string {
  return ref.replace('refs/heads/', '');
}

/**
 * Suggests the next command. After a conflict, the tasks that neither conflict nor depend on a
 * conflicting task can still land.
 */
function nextSteps(view: RunView, { todo, tasks }: LandRefusal): string[] {
  const manual = todo === '' ? [] : [todo];
  if (tasks === undefined) return manual;
  const blocked = new Set(tasks.conflicting);
  // A set's iterator also visits entries added during the loop, so this finds indirect dependents
  // too.
  for (const id of blocked) {
    for (const { spec } of view.tasks) if (spec.needs.includes(id)) blocked.add(spec.id);
  }
  const free = tasks.others.filter((id) => !blocked.has(id));
  if (free.length === 0) return manual;
  return [
    `land the other tasks by name: skein land ${view.run.spec.run} ${free.map(shellWord).join(' ')}`,
    ...manual,
  ];
}

/**
 * Whether `skein land` may go ahead although a check gives no usable result. It may if the run
 * itself accepted work despite such a check, which happens in two cases:
 * - A person allowed or approved it.
 * - The run had no user-written (`given`) task, so nothing was held for review.
 */
function acceptsUnusableChecks({ run, tasks }: RunView): boolean {
  if (tasks.some(({ accepted = [] }) => accepted.some(({ kind }) => kind === 'unusable-check'))) {
    return true;
  }
  return !tasks.some(({ spec }) => spec.given) && (run.baseline?.unusable ?? []).length > 0;
}

/** Whether a person allowed flaky tests, or approved the one that `detail` names. */
function acceptsFlakyTest({ run, tasks }: RunView, detail: string): boolean {
  const isAllowed = [run, ...tasks].some(({ spec }) => spec.allow?.includes('flaky-test'));
  return (
    isAllowed ||
    tasks.some(({ accepted = [] }) => accepted.some((reason) => reason.detail === detail))
  );
}

/**
 * Rewrites the trailers of a rebased commit, because the run's results describe another tree.
 * `later` is the number of later commits that were checked together with this one. `tree` is the
 * commit's own if its label survives, and otherwise null.
 */
function withVerdict(
  message: string,
  verdicts: readonly work.VerdictSummary[],
  later: number,
  tree: string | null,
): string {
  return message
    .replace(/^Skein-Verdict: .*$/m, () => verdictTrailer(verdicts, later))
    .replace(/^Skein-Completion: .*(?:\nSkein-Requirements: .*)?$/m, (kept) =>
      tree === null
        ? completionTrailer(completionText(verdicts, []))
        : `${kept}\n${RECHECKED_TRAILER}: ${tree}`,
    );
}
