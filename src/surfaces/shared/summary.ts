/**
 * Builds the JSON summary of a run and its exit code from the run's committed records (a
 * `RunView`). Also builds the JSON document of a plan. Unknown figures are reported as `unknown`,
 * not estimated. `schema.ts` describes the fields.
 *
 * A task is `given` if the user wrote it, as opposed to one that Skein found with a goal. The task
 * state `open` means that it has no attempts left. An attempt's `said` is the agent's last message.
 */
import { shellWord } from '../../core/kernel/shell-quote.ts';
import { liftCommand, formatHalt } from '../../operations/halt-text.ts';
import type { HaltRow } from '../../platform/index.ts';
import type { Prepared, RunView, SwarmView } from '../../features/runs/index.ts';
import type { work } from '../../features/runs/contracts/index.ts';
import { READY } from '../../features/runs/contracts/stored-names.ts';
import { estimateFlag } from '../../core/kernel/cost-estimate.ts';
import { completionText } from '../../features/runs/contracts/completion.ts';
import type { ChangeSize, RunCost } from '../../features/runs/index.ts';
import { findShortfall, shortfallText } from '../../features/runs/plan/cost-shortfall.ts';
import { notionalPriceNotes } from '../../features/runs/plan/notional-prices.ts';
import { attemptsInOrder, progressOf, runCost } from '../../features/runs/projection.ts';
import {
  assessedEvidence,
  taskContent,
  taskLeftOut,
} from '../../features/runs/verdict/evidence-display.ts';
import { evidenceDocument } from './evidence-schema.ts';
import { iso } from './iso-time.ts';
import { nextStep } from './next-steps.ts';
import { awaitsPerson, stopReasonText } from './summary-text.ts';
import { formatDuration } from '../../core/kernel/duration.ts';
import type { PlanDocument, RunSummary } from './schema.ts';
import { activeUsageLimits, usageLimitDocument, usageLimitText } from './usage-limits.ts';
import { shownCostLimit, reachedCostLimits } from '../../features/runs/plan/cost-limits.ts';
import { inferQuotaAgent } from '../../migrations/surfaces/shared/quota-agents.ts';

export { liftCommand, formatHalt } from '../../operations/halt-text.ts';

const OVER: ReadonlySet<work.TaskState> = new Set(['landed', 'open', 'failed', 'blocked']);
const FAILURE_MAX = 1000; // characters of an agent's error; the run keeps the full output

export interface SummaryContext {
  readonly versions: RunSummary['versions'];
  readonly now: number;
  /** Whether `--fail-on open` applies to a run that has stored no such setting. */
  readonly failOnOpen: boolean;
  /** The agent programs that are installed on the PATH, but that the run does not use. */
  readonly agentsFound: Prepared['agentsFound'];
  readonly notes: readonly string[];
  /** The path of the run's HTML report. */
  readonly report?: string | null;
  /** Whether concurrent agents would speed up the tasks that the run found. */
  readonly swarm?: SwarmView | null;
  /** True if the run's process died before the run ended. */
  readonly interrupted: boolean;
  /** The result of `readChangeSizes`. */
  readonly sizes?: ReadonlyMap<string, ChangeSize>;
  /** All active halts of the repository. */
  readonly halts?: readonly HaltRow[];
  /** The result of `dismissedTasks`. */
  readonly dismissed?: ReadonlySet<string>;
}

