/**
 * A mesh coordinator's table of agents: health, measured latencies, reliability and capabilities. It routes work by capability,
 * and `Estimator` writes its estimates into the same table. Each column is a typed array indexed by agent number, so an agent
 * takes about 150 bytes and no objects.
 *
 * In this file, an agent's "lead" is its lead time, or impedance. Its *score* maps that time to 0..1000, and lower is better. Its
 * latency has three measured parts: delivery (`forwardMs`), work (`serviceMs`) and the return of its report (`reverseMs`). Until
 * they are measured, the defaults ("priors") of the agent's latency class apply.
 */
import { assert } from '../../../core/kernel/index.ts';
import {
  CapabilityMatcher,
  HEALTH_STATES,
  type Health,
  type HealthCounts,
  HealthRollup,
  type Need,
  type NoMatch,
} from '../../../core/structures/index.ts';
import { CLASSES, HUMAN, type ImpedanceClass, PRIOR_FORWARD_MS, PRIOR_SERVICE_MS } from '../../../features/mesh/core/classes.ts';
import type { MeshLayout } from './placement.ts';
import { ensureCapacity, type Topology } from '../../../features/mesh/core/topology.ts';

/** The score above which an agent is degraded: a lead of 2,000 ms. */
export const DEGRADED_ABOVE = 800;
/** The highest score that is routed to by default: a lead of 500 ms. */
export const ROUTABLE_UP_TO = 500;
/** After this many observations, an agent's own measurements outweigh the priors of its class. */
export const SETTLED_AFTER = 5;

const SPANS = 6; // reliability is counted in six ten-minute spans, which cover the last hour
const SPAN_MS = 600_000;
const EXCLUDED_COST = 65_535; // a cost above every score, which excludes an agent from routing
/**
 * Values of `Registry.state`: 0 is active, 1 degraded (slow), 2 offline and 3 quarantined, as in `HEALTH_STATES`. A state below
 * `OFFLINE` means that the agent is running.
 */
export const ACTIVE = 0;
export const OFFLINE = 2;

export interface AgentRow {
  readonly agent: number;
  readonly agentClass: ImpedanceClass;
  readonly sector: number;
  readonly cluster: number;
  readonly forwardMs: number;
  readonly reverseMs: number;
  readonly serviceMs: number;
  readonly queueDepth: number;
  readonly queueAgeMs: number;
  /** The event loop lag of its host. */
  readonly wakeLateMs: number;
  readonly heardAt: number;
  readonly context: number;
  /** The lead that the agent needs in milliseconds, as `Estimator.refresh` last computed it. */
  readonly impedanceMs: number;
  readonly impedanceScore: number;
  /** Its success rate in the last hour, or null if it had no requests. */
  readonly reliability: number | null;
  /** How much its latency varies; see `agentInstability`. */
  readonly instability: number;
  readonly state: Health;
  readonly observations: number;
}

export type RouteResult =
  | { readonly ok: true; readonly agents: readonly number[] }
  | { readonly ok: false; readonly reason: 'no-capable-agent'; readonly lacking: NoMatch };

/** The default latency priors by class. */
const EXPECTED = { forwardMs: PRIOR_FORWARD_MS, serviceMs: PRIOR_SERVICE_MS } as const;

export class Registry {
  readonly topology: Topology;
  state: Uint8Array = new Uint8Array(0);
  observations: Uint16Array = new Uint16Array(0);
  forwardMs: Float32Array = new Float32Array(0);
  reverseMs: Float32Array = new Float32Array(0);
  serviceMs: Float32Array = new Float32Array(0);
  /** The event loop lag of the agent's host (p99), which is added to every lead. */
  wakeLateMs: Float32Array = new Float32Array(0);
  impedanceMs: Float32Array = new Float32Array(0);
  /** A slow moving average of the impedance, used as the baseline for detecting spikes. */
  usualMs: Float32Array = new Float32Array(0);
  score: Uint16Array = new Uint16Array(0);
  queueDepth: Uint16Array = new Uint16Array(0);
  /** When `queueDepth` was measured. `heardAt` is the time of the last heartbeat. Both are -Infinity until then. */
  queueAt: Float64Array = new Float64Array(0);
  heardAt: Float64Array = new Float64Array(0);
  /** A 32-bit hash of the broadcasts that the agent has received, or 0 if none was reported. */
  context: Uint32Array = new Uint32Array(0);
  /** Three values per agent: the 0.1, 0.5 and 0.9 quantiles of log(measured / predicted). */
  residual: Float32Array = new Float32Array(0);
  /** The numbers of all agents except people. */
  everybody: Uint32Array = new Uint32Array(0);
  #succeeded: Uint16Array = new Uint16Array(0); // by agent and span
  #requests: Uint16Array = new Uint16Array(0);
  #span = 0;
  #rows = 0;
  #matcher: CapabilityMatcher;
  #health: HealthRollup;
  readonly #skills = new Map<number, readonly Need[]>();

