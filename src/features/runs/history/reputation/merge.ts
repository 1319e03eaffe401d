/**
 * Merges the histories of runs into one list that has each attempt once, and decides which attempts
 * belong to the same agent. It does no I/O.
 */
import { RETENTION_MS } from './archive.ts';
import type { AttemptHistory, RecordedAgent, RunHistory } from './history.ts';
import type { ReadyChange } from './reverts.ts';

/**
 * An attempt in which `agent`, `after` and the landing's shares name agents by `agentIdentity`.
 * `name` is the agent's plain name.
 */
export interface MergedAttempt extends AttemptHistory {
  readonly run: string;
  readonly name: string;
}

export interface MergeOptions {
  /** The agents as they are currently defined. */
  readonly present: readonly RecordedAgent[];
  /** The time of each agent's last reset, by name. Attempts that ended by then do not count. */
  readonly resets: ReadonlyMap<string, number>;
  readonly now: number;
}

/**
 * Returns an agent's identity. The same name with another command or model is a different agent.
 */
export function agentIdentity({
  name,
  definition = '',
}: Pick<RecordedAgent, 'name' | 'definition'>): string {
  return `${definition} ${name}`;
}

/** Merges the histories. `runs` must be oldest first, with each run before its forks. */
export function mergeHistories(
  runs: readonly RunHistory[],
  { present, resets, now }: MergeOptions,
): { readonly attempts: readonly MergedAttempt[]; readonly changes: readonly ReadyChange[] } {
  // An agent's `definition` is a hash of its command or model. The attempts of an agent without one
  // are assigned to the first definition known for the name.
  const firstDefined = new Map<string, RecordedAgent>();
  for (const agent of [...runs.flatMap(({ agents }) => agents), ...present]) {
    if (agent.definition !== undefined && !firstDefined.has(agent.name)) {
      firstDefined.set(agent.name, agent);
    }
  }
  const attempts = new Map<string, MergedAttempt>();
  const changes: ReadyChange[] = [];
  for (const { run, agents, attempts: recorded } of runs) {
    const defined = new Map(
      agents.flatMap((agent) =>
        agent.definition === undefined ? [] : [[agent.name, agent] as const],
      ),
    );
    const identity = (name: string): string =>
      agentIdentity(defined.get(name) ?? firstDefined.get(name) ?? { name });
    for (const attempt of recorded) {
      const { id, agent, at, after, landing } = attempt;
      const isCounted = (name: string): boolean =>
        at > Math.max(now - RETENTION_MS, resets.get(name) ?? 0);
      if (!isCounted(agent)) continue;
      const shares = landing?.shares.flatMap((each) =>
        isCounted(each.agent) ? [{ ...each, agent: identity(each.agent) }] : [],
      );
      // An attempt that is undecided in a run may have been decided in its fork.
      if (!attempts.has(id) || attempts.get(id)!.isCostOnly === true) {
        attempts.set(id, {
          ...attempt,
          run,
          name: agent,
          agent: identity(agent),
          after: after.filter(isCounted).map(identity),
          ...(landing === undefined ? {} : { landing: { ...landing, shares: shares! } }),
        });
      }
      // A fork may have committed the same attempt as another commit.
      if (landing !== undefined && attempts.get(id)!.landing !== undefined) {
        changes.push({ ...landing, id, at });
      }
    }
  }
  return { attempts: [...attempts.values()], changes };
}
