/**
 * Opens the host of a run: to start it, to resume it, or to apply a review decision.
 *
 * A `Site` is the repository with its paths (`places`) and halts. `Machines` are other computers on
 * which the run's agents work. `site.halts.refusal` returns a problem if a halt covers one of the
 * given scopes, and otherwise null.
 */
import type { work } from '../../features/runs/contracts/index.ts';
import { StoreError } from '../../core/ports/store.ts';
import {
  allocateRun,
  ensureBranch,
  openRepository,
} from '../../features/runs/workspace/io/repository/open.ts';
import { checkUserIdentity } from '../../features/runs/workspace/io/repository/user-commits.ts';
import {
  mergeAllowances,
  NO_ALLOWANCES,
  raisedLimits,
} from '../../features/runs/plan/default-limits.ts';
import { readCaller, writeCaller } from '../../features/runs/caller.ts';
import { dismissedField, dismissedTasks } from '../../features/runs/delivery/dismissals.ts';
import type { LiveOptions } from '../../features/runs/live-run.ts';
import type { Machines } from '../../features/runs/agents/remote/remote-workers.ts';
import { spentBy } from '../../features/runs/plan/daily-budget.ts';
import { nextStep } from '../../platform/next-step.ts';
import { refuse } from '../../platform/problem.ts';
import type { ReplySite } from '../../features/runs/delivery/reply-to-task.ts';
import type { Resolver } from '../../features/runs/delivery/conflicts/request-resolution.ts';
import type { ReviewSite } from '../../features/runs/delivery/review-run.ts';
import {
  loadStandings,
  withReputations,
} from '../../features/runs/history/reputation/reputation.ts';
import { reviewerVariableProblem } from '../../features/runs/plan/removed-settings.ts';
import { findShortfall, shortfallProblem } from '../../features/runs/plan/cost-shortfall.ts';
import { diskSpaceProblem } from '../../features/runs/plan/disk-space.ts';
import { storeImages } from '../../features/runs/tasks/attached-images.ts';
import { planId } from '../../features/runs/plan/plan-id.ts';
import { resolvePersonName } from '../../features/runs/delivery/signed-commands.ts';
import { sandboxProblem } from '../../features/runs/workspace/required-sandbox.ts';
import type { Outcome, Problem } from '../../platform/types.ts';
import type { RaisedLimit } from '../../features/runs/plan/default-limits.ts';
import type {
  LiveRun,
  Merged,
  MergeOptions,
  Prepared,
  Replied,
  ReplyOptions,
  ResolveOptions,
  ResumeLimits,
  ResumeOptions,
  ReviewDecision,
  RunRequest,
  RunView,
  StartOptions,
} from '../../features/runs/types.ts';
import {
  type Site,
  runAccess,
  storedRun,
  allRunAgents,
  alreadyRunningProblem,
} from './run-records.ts';
import { dropRun, trimOldRuns } from './retention.ts';
import { withFileBudget, withFileSettings } from './file-settings.ts';
import { continueAfterShare } from './share-sessions.ts';
import { startOnce } from './start-once.ts';
import { storedSandboxProblem } from './stored-sandbox.ts';
import { withinDailyBudget, withRecordedSpending } from './daily-share.ts';
import { missingTipTree } from '../../migrations/operations/repo/stored-runs.ts';

type SessionOptions = ResumeOptions &
  Pick<LiveOptions, 'record'> &
  Pick<work.Resume, 'isNextShare' | 'rejection'>;

export async function prepareRun(site: Site, request: RunRequest): Promise<Outcome<Prepared>> {
  const opened = await openRepository(site.io, site.repository, request.base);
  if (!opened.ok) return refuse({ kind: 'missing', what: opened.message, next: opened.todo });
  const complete = await withFileSettings(site, request);
  if (!complete.ok) return complete;
  const { prepare } = await import('../../features/runs/plan/prepare.ts');
  return prepare(site.io, opened, complete.value, (agents) => withReputations(site, agents));
}

/**
 * Returns why prepared work cannot start: a halt of one of `scopes`, a missing sandbox or a full
 * disk. Otherwise returns null.
 */
export async function startProblem(
  site: Site,
  spec: Prepared['spec'],
  scopes: readonly string[] = spec.scopes ?? [],
): Promise<Problem | null> {
  return (
    (await site.halts.refusal(scopes)) ??
    (await sandboxProblem(spec.sandbox)) ??
    (await diskSpaceProblem(site.repository))
  );
}

