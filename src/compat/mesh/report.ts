/** The data of the HTML report about a mesh: snapshots of its agents, recent operations, KPIs and the command history. */
import { loadavg } from 'node:os';
import { base64 } from '../../core/kernel/index.ts';
import type { Calibration, Incident, MeshStatus } from './core/index.ts';
import type { Kpis } from './kpis.ts';
import type { OperationPicture } from './monitor.ts';

/** A snapshot of all agents, for a map on which each agent has a fixed position. */
export interface Moment {
  readonly name: string;
  readonly at: number;
  /**
   * Base64 of one byte per position, ordered by sector, cluster and position in the cluster. The low three bits of a byte hold
   * the agent's state and the high five its latency. An empty position is 255.
   */
  readonly cells: string;
  readonly clustersPerSector: number;
  readonly agentsPerCluster: number;
  /** The number of agents in each state, in this order: ready, transit, conflict, frozen, lost, person. */
  readonly counts: readonly number[];
}

/** A command that was sent to the mesh, with its output lines in `says`. */
export interface Said {
  readonly at: number;
  readonly tookMs: number;
  readonly command: string;
  readonly says: readonly string[];
  readonly ok: boolean;
}

export interface MeshReport {
  readonly at: number;
  readonly startedAt: number;
  readonly hosts: number;
  readonly work: string;
  readonly status: MeshStatus;
  readonly moments: readonly Moment[];
  /** Recent operations, newest first. */
  readonly operations: readonly OperationPicture[];
  readonly calibration: readonly Calibration[];
  readonly incidents: readonly Incident[];
  readonly kpis: Kpis;
  /** The command history. */
  readonly story: readonly Said[];
  /** The machine's one-minute load average, which is needed to interpret the latencies. */
  readonly load: number;
}

interface MapLayout {
  readonly sectors: number;
  readonly agentsPerCluster: number;
  clustersOf(sector: number): readonly number[];
  members(cluster: number): readonly number[];
}

/** Lays out `bytes`, which has one byte for each agent by agent number, as a snapshot for the map. */
export function buildMoment(name: string, bytes: Uint8Array, layout: MapLayout): Moment {
  const sectors = Array.from({ length: layout.sectors }, (_, sector) => layout.clustersOf(sector));
  const clustersPerSector = Math.max(...sectors.map((clusters) => clusters.length));
  const { agentsPerCluster } = layout;
  const cells = new Uint8Array(layout.sectors * clustersPerSector * agentsPerCluster).fill(255);
  const counts = [0, 0, 0, 0, 0, 0];
  for (const [sector, clusters] of sectors.entries()) {
    for (const [i, cluster] of clusters.entries()) {
      for (const [place, agent] of layout.members(cluster).entries()) {
        cells[(sector * clustersPerSector + i) * agentsPerCluster + place] = bytes[agent]!;
        counts[bytes[agent]! & 7]! += 1;
      }
    }
  }
  return { name, at: Date.now(), cells: base64(cells), clustersPerSector, agentsPerCluster, counts };
}

export function machineLoad(): number {
  return loadavg()[0]!;
}
