/**
 * Prepares a run before anything starts: its tasks, agents, checks, order and limits. It reads the
 * repository's commit and not its working tree, because that is what agents and checks will see.
 */
import { stat } from 'node:fs/promises';
import { isAbsolute, join, normalize, resolve } from 'node:path';
import { unusableProgramNotes } from '../agents/io/presets/resolve-agent.ts';
import { isUnpriced } from '../agents/io/cost/agent-pricing.ts';
import { priceRemedy } from '../agents/io/cost/price-notes.ts';
import type { work } from '../contracts/index.ts';
import { presetNotes } from '../agents/io/presets/plan-notes.ts';
import { detectSandbox } from '../../../runtime/embedded/index.ts';
import {
  agentsOnPath,
  findOnPath,
  modelNote,
  plannedAgentCommand,
  plannedPresetCommand,
  resolveAgent,
} from '../agents/io/index.ts';
import {
  checkUserIdentity,
  type GitIo,
  type OpenRepository,
  readTree,
  userPath,
} from '../workspace/io/index.ts';
import { checksConfig } from '../checks/checks-config.ts';
import {
  detectForRun,
  findExposedServer,
  omissionLines,
  serviceNotes,
} from '../checks/io/index.ts';
import { plainChecks } from '../checks/io/selection/runner-command.ts';
import { mcpNotes } from '../agents/io/memory/access.ts';
import { placeholderNotes } from '../agents/io/shell-line.ts';
import { NO_TIME_LIMIT_MS } from '../../../core/kernel/duration.ts';
import { shellWord } from '../../../core/kernel/shell-quote.ts';
import { templateProblem } from '../delivery/core/commit-message.ts';
import { makePlan, type Plan } from './core/plan.ts';
import { sortByDependencies } from '../tasks/core/task-order.ts';
import { screeningSettings } from '../verdict/screening-settings.ts';
import { agentSandboxProblem } from '../workspace/agent-sandbox.ts';
import { sandboxProblem } from '../workspace/required-sandbox.ts';
import { chooseReviewer } from './default-reviewer.ts';
import { CONVENTIONAL_NOTE, usesConventionalCommits } from './commit-style.ts';
import { costNotes } from './cost-notes.ts';
import { firstAttemptProblem } from './cost-shortfall.ts';
import { checkedAccess, grantedServiceNotes, hiddenLoginNotes } from '../workspace/access.ts';
import { settingsLeftBehindNotes, withIncludedFiles } from '../workspace/included-files.ts';
import {
  mergeAllowances,
  NO_ALLOWANCES,
  defaultAllowances,
  defaultConcurrency,
} from './default-limits.ts';
import { planGoalPrograms, wantedGoals } from '../goals/engine/plan-goals.ts';
import { modelAgentNotes, probeAgent } from './probe-models.ts';
import { planEvidence } from './plan-evidence.ts';
import { firstRoutes, markCritical, planRouting, withSenior } from './plan-routing.ts';
import { refuse } from '../../../platform/problem.ts';
import { readRemainingTasks } from './remaining-tasks.ts';
import { gitAttributeProblem, reviewerVariableProblem } from './removed-settings.ts';
import { buildAgentCard, definitionHash } from '../history/reputation/card.ts';
import { loadPlanningHistory } from '../history/run-memory.ts';
import { readImages } from '../tasks/attached-images.ts';
import { resolveRunDirectories, checkTaskDirectories } from '../tasks/task-directories.ts';
import type { AgentChoice, PlannedCommand, PlanView, Prepared, RunRequest } from '../types.ts';
import type { Outcome, Problem } from '../../../platform/types.ts';

/**
 * The default time limit of a run with goals, which look for work until they are stopped. A run
 * with only a task list ends by itself, so it has no default limit.
 */
const OPEN_ENDED_TIME_MS: number = 10 * 60_000;
const EXPOSED_KEY_NOTE =
  'without the full sandbox, agents and checks can reach the key that signs the commits';
const ATTEMPTS = 3; // two by the same agent, then one by another

/**
 * Validates a request and turns it into the run's spec and plan, or returns the first problem. In
 * order, it reads the tasks, resolves the agents, detects the checks and the sandbox, plans the
 * goals, sets the limits and schedules the tasks. `withStandings` adds each agent's reputation,
 * which is used to predict the first agent of each task.
 */