/**
 * Starts a prepared run: checks `startProblem`, trims old runs, allocates a number and a branch,
 * and opens the host. If the start fails after the number was allocated, the run is removed again.
 */
export function startRun(
  site: Site,
  prepared: Prepared,
  options: StartOptions = {},
): Promise<Outcome<LiveRun>> {
  const start = (): Promise<Outcome<LiveRun>> => allocateAndOpen(site, prepared, options);
  return options.id === undefined ? start() : startOnce(site, options.id, start);
}

async function allocateAndOpen(
  site: Site,
  prepared: Prepared,
  { record = false, listen = null, caller, by = '', id, hooks = true }: StartOptions,
): Promise<Outcome<LiveRun>> {
  const problem = await startProblem(site, prepared.spec);
  if (problem !== null) return { ok: false, problem };
  // A fleet's task waits for its budget instead, and a person's own session costs nothing.
  const mustPay = caller === undefined && prepared.spec.awaitsEdits !== true;
  if (mustPay && prepared.costRefusal !== undefined) {
    return { ok: false, problem: prepared.costRefusal };
  }
  const remoteMachines = await openMachines(prepared.machines ?? [], prepared.spec.sandbox);
  if (!remoteMachines.ok) return remoteMachines;
  await trimOldRuns(site);
  const agents = await withReputations(site, prepared.spec.agents);
  const run = await allocateRun(
    site.io,
    site.repository,
    prepared.spec.userBase ?? prepared.spec.base,
  );
  if (caller !== undefined) writeCaller(site.places, run, caller);
  await storeImages(site.places, run, prepared.images ?? []);
  await ensureBranch(site.io, site.repository, run, prepared.spec.base);
  const { activePolicyReference } = await import('../../platform/policy/policy.ts');
  const policy = activePolicyReference(site.repository);
  const branch = `refs/heads/skein/${run}`;
  const daily = { costDayMax: prepared.costDayMax, costDayFrom: prepared.spec.limits.day?.from };
  const limits = await withinDailyBudget(site, run, prepared.spec, 0, daily);
  if (!limits.ok) {
    await remoteMachines.value?.close();
    await dropRun(site, run, { force: false, isUnused: true });
    return limits;
  }
  const sessionFlags = [
    ...(remoteMachines.value === null ? [] : ['--on']),
    ...(listen === null ? [] : ['--listen']),
    ...(record ? ['--record'] : []),
  ];
  const spec: work.RunSpec = {
    ...prepared.spec,
    agents,
    limits: withRemoteSlots(limits.value, remoteMachines.value),
    run,
    branch,
    ...(prepared.spec.sandbox === 'none' && { sandboxWaived: true as const }),
    ...(sessionFlags.length === 0 ? {} : { sessionFlags }),
    ...(policy === null ? {} : { policy }),
    ...(by === '' ? {} : { startedBy: await resolvePersonName(site.repository, by) }),
    ...(id === undefined ? {} : { request: { id, plan: planId(prepared) } }),
  };
  // A coding agent delivers by pushing, which runs no commit hook.
  const { withAcceptedMessages } = await import('../../features/runs/plan/commit-style.ts');
  const accepted =
    hooks && caller === undefined
      ? await withAcceptedMessages(site, spec)
      : { ok: true as const, value: spec };
  if (!accepted.ok) {
    await remoteMachines.value?.close();
    await dropRun(site, run, { force: false, isUnused: true });
    return accepted;
  }
  const live = await openSessions(site, prepared.machines ?? [], {
    repository: site.repository,
    run,
    beginning: { kind: 'start', spec: accepted.value },
    passEnv: spec.passEnv,
    access: spec.access,
    agents: allRunAgents(spec),
    limits: spec.limits,
    used: {},
    scopes: spec.scopes ?? [],
    record,
    listen,
    machines: remoteMachines.value,
  });
  if (!live.ok) {
    // Safe, because the run has no work yet.
    await dropRun(site, run, { force: false, isUnused: true });
    return live;
  }
  // Adds the lessons of earlier runs to the repository's memory, in the background. If that fails,
  // the next run or `skein memory` tries again. A short run waits for it, so that its process does
  // not exit with the memory open.
  const learned = import('../../features/runs/history/run-memory.ts')
    .then(({ rememberRuns }) => rememberRuns(site.repository))
    .catch(() => 0);
  const ended = Promise.allSettled([live.value.ended, learned]).then(() => live.value.ended);
  ended.catch(() => {}); // a caller need not wait for the end
  return { ok: true, value: { ...live.value, ended } };
}

