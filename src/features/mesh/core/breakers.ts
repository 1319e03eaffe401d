/**
 * Which parts of the mesh get no new work: a breaker for each cluster and sector and one for the mesh. Owns their thresholds and which
 * report counts where; the machine is the one of `structures`. Who is known to be down was not asked and is not reported: else
 * one dead agent in a hundred would open every cluster in time. Soft: a restart begins with everything closed.
 * Breakers use rates over a sliding window, because plain counts never fall.
 */
import { type BreakerRules, type BreakerState, CircuitBreaker } from '../../../core/structures/index.ts';
import type { Topology } from './topology.ts';

/** After 30 s closed again for a few, watched for 60 s; from the second time on it waits 60 s. */
const WAITS = {
  windowMs: 60_000,
  buckets: 12,
  openMs: 30_000,
  openMsMax: 60_000,
  probeMs: 60_000,
  consecutiveMax: null,
} as const;
/** More than 5 of a cluster of 30, more than 50 of a sector of 300, and as shares for any other size. */
export const CLUSTER: BreakerRules = { ...WAITS, failuresMax: null, failurePermilleMax: 200, volumeMin: 10, probes: 3 };
export const SECTOR: BreakerRules = { ...WAITS, failuresMax: null, failurePermilleMax: 167, volumeMin: 100, probes: 10 };

/** The breaker of the mesh is open while more than a tenth of its sectors are isolated; one alone is no reason, however few there are. */
export function isMeshOpen(openSectors: number, sectors: number): boolean {
  return openSectors > Math.max(1, 0.1 * sectors);
}

export class Breakers {
  readonly #topology: Topology;
  /** Made when somebody first fails there: most of 34,000 clusters never need one. */
  readonly #clusters = new Map<number, CircuitBreaker>();
  readonly #sectors = new Map<number, CircuitBreaker>();

  constructor(topology: Topology) {
    this.#topology = topology;
  }

  /** How the agents of one cluster did in one operation. Successes count first, so that the order of reports decides nothing.
   *  Returns what it opened: `cluster/31`, `sector/4`. */
  record(cluster: number, done: number, failed: number, now: number): readonly string[] {
    if (done + failed === 0) return [];
    const sector = this.#topology.sectorOf[cluster]!;
    const opened: string[] = [];
    if (opens(breakerOf(this.#clusters, cluster, CLUSTER, failed), done, failed, now)) opened.push(`cluster/${cluster}`);
    if (opens(breakerOf(this.#sectors, sector, SECTOR, failed), done, failed, now)) opened.push(`sector/${sector}`);
    return opened;
  }

  cluster(cluster: number, now: number): BreakerState {
    return this.#clusters.get(cluster)?.state(now) ?? 'closed';
  }

  sector(sector: number, now: number): BreakerState {
    return this.#sectors.get(sector)?.state(now) ?? 'closed';
  }

  openSectors(now: number): readonly number[] {
    return openOf(this.#sectors, now);
  }

  openClusters(now: number): readonly number[] {
    return openOf(this.#clusters, now);
  }

  /** How many members of a cluster may be sent to: all, none, or a few that show whether it is well again. */
  admitted(cluster: number, now: number): number {
    if (this.#sectors.size === 0 && this.#clusters.size === 0) return Infinity;
    const sector = this.sector(this.#topology.sectorOf[cluster]!, now);
    const own = this.cluster(cluster, now);
    if (sector === 'open' || own === 'open') return 0;
    return own === 'half-open' ? CLUSTER.probes : sector === 'half-open' ? 1 : Infinity;
  }

  /** Who gets new work now: a question for many agents at once. */
  routable(now: number): (agent: number) => boolean {
    const { clusterOf } = this.#topology;
    const known = new Map<number, boolean>();
    return (agent) => {
      const cluster = clusterOf[agent]!;
      const is = known.get(cluster) ?? this.admitted(cluster, now) > 0;
      known.set(cluster, is);
      return is;
    };
  }

  /** By an operator, or because the failure is seen to spread. */
  trip(level: 'cluster' | 'sector', number: number, now: number): void {
    if (level === 'cluster') breakerOf(this.#clusters, number, CLUSTER, 1)!.trip(now);
    else breakerOf(this.#sectors, number, SECTOR, 1)!.trip(now);
  }

  reset(level: 'cluster' | 'sector', number: number, now: number): void {
    (level === 'cluster' ? this.#clusters : this.#sectors).get(number)?.reset(now);
  }
}

/** True: it was closed, and is not any more. */
export function opens(breaker: CircuitBreaker | null, done: number, failed: number, now: number): boolean {
  if (breaker === null) return false;
  const wasClosed = breaker.state(now) === 'closed';
  for (let i = 0; i < done + failed; i++) {
    const admission = breaker.admit(now);
    if (!admission.ok) return false;
    if (breaker.report(admission.permit, i < done, now) === 'open') return wasClosed;
  }
  return false;
}

/** null: nothing ever failed there, so there is nothing to count. */
function breakerOf(of: Map<number, CircuitBreaker>, number: number, rules: BreakerRules, failed: number): CircuitBreaker | null {
  let breaker = of.get(number) ?? null;
  if (breaker === null && failed > 0) of.set(number, (breaker = new CircuitBreaker(rules)));
  return breaker;
}

function openOf(breakers: Map<number, CircuitBreaker>, now: number): readonly number[] {
  const open: number[] = [];
  for (const [number, breaker] of breakers) if (breaker.state(now) === 'open') open.push(number);
  return open.toSorted((a, b) => a - b);
}
