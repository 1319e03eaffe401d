/**
 * Halts of a part of a run: whose turn a task is when some of its agents are held. A task of nobody in particular goes to somebody
 * who is free; one that only a held agent may do waits.
 */
import type { work } from '../../../core/contracts/index.ts';
import { withAncestors } from '../../../core/protocol/halt-order.ts';

/** Everything that a halt may name to reach what this agent does. */
export function agentScopes({ name, scopes = [] }: work.AgentSpec): readonly string[] {
  return withAncestors([`agent/${name}`, ...scopes]);
}

export function isHeld({ held = [] }: work.RunRecord, agent: work.AgentSpec): boolean {
  return held.length > 0 && agentScopes(agent).some((scope) => held.includes(scope));
}

/** Of these agents those who may do it now; all of them where it is for certain ones, or nobody is free. */
export function freeFor(run: work.RunRecord, agents: readonly work.AgentSpec[], task: work.TaskSpec): readonly work.AgentSpec[] {
  if ((run.held ?? []).length === 0 || task.agent !== null || task.rivals.length > 0) return agents;
  const free = agents.filter((agent) => !isHeld(run, agent));
  return free.some(({ only }) => only === null) ? free : agents;
}