export async function prepare(
  io: GitIo,
  checkedOut: Pick<OpenRepository, 'top' | 'head' | 'headTree' | 'branch' | 'notes'>,
  request: RunRequest,
  withStandings: (agents: readonly work.AgentSpec[]) => Promise<readonly work.AgentSpec[]> = async (
    agents,
  ) => agents,
): Promise<Outcome<Prepared>> {
  const { costDayMax = null, costDayFrom } = request;
  const runDirectories = await resolveRunDirectories(request, checkedOut.top);
  if (!runDirectories.ok) return runDirectories;
  const { directory } = runDirectories.value;
  const images = await readImages(
    (request.images ?? []).map((image) => resolve(request.cwd, image)),
  );
  if (!images.ok) return images;

  const path = userPath(process.env);
  const evidence = await planEvidence(request, path);
  if (!evidence.ok) return evidence;
  const agents = await resolveAgents(withSenior(request), request, path);
  const reproducers = await resolveAgents(evidence.value.reserved, request, path);
  const userAgents = agents.ok && reproducers.ok ? [...agents.value, ...reproducers.value] : [];

  const tasks = await readRemainingTasks(io, checkedOut, request, directory, {
    agents: userAgents,
    ...evidence.value.settings,
  });
  if (!tasks.ok) return tasks;
  if (!agents.ok) return agents;
  if (!reproducers.ok) return reproducers;

  const { skipped, start } = tasks.value;
  const opened =
    start === undefined ? checkedOut : { ...checkedOut, head: start.commit, headTree: start.tree };
  const hasTasks = tasks.value.list.length + skipped.length > 0;
  const reviewer = chooseReviewer(request, hasTasks ? agents.value : []);
  const reviewers = await resolveAgents(reviewer.choices, request, path);
  if (!reviewers.ok) return reviewers;
  const removedVariable =
    reviewers.value.length === 0 ? null : reviewerVariableProblem(process.env);
  if (removedVariable !== null) return { ok: false, problem: removedVariable };

  const template =
    request.commitMessage === undefined ? null : templateProblem(request.commitMessage);
  if (template !== null) {
    return refuse({
      kind: 'missing',
      what: `commit-message in skein.yaml: ${template}`,
      next: 'correct skein.yaml; nothing was started',
    });
  }

  const identity = request.commitAsUser === true ? await checkUserIdentity(io, opened.top) : null;
  if (identity?.ok === false) return identity;
  const screening = screeningSettings(request);
  if (!screening.ok) return screening;
  const access =
    request.access === undefined ? null : await checkedAccess(request.access, opened.top);
  if (access?.ok === false) return access;
  const grants = await withIncludedFiles(access?.value, opened.top);
  if (!grants.ok) return grants;

  // Only a limit that the user set refuses a script that reports no cost.
  const ownLimits = costDayFrom === 'default' ? { ...request, costDayMax: null } : request;
  const costProblem = unknownCostProblem([...userAgents, ...reviewers.value], ownLimits);
  if (costProblem !== null) return { ok: false, problem: costProblem };

  const found = agentsOnPath(path);
  const requestedSpecs = new Set(
    [...withSenior(request), ...evidence.value.reserved].map((agent) => agent.spec),
  );
  if (tasks.value.list.length > 0) {
    const missing = unknownAgentProblem(tasks.value.list, agents.value, request);
    if (missing !== null) return { ok: false, problem: missing };
  }
  const routing = planRouting(request, agents.value, tasks.value.list);
  if (!routing.ok) return routing;

  const tree = await readTree(io, opened.top, opened.head);
  const removedAttribute = await gitAttributeProblem(tree);
  if (removedAttribute !== null) return { ok: false, problem: removedAttribute };
  const placed = checkTaskDirectories(tasks.value.list, runDirectories.value, tree.treeFiles);
  if (!placed.ok) return placed;

  const programs = { committed: new Set(tree.treeFiles), path, cwd: request.cwd };
  // The working directories of the tasks that this agent may get. '' is the top of the repository.
  const startDirectories = ({ name }: work.AgentSpec): string[] =>
    tasks.value.list.flatMap((task) =>
      (task.agent ?? name) === name ? (task.directory ?? '') : [],
    );
  const programProblem =
    (await missingProgramProblem(agents.value, programs, startDirectories)) ??
    (await missingProgramProblem(reviewers.value, programs, () => ['']));
  if (programProblem !== null && tasks.value.list.length > 0) {
    return { ok: false, problem: programProblem };
  }
  // Checked even without tasks, because a mistyped task file after `--reproduce` must not start a
  // run of the default goals.
  const reproducerProblem = await missingProgramProblem(
    userAgents.filter(({ name }) => name === evidence.value.settings.evidence?.reproduce?.agent),
    programs,
    () => tasks.value.list.map((task) => task.directory ?? ''),
  );
  if (reproducerProblem !== null) return { ok: false, problem: reproducerProblem };

  // The plan never falls back to what the machine has. It is still made, so that `skein plan` can
  // show it.
  const sandbox: work.RunSpec['sandbox'] = request.sandbox === false ? 'none' : 'full';
  const config = {
    ...checksConfig(request.checks),
    jobs: request.jobs,
    access: request.access,
    sandbox,
  };
  const detected = await detectForRun(opened.top, tree, config, request.setup ?? null, path);
  const usable = checkDetected(detected, request);
  if (!usable.ok) return usable;

  const agentProblem = await agentSandboxProblem([...userAgents, ...reviewers.value], sandbox);
  if (agentProblem !== null) return { ok: false, problem: agentProblem };

  const wanted = wantedGoals(request, hasTasks);
  if (!wanted.ok) return wanted;
  const goalPlan = await planGoalPrograms(wanted.value, {
    opened,
    tree,
    request,
    checks: await plainChecks(detected.checks, { repository: opened.top, tree: opened.head }, io),
    // Leaves out the senior agent, if it was added only to take over failed tasks.
    agents: agents.value.slice(0, request.agents.length),
    sandbox,
  });
  if (!goalPlan.ok) return goalPlan;
  const goals = goalPlan.value;
  const checks = [...detected.checks, ...goals.checks];

  const repairs = checkRepairs(tasks.value.list, checks);
  if (!repairs.ok) return repairs;

  const isOpenEnded = !hasTasks || goals.probes.length > 0;
  const limits = resolveLimits(request, isOpenEnded);

  // If no agent was given, ignore the agents that tasks name, so that the work can still be planned
  // and simulated.
  let planned = tasks.value.list;
  if (agents.value.length === 0) planned = planned.map((task) => ({ ...task, agent: null }));
  const { durations, failures, hasTaughtMemories } = await loadPlanningHistory(
    opened.top,
    tasks.value.list,
  );
  const plan = makePlan(planned, {
    agents: userAgents,
    reviewer: reviewers.value[0],
    checks,
    limits,
    durations,
    ...routing.value,
    ...evidence.value.settings,
  });
  if (!plan.ok) {
    return refuse({
      kind: 'missing',
      what: 'the tasks cannot be scheduled',
      details: plan.problems,
      next: 'correct the task file; nothing was started',
    });
  }

  const byId = new Map(markCritical(placed.value.tasks, plan).map((task) => [task.id, task]));
  const ordered = sortByDependencies(plan.order.map((id) => byId.get(id)!)).map((task) => {
    const earlierFailure = failures.get(task.id);
    return earlierFailure === undefined ? { ...task } : { ...task, earlierFailure };
  });

  const setup = request.setup ?? detected.setup;
  const jobsNotRun = omissionLines(detected.jobs);
  const spec: Prepared['spec'] = {
    repository: opened.top,
    base: opened.head,
    baseTree: opened.headTree,
    ...(start && { userBase: checkedOut.head }),
    tasks: ordered,
    ...(skipped.length > 0 && { skipped: [...skipped] }),
    agents: [...userAgents, ...goals.agents],
    checks,
    ...(request.jobs && { jobs: [...request.jobs] }),
    ...(jobsNotRun.length > 0 && { jobsNotRun }),
    probes: [...goals.probes],
    services: [...goals.services],
    setup,
    limits,
    sandbox,
    passEnv: [...request.passEnv],
    planHash: plan.hash,
    ...routing.value,
  };
  if (request.scopes?.length) spec.scopes = [...request.scopes];
  if (request.allow !== undefined) spec.allow = [...request.allow];
  Object.assign(spec, screening.value, evidence.value.settings);
  if (reviewers.value[0] !== undefined) spec.reviewer = reviewers.value[0];

  const { composeServices } = detected;
  if (grants.value !== undefined) spec.access = grants.value;
  if (composeServices.length > 0) {
    spec.access = { read: [], files: [], services: [], ...grants.value, composeServices };
  }

  if (opened.branch !== null) spec.baseBranch = opened.branch.replace('refs/heads/', '');
  if (directory !== '') spec.directory = directory;
  if (request.commitMessage !== undefined) spec.commitMessage = request.commitMessage;
  if (await usesConventionalCommits(tree)) spec.conventionalCommits = true;
  if (request.attachments !== undefined) {
    spec.attachments = resolve(request.cwd, request.attachments);
  }
  Object.assign(spec, images.value.field);
  if (request.commitAsUser === true) spec.commitAsUser = true;
  if (request.failOn !== undefined) spec.failOn = request.failOn;
  if (request.questions === false) spec.questions = false;
  if (request.waitForUsageLimit === false) spec.waitForUsageLimit = false;

  const hasUnsandboxedAgents = userAgents.length > 0 && spec.sandbox === 'none';
  const exposed = hasUnsandboxedAgents ? await findExposedServer(spec) : undefined;
  if (exposed !== undefined) {
    return refuse({
      kind: 'missing',
      what: exposed.what,
      next: `${exposed.next}; nothing was started`,
    });
  }

  let routed = spec;
  if (spec.routing !== undefined) {
    routed = { ...spec, agents: [...(await withStandings(spec.agents))] };
  }
  const firstRoute = firstRoutes(routed);
  const costRefusal = firstAttemptProblem(routed);
  const view = toPlanView(plan, spec, firstRoute);

  const unavailableSandbox = await sandboxProblem(sandbox);
  const explainsCommitStyle =
    spec.conventionalCommits === true && spec.commitMessage === undefined && ordered.length > 0;
  const exposesKey = identity?.value?.signs === true && sandbox !== 'full';
  const notes = [
    ...tasks.value.notes,
    ...placed.value.notes,
    ...reviewer.notes,
    ...userAgents.flatMap((agent) => modelNote(agent, isUnpriced(agent, process.env)) ?? []),
    ...[...userAgents, ...reviewers.value].flatMap((agent) => modelAgentNotes(agent, sandbox)),
    ...userAgents.flatMap((agent) => presetNotes(agent, sandbox)),
    // `only` is null for the user's agents. For an agent that a goal brings, it is that goal's
    // name.
    ...spec.agents.flatMap((agent) => (agent.only === null ? placeholderNotes(agent) : [])),
    ...userAgents.flatMap((agent) => unusableProgramNotes(agent, opened.top)),
    ...(hasTaughtMemories ? mcpNotes(userAgents) : []),
    ...costNotes(spec),
    ...(costRefusal === null ? [] : [costRefusal.what]),
    ...(explainsCommitStyle ? [CONVENTIONAL_NOTE] : []),
    ...hiddenLoginNotes(spec, process.env),
    ...(await settingsLeftBehindNotes(spec)),
    ...(exposesKey ? [EXPOSED_KEY_NOTE] : []),
    ...opened.notes,
    ...serviceNotes(spec),
    ...grantedServiceNotes(spec),
    ...detected.notes,
    ...goals.notes,
    ...detected.unavailable.map(unavailableNote),
    ...(await sandboxNotes(sandbox, unavailableSandbox)),
  ];

  const agentsFound = found
    .filter(({ name }) => !requestedSpecs.has(name))
    .map(({ name }) => ({ name, command: plannedPresetCommand(name, spec) }));
  return {
    ok: true,
    value: {
      spec,
      ...(costDayMax !== null && { costDayMax }),
      ...(spec.images && { images: images.value.contents }),
      plan: view,
      commands: plannedCommands(spec, request.machines ?? []),
      jobs: detected.jobs,
      machines: request.machines ?? [],
      agentsFound,
      notes,
      unavailable: detected.unavailable,
      ...(unavailableSandbox && { refusal: unavailableSandbox }),
      ...(costRefusal && { costRefusal }),
    },
  };
}