export function summarise(view: RunView, context: SummaryContext): RunSummary {
  const { run } = view;
  const { spec } = run;
  const halts = haltsCoveringRun(view, context.halts ?? []);
  // If a halt stopped the run, the run's `detail` starts with the id of that halt.
  const causedStop = ({ id }: HaltRow | RunSummary['halts'][number]): boolean =>
    run.detail.startsWith(`${id} `);
  const halt = run.phase === 'stopped' ? (halts.find(causedStop) ?? halts[0]) : undefined;
  return {
    schema: 'skein.run-summary.v1',
    run: spec.run,
    repository: spec.repository,
    branch: spec.branch,
    base: { commit: spec.base, tree: spec.baseTree },
    tip: { commit: run.tip },
    seed: spec.planHash,
    versions: context.versions,
    phase: context.interrupted ? 'interrupted' : run.phase,
    reason: run.reason,
    detail: run.detail,
    startedAt: iso(run.startedAt),
    endedAt: run.endedAt === null ? null : iso(run.endedAt),
    durationMs: Math.max(0, (run.endedAt ?? context.now) - run.startedAt),
    ...(run.time && {
      time: { agentsMs: run.time.agentsMs, checksMs: run.time.checksMs, skeinMs: run.time.skeinMs },
    }),
    sittings: run.sittings,
    sandbox: spec.sandbox,
    limits: limitsDocument(spec.limits),
    agents: spec.agents.map(agentDocument),
    agentsFound: context.agentsFound.map(({ name, command }) => ({ name, command })),
    checks: spec.checks.map(({ name, command, kind, source }) => ({ name, command, kind, source })),
    baseline:
      run.baseline === null
        ? null
        : {
            verdicts: run.baseline.verdicts.map(verdictDocument),
            unstable: [...run.baseline.unstable],
            serial: run.baseline.serial,
            notes: [...run.baseline.notes],
            ...optionalList('unusable', run.baseline.unusable),
          },
    cost: {
      currency: 'USD',
      ...costFields(runCost(view)),
      cap: shownCostLimit(spec.limits),
    },
    used: usageByAgent(view),
    alerts: (run.alerts ?? []).map(({ labels: _labels, at, ...alert }) => ({
      ...alert,
      at: iso(at),
    })),
    ...optionalList('usageLimits', activeUsageLimits(run, context.now)),
    halts,
    landed: run.landed,
    tasks: view.tasks.map((task) => ({
      ...taskDocument(spec.run, withRepairNoted(run, task), context.sizes?.get(task.spec.id)),
      ...(context.dismissed?.has(task.spec.id) === true && { dismissed: true as const }),
    })),
    ...optionalList('skipped', spec.skipped),
    swarm: swarmDocument(context.swarm ?? null),
    probes: view.probes.map(probeDocument),
    ...optionalList('remembered', view.memory?.remembered),
    notes: [
      ...context.notes,
      ...newPriceNotes(run, context.notes),
      ...(view.memory?.notes ?? []),
      ...reproductionHint(view),
    ],
    report: context.report ?? null,
    exit: halt === undefined ? exitStatus(view, context) : { code: 3, why: formatHalt(halt) },
  };
}

/**
 * The task for a failing check stays open if other tasks repair that check, because it still fails
 * on the user's branch.
 */
function withRepairNoted({ tipBaseline }: work.RunRecord, task: work.TaskRecord): work.TaskRecord {
  const isRepaired =
    task.state === 'open' &&
    task.spec.goal === 'red' &&
    tipBaseline?.failing.includes(task.spec.mends!) === false;
  return isRepaired ? { ...task, detail: 'the check passes once you land the run' } : task;
}

/** Leaves out what the plan has said already. The text before its colon identifies a note. */
function newPriceNotes({ priceNotes = {} }: work.RunRecord, planned: readonly string[]): string[] {
  return Object.values(priceNotes).filter(
    (note) => !planned.some((other) => other.startsWith(`${note.split(': ', 1)[0]}: `)),
  );
}

function reproductionHint({ run, tasks }: RunView): string[] {
  const hasResult = tasks.some(
    ({ spec, state }) => spec.given && (state === READY || state === 'held'),
  );
  return hasResult && run.spec.evidence?.reproduce === undefined
    ? [
        '--reproduce would test each requirement independently, for up to three more attempts per task',
      ]
    : [];
}

/**
 * The exit code and its explanation:
 * - 0: done, apart from the tasks that a person has dismissed.
 * - 1: not done, for example because a task from the user did not land.
 * - 3: stopped by a limit or a halt.
 * - 4: the checks or the agent cannot run.
 */
