/** Lists the scopes that a halt can name to stop a run or one of its agents. */
import type { work } from './contracts/index.ts';
import { withAncestors } from '../../core/protocol/halts/halt-order.ts';
import { agentScopes } from './agents/core/halted-agents.ts';

/** Returns the scopes of the run and of its agents, each with its ancestors. */
export function haltScopes(
  spec: Pick<work.RunSpec, 'scopes'>,
  agents: readonly work.AgentSpec[],
): readonly string[] {
  return [...withAncestors(spec.scopes ?? []), ...agents.flatMap(agentScopes)];
}
