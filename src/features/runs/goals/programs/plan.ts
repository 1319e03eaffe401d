/**
 * Builders with defaults for the parts of a goal's plan: the probes that find work and the agents
 * that do it.
 */
import type { work } from '../../contracts/index.ts';
import type { GoalPlan } from '../engine/goal-types.ts';

export const EMPTY_PLAN: GoalPlan = { probes: [], agents: [], checks: [], services: [], notes: [] };

/**
 * Builds the spec of a probe, with defaults. `says` describes what the probe looks for, and `keeps`
 * allows its result to be cached.
 */
export function probeSpec(
  probe: Pick<work.ProbeSpec, 'name' | 'goal' | 'says' | 'argv' | 'timeout'> &
    Partial<work.ProbeSpec>,
): work.ProbeSpec {
  return { argument: null, when: 'first', sandboxed: false, keeps: true, ...probe };
}

/** Builds the spec of an agent that needs no model, money or network. */
export function localAgentSpec(
  agent: Pick<work.AgentSpec, 'name' | 'argv' | 'timeout' | 'only'>,
): work.AgentSpec {
  return {
    kind: 'shell',
    resume: [],
    usage: 'none',
    passEnv: [],
    attemptPrice: 0,
    network: false,
    ...agent,
  };
}