/**
 * Starts a new session of a run that is not live. `changed` overrides its limits, and raising a
 * limit may need an operator's `key`. `message` is a person's reply to a task, or a request for a
 * merge, which the run receives as it resumes. With `only`, the session starts no other task than
 * that.
 */
export async function resumeRun(
  site: Site,
  run: string,
  changed: ResumeLimits,
  {
    listen = null,
    key = null,
    machines = [],
    by = '',
    failOn,
    record = false,
    isNextShare,
    rejection,
  }: SessionOptions = {},
  message?: work.Reply,
  only: string | undefined = message?.merge?.pick && message.task,
): Promise<Outcome<LiveRun>> {
  const stored = await storedRun(site, run);
  if (!stored.ok) return stored;
  const { view, reading } = stored.value;
  if (reading.owner !== null) return alreadyRunningProblem(run, reading.owner);
  const problem =
    (await site.halts.refusal([`run/${run}`, ...(view.run.spec.scopes ?? [])])) ??
    (await storedSandboxProblem(site, view.run.spec)) ??
    (view.run.spec.reviewer === undefined ? null : reviewerVariableProblem(process.env)) ??
    (await diskSpaceProblem(site.repository));
  if (problem !== null) return { ok: false, problem };
  const identity =
    view.run.spec.commitAsUser === true ? await checkUserIdentity(site.io, site.repository) : null;
  if (identity?.ok === false) return identity;
  const { limits: before, passEnv } = view.run.spec;
  const limits = changedLimits(before, changed);
  // What a person has written is stored even if it must wait for a higher limit. A fleet sets the
  // limits of its runs itself.
  const isOnlyResumed =
    (message ?? rejection ?? only ?? isNextShare) === undefined &&
    readCaller(site.places, run) == null;
  if (isOnlyResumed) {
    const resumed = { ...view, run: { ...view.run, spec: { ...view.run.spec, limits } } };
    const shortfall = findShortfall(resumed, await dismissedTasks(site.repository, view));
    if (shortfall !== null) return { ok: false, problem: shortfallProblem(shortfall, run) };
  }
  const isRaised = raisedLimits(before, limits).length > 0;
  const refused = isRaised ? await site.halts.refusalToRaise(run, key) : null;
  if (refused !== null) return { ok: false, problem: refused };
  // A refusal stores neither a message nor new limits, so the command that brought them must be
  // repeated.
  const again = message === undefined && !isRaised ? `skein resume ${run}` : undefined;
  const daily = await withFileBudget(site, changed);
  if (!daily.ok) return daily;
  const budgetedLimits = await withinDailyBudget(
    site,
    run,
    { ...view.run.spec, limits },
    spentBy(view),
    daily.value,
    again,
  );
  if (!budgetedLimits.ok) return budgetedLimits;
  // A standing is an agent's reputation from the other runs of this repository.
  const standings = await loadStandings(site, view.run.spec.agents, view);
  const remoteMachines = await openMachines(machines, view.run.spec.sandbox);
  if (!remoteMachines.ok) return remoteMachines;
  const { activePolicyReference } = await import('../../platform/policy/policy.ts');
  const policy = activePolicyReference(site.repository);
  const sessionLimits = withRemoteSlots(budgetedLimits.value, remoteMachines.value);
  return openSessions(site, machines, {
    repository: site.repository,
    run,
    record,
    beginning: {
      kind: 'resume',
      limits: sessionLimits,
      standings,
      ...(isNextShare && { isNextShare }),
      ...(failOn === undefined ? {} : { failOn }),
      ...(message === undefined ? {} : { reply: message }),
      ...(rejection && { rejection }),
      ...(only === undefined ? {} : { only }),
      ...(await dismissedField(site.repository, view, (message ?? rejection)?.task ?? only)),
      ...(by === '' ? {} : { by: await resolvePersonName(site.repository, by) }),
      ...(policy === null ? {} : { policy }),
      ...(await missingTipTree(site.repository, view.run)),
    },
    passEnv,
    access: view.run.spec.access,
    agents: allRunAgents(view.run.spec),
    limits: sessionLimits,
    machines: remoteMachines.value,
    used: view.run.used ?? {},
    listen,
    scopes: view.run.spec.scopes ?? [],
  });
}

