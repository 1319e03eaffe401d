/**
 * Determines which agents of a run may work on a task, from the capabilities that each agent
 * declares in its `card`. The optional senior agent is the one that a task is escalated to after
 * the others have failed. It is `reserved` if it was added to the run only for that purpose. An
 * agent whose `only` field names a goal works just on that goal's tasks. An agent that is
 * `reserved` for reproductions gets no task at all.
 */
import type { work } from '../../../contracts/index.ts';

interface Pool {
  readonly agents: readonly work.AgentSpec[];
  readonly routing?: work.Routing;
  readonly evidence?: work.EvidenceSettings;
}
type Requirements = Pick<work.TaskSpec, 'capabilities'>;

/**
 * Returns the agents that may take the task. A reserved senior agent is eligible only if the task
 * was escalated, names it, or needs capabilities that no other agent has.
 */
export function eligibleAgents(
  pool: Pool,
  { spec, escalated }: Pick<work.TaskRecord, 'spec' | 'escalated'>,
): readonly work.AgentSpec[] {
  const agents = taskAgents(pool);
  if (spec.rivals.length > 0) return agents;
  if (escalated === true) return agents.filter(({ name }) => name === pool.routing?.senior?.agent);
  const capable =
    spec.capabilities === undefined ? agents : agents.filter((agent) => isCapable(agent, spec));
  if (spec.agent !== null) return capable;
  const regular = regularAgents({ ...pool, agents: capable });
  return regular.some(({ only }) => only === null) ? regular : capable;
}

/** Returns all agents except one that is reserved for reproductions. */
export function taskAgents({ agents, evidence }: Pool): readonly work.AgentSpec[] {
  const reproduce = evidence?.reproduce;
  return reproduce?.reserved === true
    ? agents.filter(({ name }) => name !== reproduce.agent)
    : agents;
}

/** Returns all agents except those that are reserved for escalations or reproductions. */
export function regularAgents(pool: Pool): readonly work.AgentSpec[] {
  const agents = taskAgents(pool);
  const senior = pool.routing?.senior;
  return senior?.reserved === true ? agents.filter(({ name }) => name !== senior.agent) : agents;
}

/**
 * Returns the senior agent if it may make one extra attempt after the task has used up its regular
 * attempts. A task that names its agent or has rivals is never escalated.
 */
export function seniorFor(
  { agents, routing }: Pool,
  task: work.TaskSpec,
): work.AgentSpec | undefined {
  if (task.agent !== null || task.rivals.length > 0) return undefined;
  return agents.find((agent) => agent.name === routing?.senior?.agent && isCapable(agent, task));
}

/** Returns why no agent can do the task, or null if one has every capability that it requires. */
export function capabilityProblem(
  agents: readonly work.AgentSpec[],
  task: Requirements & Pick<work.TaskSpec, 'id' | 'agent'>,
): string | null {
  const { id, agent: named, capabilities = [] } = task;
  const candidates = agents.filter(
    ({ name, only }) => only === null && (named === null || name === named),
  );
  if (capabilities.length === 0 || candidates.some((agent) => isCapable(agent, task))) return null;
  const required = `task ${id} requires ${capabilities.length === 1 ? 'the capability' : 'the capabilities'} ${capabilities.join(', ')}`;
  const offered = candidates
    .map(({ name, card }) => `${name} has ${card?.capabilities.join(', ') || 'none'}`)
    .join('; ');
  return `${required}, but ${named === null ? 'no agent of this run matches' : 'its agent does not match'} (${offered})`;
}

function isCapable({ card }: work.AgentSpec, { capabilities = [] }: Requirements): boolean {
  return capabilities.every((name) => card?.capabilities.includes(name) === true);
}