export function exitStatus(
  view: RunView,
  context: Pick<SummaryContext, 'failOnOpen' | 'interrupted' | 'dismissed'>,
): RunSummary['exit'] {
  const { run } = view;
  const { dismissed = new Set() } = context;
  const tasks = view.tasks.filter(({ spec }) => !dismissed.has(spec.id));
  const dismissedCount = view.tasks.filter(
    ({ spec, follows }) => follows === undefined && dismissed.has(spec.id),
  ).length;
  const unfinished = tasks.filter((task) => task.spec.given && task.state !== READY);
  // `unusable` lists the checks that cannot judge a change. If `tipBaseline` is set, it has newer
  // results than `baseline`, from the branch's tip.
  if (
    run.reason === 'baseline-failed' &&
    ((run.tipBaseline ?? run.baseline)?.unusable ?? []).length > 0
  ) {
    const hasAttempts = view.tasks.some(({ attempts }) => attempts.length > 0);
    const what = hasAttempts
      ? 'the checks are still unusable'
      : 'no agent was started, because the checks cannot judge a change';
    const remedies =
      'If a task is meant to repair a check, add (repairs: CHECK) to it; --allow unusable-check runs without that check.';
    return { code: hasAttempts ? 1 : 4, why: `${what}. ${run.detail} ${remedies}` };
  }
  if (run.reason === 'baseline-failed') {
    return { code: 4, why: withDetail(run, 'the checks could not run on the starting commit') };
  }
  if (context.interrupted) {
    return { code: 1, why: `the run's process died; continue with skein resume ${run.spec.run}` };
  }
  if (run.phase === 'stopped' && (run.reason === 'budget' || run.reason === 'time')) {
    return { code: 3, why: run.reason === 'budget' ? costLimitText(view) : timeLimitText(run) };
  }
  if (run.phase === 'stopped' && run.reason === 'limit') {
    return {
      code: 3,
      why: withDetail(
        run,
        `stopped by a limit${run.baseline === null ? ' during the baseline checks' : ''}`,
      ),
    };
  }
  if (run.phase === 'stopped' && run.reason === 'agent-failing') {
    return {
      code: 4,
      why: `${withDetail(run, 'stopped')}; fix the agent, then run skein resume ${run.spec.run}`,
    };
  }
  if (run.phase === 'stopped' && run.reason === 'quota') return { code: 3, why: quotaText(view) };
  if (run.phase === 'stopped' && run.reason === 'login') {
    return {
      code: 4,
      why: `${run.detail}; log in or set the key, then run skein resume ${run.spec.run}`,
    };
  }
  if (run.phase === 'stopped' && run.reason === 'exposed-server') {
    return {
      code: 4,
      why: `${run.detail}; stop that server, then run skein resume ${run.spec.run}`,
    };
  }
  if (run.phase !== 'finished' && run.phase !== 'stopped') return { code: 1, why: 'still running' };
  // When the user kills a run, its detail is empty or "asked to stop at once". Any other detail
  // means that it was killed by a halt that has since been lifted, or because the halt record was
  // unreadable.
  if (
    run.phase === 'stopped' &&
    run.reason === 'killed' &&
    !['', 'asked to stop at once'].includes(run.detail)
  ) {
    return {
      code: 3,
      why: `${withDetail(run, 'stopped')}; continue with skein resume ${run.spec.run}`,
    };
  }
  if (run.phase === 'stopped' && run.reason === 'landing-refused') {
    return {
      code: 1,
      why: `${withDetail(run, 'nothing more could be committed')}; resolve that, then run skein resume ${run.spec.run}`,
    };
  }
  const held = tasks
    .filter(({ state }) => state === 'held')
    .map(({ spec, follows }) => follows ?? spec.id);
  const asking = tasks.filter(({ state }) => state === 'needs-input');
  if (held.length + asking.length > 0) {
    const failed = unfinished.filter(({ state }) => state === 'open' || state === 'failed');
    const review = `${held.join(', ')} ${held.length === 1 ? 'needs' : 'need'} review: skein review ${run.spec.run}`;
    const ids = asking.map(({ spec, follows }) => follows ?? spec.id);
    const parts = [
      ...(failed.length === 0 ? [] : [notDoneText(failed)]),
      ...(ids.length === 0
        ? []
        : [
            `${ids.join(', ')} ${ids.length === 1 ? 'needs' : 'need'} input: ${nextStep(run.spec.run, asking[0]!)}`,
          ]),
      ...(held.length === 0 ? [] : [review]),
    ];
    return { code: 1, why: parts.join('; ') };
  }
  // An attempt's `over` is the resource limit that ended it. Exit with 3 if such limits explain
  // every unfinished task.
  const limited = unfinished.filter(
    (task) => task.state === 'open' && task.attempts.at(-1)?.over !== undefined,
  );
  if (
    limited.length > 0 &&
    unfinished.every((task) => limited.includes(task) || task.state === 'blocked')
  ) {
    return { code: 3, why: `stopped by a limit: ${limited[0]!.detail}` };
  }
  if (unfinished.length > 0) return { code: 1, why: notDoneText(unfinished) };
  const isOtherWorkOver =
    tasks.every(({ state }) => OVER.has(state)) &&
    view.probes.every(({ state }) => state !== 'waiting');
  const awaitsOnlyDismissed = dismissedCount > 0 && awaitsPerson(run.reason) && isOtherWorkOver;
  if (run.phase === 'stopped' && !awaitsOnlyDismissed) {
    return {
      code: 1,
      why: withDetail(run, `stopped (${stopReasonText(run.reason)}) before it finished`),
    };
  }
  const failsOnOpen =
    run.spec.failOn === undefined ? context.failOnOpen : run.spec.failOn === 'open';
  const leftOpen = failsOnOpen ? failOnOpenText({ ...view, tasks }) : null;
  if (leftOpen !== null) return { code: 1, why: leftOpen };
  const skipped = run.spec.skipped?.length ?? 0;
  const leftOut = [
    ...(skipped === 0 ? [] : [`${skipped} skipped`]),
    ...(dismissedCount === 0 ? [] : [`${dismissedCount} dismissed`]),
  ];
  if (tasks.some((task) => task.spec.given)) {
    return {
      code: 0,
      why:
        leftOut.length === 0
          ? 'all tasks landed'
          : `all remaining tasks landed; ${leftOut.join(', ')}`,
    };
  }
  if (tasks.length === 0 && dismissedCount > 0) {
    return { code: 0, why: `nothing to do: ${leftOut.join(', ')}` };
  }
  const isAnyReady = run.spec.skipped?.some(({ reason }) => reason === 'ready') === true;
  if (tasks.length === 0 && skipped > 0) {
    return {
      code: 0,
      why: `nothing to do: every task was skipped, because it ${isAnyReady ? 'is ready, ' : ''}has already landed or is in a pull request`,
    };
  }
  if (tasks.length > 0) {
    const landed = tasks.filter((task) => task.state === READY).length;
    const found = `${tasks.length} ${tasks.length === 1 ? 'task was' : 'tasks were'} found`;
    return {
      code: 0,
      why:
        landed === 0
          ? `${found}; suggested tasks are not failures`
          : `${found}, ${landed} landed${landed < tasks.length ? '; the rest are suggestions' : ''}`,
    };
  }
  const bad = (run.baseline?.verdicts ?? []).some((verdict) => verdict.status !== 'green');
  return {
    code: 0,
    why: bad
      ? 'no task was given; use --fail-on open to exit 1 for failing checks'
      : 'no task was given',
  };
}

