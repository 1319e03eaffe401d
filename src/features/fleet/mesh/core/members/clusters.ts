/**
 * Groups the mesh members of one node (a "sector") into clusters, elects each cluster's lead
 * member, and keeps a circuit breaker for each cluster and for the sector. A cluster holds members
 * of one host process, because those tend to fail together, or of several small hosts that name the
 * same pool. `CLUSTER` and `SECTOR` are the thresholds and timings of the breakers.
 */
import { groupBy } from '../../../../../core/kernel/collections.ts';
import { type BreakerState, CircuitBreaker } from '../../../../../core/structures/index.ts';
import { CLUSTER, recordOutcomes, SECTOR } from '../breakers.ts';

const CLUSTER_MEMBERS_MAX = 30;

interface ClusterMember {
  readonly name: string;
  readonly cluster: Cluster;
  readonly faults: number;
  readonly quarantine: object | null;
}

/** The circuit breaker of a cluster or a sector. */
export class FailureDomain {
  readonly name: string;
  /** When a tripped breaker becomes half-open; null while it is closed. */
  openUntil: number | null = null;
  readonly #rules: typeof CLUSTER;
  /** Created at the first fault. */
  #breaker: CircuitBreaker | null = null;

  constructor(name: string, rules: typeof CLUSTER) {
    this.name = name;
    this.#rules = rules;
  }

  state(now: number): BreakerState {
    return this.#breaker?.state(Math.floor(now)) ?? 'closed';
  }

  /**
   * Records the outcomes of one operation's calls to members. Returns true if that opens a closed
   * breaker.
   */
  record(calls: readonly { readonly isFault: boolean }[], now: number): boolean {
    const failed = calls.filter(({ isFault }) => isFault).length;
    if (failed > 0) this.#breaker ??= new CircuitBreaker({ ...this.#rules, probes: 1 });
    // One successful probe would close a half-open breaker, so ignore the successes if another call
    // of this operation failed.
    const succeeded = failed > 0 && this.state(now) === 'half-open' ? 0 : calls.length - failed;
    const at = Math.floor(now);
    const hasOpened = recordOutcomes(this.#breaker, succeeded, failed, at);
    if (this.state(now) === 'closed') this.openUntil = null;
    // An open breaker's refusal tells how long it stays open.
    const refusal = this.state(now) === 'open' ? this.#breaker!.admit(at) : null;
    if (refusal?.ok === false) this.openUntil = at + refusal.retryAfterMs;
    return hasOpened;
  }

  /**
   * Opens the breaker until a time that was saved earlier, unless it is already open for longer.
   */
  restore(openUntil: number): void {
    if (openUntil <= (this.openUntil ?? -Infinity)) return;
    this.openUntil = openUntil;
    this.#breaker = new CircuitBreaker({ ...this.#rules, probes: 1 });
    // Backdate the trip, so that the open period ends at `openUntil`.
    this.#breaker.trip(openUntil - this.#rules.openMs);
  }

  reset(): void {
    this.#breaker = this.openUntil = null;
  }
}

export class Cluster extends FailureDomain {
  readonly members: ClusterMember[] = [];
  /** Identifies the host or the pool whose members it holds. */
  readonly owner: string;

  constructor(name: string, owner: string) {
    super(name, CLUSTER);
    this.owner = owner;
  }
}

/**
 * Returns the member with the fewest recent faults that is not quarantined. The first one wins a
 * tie.
 */
export function electLead<T extends ClusterMember>(members: readonly T[]): T | undefined {
  let lead: T | undefined;
  for (const member of members) {
    if (member.quarantine === null && member.faults < (lead?.faults ?? Infinity)) lead = member;
    if (lead?.faults === 0) break;
  }
  return lead;
}

export class Clusters {
  readonly sector: FailureDomain;
  readonly #node: string;
  readonly #byOwner = new Map<string, Cluster[]>();
  #serial = 0;

  constructor(node: string) {
    this.#node = node;
    this.sector = new FailureDomain(`sector/${node}`, SECTOR);
  }

  all(): Cluster[] {
    return [...this.#byOwner.values()].flat();
  }

  /**
   * Returns the cluster that a new member joins, opening one if necessary. `openUntil` is that of
   * the tripped breaker that the member left. In a pool it must match, so that a member neither
   * inherits the breaker of others nor imposes its own on them.
   */
  clusterForNewMember(host: string, pool: string | undefined, openUntil: number | null): Cluster {
    const owner = pool === undefined ? `host ${host}` : `pool ${pool}`;
    const clusters = this.#byOwner.get(owner) ?? [];
    this.#byOwner.set(owner, clusters);
    const candidates =
      pool === undefined
        ? clusters.slice(-1)
        : clusters.filter((one) => one.openUntil === openUntil);
    const found = candidates.find(({ members }) => members.length < CLUSTER_MEMBERS_MAX);
    if (found === undefined) {
      clusters.push(new Cluster(`cluster/${this.#node}/${++this.#serial}`, owner));
    }
    return found ?? clusters.at(-1)!;
  }

  remove(member: ClusterMember): void {
    const { members, owner } = member.cluster;
    const clusters = this.#byOwner.get(owner)!;
    members.splice(members.indexOf(member), 1);
    if (members.length === 0) clusters.splice(clusters.indexOf(member.cluster), 1);
    if (clusters.length === 0) this.#byOwner.delete(owner);
  }

  /** Returns the stricter of the states of the cluster's breaker and the sector's. */
  breaker(cluster: Cluster, now: number): BreakerState {
    const own = cluster.state(now);
    const sector = this.sector.state(now);
    return own === 'closed' || sector === 'open' ? sector : own;
  }

  /**
   * Returns the members that the breakers let through. Behind a half-open breaker, only the lead is
   * admitted, as a probe.
   */
  admit<T extends ClusterMember>(members: readonly T[], now: number): T[] {
    return [...groupByCluster(members)].flatMap(([cluster, selected]) => {
      const state = this.breaker(cluster, now);
      return state === 'closed' ? selected : state === 'open' ? [] : (electLead(selected) ?? []);
    });
  }

  /**
   * Records the outcomes of one operation's calls to members. Returns the names of the breakers
   * that opened as a result.
   */
  record(
    calls: readonly { readonly cluster: Cluster; readonly isFault: boolean }[],
    now: number,
  ): string[] {
    const domains = [...groupByCluster(calls), [this.sector, calls] as const];
    return domains.filter(([domain, own]) => domain.record(own, now)).map(([{ name }]) => name);
  }
}

export function groupByCluster<T extends { readonly cluster: Cluster }>(
  items: readonly T[],
): Map<Cluster, T[]> {
  return groupBy(items, ({ cluster }) => cluster);
}
