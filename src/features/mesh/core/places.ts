/**
 * Who sits where: the hosts of the orchestrator, of the coordinators and of the agents. Owns the rule that gives each sector a coordinator
 * and each cluster a host, and the clusters that were moved since. It knows names, no health.
 */
import { assert } from '../../../core/kernel/index.ts';
import type { Need } from '../../../core/structures/index.ts';
import { type Shape, SHAPE, Topology } from './topology.ts';

export interface MeshLayout {
  readonly shape?: Shape;
  readonly classCounts?: readonly number[];
  /** Audience of the orchestrator's host: `host:<realm>/<host>`. */
  readonly root: string;
  /** Of the hosts whose rooms coordinate sectors; on one machine the root alone. */
  readonly regions: readonly string[];
  /** Of the hosts that agents live on. */
  readonly hosts: readonly string[];
  /** Of these hosts those that are far away, by number: they say how their agents are every 5 s, the others every second. */
  readonly remote?: readonly number[];
  /** In which a message from the root reaches every agent's host, p99.9. */
  readonly treeMs?: number;
  /** What agents of each class are expected to take before anybody measured them, ms; default: what such classes take anywhere. */
  readonly expected?: { readonly forwardMs: readonly number[]; readonly serviceMs: readonly number[] };
  /** What agents of each class can do; default: what the classes are for. */
  readonly skills?: readonly (readonly Need[])[];
}

const TREE_MS = 25;
const BEAT_MS = 1_000;
const REMOTE_BEAT_MS = 5_000;

const can = (...names: string[]): readonly Need[] => names.map((capability) => ({ capability }));
/** The default capabilities of each class. */
export const SKILLS: readonly (readonly Need[])[] = [
  can('routing', 'transform', 'cache'),
  can('api', 'database', 'integration'),
  can('reasoning', 'batch', 'training'),
  can('embedding', 'inference', 'vision'),
  can('sensor', 'local-state'),
  can('judgment'),
];

export class Places {
  readonly topology: Topology;
  readonly layout: MeshLayout;
  readonly treeMs: number;
  readonly skills: readonly (readonly Need[])[];
  /** By cluster, where it is not the host that the rule gives. */
  readonly #moved = new Map<number, number>();
  #agentsOf: (Uint32Array | null)[];

  constructor(layout: MeshLayout) {
    const { shape = SHAPE, classCounts, regions, hosts, treeMs = TREE_MS, skills = SKILLS } = layout;
    assert(regions.length > 0 && hosts.length > 0, 'a mesh needs at least one coordinator host and one agent host');
    this.topology = new Topology(shape, classCounts);
    this.layout = layout;
    this.treeMs = treeMs;
    this.skills = skills;
    this.#agentsOf = hosts.map(() => null);
  }

  regionOf(sector: number): number {
    return sector % this.layout.regions.length;
  }

  hostOf(cluster: number): number {
    return this.#moved.get(cluster) ?? cluster % this.layout.hosts.length;
  }

  /** How often it says how its agents are. */
  beatMs(host: number): number {
    return this.layout.remote?.includes(host) === true ? REMOTE_BEAT_MS : BEAT_MS;
  }

  /** By number; a heartbeat counts them in this order. */
  agentsOn(host: number): Uint32Array {
    const known = this.#agentsOf[host];
    if (known !== null && known !== undefined) return known;
    const { agents, clusterOf } = this.topology;
    const found: number[] = [];
    for (let agent = 0; agent < agents; agent++) if (this.hostOf(clusterOf[agent]!) === host) found.push(agent);
    return (this.#agentsOf[host] = Uint32Array.from(found));
  }

  move(cluster: number, host: number): void {
    if (host === cluster % this.layout.hosts.length) this.#moved.delete(cluster);
    else this.#moved.set(cluster, host);
    this.changed();
  }

  /** The topology grew, or a cluster moved. */
  changed(): void {
    this.#agentsOf = this.layout.hosts.map(() => null);
  }
}

/** `first, count, first, count`: all agents of a host are a few numbers. Agents come in any order. */
export function runsOf(agents: ArrayLike<number>): number[] {
  const runs: number[] = [];
  for (let i = 0; i < agents.length; i++) {
    const agent = agents[i]!;
    const last = runs.length - 2;
    if (last >= 0 && agent === runs[last]! + runs[last + 1]!) runs[last + 1]! += 1;
    else runs.push(agent, 1);
  }
  return runs;
}

/** `host:realm/host/room` without the room. */
export function hostPart(source: string): string {
  const slash = source.indexOf('/', source.indexOf('/') + 1);
  return slash === -1 ? source : source.slice(0, slash);
}