/**
 * Names what `--fail-on open` objects to: found tasks that are left open, and checks that fail on
 * the run's branch.
 */
export function failOnOpenText({ run, tasks }: RunView): string | null {
  // A task that Skein found and no agent attempted is only a suggestion, unless it is for a failing
  // check (the goal `red`).
  const isSuggestion = ({ spec, attempts }: work.TaskRecord): boolean =>
    spec.goal !== null && spec.goal !== 'red' && attempts.length === 0;
  const open = tasks.filter(
    (task) => !task.spec.given && task.state !== READY && !isSuggestion(task),
  );
  const failing =
    run.tipBaseline?.failing ??
    (run.baseline?.verdicts ?? []).flatMap(({ status, check }) =>
      status === 'green' ? [] : check,
    );
  const left = [...open.map((task) => task.spec.id), ...failing];
  return left.length === 0 ? null : `not done or failing (--fail-on open): ${left.join(', ')}`;
}

function notDoneText(tasks: readonly work.TaskRecord[]): string {
  return `${tasks.length} ${tasks.length === 1 ? 'task is' : 'tasks are'} not done: ${tasks.map(({ spec }) => spec.id).join(', ')}`;
}

/** Explains a stop for lack of credit, or for a usage limit that the session could not wait for. */
function quotaText({ run }: RunView): string {
  const resume = `skein resume ${run.spec.run}`;
  const quotaAgent = run.quotaAgent ?? inferQuotaAgent(run.detail, run.usageLimits);
  const limit = run.usageLimits?.find(
    ({ agent, until }) => until >= run.deadline && agent === quotaAgent,
  );
  if (limit === undefined) return `${run.detail}; when the quota resets, run ${resume}`;
  return `${run.detail}; ${usageLimitText(usageLimitDocument(limit))}, which is after the time limit; run ${resume} then, or wait with ${resume} --max-minutes none --yes`;
}

/**
 * Explains a stop at the run's cost limit or the daily budget, and suggests resuming with a higher
 * one.
 */
function costLimitText({ run, tasks }: RunView): string {
  const { names, flags } = reachedCostLimits(run.spec, run.spent, tasks);
  const more = flags === '' ? [] : [`continue with skein resume ${run.spec.run} ${flags} --yes`];
  const shortfall = findShortfall({ run, tasks });
  const needed = shortfall === null ? [] : [shortfallText(shortfall)];
  return [
    withDetail(run, `stopped by ${names}`),
    ...needed,
    ...notionalPriceNotes(run.spec),
    ...more,
  ].join('; ');
}