/**
 * A linter that cannot run only gets a note, but a command without its package manager or tests
 * that nothing runs refuse the run.
 */
function checkDetected(
  detected: Awaited<ReturnType<typeof detectForRun>>,
  request: RunRequest,
): Outcome<null> {
  const fatal = detected.missingManager;
  if (fatal !== null) {
    return refuse({
      kind: 'missing',
      what: fatal.cause,
      details: detected.unavailable.map(({ check, cause }) => `${check}: ${cause}`),
      next: fatal.todo,
    });
  }

  const { refusal } = detected;
  if (refusal !== null && request.allow?.includes('unusable-check') !== true) {
    return refuse({
      kind: 'missing',
      what: refusal.what,
      details: refusal.details,
      next: refusal.next,
    });
  }
  return { ok: true, value: null };
}

/** A task's `mends` names a check that the task must improve, which the run must have. */
function checkRepairs(
  tasks: readonly work.TaskSpec[],
  checks: readonly work.CheckSpec[],
): Outcome<null> {
  const isKnown = (check: string): boolean =>
    checks.some(({ name, command }) => name === check || command === check);
  const task = tasks.find(({ mends }) => mends !== null && !isKnown(mends));
  if (task === undefined) return { ok: true, value: null };

  return refuse({
    kind: 'missing',
    what: `task ${task.id} repairs "${task.mends}", which is not a check of this run`,
    details: checks.map(({ name }) => `check: ${name}`),
    next: 'name one of these checks after repairs:',
  });
}

