/**
 * Implements `skein land`: it runs the checks on a run's commits as applied to the user's checked-out branch, and then moves that
 * branch.
 */
import { realpathSync } from 'node:fs';
import { join } from 'node:path';
import { violationText } from '../../../core/structures/plain-names.ts';
import { sha256Hex } from '../../../core/kernel/index.ts';
import type { work } from '../../../core/contracts/index.ts';
import type { ActivityIo, Places } from '../../../runtime/embedded/index.ts';
import type { GitIo } from '../../../shared/workspace/index.ts';
import type { Services } from '../goals/io/index.ts';
import type { WorkTable } from '../activity-options.ts';
import { rejectOnInterruption } from '../../../runtime/embedded/activity.ts';
import { fileBlobs } from '../../../runtime/embedded/blobs.ts';
import { ownIdentity } from '../../../runtime/embedded/process-identity.ts';
import { applyCommitRules } from '../../../shared/workspace/repository/commit-rules.ts';
import { readCommit } from '../../../shared/workspace/repository/commits.ts';
import { applyLand, planLand } from '../../../shared/workspace/repository/land-on-user-branch.ts';
import type { Rebase } from '../../../shared/workspace/repository/transplant.ts';
import { completionText } from '../../../core/protocol/runs/completion.ts';
import { RECHECKED_TRAILER, verdictText } from './core/commit-message.ts';
import type { Halts } from '../../../platform/halt/halts.ts';
import { refuse } from '../../../platform/problem.ts';
import type { LandOptions, LandReport, RunView } from '../types.ts';
import { installHints } from './install-hint.ts';
import { carriedTasks, undismissedTasks } from './task-selection.ts';
import { catchProblem } from './reply-to-task.ts';
import type { Resolver } from './resolve-conflicts.ts';
import { tasksWithSurvivingLabel } from './surviving-labels.ts';
import type { Outcome } from '../../../platform/types.ts';

type LandRefusal = Extract<Awaited<ReturnType<typeof planLand>>, { ok: false }>;

const LANDING_METHODS = { fastForward: 'fast-forward', rebase: 'rebase', nothing: 'already there' } as const;

/** The repository and services that landing and publishing use. `places` gives the paths of Skein's directories. */
export interface LandSite {
  readonly io: GitIo;
  readonly repository: string;
  readonly places: Places;
  readonly halts: Halts;
  /** Called after each push and each change of a pull request. */
  readonly onSent?: (action: work.OutwardAction) => void;
}

/**
 * Lands the named `tasks` on the user's branch, or the whole run if the list is empty. It plans a fast-forward or rebase from
 * `plan.from` to `plan.to`, runs the checks on the result, applies the repository's commit hooks and signing, and finally moves
 * the branch.
 *
 * If the commits conflict with the user's branch and `resolve` is given, the run first merges that branch into its own, and
 * landing is tried once more.
 */