/**
 * Explains a stop at the time limit, and suggests resuming with twice the limit. If even the
 * baseline checks did not finish, it suggests no limit at all.
 */
function timeLimitText(run: work.RunRecord): string {
  const { limits, run: id } = run.spec;
  const minutes =
    run.baseline === null ? 'none' : Math.max(1, Math.ceil((2 * limits.wallTime) / 60_000));
  const during =
    run.baseline === null && run.remeasure === undefined
      ? ' while the baseline checks were running on the starting commit, so no agent was started'
      : '';
  return `stopped by the time limit of ${formatDuration(limits.wallTime)}${during}; continue with skein resume ${id} --max-minutes ${minutes} --yes`;
}

function withDetail(run: work.RunRecord, message: string): string {
  return run.detail === '' ? message : `${message}: ${run.detail}`;
}

export function planDocument(
  prepared: Prepared,
  repository: string,
  versions: RunSummary['versions'],
): PlanDocument {
  const { spec, plan } = prepared;
  const allowed = new Map(spec.tasks.map(({ id, allow }) => [id, allow]));
  const required = new Map(spec.tasks.map(({ id, capabilities }) => [id, capabilities]));
  const directories = new Map(spec.tasks.map(({ id, directory }) => [id, directory]));
  const { routing } = spec;
  const refusal = prepared.refusal ?? prepared.costRefusal;
  const plannedAgent = (agent: work.AgentSpec): RunSummary['agents'][number] => {
    const hasRole = ({ source: flag }: Prepared['commands'][number]): boolean =>
      (flag === '--reviewer') === (agent === spec.reviewer);
    const planned = prepared.commands.find(
      (one) => one.what === 'agent' && one.name === agent.name && hasRole(one),
    );
    return {
      ...agentDocument(agent),
      ...(planned === undefined ? {} : { command: planned.command }),
    };
  };
  return {
    schema: 'skein.plan.v1',
    repository,
    base: { commit: spec.base, tree: spec.baseTree },
    seed: spec.planHash,
    versions,
    sandbox: spec.sandbox,
    ...(refusal && {
      refusal: { what: refusal.what, details: [...refusal.details], next: refusal.next },
    }),
    swarm: { ...plan.swarm },
    agentsAtOnce: plan.agentsAtOnce,
    makespanMs: Math.round(plan.makespanMs),
    sequentialMs: Math.round(plan.sequentialMs),
    criticalPath: [...plan.criticalPath],
    limits: limitsDocument(spec.limits),
    attemptsLeast: plan.attempts?.least ?? spec.tasks.length,
    attemptsMost: maxAttemptCount(prepared),
    costCap: shownCostLimit(spec.limits) ?? 'unknown',
    tasks: plan.tasks.map((task) => ({
      id: task.id,
      title: task.title,
      order: task.order,
      agent: task.agent,
      needs: [...task.needs],
      claims: [...task.claims],
      checks: [...task.checks],
      ...optionalList('allow', allowed.get(task.id)),
      ...(directories.get(task.id) === undefined ? {} : { directory: directories.get(task.id)! }),
      startMs: Math.round(task.start),
      finishMs: Math.round(task.finish),
      critical: task.critical,
      ...optionalList('capabilities', required.get(task.id)),
      ...(task.route === undefined ? {} : { route: task.route }),
    })),
    ...optionalList('skipped', spec.skipped),
    commands: prepared.commands.map(({ what, name, command, source }) => ({
      what,
      name,
      command,
      source,
    })),
    jobs: (prepared.jobs ?? []).map(({ name, source, leftOut, missingServices, steps }) => ({
      name,
      source,
      leftOut,
      missingServices: [...missingServices],
      steps: steps.map((step) => ({ name: step.name, fate: step.fate, reason: step.reason })),
    })),
    agents: spec.agents.map(plannedAgent),
    ...(spec.reviewer === undefined ? {} : { reviewer: plannedAgent(spec.reviewer) }),
    ...(routing === undefined
      ? {}
      : { routing: { strategy: routing.strategy, senior: routing.senior?.agent ?? null } }),
    ...(spec.evidence === undefined ? {} : { evidence: evidenceSettingsDocument(spec.evidence) }),
    ...optionalList('allow', spec.allow),
    ...(spec.access === undefined ? {} : { access: spec.access }),
    ...optionalList('passEnv', spec.passEnv),
    agentsFound: prepared.agentsFound.map(({ name, command }) => ({ name, command })),
    notes: [...prepared.notes],
  };
}

