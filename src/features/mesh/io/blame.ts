/** Which agent blocks a host thread, and the texts that agents were quarantined for. */

/** Indexes into the numbers that a host thread shares with its parent. */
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

export function suspectIn(pulse: Int32Array): Suspect | null {
  const agent = Atomics.load(pulse, PULSE.agent) - 1;
  return agent < 0 ? null : { agent, textHash: Atomics.load(pulse, PULSE.textHash) >>> 0 };
}

/** The agent in at least a quarter of the samples of a blocked thread. Many agents that are each a little slow name none. */
export function culpritOf(samples: readonly (Suspect | null)[]): Suspect | null {
  const byAgent = Map.groupBy(samples, (sample) => sample?.agent).values();
  const [most = []] = [...byAgent].toSorted((a, b) => b.length - a.length);
  return 4 * most.length >= samples.length ? (most.at(-1) ?? null) : null;
}

export function poisonKey(agent: number, textHash: number): string {
  return `${agent}/${textHash}`;
}
