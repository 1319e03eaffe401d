/**
 * Circuit breakers that keep new work away from failing parts of a mesh: one per cluster of agents,
 * one per sector (a group of clusters) and one for the whole mesh. This file sets their thresholds;
 * the state machine is in `core/structures`.
 *
 * The breakers use failure rates over a sliding window, because plain counts never fall. Agents
 * that are known to be down are not counted as failures. Otherwise one dead agent in a hundred
 * would eventually open every cluster's breaker.
 */
import type { BreakerRules, CircuitBreaker } from '../../../../core/structures/index.ts';

/**
 * After 30 s, an open breaker becomes half-open: it admits a few trial calls (probes), and
 * evaluates them for 60 s. If it opens again, it stays open for 60 s.
 */
const TIMING = {
  windowMs: 60_000,
  buckets: 12,
  openMs: 30_000,
  openMsMax: 60_000,
  probeMs: 60_000,
  consecutiveMax: null,
} as const;
/**
 * `failurePermilleMax` is the failure rate, in thousandths, that opens a breaker once it has seen
 * `volumeMin` outcomes. The rates correspond to more than 5 failures in a cluster of 30, and more
 * than 50 in a sector of 300.
 */
export const CLUSTER: BreakerRules = {
  ...TIMING,
  failuresMax: null,
  failurePermilleMax: 200,
  volumeMin: 10,
  probes: 3,
};
export const SECTOR: BreakerRules = {
  ...TIMING,
  failuresMax: null,
  failurePermilleMax: 167,
  volumeMin: 100,
  probes: 10,
};

/**
 * The mesh's breaker is open while more than a tenth of the sectors' breakers are open. A single
 * sector never opens it.
 */
export function isMeshOpen(openSectors: number, sectors: number): boolean {
  return openSectors > Math.max(1, 0.1 * sectors);
}

/** Reports the outcomes to a breaker. Returns true if that opened a closed breaker. */
export function recordOutcomes(
  breaker: CircuitBreaker | null,
  done: number,
  failed: number,
  now: number,
): boolean {
  if (breaker === null) return false;
  const wasClosed = breaker.state(now) === 'closed';
  for (let i = 0; i < done + failed; i++) {
    const admission = breaker.admit(now);
    if (!admission.ok) return false;
    if (breaker.report(admission.permit, i < done, now) === 'open') return wasClosed;
  }
  return false;
}