export async function decideReview(
  site: Site,
  run: string,
  decision: ReviewDecision,
): Promise<Outcome<RunView>> {
  const { reviewRun } = await import('../../features/runs/delivery/review-run.ts');
  const open: ReviewSite['open'] = async (view, review) => {
    // An approved change is checked again before it lands.
    const problem =
      decision.decision === 'approve' ? await storedSandboxProblem(site, view.run.spec) : null;
    return problem === null
      ? reopenRun(site, view, { kind: 'review', review })
      : { ok: false, problem };
  };
  const limits = costLimitsOnly(decision);
  const resumeWith: ReviewSite['resumeWith'] = (rejection) =>
    resumeRun(site, run, limits, { by: decision.by, rejection });
  const isOfFleet = readCaller(site.places, run) != null;
  const decided = await reviewRun(
    { ...runAccess(site, run), open, ...(!isOfFleet && { resumeWith }) },
    run,
    decision,
  );
  if (!decided.ok || decision.decision !== 'approve' || decision.resolve !== true) return decided;

  const { resolveApproved } =
    await import('../../features/runs/delivery/conflicts/request-resolution.ts');
  const { catchProblem } = await import('../../features/runs/delivery/reply-to-task.ts');
  const resume = (): Promise<Outcome<LiveRun>> =>
    resumeRun(site, run, limits, { by: decision.by }, undefined, decision.task);
  return catchProblem(() =>
    resolveApproved({ ...runAccess(site, run), resume }, decided.value, decision),
  );
}

export async function reply(
  site: Site,
  run: string,
  task: string,
  text: string,
  options: ReplyOptions,
): Promise<Outcome<Replied>> {
  const { replyToTask } = await import('../../features/runs/delivery/reply-to-task.ts');
  const limits = costLimitsOnly(options);
  const resume = (message: work.Reply): Promise<Outcome<LiveRun>> =>
    resumeRun(site, run, limits, {}, message);
  return replyToTask({ ...site, ...runAccess(site, run), resume }, run, task, text, options);
}

export async function merge(
  site: Site,
  run: string,
  commit: string,
  options: MergeOptions,
): Promise<Outcome<Merged>> {
  const { mergeIntoRun } = await import('../../features/runs/delivery/merge-into-run.ts');
  return mergeIntoRun(mergeSite(site, run, options), run, commit, options);
}

export async function resolver(
  site: Site,
  run: string,
  options: ResolveOptions,
): Promise<Resolver> {
  const { createConflictResolver } =
    await import('../../features/runs/delivery/conflicts/request-resolution.ts');
  return createConflictResolver(mergeSite(site, run, options), run, options);
}

/**
 * Returns what a merge needs: functions that read the run, and that resume it with a message under
 * the given cost limits.
 */
function mergeSite(site: Site, run: string, options: MergeOptions): ReplySite {
  const limits = costLimitsOnly(options);
  return {
    ...site,
    ...runAccess(site, run),
    resume: (message) => resumeRun(site, run, limits, {}, message),
  };
}

/**
 * Opens a run that has ended, under its own limits, without starting an agent. `beginning` says
 * why, such as for a review decision.
 */
export async function reopenRun(
  site: Site,
  view: RunView,
  beginning: LiveOptions['beginning'],
): Promise<Outcome<LiveRun>> {
  const { repository } = site;
  const { spec, used = {} } = view.run;
  const { run, passEnv, access, limits, scopes = [] } = spec;
  const problem =
    (await site.halts.refusal([`run/${run}`, ...scopes])) ?? (await diskSpaceProblem(repository));
  if (problem !== null) return { ok: false, problem };
  return openRun(site, {
    repository,
    run,
    beginning,
    passEnv,
    access,
    agents: allRunAgents(spec),
    limits,
    used,
    scopes,
  });
}

export async function limitsRaisedBy(
  site: Site,
  run: string,
  changed: ResumeLimits,
): Promise<Outcome<readonly RaisedLimit[]>> {
  const stored = await storedRun(site, run);
  if (!stored.ok) return stored;
  const { limits } = stored.value.view.run.spec;
  return { ok: true, value: raisedLimits(limits, changedLimits(limits, changed)) };
}

