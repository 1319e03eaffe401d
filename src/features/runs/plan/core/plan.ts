/**
 * Plans a run: when each task starts, how long the run takes, and whether parallel agents (a
 * "swarm") pay off. Planning uses HEFT list scheduling. It calls no language model and runs
 * nothing, so the same tasks, agents, checks and limits always give the same plan and hash.
 *
 * Each task occupies one of `agentsMax` agent slots, and then one of `checksMax` check slots (the
 * "gate"), where its checks run in sequence. Tasks that depend on it start once those have passed.
 *
 *   agent 1   ├─ lexer ─┤├── docs ──┤
 *   agent 2                        ├─ parser ─┤        parser needs lexer: it waits for lexer's checks
 *   gate                 ├─ checks ─┤├ checks ┤├ checks ┤
 *
 * A task's reproduction and candidates run at the same time in the slots that no task needs, and
 * otherwise take turns in its own. Each adds one pass of the checks.
 *
 * Retries, conflicts, cloning and the initial baseline checks are not modelled. They can only make
 * the run longer.
 */
import { formatDuration } from '../../../../core/kernel/duration.ts';
import { canonicalJson, sha256Hex } from '../../../../core/kernel/index.ts';
import { buildDag, buildDependencyDag, type Dag } from '../../../../core/structures/dag.ts';
import { bounds, heft } from '../../../../core/structures/heft.ts';
import { costLimit } from '../../budget/cost-limit.ts';
import type { work } from '../../contracts/index.ts';
import { attemptCounts } from './attempt-counts.ts';
import { taskAgents } from './routing/eligibility.ts';

/** Durations that earlier runs measured, in milliseconds. */
export interface Durations {
  readonly tasks?: Readonly<Record<string, number>>;
  /** The duration of one attempt, by agent name. */
  readonly agents?: Readonly<Record<string, number>>;
  /** Keyed by the name of the check, or by the command of a task-specific check. */
  readonly checks?: Readonly<Record<string, number>>;
}

export interface PlanInput {
  readonly agents: readonly work.AgentSpec[];
  readonly checks: readonly work.CheckSpec[];
  readonly limits: work.Limits;
  readonly durations?: Durations;
  readonly routing?: work.Routing;
  readonly evidence?: work.EvidenceSettings;
  readonly reviewer?: work.AgentSpec | undefined;
}

/** The schedule of one task. Times are in milliseconds from the start of the first task. */
export interface PlanRow {
  readonly id: string;
  /** The agent slot, numbered from 1. */
  readonly worker: number;
  readonly start: number;
  /** When the agent finishes. The checks begin as soon as a check slot is free. */
  readonly finish: number;
  /** When the task's checks have finished. */
  readonly ready: number;
  readonly estimate: number;
  readonly source: 'given' | 'measured' | 'default';
}

export interface Plan {
  readonly ok: true;
  /**
   * Task ids in the order in which ready tasks start: highest upward rank (longest path to the end
   * of the run) first.
   */
  readonly order: readonly string[];
  /** One row per task, sorted like `order`. */
  readonly rows: readonly PlanRow[];
  /** The planned duration of the whole run, in milliseconds. */
  readonly makespan: number;
  /** The duration if one agent did all tasks in sequence, each followed by its checks. */
  readonly sequential: number;
  /**
   * The longest dependency chain, which more agents cannot shorten. `criticalLength` is its
   * duration, including checks.
   */
  readonly criticalPath: readonly string[];
  readonly criticalLength: number;
  /**
   * The total time of all checks divided by `checksMax`, which is a lower bound on the run's
   * duration.
   */
  readonly gateLength: number;
  /** `sequential / makespan`. It is for display only, and is not part of the hash. */
  readonly speedup: number;
  /** Whether running agents in parallel is worthwhile. */
  readonly swarm: boolean;
  /** One sentence that says whether to run agents in parallel, and why. */
  readonly verdict: string;
  /** The number of attempts if none fails. */
  readonly attemptsLeast: number;
  /** The most attempts at one task, apart from the senior agent's. */
  readonly attemptsPerTask: number;
  /** The number of attempts if every task fails as often as allowed. */
  readonly attemptsMost: number;
  /**
   * The cost of those attempts in micro-units, capped by the budget. Null if an agent declares no
   * price.
   */
  readonly costMost: number | null;
  /** The durations assumed where none was given or measured. */
  readonly defaults: { readonly attempt: number; readonly check: number };
  /** SHA-256 of tasks, agents, checks, limits, settings and rows. */
  readonly hash: string;
}

export type PlanResult = Plan | { readonly ok: false; readonly problems: readonly string[] };

