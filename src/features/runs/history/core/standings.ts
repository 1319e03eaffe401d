/**
 * Sets and extracts the standings of a run's agents. A standing is an agent's reputation from other
 * runs, and is refreshed whenever the run is started or resumed.
 */
import type { work } from '../../contracts/index.ts';

/** Replaces the standings of all agents. An agent that is not listed has no history. */
export function withStandings(
  agents: readonly work.AgentSpec[],
  standings: work.Standings,
): work.AgentSpec[] {
  return agents.map((before) => {
    const { standing: _earlier, ...agent } = before;
    const standing = standings.find((each) => each.agent === agent.name)?.standing;
    return standing === undefined ? agent : { ...agent, standing };
  });
}

/**
 * Returns the standings as a field for the ledger entry that opens a session, or an empty object if
 * no agent has one.
 */
export function standingsField(agents: readonly work.AgentSpec[]): {
  readonly standings?: work.Standings;
} {
  const standings = agents.flatMap(({ name, standing }) =>
    standing === undefined ? [] : [{ agent: name, standing }],
  );
  return standings.length === 0 ? {} : { standings };
}