function evidenceSettingsDocument(
  settings: work.EvidenceSettings,
): NonNullable<PlanDocument['evidence']> {
  const { depth = 'full', reproduce, candidates = 1, require: label = 'none' } = settings;
  return {
    depth,
    reproduce: reproduce !== undefined && (reproduce.agent ?? true),
    candidates,
    require: label,
  };
}

/** An upper bound on the number of paid attempts, not counting repeats after merge conflicts. */
export function maxAttemptCount({ plan, spec }: Prepared): number {
  return plan.attempts?.most ?? spec.tasks.length * spec.limits.attemptsMax;
}

export function commandLine(argv: readonly string[]): string {
  if (argv[0] === 'sh' && argv[1] === '-c' && argv[2] !== undefined) return argv[2];
  return argv.map(shellWord).join(' ');
}

function limitsDocument(limits: work.Limits): RunSummary['limits'] {
  // Report only the limits that the user set. The others are internal to scheduling.
  const { wallTime, day, agentsShared: _, agentsElsewhere: __, checksAdapt: ___, ...rest } = limits;
  return { ...rest, ...(day === undefined ? {} : { costDayMax: day.max }), wallTimeMs: wallTime };
}

/**
 * The active halts that apply to the run: those of everything, of this run and of its declared
 * scopes. While it has unfinished tasks, the halts of its agents apply too. A finished run has
 * none.
 */
export function haltsCoveringRun(
  { run, tasks }: RunView,
  halts: readonly HaltRow[],
): RunSummary['halts'] {
  const { spec } = run;
  const isAllDone = tasks.every(
    ({ state }) => state === READY || state === 'open' || state === 'failed',
  );
  const agentScopes = isAllDone
    ? []
    : spec.agents.flatMap(({ name, scopes = [] }) => [`agent/${name}`, ...scopes]);
  const scopes = new Set(['global', `run/${spec.run}`, ...(spec.scopes ?? []), ...agentScopes]);
  return halts
    .filter(({ scope }) => run.phase !== 'finished' && scopes.has(scope))
    .map((row) => {
      const { id, scope, level, by, reason } = row;
      return { id, scope, level, by, reason, ends: liftCommand(row) };
    });
}

/**
 * The usage of each agent, including the reviewer. The cost is `unknown` if any of the agent's
 * attempts has an unknown cost, and the tokens are `unknown` if it reported none. Changes that a
 * person or git made are not counted as attempts.
 */
function usageByAgent({ run, tasks }: RunView): RunSummary['used'] {
  const attempts = tasks
    .flatMap((task) => task.attempts)
    .filter(
      ({ endedAt, editedBy, automatic }) =>
        endedAt !== null && editedBy === undefined && automatic !== true,
    );
  const reviewer = run.spec.reviewer?.name;
  const reviewers = reviewer !== undefined && run.used?.[reviewer] !== undefined ? [reviewer] : [];
  return [...new Set([...attempts.map(({ agent }) => agent), ...reviewers])].map((agent) => {
    const agentAttempts = attempts.filter((attempt) => attempt.agent === agent);
    const { cost, tokens, ...cached } = run.used?.[agent] ?? { cost: 0, tokens: 0 };
    const isCostKnown =
      agent === reviewer
        ? cost > 0 || run.spec.reviewer?.attemptPrice !== null
        : agentAttempts.every((attempt) => attempt.cost !== null);
    return {
      agent,
      attempts: agentAttempts.length,
      cost: isCostKnown ? cost : 'unknown',
      tokens: tokens === 0 ? 'unknown' : tokens,
      ...cached,
    };
  });
}

function agentDocument(agent: work.AgentSpec): RunSummary['agents'][number] {
  const { name, kind, argv, attemptPrice } = agent;
  return { name, kind, command: commandLine(argv), attemptPrice: attemptPrice ?? 'unknown' };
}

export function verdictDocument(
  verdict: work.VerdictSummary,
): RunSummary['tasks'][number]['verdicts'][number] {
  const {
    check,
    status,
    cause,
    passed,
    failed,
    skipped,
    findings,
    durationMs,
    cached,
    notCompared,
    skipNote,
  } = verdict;
  return {
    check,
    status,
    cause,
    passed,
    failed,
    skipped,
    findings,
    durationMs,
    cached,
    ...(notCompared && { notCompared }),
    ...(skipNote && { skipNote }),
  };
}

/**
 * Estimates whether concurrent agents would speed up the tasks that the run found. Returns null for
 * a run without probes, which avoids loading the planner.
 */