// A guess for an agent on a small task; the plan shows it as a default.
const ATTEMPT_DEFAULT = 5 * 60_000;
const CHECK_DEFAULT = 30_000;
// Caps the size of the cost matrix; a higher limit is planned as this many slots.
const SLOTS_MAX = 64;
const DURATION_MAX = 30 * 86_400_000;

/** Computes the plan in O(tasks × slots). Never throws on tasks that `parseTasks` returned. */
export function makePlan(tasks: readonly work.TaskSpec[], input: PlanInput): PlanResult {
  const { checks, limits } = input;
  const agentsByName = new Map(taskAgents(input).map((agent) => [agent.name, agent]));
  const graph = buildDependencyDag(tasks);
  const problems = findProblems(tasks, graph, agentsByName, checks);
  if (!graph.ok || problems.length > 0) return { ok: false, problems };

  const slotsPerTask = Math.max(1, Math.floor(limits.agentsMax / tasks.length));
  const estimates = tasks.map((task) => estimateWork(task, input, slotsPerTask));
  const sharedCheckTime = checks.reduce((sum, check) => sum + checkTime(check.name, input), 0);
  const checkTimes = tasks.map(
    (task) =>
      checkPasses(task, input) *
      task.checks.reduce((sum, check) => sum + checkTime(check, input), sharedCheckTime),
  );
  const agentSlots = Math.max(1, Math.min(limits.agentsMax, tasks.length, SLOTS_MAX));
  const gateSlots = Math.max(1, Math.min(limits.checksMax, tasks.length, SLOTS_MAX));

  const built = buildStepDag(graph.dag, tasks.length);
  if (!built.ok) return { ok: false, problems: ['the tasks have a circular dependency'] };

  const slots = agentSlots + gateSlots;
  // The duration of each node on each slot, one row per node. `Infinity` keeps a node off the wrong
  // kind of slot.
  const cost = new Float64Array(2 * tasks.length * slots).fill(Infinity);
  for (const [i, { ms }] of estimates.entries()) {
    const workRow = 2 * i * slots;
    const checkRow = workRow + slots;
    cost.fill(ms, workRow, workRow + agentSlots);
    cost.fill(checkTimes[i]!, checkRow + agentSlots, checkRow + slots);
  }

  const problem = { dag: built.dag, processors: slots, cost };
  const schedule = heft(problem);
  const lowerBounds = bounds(problem);

  const rows: PlanRow[] = [];
  for (const node of schedule.order) {
    if (node % 2 === 1) continue;
    const i = node / 2;
    const { ms, source } = estimates[i]!;
    rows.push({
      id: tasks[i]!.id,
      worker: schedule.processor[node]! + 1,
      start: schedule.start[node]!,
      finish: schedule.finish[node]!,
      ready: schedule.finish[node + 1]!,
      estimate: ms,
      source,
    });
  }

  const gateTotal = checkTimes.reduce((total, ms) => total + ms, 0);
  const sequential = tasks.reduce(
    (total, task) => total + estimateWork(task, input, 1).ms,
    gateTotal,
  );
  const makespan = schedule.makespan;
  const summary = {
    rows,
    makespan,
    sequential,
    criticalPath: lowerBounds.criticalPath
      .filter((node) => node % 2 === 0)
      .map((node) => tasks[node / 2]!.id),
    criticalLength: lowerBounds.criticalLength,
    gateLength: Math.ceil(gateTotal / gateSlots),
  };

  const attempts = tasks.map((task) => attemptCounts(input, task));
  const swarm =
    sequential * 10 >= makespan * SPEEDUP_TENTHS_MIN && tasks.length > 1 && agentSlots > 1;
  return {
    ok: true,
    order: rows.map((row) => row.id),
    ...summary,
    speedup: makespan === 0 ? 1 : sequential / makespan,
    swarm,
    verdict: formatRecommendation(summary, tasks.length, agentSlots, swarm, limits),
    attemptsLeast: attempts.reduce((sum, { least }) => sum + least, 0),
    attemptsPerTask: attempts.reduce(
      (max, { most, escalations }) => Math.max(max, most - escalations),
      limits.attemptsMax,
    ),
    attemptsMost: attempts.reduce((sum, { most }) => sum + most, 0),
    costMost: worstCaseCost(tasks, agentsByName, input),
    defaults: { attempt: ATTEMPT_DEFAULT, check: CHECK_DEFAULT },
    hash: hashPlan(tasks, input, rows),
  };
}

