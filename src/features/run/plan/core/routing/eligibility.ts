/**
 * Determines which agents of a run may work on a task, from the capabilities that each agent declares in its `card`. The optional
 * senior agent is the one that a task is escalated to after the others have failed. It is `reserved` if it was added to the run
 * only for that purpose. An agent whose `only` field names a goal works just on that goal's tasks.
 */
import type { work } from '../../../../../core/contracts/index.ts';

interface Pool {
  readonly agents: readonly work.AgentSpec[];
  readonly routing?: work.Routing;
}
type Requirements = Pick<work.TaskSpec, 'capabilities'>;

/**
 * Returns the agents that may take the task. A reserved senior agent is eligible only if the task was escalated, names it, or
 * needs capabilities that no other agent has.
 */
export function eligibleAgents(
  pool: Pool,
  { spec, escalated }: Pick<work.TaskRecord, 'spec' | 'escalated'>,
): readonly work.AgentSpec[] {
  if (spec.rivals.length > 0) return pool.agents;
  if (escalated === true) return pool.agents.filter(({ name }) => name === pool.routing?.senior?.agent);
  const capable = spec.capabilities === undefined ? pool.agents : pool.agents.filter((agent) => isCapable(agent, spec));
  if (spec.agent !== null) return capable;
  const regular = regularAgents({ ...pool, agents: capable });
  return regular.some(({ only }) => only === null) ? regular : capable;
}

/** Returns all agents except a senior agent that is reserved for escalations. */
export function regularAgents({ agents, routing }: Pool): readonly work.AgentSpec[] {
  const senior = routing?.senior;
  return senior?.reserved === true ? agents.filter(({ name }) => name !== senior.agent) : agents;
}

/**
 * Returns the senior agent if it may make one extra attempt after the task has used up its regular attempts. A task that names
 * its agent or has rivals is never escalated.
 */
export function seniorFor({ agents, routing }: Pool, task: work.TaskSpec): work.AgentSpec | undefined {
  if (task.agent !== null || task.rivals.length > 0) return undefined;
  return agents.find((agent) => agent.name === routing?.senior?.agent && isCapable(agent, task));
}

/** Returns why no agent can do the task, or null if one has every capability that it requires. */
export function capabilityProblem(
  agents: readonly work.AgentSpec[],
  task: Requirements & Pick<work.TaskSpec, 'id' | 'agent'>,
): string | null {
  const { id, agent: named, capabilities = [] } = task;
  const candidates = agents.filter(({ name, only }) => only === null && (named === null || name === named));
  if (capabilities.length === 0 || candidates.some((agent) => isCapable(agent, task))) return null;
  const required = `task ${id} requires ${capabilities.length === 1 ? 'the capability' : 'the capabilities'} ${capabilities.join(', ')}`;
  const offered = candidates.map(({ name, card }) => `${name} has ${card?.capabilities.join(', ') || 'none'}`).join('; ');
  return `${required}, but ${named === null ? 'no agent of this run matches' : 'its agent does not match'} (${offered})`;
}

function isCapable({ card }: work.AgentSpec, { capabilities = [] }: Requirements): boolean {
  return capabilities.every((name) => card?.capabilities.includes(name) === true);
}