export async function estimateSwarm(view: RunView): Promise<SwarmView | null> {
  return view.probes.length === 0
    ? null
    : (await import('../../features/runs/plan/swarm.ts')).estimateParallelism(view);
}

function swarmDocument(swarm: SwarmView | null): RunSummary['swarm'] {
  if (swarm === null) return null;
  const { worth, why, criticalPath, makespanMs, sequentialMs } = swarm;
  return { worth, why, criticalPath: [...criticalPath], makespanMs, sequentialMs };
}

function probeDocument(probe: work.ProbeRecord): RunSummary['probes'][number] {
  const { spec, state, detail, result } = probe;
  return {
    name: spec.name,
    goal: spec.goal,
    says: spec.says,
    state,
    detail,
    durationMs: result?.durationMs ?? null,
    findings: (result?.findings ?? []).map(findingDocument),
    more: result?.more ?? 0,
    measures: (result?.measures ?? []).map(({ name, value, unit, text }) => ({
      name,
      value,
      unit,
      text,
    })),
    notes: [...(result?.notes ?? [])],
    tasks: [...probe.tasks],
  };
}

export function findingDocument({
  kind,
  title,
  detail,
  path,
  line,
  show,
}: work.Finding): RunSummary['probes'][number]['findings'][number] {
  return { kind, title, detail, path, line, show };
}

function costFields({
  unknownAttempts,
  ...known
}: RunCost): Omit<RunSummary['cost'], 'currency' | 'cap'> {
  return { ...known, total: unknownAttempts > 0 ? 'unknown' : known.spent, unknownAttempts };
}

/**
 * An attempt's cost, or null if it is unknown. It is 0 until the agent's process starts, and then
 * what the agent has reported.
 */
export function attemptCost(
  task: work.TaskRecord,
  { fence: attemptNumber, cost, endedAt }: work.AttemptRecord,
): number | null {
  const { state, metered } = progressOf(task, attemptNumber) ?? {};
  if (state === 'working') return cost ?? metered?.cost ?? null;
  return state === 'preparing' && endedAt === null ? 0 : cost;
}

export function taskDocument(
  run: string,
  task: work.TaskRecord,
  cumulative?: ChangeSize,
): RunSummary['tasks'][number] {
  const { spec } = task;
  const next = nextStep(run, task);
  // Prefers the attempt that led to the task's state, such as the one that landed. Otherwise takes
  // the last.
  const { said = '' } =
    task.attempts.findLast(({ outcome }) => outcome === task.state) ?? task.attempts.at(-1) ?? {};
  return {
    id: spec.id,
    title: spec.title,
    given: spec.given,
    goal: spec.goal,
    rivals: [...spec.rivals],
    state: task.state,
    detail: task.detail,
    order: task.order,
    needs: [...spec.needs],
    claims: [...spec.claims],
    agent: spec.agent,
    commit: task.commit,
    conflicts: task.conflicts,
    attempts: attemptsInOrder(task).map((attempt) => ({
      fence: attempt.fence,
      agent: attempt.agent,
      ...(attempt.role === undefined ? {} : { role: attempt.role }),
      ...(attempt.isCorrection === true ? { correction: true } : {}),
      ...(attempt.isRevision === true ? { revision: true } : {}),
      ...(attempt.isCandidate === true ? { candidate: true } : {}),
      ...(attempt.route === undefined ? {} : { route: attempt.route }),
      ...(attempt.machine === undefined ? {} : { machine: attempt.machine }),
      ...(attempt.editedBy === undefined ? {} : { editedBy: attempt.editedBy }),
      ...(attempt.automatic === true ? { automatic: true } : {}),
      tier: attempt.tier,
      outcome: attempt.outcome,
      ...conflictField(attempt),
      ...(attempt.resolves === undefined ? {} : { resolves: attempt.resolves }),
      startedAt: iso(attempt.startedAt),
      endedAt: attempt.endedAt === null ? null : iso(attempt.endedAt),
      durationMs: attempt.durationMs,
      cost: attemptCost(task, attempt) ?? 'unknown',
      ...estimateFlag([
        attempt,
        progressOf(task, attempt.fence)?.state === 'working'
          ? (attempt.lane ?? task).metered
          : null,
      ]),
      violations: attempt.violations.map(({ rule, detail }) => ({ rule, detail })),
      failure:
        attempt.outcome === 'agent-failed' ? attempt.failure.trim().slice(0, FAILURE_MAX) : '',
      ...((attempt.said ?? '') === '' ? {} : { said: attempt.said! }),
      ...(attempt.explanation === undefined ? {} : { explanation: attempt.explanation }),
      ...(attempt.accounted && {
        accounted: attempt.accounted.map((hunk) => ({ ...hunk, lines: [...hunk.lines] })),
      }),
      ...(attempt.decisionRecord === undefined
        ? {}
        : {
            decisionRecord: {
              ...attempt.decisionRecord,
              decisions: [...attempt.decisionRecord.decisions],
            },
          }),
      change: attempt.change,
      vet:
        attempt.vet === null
          ? null
          : {
              closed: [...attempt.vet.closed],
              more: attempt.vet.more,
              testFiles: attempt.vet.testFiles,
            },
      ...optionalEvidence(assessedEvidence(attempt)),
      filesTotal: attempt.filesTotal,
      files: attempt.files.map(({ path, status, added, removed, binary }) => ({
        path,
        status,
        added,
        removed,
        binary,
      })),
    })),
    verdicts: task.verdicts.map(verdictDocument),
    ...(task.state === READY ? landingFields(task) : {}),
    ...contentField(task),
    ...(cumulative && { cumulative: { ...cumulative, files: [...cumulative.files] } }),
    ...optionalList('combined', task.combined),
    ...optionalEvidence(task.state === READY || task.state === 'held' ? task.evidence : undefined),
    ...(said === '' ? {} : { lastMessage: said }),
    ...optionalList('needsReview', task.needsReview),
    ...optionalList(
      'flagged',
      task.attempts.findLast(({ outcome }) => outcome === task.state)?.flagged,
    ),
    ...(task.regenerated === undefined
      ? {}
      : { regenerated: { ...task.regenerated, files: [...task.regenerated.files] } }),
    ...leftOutField(task),
    ...optionalList('flaky', task.flaky),
    ...optionalList('capabilities', spec.capabilities),
    ...optionalList(
      'messages',
      task.messages?.map(({ from, by, text, at }) => ({ from, by, text, at: iso(at) })),
    ),
    ...(task.follows === undefined ? {} : { follows: task.follows }),
    ...(task.merge === undefined ? {} : { merge: task.merge.commit }),
    ...(task.addedBy === undefined ? {} : { addedBy: task.addedBy }),
    ...(task.cancelledBy === undefined ? {} : { cancelledBy: task.cancelledBy }),
    ...(next === '' ? {} : { next }),
  };
}