function findProblems(
  tasks: readonly work.TaskSpec[],
  graph: ReturnType<typeof buildDependencyDag>,
  agentsByName: ReadonlyMap<string, work.AgentSpec>,
  checks: readonly work.CheckSpec[],
): string[] {
  const problems: string[] = [];
  if (!graph.ok) {
    for (const problem of graph.problems) {
      if (problem.kind === 'cycle') {
        problems.push(`tasks have a circular dependency: ${problem.path.join(' -> ')}`);
      } else if (problem.kind === 'unknown') {
        problems.push(`${problem.id} needs ${problem.need}, which is not a task of this run`);
      } else {
        problems.push(`the id ${problem.id} is used twice`);
      }
    }
  }

  for (const task of tasks) {
    if (task.agent !== null && !agentsByName.has(task.agent)) {
      problems.push(`${task.id} asks for the agent ${task.agent}, which this run does not have`);
    }
    // `mends` names a check that the task must repair. In a user-written (`given`) task, the name
    // may be wrong.
    if (task.given && task.mends !== null && !checks.some((check) => check.name === task.mends)) {
      const names = checks.map((check) => check.name);
      const known = names.length === 0 ? 'it has none' : `it has: ${names.join(', ')}`;
      problems.push(
        `${task.id} repairs the check ${task.mends}, which this run does not have; ${known}`,
      );
    }
  }
  return problems;
}

/**
 * Task i becomes two nodes: 2i is the agent's work and 2i+1 its checks. Each can run only on its
 * own kind of slot. The edges `from[k]` to `to[k]` lead from a task's work to its checks, and from
 * its checks to the work of its dependents.
 */
function buildStepDag(dag: Dag, taskCount: number): ReturnType<typeof buildDag> {
  const from: number[] = [];
  const to: number[] = [];
  for (let i = 0; i < taskCount; i++) {
    from.push(2 * i);
    to.push(2 * i + 1);
    for (let e = dag.successorStart[i]!; e < dag.successorStart[i + 1]!; e++) {
      from.push(2 * i + 1);
      to.push(2 * dag.successor[e]!);
    }
  }
  return buildDag(2 * taskCount, from, to);
}

/**
 * Hashes the plan. Tasks and rows are serialized as arrays, which is several times faster than
 * sorting keys for canonical JSON.
 */
function hashPlan(
  tasks: readonly work.TaskSpec[],
  { agents, checks, limits, routing, evidence }: PlanInput,
  rows: readonly PlanRow[],
): string {
  const taskRows = tasks.map(hashedFields);
  const planned = rows.map((row) => [row.id, row.worker, row.start, row.finish, row.ready]);
  const settings = {
    agents,
    checks,
    limits,
    ...(routing && { routing }),
    ...(evidence && { evidence }),
  };
  return sha256Hex(
    `${canonicalJson(settings)}\n${JSON.stringify(taskRows)}\n${JSON.stringify(planned)}`,
  );
}

/**
 * Optional fields are appended only when present, so that the hash of a task without them is stable
 * across releases.
 */
function hashedFields(task: work.TaskSpec): unknown[] {
  const { id, title, text, needs, claims, checks, agent, estimate, given } = task;
  const row = [id, title, text, needs, claims, checks, agent, estimate, given];

  const { allow, mends, capabilities, directory } = task;
  if (directory !== undefined) return [...row, allow ?? [], mends, capabilities ?? [], directory];
  if (capabilities !== undefined) return [...row, allow ?? [], mends, capabilities];
  if (allow !== undefined || mends !== null) return [...row, allow ?? [], mends];
  return row;
}

/**
 * The speedup, in tenths, that parallel agents must reach. Below 1.3, merge conflicts cancel the
 * gain.
 */
const SPEEDUP_TENTHS_MIN = 13;

/** Estimates the time of the attempts that a task takes if none fails. */
function estimateWork(
  task: work.TaskSpec,
  input: PlanInput,
  slots: number,
): { ms: number; source: PlanRow['source'] } {
  const { ms, source } = estimateAttempt(task, input);
  const reviews = input.reviewer === undefined ? 0 : 1;
  return { ms: ms * (Math.ceil(attemptCounts(input, task).least / slots) + reviews), source };
}

/**
 * A run that demands evidence checks each reproduction and candidate on its own, and then the
 * landing.
 */
function checkPasses(task: work.TaskSpec, input: PlanInput): number {
  const { reproduce, candidates, require: label } = input.evidence ?? {};
  const demandsEvidence = task.given && (reproduce ?? candidates ?? label) !== undefined;
  return demandsEvidence ? attemptCounts(input, task).least + 1 : 1;
}