export async function landRun(
  site: LandSite,
  view: RunView,
  tasks: readonly string[],
  options: LandOptions,
  resolve?: Resolver,
): Promise<Outcome<LandReport>> {
  const { io, repository, halts } = site;
  const { run } = view.run.spec;
  const scopes = runHaltScopes(view);
  const halted = await halts.refusal(scopes);
  if (halted !== null) return { ok: false, problem: halted };
  if (view.run.landed === 0)
    return refuse('refused', `run ${run} has no ready changes to put on your branch`, [], `skein runs open ${run}`);
  const rebase = regeneratingRebase(site, view);
  const selected = await catchProblem(async () => (tasks.length === 0 ? await undismissedTasks(repository, view) : tasks));
  if (!selected.ok) return selected;
  const chosen = selected.value;
  // A task may have follow-ups that merged newer commits. If the task is named, they must land with it.
  const merges = view.tasks.filter(
    ({ merge, state, follows }) => merge !== undefined && state === 'landed' && chosen?.includes(follows!) === true,
  );
  const named = chosen === null ? undefined : [...carriedTasks(view, chosen), ...chosen, ...merges.map(({ spec }) => spec.id)];
  const plan = await planLand(io, repository, run, named, rebase);
  if (!plan.ok) {
    const { merge, message, paths } = plan;
    if (merge === undefined || resolve === undefined || options.dryRun === true || options.plan !== undefined)
      return refuse('refused', message, paths, nextStep(view, plan));
    const resolved = await catchProblem(() => resolve(merge, 'your branch', plan.tasks!.conflicting[0]));
    if (resolved.ok) return landRun(site, resolved.value, tasks, options);
    const { kind, what, details, next } = resolved.problem;
    return refuse(kind, `${message}, and ${what}`, details, `${next}; or ${nextStep(view, plan)}`);
  }
  const report = {
    branch: plan.branch.replace('refs/heads/', ''),
    from: plan.from,
    to: plan.to,
    tasks: plan.commits.map((commit) => commit.task),
  };
  const skippedNotes = plan.foreign === 0 ? [] : [`commits on skein/${run} that belong to no task were skipped: ${plan.foreign}`];
  if (plan.kind === 'nothing') return { ok: true, value: { ...report, how: 'already there', verdicts: [], notes: skippedNotes } };
  // The plan's id lets a caller confirm that nothing has changed since a dry run. If files are regenerated, `plan.to` may differ
  // each time, for example because of a timestamp. The id then uses the commits on the run's branch (`was`) instead.
  const to = rebase === undefined ? plan.to : plan.commits.map(({ was }) => was).join(' ');
  const id = sha256Hex(`${plan.branch} ${plan.from} ${to}`).slice(0, 16);
  if (options.dryRun === true)
    return { ok: true, value: { ...report, how: LANDING_METHODS[plan.kind], verdicts: [], notes: skippedNotes, plan: id } };
  if (options.plan !== undefined && options.plan !== id) {
    const what = `${report.branch} or run ${run} has changed since that plan was made; nothing was landed`;
    return refuse('refused', what, [], `skein land ${run} --dry-run`);
  }
  const checked = await recheck(site, view, plan, plan.kind === 'rebase').catch((error: unknown) => error as Error);
  const haltAfterChecks = await halts.refusal(scopes); // a halt during the checks must keep the branch from moving
  if (haltAfterChecks !== null) return { ok: false, problem: haltAfterChecks };
  if (checked instanceof Error) throw checked;
  if (checked.violations.length > 0) {
    const details = checked.violations.map(violationText);
    return refuse(
      'refused',
      `the changes of run ${run} fail the checks on the current ${report.branch}`,
      details,
      `skein runs show ${run}`,
    );
  }
  if (checked.untested !== undefined) {
    const next = `install the changed dependencies with network access once, then: skein land ${run}`;
    return refuse(
      'refused',
      `the changes of run ${run} could not be checked on the current ${report.branch}`,
      [checked.untested],
      next,
    );
  }
  const unusableChecks = (checked.review ?? []).filter(({ kind }) => kind === 'unusable-check').map(({ detail }) => detail);
  if (unusableChecks.length > 0 && !acceptsUnusableChecks(view)) {
    const next = `repair the check and run skein land ${run} again, or merge without checks: git merge skein/${run}`;
    return refuse(
      'refused',
      `the changes of run ${run} could not be checked on the current ${report.branch}`,
      unusableChecks,
      next,
    );
  }
  const final = await applyCommitRules(io, repository, plan, {
    hooks: options.hooks ?? true,
    scratch: join(site.places.workspaces(run), `hooks.${process.pid}`),
    prepare: (tree) => provideCopies(tree, repository, site.places),
    rebased: ({ task, tree, message }, later) =>
      withVerdict(message, checked.verdicts, later, checked.keepLabel.has(task) ? tree : null),
  });
  if (!final.ok) return refuse('refused', final.message, final.paths, final.todo);
  const haltAfterHooks = await halts.refusal(scopes); // check again, because hooks can take a long time
  if (haltAfterHooks !== null) return { ok: false, problem: haltAfterHooks };
  const done = await applyLand(io, repository, final);
  if (!done.ok) return refuse('refused', done.message, done.paths, done.todo);
  const how = LANDING_METHODS[final.kind];
  const uncommittedNotes =
    plan.uncommitted === 0 ? [] : [`files with uncommitted edits, kept and not part of the checks: ${plan.uncommitted}`];
  const hints = await installHints(io, repository, plan.from, final.to);
  const notes = [...final.notes, ...skippedNotes, ...uncommittedNotes, ...hints];
  return { ok: true, value: { ...report, to: final.to, how, verdicts: checked.verdicts, notes } };
}

