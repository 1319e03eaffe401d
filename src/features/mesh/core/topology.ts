/**
 * The structure of a standalone mesh: agents form clusters, and clusters form sectors. Agents have consecutive numbers that are
 * never reused, and each has a latency class, such as edge or GPU (`CLASSES`). Each cluster has a parent sector and a second
 * sector as a backup. The roles of cluster lead and sector coordinator are held by ordinary agents, so any healthy agent can take
 * over. This file knows nothing about health or time; the caller says which agents are healthy.
 */
import { assert } from '../../../core/kernel/index.ts';
import { CLASS_COUNTS, CLASSES, HUMAN } from './classes.ts';

export interface Shape {
  readonly sectors: number;
  readonly clustersPerSector: number;
  readonly agentsPerCluster: number;
}

export const SHAPE: Shape = { sectors: 100, clustersPerSector: 10, agentsPerCluster: 30 };
export const AGENTS_MAX = 1_048_576; // the coordinator's table of agents (`Registry`) then takes 168 MB, at 160 bytes per agent
const SECTORS_MAX = 4_096;

export interface Growth {
  readonly firstAgent: number;
  readonly agents: number;
  readonly newClusters: readonly number[];
}

export class Topology {
  readonly shape: Shape;
  agents = 0;
  clusters = 0;
  /** `classOf` and `clusterOf` are indexed by agent. */
  classOf: Uint8Array = new Uint8Array(0);
  clusterOf: Int32Array = new Int32Array(0);
  /** These four arrays are indexed by cluster. `secondSectorOf` is the backup sector, or -1 if there is only one sector. */
  sectorOf: Int32Array = new Int32Array(0);
  secondSectorOf: Int32Array = new Int32Array(0);
  lead: Int32Array = new Int32Array(0);
  backupLead: Int32Array = new Int32Array(0);
  /** `coordinator` and `backupCoordinator` are indexed by sector. */
  readonly coordinator: Int32Array;
  readonly backupCoordinator: Int32Array;
  readonly #sectorClusters: readonly number[][];
  readonly #sectorAgents: Int32Array;
  #position = new Uint16Array(0); // each agent's position in its cluster
  readonly #members: number[][] = []; // by cluster, in order of position

  /** `classCounts` is the number of agents of each class. By default, the standard mix is scaled to fill the shape. */
  constructor(shape: Shape = SHAPE, classCounts: readonly number[] = defaultClassCounts(shapeCapacity(shape))) {
    const { sectors, clustersPerSector, agentsPerCluster } = shape;
    for (const [name, value] of Object.entries(shape)) {
      assert(Number.isInteger(value) && value >= 1, `mesh ${name} must be at least 1, got ${value}`);
    }
    assert(sectors <= SECTORS_MAX, `a mesh can have at most ${SECTORS_MAX} sectors, got ${sectors}`);
    const total = classCounts.reduce((sum, count) => sum + count, 0);
    assert(classCounts.length === CLASSES.length, `${classCounts.length} classes: there are ${CLASSES.length}`);
    assert(total <= shapeCapacity(shape), `${total} agents do not fit ${sectors} x ${clustersPerSector} x ${agentsPerCluster}`);
    this.shape = shape;
    this.coordinator = new Int32Array(sectors).fill(-1);
    this.backupCoordinator = new Int32Array(sectors).fill(-1);
    this.#sectorClusters = Array.from({ length: sectors }, () => []);
    this.#sectorAgents = new Int32Array(sectors);
    // Clusters are dealt out to the sectors round-robin, and then filled in order, class by class. Losing one of 100 sectors then
    // costs 1 % of each class rather than all of one.
    for (let cluster = 0; cluster < sectors * clustersPerSector; cluster++) this.#openCluster(cluster % sectors);
    this.#reserve(total);
    let agent = 0;
    for (const [agentClass, count] of classCounts.entries()) {
      for (let i = 0; i < count; i++, agent++) this.#place(agentClass, Math.floor(agent / agentsPerCluster));
    }
    for (let cluster = 0; cluster < this.clusters; cluster++) this.#fillRoles(cluster);
    // Pick each sector's first coordinator.
    for (let sector = 0; sector < sectors; sector++) this.takeOver(sector, () => true);
  }

  /** Returns the agents of a cluster in order of position. */
  members(cluster: number): readonly number[] {
    return this.#members[cluster]!;
  }

  clustersOf(sector: number): readonly number[] {
    return this.#sectorClusters[sector]!;
  }

  /**
   * Returns the agent that fills in for this one: the next healthy agent of the same cluster and class, wrapping around, or -1 if
   * there is none. If all are healthy, each agent is the standby of exactly one other.
   */
  standbyOf(agent: number, isHealthy: (agent: number) => boolean): number {
    const members = this.#members[this.clusterOf[agent]!]!;
    const agentClass = this.classOf[agent];
    let at = this.#position[agent]!;
    for (let step = 1; step < members.length; step++) {
      at = at + 1 === members.length ? 0 : at + 1;
      const other = members[at]!;
      if (this.classOf[other] === agentClass && isHealthy(other)) return other;
    }
    return -1;
  }

