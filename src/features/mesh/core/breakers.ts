/**
 * Circuit breakers that keep new work away from failing parts of a mesh: one per cluster of agents, one per sector (a group of
 * clusters) and one for the whole mesh. This file sets their thresholds; the state machine is in `core/structures`.
 *
 * The breakers use failure rates over a sliding window, because plain counts never fall. Agents that are known to be down are not
 * counted as failures. Otherwise one dead agent in a hundred would eventually open every cluster's breaker. Nothing is stored, so
 * all breakers are closed after a restart.
 */
import { type BreakerRules, type BreakerState, CircuitBreaker } from '../../../core/structures/index.ts';
import type { Topology } from './topology.ts';

/**
 * After 30 s, an open breaker becomes half-open: it admits a few trial calls (probes), and evaluates them for 60 s. If it opens
 * again, it stays open for 60 s.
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
 * `failurePermilleMax` is the failure rate, in thousandths, that opens a breaker once it has seen `volumeMin` outcomes. The rates
 * correspond to more than 5 failures in a cluster of 30, and more than 50 in a sector of 300.
 */
export const CLUSTER: BreakerRules = { ...TIMING, failuresMax: null, failurePermilleMax: 200, volumeMin: 10, probes: 3 };
export const SECTOR: BreakerRules = { ...TIMING, failuresMax: null, failurePermilleMax: 167, volumeMin: 100, probes: 10 };

/** The mesh's breaker is open while more than a tenth of the sectors' breakers are open. A single sector never opens it. */
export function isMeshOpen(openSectors: number, sectors: number): boolean {
  return openSectors > Math.max(1, 0.1 * sectors);
}

export class Breakers {
  readonly #topology: Topology;
  /** A breaker is created at its first failure, because there are up to 34,000 clusters and most never need one. */
  readonly #clusters = new Map<number, CircuitBreaker>();
  readonly #sectors = new Map<number, CircuitBreaker>();

  constructor(topology: Topology) {
    this.#topology = topology;
  }

  /**
   * Records the outcomes of one cluster's agents in one operation. Successes are counted first, so the order of reports does not
   * matter. Returns the breakers that opened, such as `cluster/31` or `sector/4`.
   */
  record(cluster: number, done: number, failed: number, now: number): readonly string[] {
    if (done + failed === 0) return [];
    const sector = this.#topology.sectorOf[cluster]!;
    const opened: string[] = [];
    if (recordOutcomes(ensureBreaker(this.#clusters, cluster, CLUSTER, failed), done, failed, now)) {
      opened.push(`cluster/${cluster}`);
    }
    if (recordOutcomes(ensureBreaker(this.#sectors, sector, SECTOR, failed), done, failed, now)) opened.push(`sector/${sector}`);
    return opened;
  }

  cluster(cluster: number, now: number): BreakerState {
    return this.#clusters.get(cluster)?.state(now) ?? 'closed';
  }

  sector(sector: number, now: number): BreakerState {
    return this.#sectors.get(sector)?.state(now) ?? 'closed';
  }

  openSectors(now: number): readonly number[] {
    return listOpenBreakers(this.#sectors, now);
  }

  openClusters(now: number): readonly number[] {
    return listOpenBreakers(this.#clusters, now);
  }

  /** Returns how many agents of a cluster may get work: all, none, or a few that probe whether it has recovered. */
  admitted(cluster: number, now: number): number {
    if (this.#sectors.size === 0 && this.#clusters.size === 0) return Infinity;
    const sector = this.sector(this.#topology.sectorOf[cluster]!, now);
    const own = this.cluster(cluster, now);
    if (sector === 'open' || own === 'open') return 0;
    return own === 'half-open' ? CLUSTER.probes : sector === 'half-open' ? 1 : Infinity;
  }

  /** Returns a predicate for whether an agent may get new work. It caches the answer per cluster. */
  routable(now: number): (agent: number) => boolean {
    const { clusterOf } = this.#topology;
    const known = new Map<number, boolean>();
    return (agent) => {
      const cluster = clusterOf[agent]!;
      const isRoutable = known.get(cluster) ?? this.admitted(cluster, now) > 0;
      known.set(cluster, isRoutable);
      return isRoutable;
    };
  }

  /** Opens a breaker on an operator's request, or because a failure is spreading. */
  trip(level: 'cluster' | 'sector', number: number, now: number): void {
    if (level === 'cluster') ensureBreaker(this.#clusters, number, CLUSTER, 1)!.trip(now);
    else ensureBreaker(this.#sectors, number, SECTOR, 1)!.trip(now);
  }

  reset(level: 'cluster' | 'sector', number: number, now: number): void {
    (level === 'cluster' ? this.#clusters : this.#sectors).get(number)?.reset(now);
  }
}

/** Reports the outcomes to a breaker. Returns true if that opened a closed breaker. */
export function recordOutcomes(breaker: CircuitBreaker | null, done: number, failed: number, now: number): boolean {
  if (breaker === null) return false;
  const wasClosed = breaker.state(now) === 'closed';
  for (let i = 0; i < done + failed; i++) {
    const admission = breaker.admit(now);
    if (!admission.ok) return false;
    if (breaker.report(admission.permit, i < done, now) === 'open') return wasClosed;
  }
  return false;
}

/** Returns the breaker, creating it at the first failure. Returns null if there has been no failure yet. */
function ensureBreaker(
  byNumber: Map<number, CircuitBreaker>,
  number: number,
  rules: BreakerRules,
  failed: number,
): CircuitBreaker | null {
  let breaker = byNumber.get(number) ?? null;
  if (breaker === null && failed > 0) byNumber.set(number, (breaker = new CircuitBreaker(rules)));
  return breaker;
}

function listOpenBreakers(breakers: Map<number, CircuitBreaker>, now: number): readonly number[] {
  const open: number[] = [];
  for (const [number, breaker] of breakers) if (breaker.state(now) === 'open') open.push(number);
  return open.toSorted((a, b) => a - b);
}