function runHaltScopes({ run: { spec } }: RunView): string[] {
  return [`run/${spec.run}`, ...(spec.scopes ?? [])];
}

/**
 * Gives the commit hooks private copies of the dependencies. Hooks run outside the sandbox, where a write through a link would
 * change the user's own packages.
 */
async function provideCopies(tree: string, repository: string, { prepared }: Places): Promise<void> {
  const { linkNodeModules } = await import('../../../shared/workspace/environment/link-node-modules.ts');
  const { freshCopies } = await import('../../../shared/workspace/environment/private-copies.ts');
  const copies = freshCopies({ clone: realpathSync.native(tree), repository: realpathSync.native(repository), prepared });
  await linkNodeModules(tree, repository, null, undefined, copies);
  await copies.dropUnusedModules();
}

/**
 * Suggests the next command. After a conflict, the tasks that neither conflict nor depend on a conflicting task can still land.
 */
function nextStep(view: RunView, { todo, tasks }: LandRefusal): string {
  if (tasks === undefined) return todo;
  const blocked = new Set(tasks.conflicting);
  // A set's iterator also visits entries added during the loop, so this finds indirect dependents too.
  for (const id of blocked) for (const { spec } of view.tasks) if (spec.needs.includes(id)) blocked.add(spec.id);
  const free = tasks.others.filter((id) => !blocked.has(id));
  if (free.length === 0) return todo;
  return `land the other tasks by name: skein land ${view.run.spec.run} ${free.join(' ')}; or ${todo}`;
}

/**
 * Whether `skein land` may go ahead although a check gives no usable result. It may if the run itself landed work despite such a
 * check, which happens in two cases:
 * - A person allowed or approved it.
 * - The run had no user-written (`given`) task, so nothing was held for review.
 */
function acceptsUnusableChecks({ run, tasks }: RunView): boolean {
  if (tasks.some(({ accepted = [] }) => accepted.some(({ kind }) => kind === 'unusable-check'))) return true;
  return !tasks.some(({ spec }) => spec.given) && (run.baseline?.unusable ?? []).length > 0;
}

/**
 * Rewrites the trailers of a rebased commit, because the run's results describe another tree. `later` is the number of later
 * commits that were checked together with this one. `tree` is the commit's own if its label survives, and otherwise null.
 */
function withVerdict(message: string, verdicts: readonly work.VerdictSummary[], later: number, tree: string | null): string {
  return message
    .replace(/^Skein-Verdict: .*$/m, () => `Skein-Verdict: ${verdictText(verdicts, later)}`)
    .replace(/^Skein-Completion: .*(?:\nSkein-Requirements: .*)?$/m, (kept) =>
      tree === null ? `Skein-Completion: ${completionText(verdicts, [])}` : `${kept}\n${RECHECKED_TRAILER}: ${tree}`,
    );
}

/**
 * Runs the run's checks on the exact commit `plan.to`, with `plan.from` as the baseline. Cached verdicts are reused. With
 * `testsLabels`, `keepLabel` has the tasks whose label still holds there.
 */
export async function recheck(
  { io: gitIo, repository, places }: LandSite,
  view: RunView,
  plan: {
    readonly from: string;
    readonly to: string;
    readonly commits: readonly { readonly task: string }[];
  },
  testsLabels = false,
): Promise<work.CheckResult & { readonly keepLabel: ReadonlySet<string> }> {
  const { spec } = view.run;
  return withActivities(places, spec, { scopes: runHaltScopes(view), key: plan.to }, async (activities, io) => {
    const { run, checks, setup, sandbox } = spec;
    const { tree: fromTree } = await readCommit(gitIo, plan.from, { cwd: repository, asUser: true });
    const { tree } = await readCommit(gitIo, plan.to, { cwd: repository, asUser: true });
    const baseline = await activities['work.baseline'](
      { run, repository, commit: plan.from, tree: fromTree, checks, setup, budget: spec.limits.wallTime, sandbox },
      io,
    );
    const landed = new Set(plan.commits.map((commit) => commit.task));
    const tasks = view.tasks.filter((task) => landed.has(task.spec.id));
    const taskChecks = [...new Set(tasks.flatMap((task) => task.spec.checks))];
    const { blob, unstable, serial, unusable = [] } = baseline;
    const payload: work.CheckPayload = {
      run,
      repository,
      task: 'land',
      fence: 0,
      commit: plan.to,
      tree,
      checks,
      taskChecks,
      mends: [],
      setup,
      baseline: blob,
      unstable,
      serial,
      sandbox,
      unusable: unusable.map(({ check }) => check),
      installOnline: setup !== null || tasks.some((task) => task.installOnline === true),
    };
    const checked = await activities['work.check'](payload, io);
    if (!testsLabels || checked.violations.length > 0 || checked.untested !== undefined)
      return { ...checked, keepLabel: new Set() };
    const rerun = async (known: work.Reproduction): Promise<boolean> => {
      // Only its passing is in question, so its failure on the run's own tree stands in for one on the user's branch.
      const reproduction = { ...known, failsAt: { ...known.failsAt!, tree: fromTree } };
      const evidence = { parent: plan.from, depth: 'off', reproduction } as const;
      return (await activities['work.check']({ ...payload, evidence }, io)).measured?.reproduction?.status === 'passes';
    };
    return { ...checked, keepLabel: await tasksWithSurvivingLabel(tasks, checked, io.blobs, rerun) };
  });
}