  /**
   * Adds agents of one class. `existing` fills free positions first, and `new` only opens new clusters. A new cluster goes to the
   * sector with the fewest agents.
   */
  add(count: number, agentClass: number, where: 'existing' | 'new' = 'existing'): Growth {
    assert(Number.isInteger(count) && count >= 1, `the number of new agents must be at least 1, got ${count}`);
    assert(this.agents + count <= AGENTS_MAX, `cannot add ${count} agents to ${this.agents}: the maximum is ${AGENTS_MAX}`);
    const firstAgent = this.agents;
    this.#reserve(firstAgent + count);
    const fill = (cluster: number): void => {
      while (this.agents < firstAgent + count && this.#members[cluster]!.length < this.shape.agentsPerCluster) {
        this.#place(agentClass, cluster);
      }
      this.#fillRoles(cluster);
    };
    if (where === 'existing') for (let cluster = 0; cluster < this.clusters; cluster++) fill(cluster);
    const newClusters: number[] = [];
    while (this.agents < firstAgent + count) {
      let sector = 0;
      for (let each = 1; each < this.shape.sectors; each++) {
        if (this.#sectorAgents[each]! < this.#sectorAgents[sector]!) sector = each;
      }
      newClusters.push(this.#openCluster(sector));
      fill(this.clusters - 1);
    }
    return { firstAgent, agents: count, newClusters };
  }

  /**
   * Replaces a cluster's lead with its backup, and makes the first other healthy agent the backup. Returns false if no healthy
   * agent can take over.
   */
  promote(cluster: number, isHealthy: (agent: number) => boolean): boolean {
    const backup = this.backupLead[cluster]!;
    const candidates = this.members(cluster).filter(isHealthy);
    const next = candidates.includes(backup) ? backup : candidates.find((agent) => agent !== this.lead[cluster]);
    if (next === undefined) return false;
    this.lead[cluster] = next;
    this.backupLead[cluster] = candidates.find((agent) => agent !== next) ?? -1;
    return true;
  }

  /**
   * Replaces a sector's coordinator with its backup, and picks a new backup from another cluster. Returns false if no healthy
   * agent can take over.
   */
  takeOver(sector: number, isHealthy: (agent: number) => boolean): boolean {
    const previous = this.coordinator[sector]!;
    const candidates: number[] = [];
    for (const cluster of this.#sectorClusters[sector]!) {
      for (const agent of [this.lead[cluster]!, this.backupLead[cluster]!]) {
        if (agent !== -1 && agent !== previous && this.classOf[agent] !== HUMAN && isHealthy(agent)) candidates.push(agent);
      }
    }
    const backup = this.backupCoordinator[sector]!;
    const next = candidates.includes(backup) ? backup : candidates[0];
    if (next === undefined) return false;
    this.coordinator[sector] = next;
    this.backupCoordinator[sector] = candidates.find((agent) => this.clusterOf[agent] !== this.clusterOf[next]) ?? -1;
    return true;
  }

  #openCluster(sector: number): number {
    const { sectors } = this.shape;
    const cluster = this.clusters++;
    this.sectorOf = ensureCapacity(this.sectorOf, this.clusters);
    this.secondSectorOf = ensureCapacity(this.secondSectorOf, this.clusters);
    this.lead = ensureCapacity(this.lead, this.clusters);
    this.backupLead = ensureCapacity(this.backupLead, this.clusters);
    this.#members.push([]);
    // Give a sector's clusters different backup sectors, so that losing the sector adds a little load to many others.
    const ordinal = this.#sectorClusters[sector]!.push(cluster) - 1;
    this.sectorOf[cluster] = sector;
    this.secondSectorOf[cluster] = sectors === 1 ? -1 : (sector + 1 + (ordinal % (sectors - 1))) % sectors;
    this.lead[cluster] = this.backupLead[cluster] = -1;
    return cluster;
  }

  #reserve(agents: number): void {
    this.classOf = ensureCapacity(this.classOf, agents);
    this.clusterOf = ensureCapacity(this.clusterOf, agents);
    this.#position = ensureCapacity(this.#position, agents);
  }

  #place(agentClass: number, cluster: number): void {
    const agent = this.agents++;
    this.classOf[agent] = agentClass;
    this.clusterOf[agent] = cluster;
    this.#position[agent] = this.#members[cluster]!.push(agent) - 1;
    this.#sectorAgents[this.sectorOf[cluster]!]! += 1;
  }

  #fillRoles(cluster: number): void {
    const [first = -1] = this.members(cluster);
    if (this.lead[cluster] === -1) this.lead[cluster] = first;
    if (this.backupLead[cluster] === -1) {
      this.backupLead[cluster] = this.members(cluster).find((agent) => agent !== this.lead[cluster]) ?? -1;
    }
  }
}

function shapeCapacity({ sectors, clustersPerSector, agentsPerCluster }: Shape): number {
  return sectors * clustersPerSector * agentsPerCluster;
}

/** Returns the default number of agents of each class for this total. The remainder from rounding goes to class A. */
export function defaultClassCounts(agents: number): readonly number[] {
  // `CLASS_COUNTS` is the standard mix for 30,000 agents.
  const [, ...others] = CLASS_COUNTS.map((count) => Math.floor((count * agents) / 30_000));
  return [agents - others.reduce((sum, count) => sum + count, 0), ...others];
}

/** Returns the array, or a larger copy if it has fewer than `size` elements. Doubling keeps repeated growth cheap. */
export function ensureCapacity<T extends Uint8Array | Uint16Array | Uint32Array | Int32Array | Float32Array | Float64Array>(
  column: T,
  size: number,
): T {
  if (column.length >= size) return column;
  const Column = column.constructor as new (length: number) => T;
  const wider = new Column(Math.max(size, column.length * 2));
  wider.set(column);
  return wider;
}