function estimateAttempt(
  task: work.TaskSpec,
  input: PlanInput,
): { ms: number; source: PlanRow['source'] } {
  const { durations = {} } = input;
  if (task.estimate > 0) return { ms: task.estimate, source: 'given' };

  const measured = measuredDuration(durations.tasks, task.id);
  if (measured !== null) return { ms: measured, source: 'measured' };

  // A task that names no agent may go to any of them, so assume the slowest.
  const names = task.agent === null ? taskAgents(input).map((agent) => agent.name) : [task.agent];
  const byAgent = names
    .map((name) => measuredDuration(durations.agents, name) ?? 0)
    .reduce((a, b) => Math.max(a, b), 0);
  if (byAgent > 0) return { ms: byAgent, source: 'measured' };
  return { ms: ATTEMPT_DEFAULT, source: 'default' };
}

function checkTime(name: string, { durations = {} }: PlanInput): number {
  return measuredDuration(durations.checks, name) ?? CHECK_DEFAULT;
}

function measuredDuration(
  table: Readonly<Record<string, number>> | undefined,
  name: string,
): number | null {
  if (table === undefined || !Object.hasOwn(table, name)) return null;
  const ms = Math.round(table[name]!);
  return ms >= 0 && ms <= DURATION_MAX ? ms : null;
}

/**
 * Returns the cost if every task uses all its attempts. If the run has a senior agent, which takes
 * over failed tasks, its final attempt is included, and so is a review of each change. `agents` are
 * those that may get a task.
 */
function worstCaseCost(
  tasks: readonly work.TaskSpec[],
  agents: ReadonlyMap<string, work.AgentSpec>,
  input: PlanInput,
): number | null {
  const { limits } = input;
  let highestPrice: number | null = 0;
  for (const { attemptPrice } of agents.values()) {
    if (highestPrice === null || attemptPrice === null) highestPrice = null;
    else highestPrice = Math.max(highestPrice, attemptPrice);
  }
  const reproducer = input.agents.find(({ name }) => name === input.evidence?.reproduce?.agent);
  const reviewPrice = input.reviewer === undefined ? 0 : input.reviewer.attemptPrice;

  let total = 0;
  for (const task of tasks) {
    const price = task.agent === null ? highestPrice : agents.get(task.agent)!.attemptPrice;
    const { reproductions, most } = attemptCounts(input, task);
    const reproductionPrice =
      reproducer === undefined || reproductions === 0 ? price : reproducer.attemptPrice;
    if (price === null || reproductionPrice === null || reviewPrice === null) return null;
    total += (price + reviewPrice) * (most - reproductions) + reproductionPrice * reproductions;
  }

  const most = Math.min(total, Number.MAX_SAFE_INTEGER);
  return Math.min(most, costLimit(limits) ?? most);
}

function formatRecommendation(
  plan: Pick<Plan, 'makespan' | 'sequential' | 'criticalPath' | 'criticalLength' | 'gateLength'>,
  tasks: number,
  agentSlots: number,
  swarm: boolean,
  limits: work.Limits,
): string {
  if (tasks === 0) return 'Nothing to do: there is no open task.';
  const { makespan, sequential, criticalLength, gateLength } = plan;
  let overTimeNote = '';
  if (makespan > limits.wallTime) {
    overTimeNote = `; more than the ${formatDuration(limits.wallTime)} allowed, the rest is left for a resumed run`;
  }

  if (tasks === 1) {
    const mode = makespan < sequential ? 'Parallel' : 'Sequential';
    return `${mode}: one task, about ${formatDuration(makespan)} with its checks${overTimeNote}.`;
  }
  if (swarm) {
    const tenths = Math.round((sequential * 10) / makespan);
    const times =
      tenths % 10 === 0 ? String(tenths / 10) : `${Math.floor(tenths / 10)}.${tenths % 10}`;
    return `Parallel: ${agentSlots} concurrent agents need about ${formatDuration(makespan)} instead of ${formatDuration(sequential)}, ${times} times faster${overTimeNote}.`;
  }
  if (limits.agentsMax === 1) {
    return `Sequential: the limit is one agent at a time, about ${formatDuration(makespan)} for ${tasks} tasks${overTimeNote}.`;
  }

  const checksReason = `the checks of all changes alone take ${formatDuration(gateLength)}`;
  const chainReason = `${plan.criticalPath.length} of the ${tasks} tasks depend on each other and take ${formatDuration(criticalLength)} in sequence`;
  const why = gateLength >= criticalLength ? checksReason : chainReason;

  const withMore = formatDuration(makespan);
  const withOne = formatDuration(sequential);
  let saving = `little, about ${withMore} instead of ${withOne}`;
  if (withMore === withOne) saving = `no time, about ${withOne} either way`;
  return `Sequential: more agents would save ${saving}, because ${why}${overTimeNote}.`;
}
