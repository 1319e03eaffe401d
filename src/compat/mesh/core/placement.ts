/**
 * The placement of a standalone mesh: which hosts run the root (the orchestrator), the coordinators and the agents. Sectors are
 * assigned round-robin to coordinators, and a coordinator's sectors are its "region". Clusters are assigned round-robin to hosts,
 * and clusters that were moved since are tracked as exceptions. It knows nothing about health.
 */
import { assert } from '../../../core/kernel/index.ts';
import type { Need } from '../../../core/structures/index.ts';
import { type Shape, SHAPE, Topology } from '../../../features/mesh/core/topology.ts';

export interface MeshLayout {
  readonly shape?: Shape;
  readonly classCounts?: readonly number[];
  /** The address of the root's host: `host:<realm>/<host>`. */
  readonly root: string;
  /** The addresses of the coordinators' hosts. On a single machine this is only the root. */
  readonly regions: readonly string[];
  /** The addresses of the hosts that run agents. */
  readonly hosts: readonly string[];
  /** Indexes into `hosts` of the remote ones. They send a heartbeat every 5 s, and the others every second. */
  readonly remote?: readonly number[];
  /** The time within which 99.9 % of the root's messages reach every agent's host. */
  readonly treeMs?: number;
  /**
   * The expected delivery delay (`forwardMs`) and work time (`serviceMs`) of each agent class, used until there are measurements.
   * The defaults are in `classes.ts`.
   */
  readonly expected?: { readonly forwardMs: readonly number[]; readonly serviceMs: readonly number[] };
  /** The capabilities of each agent class. The default is `SKILLS`. */
  readonly skills?: readonly (readonly Need[])[];
}

const TREE_MS = 25;
const BEAT_MS = 1_000;
const REMOTE_BEAT_MS = 5_000;

const capabilities = (...names: string[]): readonly Need[] => names.map((capability) => ({ capability }));
/** The default capabilities of the agent classes A to F: edge, serverless, persistent, GPU, local and human. */
export const SKILLS: readonly (readonly Need[])[] = [
  capabilities('routing', 'transform', 'cache'),
  capabilities('api', 'database', 'integration'),
  capabilities('reasoning', 'batch', 'training'),
  capabilities('embedding', 'inference', 'vision'),
  capabilities('sensor', 'local-state'),
  capabilities('judgment'),
];

export class MeshPlacement {
  readonly topology: Topology;
  readonly layout: MeshLayout;
  readonly treeMs: number;
  readonly skills: readonly (readonly Need[])[];
  /** The host of each cluster that is not on its default host. */
  readonly #moved = new Map<number, number>();
  #agentsByHost: (Uint32Array | null)[];

  constructor(layout: MeshLayout) {
    const { shape = SHAPE, classCounts, regions, hosts, treeMs = TREE_MS, skills = SKILLS } = layout;
    assert(regions.length > 0 && hosts.length > 0, 'a mesh needs at least one coordinator host and one agent host');
    this.topology = new Topology(shape, classCounts);
    this.layout = layout;
    this.treeMs = treeMs;
    this.skills = skills;
    this.#agentsByHost = hosts.map(() => null);
  }

  regionOf(sector: number): number {
    return sector % this.layout.regions.length;
  }

  hostOf(cluster: number): number {
    return this.#moved.get(cluster) ?? cluster % this.layout.hosts.length;
  }

  /** Returns the host's heartbeat interval. */
  beatMs(host: number): number {
    return this.layout.remote?.includes(host) === true ? REMOTE_BEAT_MS : BEAT_MS;
  }

  /** Returns the host's agents in ascending order, which is also their order in its heartbeats. */
  agentsOn(host: number): Uint32Array {
    const known = this.#agentsByHost[host];
    if (known !== null && known !== undefined) return known;
    const { agents, clusterOf } = this.topology;
    const found: number[] = [];
    for (let agent = 0; agent < agents; agent++) if (this.hostOf(clusterOf[agent]!) === host) found.push(agent);
    return (this.#agentsByHost[host] = Uint32Array.from(found));
  }

  move(cluster: number, host: number): void {
    if (host === cluster % this.layout.hosts.length) this.#moved.delete(cluster);
    else this.#moved.set(cluster, host);
    this.changed();
  }

  /** Clears the cached agent lists. Call it when the topology grows or a cluster moves. */
  changed(): void {
    this.#agentsByHost = this.layout.hosts.map(() => null);
  }
}

/** Run-length encodes agent numbers as `first, count, first, count, ...`. The input may be in any order. */
export function encodeRuns(agents: ArrayLike<number>): number[] {
  const runs: number[] = [];
  for (let i = 0; i < agents.length; i++) {
    const agent = agents[i]!;
    const last = runs.length - 2;
    if (last >= 0 && agent === runs[last]! + runs[last + 1]!) runs[last + 1]! += 1;
    else runs.push(agent, 1);
  }
  return runs;
}

/** Strips the actor's name from an address of the form `host:<realm>/<host>/<actor>`. */
export function hostPart(source: string): string {
  const slash = source.indexOf('/', source.indexOf('/') + 1);
  return slash === -1 ? source : source.slice(0, slash);
}