/**
 * Returns a rebase function that regenerates derived files, as the landing queue does. Returns undefined if the run has no
 * `regenerate` command.
 */
export function regeneratingRebase({ io: gitIo, repository, places }: LandSite, view: RunView): Rebase | undefined {
  const { spec } = view.run;
  const { tasks } = view;
  const scopes = runHaltScopes(view);
  if (spec.regenerate === undefined) return undefined;
  const { run, setup, sandbox } = spec;
  const regenerate = {
    ...spec.regenerate,
    setup,
    sandbox,
    installOnline: setup !== null || tasks.some((task) => task.installOnline === true),
  };
  return (commits) =>
    withActivities(places, spec, { scopes, key: `${commits.onto}/${commits.change}` }, async (activities, io) => {
      // Only the composed tree is used, so the task, attempt number, message and time are placeholders.
      const payload = { ...commits, run, repository, task: 'land', fence: 0, message: 'land\n', time: 0, regenerate };
      const composed = await activities['work.compose'](payload, io);
      // A failure without conflicts means that the change has no effect, so the tree stays as it is.
      if (!composed.ok && composed.conflicts.length === 0)
        return { ok: true, tree: (await readCommit(gitIo, commits.onto, { cwd: repository, asUser: true })).tree };
      const failure = composed.ok ? composed.regeneration?.failed?.cause : undefined;
      return failure === undefined ? composed : { ok: false, conflicts: [], failure };
    });
}

/**
 * Runs `job` with the run's activities outside the run's host. They get a process supervisor of their own, which obeys halts of
 * `scopes`. `key` makes their idempotency key unique.
 */
async function withActivities<T>(
  places: Places,
  spec: RunView['run']['spec'],
  { scopes, key }: { readonly scopes: readonly string[]; readonly key: string },
  job: (activities: WorkTable, io: ActivityIo) => Promise<T>,
): Promise<T> {
  const record = join(places.workspaces(spec.run), 'land.jsonl');
  const [{ connectSupervisor }, { createPureThread, createWorkActivities }] = await Promise.all([
    import('../../../runtime/embedded/supervisor/client.ts'),
    import('../activities.ts'),
  ]);
  const supervisor = await connectSupervisor({
    run: spec.run,
    record,
    halt: {
      path: places.haltRecord,
      scopes,
      who: `warden land/${spec.run}`,
      // A halt command waits for this supervisor's acknowledgement only at the levels that abort work.
      answers: 'stop',
      process: ownIdentity(),
      record,
    },
  });
  const pure = createPureThread();
  try {
    // Only the compose, baseline and check activities are used, and they need no services.
    const noServices: Services = { directory: null, variables: async () => ({}), close: async () => {} };
    const activities = createWorkActivities({
      places,
      access: spec.access,
      agents: spec.agents,
      passEnv: spec.passEnv,
      pure,
      services: () => noServices,
      say: () => {},
    });
    const io = {
      exec: rejectOnInterruption(supervisor.exec),
      blobs: fileBlobs(places.blobs(spec.run)),
      signal: new AbortController().signal,
      idempotencyKey: `land/${key}`,
    };
    return await job(activities, io);
  } finally {
    await pure.close();
    await supervisor.close();
  }
}
