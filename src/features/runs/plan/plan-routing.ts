/**
 * Prepares the routing of a run, which decides the agent for each task. This file validates the
 * routing settings, marks the critical tasks, and predicts each task's first agent. The optional
 * "senior" agent gets one more attempt at a task that has used up its attempts.
 */
import type { work } from '../contracts/index.ts';
import { refuse } from '../../../platform/problem.ts';
import type { Outcome } from '../../../platform/types.ts';
import { ROUTING_STRATEGIES } from '../contracts/run-options.ts';
import type { Plan } from './core/plan.ts';
import { newTask } from '../core/records.ts';
import { eligibleAgents, capabilityProblem } from './core/routing/eligibility.ts';
import { Estimates } from './core/routing/estimates.ts';
import { chooseRoutes } from './core/routing/routes.ts';
import type { AgentChoice, PlannedTask, Prepared, RunRequest } from '../types.ts';

const UNMATCHED_SHOWN = 20;

/**
 * Returns the requested agents plus the senior agent, unless there are no agents or one already has
 * the senior's name.
 */
export function withSenior({ agents, senior }: RunRequest): readonly AgentChoice[] {
  return senior === undefined ||
    agents.length === 0 ||
    agents.some(({ name }) => name === senior.name)
    ? agents
    : [...agents, senior];
}

/**
 * Validates the routing settings and returns the `routing` field of the run's spec. That field is
 * omitted for a run with one agent and no senior agent. `agents` includes the senior agent (see
 * `withSenior`).
 */
export function planRouting(
  request: RunRequest,
  agents: readonly work.AgentSpec[],
  tasks: readonly work.TaskSpec[],
): Outcome<Pick<work.RunSpec, 'routing'>> {
  const { routing: strategy = 'reputation', senior } = request;
  if (!ROUTING_STRATEGIES.includes(strategy)) {
    return refuse({
      kind: 'usage',
      what: `"${strategy}" is not a routing strategy`,
      next: `use one of ${ROUTING_STRATEGIES.join(', ')}`,
    });
  }
  // Planning needs no agent; `skein run` requires one before it starts.
  if (agents.length === 0) return { ok: true, value: {} };
  const [unmatched, ...others] = tasks.flatMap((task) => capabilityProblem(agents, task) ?? []);
  if (unmatched !== undefined) {
    const more =
      others.length > UNMATCHED_SHOWN ? [`and ${others.length - UNMATCHED_SHOWN} more tasks`] : [];
    const next =
      'select an agent that has them with --agent, or list them under agents.NAME.capabilities in skein.yaml';
    return refuse({
      kind: 'missing',
      what: unmatched,
      details: [...others.slice(0, UNMATCHED_SHOWN), ...more],
      next,
    });
  }
  if (senior === undefined) {
    return { ok: true, value: agents.length > 1 ? { routing: { strategy } } : {} };
  }
  if (request.agents.some(({ name, spec }) => name === senior.name && spec !== senior.spec)) {
    return refuse({
      kind: 'usage',
      what: `the senior agent has the name of another agent: ${senior.name}`,
      next: 'give it a name of its own',
    });
  }
  // A senior agent that is not also a regular agent is reserved: it takes no other work.
  const reserved = agents.length > request.agents.length;
  return { ok: true, value: { routing: { strategy, senior: { agent: senior.name, reserved } } } };
}

/**
 * Marks the tasks on the critical path. Every plan has a longest path, so it is marked only if it
 * stands out. Either it has several tasks, or it is one task whose estimate was given by the user
 * and exceeds all other estimates.
 */
export function markCritical(
  tasks: readonly work.TaskSpec[],
  { criticalPath, rows }: Plan,
): work.TaskSpec[] {
  const longest = rows.find(({ id }) => id === criticalPath[0]);
  const standsOut =
    rows.length > 1 &&
    longest?.source === 'given' &&
    rows.every((row) => row === longest || row.estimate < longest.estimate);
  const critical = new Set(criticalPath.length > 1 || standsOut ? criticalPath : []);
  return tasks.map((task) => (critical.has(task.id) ? { ...task, critical: true } : task));
}

/**
 * Returns a function that predicts a task's first agent from what is known before the run. The
 * actual choice may differ as the run learns from its attempts.
 */
export function firstRoutes(
  spec: Prepared['spec'],
): (task: work.TaskSpec, order: number) => Pick<PlannedTask, 'route'> {
  // Estimates of the agents' success rates. The list of task records is empty, because the run has
  // not started.
  const estimates = new Estimates(spec.agents, []);
  return (task, order) => {
    if (spec.routing === undefined) return {};
    const record = newTask(task, order);
    const { agent, why } = chooseRoutes(
      spec,
      eligibleAgents(spec, record),
      record,
      () => estimates,
    )[0]!;
    return why === undefined ? {} : { route: { agent, ...why } };
  };
}