function resolveLimits(request: RunRequest, isOpenEnded: boolean): work.Limits {
  const { agentsMax, checksMax, costMax, costDayMax = null, costDayFrom } = request;
  const concurrency = defaultConcurrency();
  const defaultTimeMs = isOpenEnded ? OPEN_ENDED_TIME_MS : NO_TIME_LIMIT_MS;

  let day: work.Limits['day'];
  if (costDayMax !== null) {
    // The start lowers `ceiling` to what other runs have left of the budget.
    day = { max: costDayMax, ceiling: costDayMax };
    if (costDayFrom) day.from = costDayFrom;
  }

  return {
    agentsMax: agentsMax ?? concurrency.agentsMax,
    // Concurrent runs on this machine share the default agent limit.
    ...(agentsMax === null && { agentsShared: true }),
    checksMax: checksMax ?? concurrency.checksMax,
    ...(checksMax === null && { checksAdapt: true }),
    attemptsMax: request.attemptsMax ?? ATTEMPTS,
    wallTime: request.wallTimeMs ?? defaultTimeMs,
    costMax,
    ...(day && { day }),
    ...mergeAllowances(defaultAllowances(costMax), request.allowances ?? NO_ALLOWANCES, costMax),
  };
}

function toPlanView(
  plan: Plan,
  { tasks, limits }: Prepared['spec'],
  firstRoute: ReturnType<typeof firstRoutes>,
): PlanView {
  const critical = new Set(plan.criticalPath);
  const rows = new Map(plan.rows.map((row) => [row.id, row]));
  return {
    tasks: tasks.map((task, order) => ({
      id: task.id,
      title: task.title,
      order,
      agent: task.agent,
      needs: task.needs,
      claims: task.claims,
      checks: task.checks,
      start: rows.get(task.id)?.start ?? 0,
      finish: rows.get(task.id)?.ready ?? 0,
      critical: critical.has(task.id),
      ...firstRoute(task, order),
    })),
    criticalPath: plan.criticalPath,
    makespanMs: plan.makespan,
    sequentialMs: plan.sequential,
    agentsAtOnce: limits.agentsMax,
    attempts: { least: plan.attemptsLeast, most: plan.attemptsMost, perTask: plan.attemptsPerTask },
    swarm: { worth: plan.swarm, why: plan.verdict },
  };
}