/**
 * Opens a session. Under the default daily budget, further sessions follow for as long as each gets
 * a share of it.
 */
function openSessions(
  site: Site,
  machines: readonly string[],
  options: LiveOptions,
): Promise<Outcome<LiveRun>> {
  const { run, limits, listen = null, record = false } = options;
  if (limits.day?.from !== 'default') return openRun(site, options);

  const sameLimits = costLimitsOnly({ costDayMax: limits.day.max, costDayFrom: 'default' });
  return continueAfterShare(
    (onStop) => openRun(site, { ...options, onStop }),
    () => resumeRun(site, run, sameLimits, { listen, record, machines, isNextShare: true }),
  );
}

async function openRun(site: Site, options: LiveOptions): Promise<Outcome<LiveRun>> {
  const { openLiveRun, RunIsLive } = await import('../../features/runs/live-run.ts');
  const { CannotStart } = await import('../../platform/open-host.ts');
  try {
    const live = await openLiveRun({ ...options, memory: site.memory });
    const maySpend = ['start', 'resume', 'review'].includes(options.beginning.kind);
    return { ok: true, value: maySpend ? withRecordedSpending(site, live) : live };
  } catch (error) {
    await options.machines?.close();
    if (error instanceof RunIsLive || (error instanceof StoreError && error.code === 'busy')) {
      return refuse({ kind: 'refused', what: error.message, ...nextStep('show-run', options.run) });
    }
    if (error instanceof CannotStart && error.problem !== null) {
      return { ok: false, problem: error.problem };
    }
    if (error instanceof CannotStart) {
      return refuse({
        kind: 'missing',
        what: error.message,

        next: `fix the cause, then repeat skein ${options.beginning.kind === 'start' ? 'run' : 'resume'}`,
        step: { action: 'try-again' },
      });
    }
    if (error instanceof StoreError) {
      return refuse({
        kind: 'missing',
        what: error.message,
        next: `the records of run ${options.run} are in ${site.places.store(options.run)}`,
      });
    }
    throw error;
  }
}

/** The limits of a session that changes at most the run's cost limits. */
function costLimitsOnly({
  costMax = null,
  costDayMax = null,
  costDayFrom,
  shownCostMax,
}: MergeOptions): ResumeLimits {
  return {
    agentsMax: null,
    attemptsMax: null,
    wallTimeMs: null,
    costMax,
    costDayMax,
    costDayFrom,
    shownCostMax,
  };
}

/** Applies the limits that a resume overrides. A null in `changed` keeps the previous value. */
function changedLimits(before: work.Limits, changed: ResumeLimits): work.Limits {
  const costMax = changed.costMax ?? before.costMax;
  return {
    agentsMax: changed.agentsMax ?? before.agentsMax,
    // Concurrent runs share the default `agentsMax`. An explicit value ends that sharing.
    ...(changed.agentsMax === null && before.agentsShared === true ? { agentsShared: true } : {}),
    checksMax: before.checksMax,
    ...(before.checksAdapt === true ? { checksAdapt: true } : {}),
    attemptsMax: changed.attemptsMax ?? before.attemptsMax,
    wallTime: changed.wallTimeMs ?? before.wallTime,
    costMax,
    ...(before.day === undefined ? {} : { day: before.day }),
    ...(changed.shownCostMax === undefined ? {} : { shownCostMax: changed.shownCostMax }),
    ...mergeAllowances(before, changed.allowances ?? NO_ALLOWANCES, costMax),
  };
}

async function openMachines(
  names: readonly string[],
  sandbox: work.RunSpec['sandbox'],
): Promise<Outcome<Machines | null>> {
  if (names.length === 0) return { ok: true, value: null };
  const [{ Machines: RemoteMachines }, { VERSION }] = await Promise.all([
    import('../../features/runs/agents/remote/remote-workers.ts'),
    import('../../features/runs/workspace/io/sandbox-paths.ts'),
  ]);
  return RemoteMachines.open(names, { version: VERSION, sandbox });
}

/**
 * Sets `agentsElsewhere` in the limits: how many agents can work on the remote machines at once.
 */
function withRemoteSlots(limits: work.Limits, machines: Machines | null): work.Limits {
  return machines === null ? limits : { ...limits, agentsElsewhere: machines.places };
}