  readonly #expected: NonNullable<MeshLayout['expected']>;

  constructor(topology: Topology, expected: NonNullable<MeshLayout['expected']> = EXPECTED) {
    this.topology = topology;
    this.#expected = expected;
    this.#matcher = new CapabilityMatcher(topology.agents);
    this.#health = buildHealthRollup(topology);
    this.grow();
  }

  get size(): number {
    return this.#rows;
  }

  /** Adds rows for the agents that the topology gained. New agents are offline until their first heartbeat. */
  grow(): void {
    const { agents, classOf } = this.topology;
    const from = this.#rows;
    this.state = ensureCapacity(this.state, agents);
    this.observations = ensureCapacity(this.observations, agents);
    this.forwardMs = ensureCapacity(this.forwardMs, agents);
    this.reverseMs = ensureCapacity(this.reverseMs, agents);
    this.serviceMs = ensureCapacity(this.serviceMs, agents);
    this.wakeLateMs = ensureCapacity(this.wakeLateMs, agents);
    this.impedanceMs = ensureCapacity(this.impedanceMs, agents);
    this.usualMs = ensureCapacity(this.usualMs, agents);
    this.score = ensureCapacity(this.score, agents);
    this.queueDepth = ensureCapacity(this.queueDepth, agents);
    this.queueAt = ensureCapacity(this.queueAt, agents);
    this.heardAt = ensureCapacity(this.heardAt, agents);
    this.context = ensureCapacity(this.context, agents);
    this.residual = ensureCapacity(this.residual, agents * 3);
    this.#succeeded = ensureCapacity(this.#succeeded, agents * SPANS);
    this.#requests = ensureCapacity(this.#requests, agents * SPANS);
    this.#rows = agents;
    const { forwardMs, serviceMs } = this.#expected;
    for (let agent = from; agent < agents; agent++) {
      const agentClass = classOf[agent]!;
      this.state[agent] = OFFLINE;
      this.forwardMs[agent] = this.reverseMs[agent] = forwardMs[agentClass]!;
      this.serviceMs[agent] = serviceMs[agentClass]!;
      this.queueAt[agent] = this.heardAt[agent] = -Infinity;
      this.setImpedance(agent, forwardMs[agentClass]! + serviceMs[agentClass]!);
    }
    this.everybody = Uint32Array.from(classOf.subarray(0, agents).keys()).filter((agent) => classOf[agent] !== HUMAN);
    this.#health = buildHealthRollup(this.topology);
    this.#matcher = new CapabilityMatcher(agents);
    for (const [agent, skills] of this.#skills) this.#matcher.describe(agent, skills);
    for (let agent = 0; agent < agents; agent++) {
      this.#health.set(agent, HEALTH_STATES[this.state[agent]!]!);
      this.#matcher.setAvailable(agent, this.state[agent]! < OFFLINE);
    }
  }

  /** Sets an agent's capabilities. Returns false if the index cannot hold any more distinct ones. */
  describe(agent: number, skills: readonly Need[]): boolean {
    if (!this.#matcher.describe(agent, skills)) return false;
    this.#skills.set(agent, skills);
    this.#matcher.setAvailable(agent, this.state[agent]! < OFFLINE);
    return true;
  }

  agentCapabilities(agent: number): readonly Need[] {
    return this.#skills.get(agent) ?? [];
  }

  setState(agent: number, state: Health): void {
    this.state[agent] = HEALTH_STATES.indexOf(state);
    this.#health.set(agent, state);
    this.#matcher.setAvailable(agent, this.state[agent] < OFFLINE);
  }

  healthState(agent: number): Health {
    return HEALTH_STATES[this.state[agent]!]!;
  }

  /** Records a heartbeat from the agent or its host. This brings an offline agent back, but does not lift a quarantine. */
  recordHeartbeat(agent: number, at: number, queueDepth: number | null = null): void {
    if (at < this.heardAt[agent]!) return; // out of order
    this.heardAt[agent] = at;
    if (queueDepth !== null) {
      this.queueDepth[agent] = Math.min(queueDepth, 65_535);
      this.queueAt[agent] = at;
    }
    if (this.state[agent] === OFFLINE) this.setState(agent, this.score[agent]! > DEGRADED_ABOVE ? 'degraded' : 'active');
  }

  setImpedance(agent: number, leadMs: number): void {
    this.impedanceMs[agent] = leadMs;
    const usual = this.usualMs[agent]!;
    // While the lead still rests on the class's priors, the baseline just follows it. After that it is a slow moving average.
    const isNew = this.observations[agent]! < SETTLED_AFTER;
    this.usualMs[agent] = isNew ? leadMs : usual + 0.02 * (Math.min(leadMs, 2 * usual) - usual);
    const score = impedanceScore(leadMs);
    this.score[agent] = score;
    if (this.state[agent] === ACTIVE && score > DEGRADED_ABOVE) this.setState(agent, 'degraded');
    // State 1 is degraded.
    else if (this.state[agent] === 1 && score <= DEGRADED_ABOVE) this.setState(agent, 'active');
  }

  /** Counts one request towards the agent's reliability. */
  record(agent: number, now: number, succeeded: boolean): void {
    this.#advanceSpan(now);
    const at = agent * SPANS + (this.#span % SPANS);
    if (this.#requests[at] === 65_535) return; // the counter is full, and the rate is known well enough
    this.#requests[at]! += 1;
    if (succeeded) this.#succeeded[at]! += 1;
  }

  /** Returns the success rate in the last hour from 0 to 1, or null if there were no requests. */
  reliability(agent: number, now: number): number | null {
    this.#advanceSpan(now);
    let requests = 0;
    let succeeded = 0;
    for (let at = agent * SPANS; at < (agent + 1) * SPANS; at++) {
      requests += this.#requests[at]!;
      succeeded += this.#succeeded[at]!;
    }
    return requests === 0 ? null : succeeded / requests;
  }

  read(agent: number, now: number): AgentRow {
    assert(agent >= 0 && agent < this.#rows, `agent ${agent} of ${this.#rows}`);
    const cluster = this.topology.clusterOf[agent]!;
    return {
      agent,
      agentClass: CLASSES[this.topology.classOf[agent]!]!,
      sector: this.topology.sectorOf[cluster]!,
      cluster,
      forwardMs: this.forwardMs[agent]!,
      reverseMs: this.reverseMs[agent]!,
      serviceMs: this.serviceMs[agent]!,
      queueDepth: this.queueDepth[agent]!,
      queueAgeMs: now - this.queueAt[agent]!,
      wakeLateMs: this.wakeLateMs[agent]!,
      heardAt: this.heardAt[agent]!,
      context: this.context[agent]!,
      impedanceMs: this.impedanceMs[agent]!,
      impedanceScore: this.score[agent]!,
      reliability: this.reliability(agent, now),
      instability: agentInstability(this.residual, agent),
      state: this.healthState(agent),
      observations: this.observations[agent]!,
    };
  }

  /**
   * Returns up to `limit` capable agents, lowest impedance first. An agent must pass `isWanted` and have a score of at most
   * `scoreMax`. Agents with few observations are used only if there are no others.
   */
  route(
    needs: readonly Need[],
    limit: number,
    {
      isWanted = () => true,
      scoreMax = ROUTABLE_UP_TO,
    }: { readonly isWanted?: (agent: number) => boolean; readonly scoreMax?: number } = {},
  ): RouteResult {
    const cost = new Uint16Array(this.#rows).fill(EXCLUDED_COST);
    const eligible = this.capable(needs).filter((agent) => this.score[agent]! <= scoreMax && isWanted(agent));
    const wellMeasured = eligible.filter((agent) => this.observations[agent]! >= SETTLED_AFTER);
    for (const agent of wellMeasured.length > 0 ? wellMeasured : eligible) cost[agent] = this.score[agent]!;
    const agents = this.#matcher.match({ needs, limit }, cost).filter((agent) => cost[agent] !== EXCLUDED_COST);
    if (agents.length > 0) return { ok: true, agents };
    return { ok: false, reason: 'no-capable-agent', lacking: this.lacking(needs) };
  }

  /** Exports the measurements of `count` agents from `first` on for a backup: four values each, multiplied by 1,000. */
  exportMeasurements(first: number, count: number): readonly number[] {
    const values: number[] = [];
    for (let agent = first; agent < Math.min(this.#rows, first + count); agent++) {
      for (const each of [this.forwardMs, this.reverseMs, this.serviceMs, this.observations]) {
        values.push(Math.round(1_000 * each[agent]!));
      }
    }
    return values;
  }

  /** Imports measurements from a backup. Their observation count is capped, so that new samples soon outweigh them. */
  importMeasurements(first: number, figures: readonly number[]): void {
    for (let i = 0; i < figures.length && first + i / 4 < this.#rows; i += 4) {
      const agent = first + i / 4;
      this.forwardMs[agent] = figures[i]! / 1_000;
      this.reverseMs[agent] = figures[i + 1]! / 1_000;
      this.serviceMs[agent] = figures[i + 2]! / 1_000;
      this.observations[agent] = Math.min(SETTLED_AFTER, figures[i + 3]! / 1_000);
    }
  }

  /** Returns the numbers of all running agents that have the capabilities, including slow ones. */
  capable(needs: readonly Need[]): readonly number[] {
    return this.#matcher.match({ needs, limit: this.#rows });
  }

  /** Explains an empty match: for each requirement, how many agents meet it. */
  lacking(needs: readonly Need[]): NoMatch {
    return this.#matcher.explainNoMatch({ needs, limit: 0 });
  }

  /** Returns the agent counts by state for a cluster, or for the whole mesh. `buildHealthRollup` explains the node numbers. */
  counts(cluster: number | null = null): HealthCounts {
    const { agents, clusters, shape } = this.topology;
    return this.#health.agents(cluster === null ? agents + clusters + shape.sectors : agents + cluster);
  }

  countsOfSector(sector: number): HealthCounts {
    return this.#health.agents(this.topology.agents + this.topology.clusters + sector);
  }

  /** Moves to the span that contains `now`, and clears the reliability counters that it reuses. */
  #advanceSpan(now: number): void {
    const span = Math.floor(now / SPAN_MS);
    if (span <= this.#span) return;
    for (let each = Math.max(this.#span + 1, span - SPANS + 1); each <= span; each++) {
      for (let at = each % SPANS; at < this.#rows * SPANS; at += SPANS) this.#requests[at] = this.#succeeded[at] = 0;
    }
    this.#span = span;
  }
}

/** Maps a lead L to 1000 L / (L + 500): 500 ms scores 500, 2,000 ms scores 800 and 4,500 ms scores 900. */
export function impedanceScore(leadMs: number): number {
  if (!(leadMs >= 0)) assert(false, `a lead of ${leadMs} ms`);
  return leadMs === Infinity ? 1000 : Math.round((1000 * leadMs) / (leadMs + 500));
}

/**
 * Returns how much an agent's latency varies, as a standard deviation that ignores outliers. In a normal distribution, the 0.1
 * and 0.9 quantiles are 2.56 standard deviations apart. The residuals are logarithms, so the result is relative to the agent's
 * typical latency, like a coefficient of variation.
 */
export function agentInstability(residual: Float32Array, agent: number): number {
  return (residual[agent * 3 + 2]! - residual[agent * 3]!) / 2.56;
}

/** Builds the tree that sums up health. Its nodes are numbered in the order agents, clusters, sectors, then the whole mesh. */
function buildHealthRollup({ agents, clusters, shape, clusterOf, sectorOf }: Topology): HealthRollup {
  const root = agents + clusters + shape.sectors;
  const parent = new Int32Array(root + 1).fill(root);
  for (let agent = 0; agent < agents; agent++) parent[agent] = agents + clusterOf[agent]!;
  for (let cluster = 0; cluster < clusters; cluster++) parent[agents + cluster] = agents + clusters + sectorOf[cluster]!;
  parent[root] = -1;
  // A cluster or sector takes the health of its child at the 95th percentile, so one bad agent in thirty does not make a bad
  // cluster.
  return new HealthRollup(parent, [{ permille: 950 }, { permille: 950 }, { permille: 950 }]);
}