export function unavailableNote({ check, cause, todo }: Prepared['unavailable'][number]): string {
  // These entries name something that checks may need, and not a check.
  if (/^(?:dependencies|npm|pnpm|yarn|bun)$/.test(check)) return `${cause}: ${todo}`;
  return `check ${check} cannot run: ${cause}; ${todo}`;
}

/** Says that the run would be refused, or else what the full sandbox lacks on this machine. */
async function sandboxNotes(
  sandbox: work.RunSpec['sandbox'],
  refusal: Problem | null,
): Promise<string[]> {
  if (refusal !== null) {
    return [`sandbox: this run would be refused: ${refusal.what}; ${refusal.next}`];
  }
  const lacks = sandbox === 'full' ? (await detectSandbox()).why : '';
  return lacks === '' ? [] : [`sandbox: full: ${lacks}`];
}

export async function resolveAgents(
  choices: readonly AgentChoice[],
  request: RunRequest,
  path: string,
): Promise<Outcome<work.AgentSpec[]>> {
  const agents: work.AgentSpec[] = [];
  for (const choice of choices) {
    const answer = resolveAgent(choice, {
      cwd: request.cwd,
      path,
      env: process.env,
      read: request.access?.read,
    });
    if (!answer.ok) {
      return refuse({
        kind: answer.kind === 'unknown' ? 'usage' : 'missing',
        what: answer.what,
        next: answer.next,
      });
    }

    const scopes = choice.scopes?.length ? { scopes: [...choice.scopes] } : {};
    const card = buildAgentCard(choice);
    if (!card.ok) return card;
    const probed = await probeAgent(answer.agent);
    if (!probed.ok) return probed;
    agents.push({
      ...probed.value,
      ...scopes,
      ...card.value,
      definition: definitionHash(choice),
      passEnv: [...new Set([...answer.agent.passEnv, ...request.passEnv])],
    });
  }
  return { ok: true, value: agents };
}

