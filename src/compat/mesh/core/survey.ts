/**
 * Summarizes a mesh coordinator's agents for its report to the root. The summary has:
 * - for each agent class, a quantile sketch (a compact histogram) of the agents' impedance, which `leads` returns
 * - for each sector, the mean impedance
 * - for each capability, the best agent: the one with the lowest `score`, which grows with its impedance
 *
 * A `Survey` is one pass over the agents, split into slices so that no actor input takes long.
 */
import type { mesh } from '../../../core/contracts/index.ts';
import type { QuantileSketch } from '../../../core/structures/index.ts';
import { clusterSketch, leadSketch } from './arrival.ts';
import type { Breakers } from '../../../features/mesh/core/breakers.ts';
import { CLASSES, HUMAN } from '../../../features/mesh/core/classes.ts';
import type { MeshPlacement } from './placement.ts';
import { ACTIVE, OFFLINE, type Registry } from './registry.ts';

/** The number of agents that are processed in one actor input. They take 0.2 ms, or 1 ms before JIT compilation. */
const SLICE_AGENTS = 4_096;
const BEST_MAX = 64;
/** Sectors whose cluster sketches are merged in one input. */
const SECTORS_AT_ONCE = 8;

export class Survey {
  readonly #places: MeshPlacement;
  readonly #registry: Registry;
  readonly #breakers: Breakers;
  readonly #agents: Uint32Array;
  #next = 0;
  readonly #sketches: readonly QuantileSketch[] = CLASSES.map(leadSketch);
  readonly #sums: Float64Array;
  readonly #counts: Float64Array;
  readonly #best = new Map<string, { capability: string; agent: number; score: number }>();
  // By class: the score that an agent must beat to be the best for at least one of its class's capabilities.
  readonly #scoreToBeat = CLASSES.map(() => Infinity);
  /** The sectors that remain to be merged. */
  readonly #sectors: number[] = [];
  /** One sketch for each sector of the region, or null if no region was given. */
  readonly sectorLeads: number[][] | null;

  /**
   * `region` is the coordinator's number. If it is given, the survey also builds a sketch for each of that coordinator's sectors.
   */
  constructor(places: MeshPlacement, registry: Registry, breakers: Breakers, agents: Uint32Array, region: number | null) {
    this.#places = places;
    this.#registry = registry;
    this.#breakers = breakers;
    this.#agents = agents;
    const { sectors } = places.topology.shape;
    this.#sums = new Float64Array(sectors);
    this.#counts = new Float64Array(sectors);
    this.sectorLeads = region === null ? null : [];
    for (let sector = 0; sector < sectors; sector++) if (places.regionOf(sector) === region) this.#sectors.push(sector);
  }

  /** Processes the next slice of agents, and after them the next sectors. Returns true when the survey is complete. */
  walk(now: number): boolean {
    const { classOf, clusterOf, sectorOf } = this.#places.topology;
    const { state, impedanceMs } = this.#registry;
    const isRoutable = this.#breakers.routable(now);
    if (this.#next === this.#agents.length) return this.#mergeSectors();
    const until = Math.min(this.#agents.length, this.#next + SLICE_AGENTS);
    for (; this.#next < until; this.#next++) {
      const agent = this.#agents[this.#next]!;
      if (state[agent]! >= OFFLINE) continue;
      const agentClass = classOf[agent]!;
      this.#sketches[agentClass]!.add(Math.ceil(impedanceMs[agent]!));
      if (state[agent] !== ACTIVE) continue;
      if (agentClass !== HUMAN) {
        const sector = sectorOf[clusterOf[agent]!]!;
        this.#sums[sector]! += impedanceMs[agent]!;
        this.#counts[sector]! += 1;
      }
      // This cheap check rules out most agents as the best for any capability.
      if (this.#registry.score[agent]! < this.#scoreToBeat[agentClass]!) this.#updateBest(agent, agentClass, isRoutable);
    }
    return until === this.#agents.length && this.#sectors.length === 0;
  }

  /** Builds the next sectors' sketches by merging those of their clusters. */
  #mergeSectors(): boolean {
    for (const sector of this.#sectors.splice(0, SECTORS_AT_ONCE)) {
      const all = leadSketch();
      for (const cluster of this.#places.topology.clustersOf(sector)) all.merge(clusterSketch(this.#registry, cluster));
      this.sectorLeads!.push([...all.entries()].flat());
    }
    return this.#sectors.length === 0;
  }

  /** Makes the agent the best one for each capability in which it beats the best so far, unless a circuit breaker blocks it. */
  #updateBest(agent: number, agentClass: number, isRoutable: (agent: number) => boolean): void {
    if (!isRoutable(agent)) return;
    const score = this.#registry.score[agent]!;
    const bestScore = (capability: string): number => this.#best.get(capability)?.score ?? Infinity;
    for (const { capability } of this.#registry.agentCapabilities(agent)) {
      if (score < bestScore(capability)) this.#best.set(capability, { capability, agent, score });
    }
    this.#scoreToBeat[agentClass] = Math.max(...this.#places.skills[agentClass]!.map(({ capability }) => bestScore(capability)));
  }

  /** The sketch of each class, flattened as bucket, count, bucket, count, ... */
  get leads(): number[][] {
    return this.#sketches.map((sketch) => [...sketch.entries()].flat());
  }

  get best(): mesh.RegionState['best'] {
    return [...this.#best.values()].slice(0, BEST_MAX);
  }

  /** Returns the mean over the sector's active agents, excluding people. */
  meanImpedanceMs(sector: number): number {
    return this.#counts[sector] === 0 ? 0 : this.#sums[sector]! / this.#counts[sector]!;
  }
}
