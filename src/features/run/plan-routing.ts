/** The routing of a run that is being prepared: its settings, its critical tasks, and the agent that each task would go to first. */
import type { work } from '../../core/contracts/index.ts';
import { refuse } from '../../platform/problem.ts';
import type { Outcome } from '../../platform/types.ts';
import { ROUTING_STRATEGIES } from '../../core/protocol/routing-strategies.ts';
import type { Plan } from './core/plan.ts';
import { newTask } from './core/records.ts';
import { eligibleAgents, whyNobodyCan } from './core/routing/eligibility.ts';
import { Estimates } from './core/routing/estimates.ts';
import { routesOf } from './core/routing/routes.ts';
import type { AgentChoice, PlannedTask, Prepared, RunRequest } from './types.ts';

const UNMATCHED_SHOWN = 20;

/** The senior agent is one of the run's agents. It is added unless `agents` has one of its name. */
export function withSenior({ agents, senior }: RunRequest): readonly AgentChoice[] {
  return senior === undefined || agents.length === 0 || agents.some(({ name }) => name === senior.name)
    ? agents
    : [...agents, senior];
}

/** A run with one agent and no senior agent has nothing to route. `agents` are those of `withSenior`. */
export function planRouting(
  request: RunRequest,
  agents: readonly work.AgentSpec[],
  tasks: readonly work.TaskSpec[],
): Outcome<Pick<work.RunSpec, 'routing'>> {
  const { routing: strategy = 'reputation', senior } = request;
  if (!ROUTING_STRATEGIES.includes(strategy))
    return refuse('usage', `"${strategy}" is not a routing strategy`, [], `use one of ${ROUTING_STRATEGIES.join(', ')}`);
  if (agents.length === 0) return { ok: true, value: {} }; // a plan needs none; `run` asks for one before it starts anything
  const [unmatched, ...others] = tasks.flatMap((task) => whyNobodyCan(agents, task) ?? []);
  if (unmatched !== undefined) {
    const more = others.length > UNMATCHED_SHOWN ? [`and ${others.length - UNMATCHED_SHOWN} more tasks`] : [];
    const next = 'select an agent that has them with --agent, or list them under agents.NAME.capabilities in skein.yaml';
    return refuse('missing', unmatched, [...others.slice(0, UNMATCHED_SHOWN), ...more], next);
  }
  if (senior === undefined) return { ok: true, value: agents.length > 1 ? { routing: { strategy } } : {} };
  if (request.agents.some(({ name, spec }) => name === senior.name && spec !== senior.spec))
    return refuse('usage', `the senior agent has the name of another agent: ${senior.name}`, [], 'give it a name of its own');
  const reserved = agents.length > request.agents.length;
  return { ok: true, value: { routing: { strategy, senior: { agent: senior.name, reserved } } } };
}

/** Every plan has a longest path. It is critical only if it is a chain of tasks, or one task that is longer than all others. */
export function markCritical(tasks: readonly work.TaskSpec[], { criticalPath, rows }: Plan): work.TaskSpec[] {
  const longest = rows.find(({ id }) => id === criticalPath[0]);
  const standsOut =
    rows.length > 1 && longest?.source === 'given' && rows.every((row) => row === longest || row.estimate < longest.estimate);
  const critical = new Set(criticalPath.length > 1 || standsOut ? criticalPath : []);
  return tasks.map((task) => (critical.has(task.id) ? { ...task, critical: true } : task));
}

/** By what is known before the run. The run itself also learns from its own attempts. */
export function firstRoutes(spec: Prepared['spec']): (task: work.TaskSpec, order: number) => Pick<PlannedTask, 'route'> {
  const estimates = new Estimates(spec.agents, []);
  return (task, order) => {
    if (spec.routing === undefined) return {};
    const record = newTask(task, order);
    const { agent, why } = routesOf(spec, eligibleAgents(spec, record), record, () => estimates)[0]!;
    return why === undefined ? {} : { route: { agent, ...why } };
  };
}
