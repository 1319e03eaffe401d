/**
 * Identifies the agent that blocks a mesh host thread. The thread publishes the running agent in shared memory, and its parent
 * samples that. A "poison" key pairs an agent with the message for which it was quarantined, so that the message is not replayed
 * to it.
 */

/** Indexes into the array that a host thread shares with its parent. */
export const PULSE = {
  /** Counts the thread's heartbeats. */
  beats: 0,
  /** The agent whose code ran last, plus one; 0 for the host's own code. */
  agent: 1,
  /** Commits in progress. */
  committing: 2,
  /** The hash of the text that this agent was called with. */
  textHash: 3,
} as const;

export interface Suspect {
  readonly agent: number;
  readonly textHash: number;
}

export function readSuspect(pulse: Int32Array): Suspect | null {
  const agent = Atomics.load(pulse, PULSE.agent) - 1;
  return agent < 0 ? null : { agent, textHash: Atomics.load(pulse, PULSE.textHash) >>> 0 };
}

/**
 * Returns the most frequent agent in the samples of a blocked thread, if it has at least a quarter of them. Returns null if many
 * agents are each a little slow.
 */
export function findCulprit(samples: readonly (Suspect | null)[]): Suspect | null {
  const byAgent = Map.groupBy(samples, (sample) => sample?.agent).values();
  const [most = []] = [...byAgent].toSorted((a, b) => b.length - a.length);
  return 4 * most.length >= samples.length ? (most.at(-1) ?? null) : null;
}

export function poisonKey(agent: number, textHash: number): string {
  return `${agent}/${textHash}`;
}