/**
 * Returns a problem if a cost limit applies to an agent that has no reported, declared or list
 * price, because the limit could not be enforced. In `allowances`, `agents` has the limits of named
 * agents, and `each` has the limits of a single attempt.
 */
function unknownCostProblem(
  agents: readonly work.AgentSpec[],
  { costMax, costDayMax, allowances = NO_ALLOWANCES }: RunRequest,
): Problem | null {
  const costLimit = (agent: string): number | null =>
    costMax ??
    costDayMax ??
    allowances.agents.find(({ name }) => name === agent)?.cost ??
    allowances.each.cost ??
    null;

  for (const agent of agents) {
    // A model agent starts anyway, and the run stops at its first unknown cost.
    if (agent.kind === 'model') continue;
    const limit = costLimit(agent.name);
    if (limit === null || !isUnpriced(agent, process.env)) continue;
    return {
      kind: 'usage',
      what: `agent ${agent.name} does not report its cost, so a cost limit of ${limit / 1e6} USD cannot be enforced`,
      details: [priceRemedy(agent.usage !== 'none')],
      next: 'declare its price, or remove the cost limit',
    };
  }
  return null;
}

function unknownAgentProblem(
  tasks: readonly work.TaskSpec[],
  agents: readonly work.AgentSpec[],
  request: RunRequest,
): Problem | null {
  // Planning needs no agent; `skein run` requires one before it starts.
  if (agents.length === 0) return null;
  const known = new Set(agents.map((agent) => agent.name));

  for (const { id, agent } of tasks) {
    if (agent === null || known.has(agent)) continue;
    const isDefined = request.agentsDefined.includes(agent);
    const why = isDefined
      ? 'is defined in skein.yaml but was not selected'
      : 'this run does not have';
    const alternative = isDefined ? '' : ', or define it under agents: in skein.yaml';
    return {
      kind: 'missing',
      what: `task ${id} requires the agent ${agent}, which ${why}`,
      details: [],
      next: `add --agent ${agent}${alternative}`,
    };
  }
  return null;
}

// Shell builtins and keywords, which need not be on the PATH.
const SHELL_WORDS = new Set(
  '. : [ ! { } alias bg break case cd command continue do done elif else esac eval exec exit export false fg fi for getopts hash if jobs kill let local printf pwd read readonly return set shift source test then time times trap true type typeset ulimit umask unalias unset until wait while echo'.split(
    ' ',
  ),
);

/**
 * Returns a problem if the program of a shell agent does not exist. A command that is too complex
 * to parse is left to the shell. `at.committed` has the files of the base commit, and `at.path` is
 * the PATH.
 */
