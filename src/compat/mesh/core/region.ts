/**
 * The state that the parts of a mesh coordinator share: its agents, their measurements, quarantine and incidents. Agents form
 * clusters, clusters form sectors, and a region is the set of sectors that one coordinator manages.
 */
import { mesh } from '../../../core/contracts/index.ts';
import type { Effects } from '../../../core/ports/index.ts';
import { Breakers } from '../../../features/mesh/core/breakers.ts';
import { ConflictLog } from '../../../features/mesh/core/conflicts.ts';
import { Estimator } from './estimator.ts';
import type { MeshPlacement } from './placement.ts';
import { type Incident, Recovery } from './recovery.ts';
import { Registry } from './registry.ts';
import { Outages } from './availability.ts';

/** The interval of the coordinator's heartbeat. */
export const BEAT_MS = 1_000;
const FIRST_HEARTBEAT_GRACE_MS = 10_000;

export class Region {
  readonly places: MeshPlacement;
  readonly registry: Registry;
  readonly estimator: Estimator;
  readonly breakers: Breakers;
  readonly conflicts: ConflictLog = new ConflictLog();
  readonly recovery: Recovery = new Recovery();
  readonly outages: Outages = new Outages();
  /** The number of this region and its coordinator. */
  readonly me: number;
  readonly quarantined: Set<number> = new Set();
  /** The region's agents. Hot loops index this array, because an iterator costs ten times as much. */
  agents: Uint32Array = new Uint32Array(0);
  /** Agents from this number on were added most recently, and have until `#newUntil` to send their first heartbeat. */
  #newFrom = 0;
  #newUntil = Infinity;
  #lastId = 0;

  constructor(places: MeshPlacement, me: number) {
    this.places = places;
    this.me = me;
    this.registry = new Registry(places.topology, places.layout.expected);
    this.estimator = new Estimator(this.registry);
    this.breakers = new Breakers(places.topology);
  }

  /** Starts the grace period in which the agents numbered `first` and above may send their first heartbeat. */
  expectFrom(first: number, now: number): void {
    this.#newFrom = first;
    this.#newUntil = now + FIRST_HEARTBEAT_GRACE_MS;
  }

  /** Recomputes `agents` after the mesh has grown. */
  listAgents(): void {
    const { topology } = this.places;
    this.agents = Uint32Array.from(this.registry.state.subarray(0, topology.agents).keys()).filter((agent) => this.owns(agent));
  }

  owns(agent: number): boolean {
    const { topology } = this.places;
    return this.places.regionOf(topology.sectorOf[topology.clusterOf[agent]!]!) === this.me;
  }

  /** Whether the agent has never reported, but is still within its grace period. */
  isNew(agent: number, now: number): boolean {
    return this.registry.heardAt[agent] === -Infinity && agent >= this.#newFrom && now < this.#newUntil;
  }

  hasReported(agent: number): boolean {
    return this.registry.heardAt[agent] !== -Infinity;
  }

  quarantine(agent: number, why: string, now: number, out: Effects): void {
    if (this.quarantined.has(agent)) return;
    this.quarantined.add(agent);
    this.registry.setState(agent, 'quarantined');
    out.put('quarantine', String(agent), { why, at: now });
  }

  /** Lifts the agent's quarantine, if any. */
  release(agent: number, out: Effects): void {
    if (!this.quarantined.delete(agent)) return;
    out.put('quarantine', String(agent), null);
    this.registry.setState(agent, 'offline'); // until its host reports it alive
  }

  /** Returns the next number of the one sequence that incidents, conflicts and restart requests share. */
  nextId(): number {
    return (this.#lastId += 1);
  }

  /** Logs a failure and the response to it (`done`). Unless `escalated` is false, it is also escalated to the mesh's root. */
  reportIncident(incident: Omit<Incident, 'at' | 'escalated' | 'isolates'> & Partial<Incident>, now: number, out: Effects): void {
    const { failure, where, done, escalated = true, isolates = false } = incident;
    const number = this.nextId();
    this.recovery.recordIncident({ ...incident, at: now, escalated, isolates }, number, out);
    const id = `incident/${this.me}/${now}/${number}`;
    // Escalate with priority 3, to be resolved within a minute.
    if (escalated) this.escalate(id, failure, 3, `${where}: ${done}`, now + 60_000, now, out);
  }

  escalate(id: string, subject: string, priority: number, reason: string, resolveBy: number, at: number, out: Effects): void {
    const data: mesh.Escalated = { coordinator: this.me, id, at, subject, priority, reason, resolve_by: resolveBy };
    out.send({ contract: mesh.EscalatedEvent, data, audience: this.places.layout.root, subject: id, priority: 2 });
  }
}
