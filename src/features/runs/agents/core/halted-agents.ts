/**
 * Applies halts that cover only some agents of a run. A task that any agent may do goes to one that
 * is not halted, and a task that needs a halted agent waits. The run record lists the halted scopes
 * in `held`.
 */
import type { work } from '../../contracts/index.ts';
import { withAncestors } from '../../../../core/protocol/halts/halt-order.ts';

/** Returns every scope that a halt can name to stop this agent. */
export function agentScopes({ name, scopes = [] }: work.AgentSpec): readonly string[] {
  return withAncestors([`agent/${name}`, ...scopes]);
}

export function isAgentHalted({ held = [] }: work.RunRecord, agent: work.AgentSpec): boolean {
  return held.length > 0 && agentScopes(agent).some((scope) => held.includes(scope));
}

/**
 * Returns the agents from which the task's agent is chosen, without the halted ones. In two cases
 * the list is returned unfiltered, so that the task waits for a halted agent: the task names its
 * agent or its `rivals`, or every general-purpose agent is halted. A general-purpose agent is one
 * that `only` does not tie to a goal.
 */
export function withoutHaltedAgents(
  run: work.RunRecord,
  agents: readonly work.AgentSpec[],
  task: work.TaskSpec,
): readonly work.AgentSpec[] {
  if ((run.held ?? []).length === 0 || task.agent !== null || task.rivals.length > 0) return agents;
  const free = agents.filter((agent) => !isAgentHalted(run, agent));
  return free.some(({ only }) => only === null) ? free : agents;
}