async function missingProgramProblem(
  agents: readonly work.AgentSpec[],
  at: { readonly committed: ReadonlySet<string>; readonly path: string; readonly cwd: string },
  startDirectories: (agent: work.AgentSpec) => readonly string[],
): Promise<Problem | null> {
  for (const agent of agents) {
    const { kind, name, argv } = agent;
    if (kind !== 'shell') continue;
    // `argv` is `sh -c COMMAND`. Take the command's first word after any variable assignments.
    const program =
      /^\s*(?:[A-Za-z_]\w*=[\w./:-]*\s+)*([\w./+-]+)(?=\s|;|$)/.exec(argv[2] ?? '')?.[1] ?? '';
    if (program === '' || SHELL_WORDS.has(program)) continue;

    const agentError = (what: string, next: string): Problem => ({
      kind: 'missing',
      what: `agent ${name}: ${what}`,
      details: [],
      next,
    });
    if (isAbsolute(program)) {
      if ((await stat(program).catch(() => null)) === null) {
        return agentError(`${program} does not exist`, 'correct the path of the program');
      }
    } else if (program.includes('/')) {
      // Paths outside the clone and installed packages cannot be looked up in the commit.
      if (/^\.\.|node_modules\//.test(program)) continue;
      const directoryWithoutProgram = startDirectories(agent).find(
        (directory) => !at.committed.has(join(directory, program)),
      );
      if (directoryWithoutProgram === undefined) continue;
      if (at.committed.has(normalize(program))) {
        return agentError(
          `${program} is not in ${directoryWithoutProgram}, where the agent starts`,
          `name it from the top of the clone: --agent 'sh:{workspace}/${normalize(program)} {task}'`,
        );
      }
      return agentError(
        `${program} is not committed, and agents run in a clone of the last commit`,
        `git add ${program} && git commit, or use its absolute path: --agent '${resolve(at.cwd, program)} {task}'`,
      );
    } else if (findOnPath(program, at.path) === null) {
      return agentError(
        `${program} is not on PATH`,
        'install it, or use the absolute path of the program',
      );
    }
  }
  return null;
}

/**
 * Returns the command that starts a remote worker. `build1:app` means the clone in `app` on the SSH
 * host `build1`, and anything else is used as the command itself.
 */
export function machineCommand(machine: string): string {
  const [, host, directory] = /^(\w[\w.@-]*):(.+)$/.exec(machine) ?? [];
  if (host === undefined || directory === undefined) return machine;
  const isPlain = /^~?[\w./-]+$/.test(directory);
  const quoted = isPlain ? directory : shellWord(directory);
  const remoteCommand = `cd ${quoted} && env PATH="node_modules/.bin:$PATH" skein worker`;
  return `ssh -o BatchMode=yes ${host} ${shellWord(remoteCommand)}`;
}

function plannedCommands(spec: Prepared['spec'], machines: readonly string[]): PlannedCommand[] {
  const commands: PlannedCommand[] = machines.map((name) => {
    return { what: 'machine', name, command: machineCommand(name), source: '--on' };
  });

  if (spec.setup !== null) {
    commands.push({ what: 'setup', name: 'setup', command: spec.setup, source: 'setup' });
  }
  if (spec.regenerate !== undefined) {
    const { command, paths } = spec.regenerate;
    commands.push({
      what: 'regenerate',
      name: command,
      command,
      source: `writes ${paths.join(', ')}`,
    });
  }
  for (const check of spec.checks) {
    commands.push({
      what: 'check',
      name: check.name,
      command: check.command,
      source: check.source,
    });
  }

  for (const probe of spec.probes) {
    commands.push({
      what: 'probe',
      name: probe.name,
      command: probe.argv.map(shellWord).join(' '),
      source: `looks for ${probe.says}`,
    });
  }
  for (const service of spec.services) {
    commands.push({
      what: 'service',
      name: service.name,
      command: service.argv.map(shellWord).join(' '),
      source: 'used by goals',
    });
  }

  const agentsHaveWork = spec.tasks.length + spec.probes.length > 0;
  if (agentsHaveWork) {
    const agents = spec.reviewer === undefined ? spec.agents : [...spec.agents, spec.reviewer];
    for (const agent of agents) {
      const command = plannedAgentCommand(agent, spec);
      commands.push({ what: 'agent', name: agent.name, command, source: agentSource(agent, spec) });
    }
  }

  for (const task of spec.tasks) {
    for (const check of task.checks) {
      commands.push({ what: 'task check', name: task.id, command: check, source: 'task file' });
    }
  }
  return commands;
}

/** The flags or the goal that brought the agent into the run. */
function agentSource(agent: work.AgentSpec, spec: Prepared['spec']): string {
  if (agent === spec.reviewer) return '--reviewer';
  if (agent.only !== null) return `goal ${agent.only}`;

  const role = agent.name === spec.routing?.senior?.agent ? '--senior' : '--agent';
  const { agent: reproducer, reserved = false } = spec.evidence?.reproduce ?? {};
  if (agent.name !== reproducer) return role;
  return reserved ? '--reproduce' : `${role}, --reproduce`;
}