export function conflictField({
  conflict,
}: work.AttemptRecord): Pick<RunSummary['tasks'][number]['attempts'][number], 'conflict'> {
  return conflict === undefined
    ? {}
    : {
        conflict: {
          files: [...conflict.files],
          filesTotal: conflict.filesTotal,
          with: [...conflict.with],
        },
      };
}

function leftOutField(task: work.TaskRecord): {
  leftOut?: NonNullable<ReturnType<typeof taskLeftOut>>;
} {
  const leftOut = taskLeftOut(task);
  return leftOut === undefined ? {} : { leftOut };
}

function contentField(task: work.TaskRecord): Pick<RunSummary['tasks'][number], 'content'> {
  const content = taskContent(task);
  return content === null ? {} : { content: { ...content, files: [...content.files] } };
}

/** The fields that only a landed task has: whether and how it is verified, and who approved it. */
function landingFields({
  verdicts,
  verifiedBy = [],
  newTests,
  accepted,
  attempts,
  checkedAs,
  evidence,
}: work.TaskRecord): Partial<RunSummary['tasks'][number]> {
  const approvedBy = attempts.findLast(({ outcome }) => outcome === READY)?.approval?.by;
  return {
    ...(checkedAs == null ? {} : { checkedAs }),
    verified: verifiedBy.length > 0,
    verifiedBy: [...verifiedBy],
    confirmed: evidence?.label === 'confirmed',
    ...optionalList('newTests', newTests),
    completion: completionText(verdicts, verifiedBy, newTests, evidence),
    ...optionalList('accepted', accepted),
    ...(approvedBy === undefined ? {} : { approvedBy }),
  };
}

function optionalEvidence(
  evidence: work.Evidence | undefined,
): Pick<RunSummary['tasks'][number], 'evidence'> {
  return evidence === undefined ? {} : { evidence: evidenceDocument(evidence) };
}

/** An object with this one field, or an empty object if the list is empty. */
function optionalList<K extends string, T>(
  key: K,
  items: readonly T[] = [],
): Partial<Record<K, T[]>> {
  return items.length === 0 ? {} : ({ [key]: [...items] } as Record<K, T[]>);
}
