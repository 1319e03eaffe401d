/** The status of a deployment: what it runs, and what needs attention. */
import type { ClusterStatus, FleetVitals, NodeInfo } from '../features/fleet/index.ts';
import type { FlowSnapshot } from '../features/fleet/engine/index.ts';
import type { HaltRow } from '../platform/index.ts';
import type { Attention, HostState, NodeHealth } from './attention.ts';
import type { Runs } from './repo/index.ts';

export type Status = DirectoryStatus | FleetStatus;

/** The status of a state directory, which has a run, hosts or both. */
export interface DirectoryStatus {
  readonly kind: 'directory';
  readonly runs: Runs;
  /** The run that was named, or else the newest. */
  readonly run: string | null;
  readonly hosts: HostsStatus | null;
  /** Whether the caller has asked for one run or host. */
  readonly isNamed: boolean;
}

/** Everything in a state directory besides its runs. */
export interface HostsStatus {
  readonly home: string;
  readonly halts: readonly HaltRow[];
  readonly attention: readonly Attention[];
  readonly flows: readonly FlowSnapshot[];
  /** The names of the flows that belong to fleets. A fleet's memory is a separate host. */
  readonly fleets: readonly string[];
  /** By the name of each fleet. */
  readonly vitals: ReadonlyMap<string, FleetVitals>;
  readonly memories: readonly {
    host: string | null;
    ledger: string;
    pid: number | null;
    encrypted: boolean;
  }[];
  /** Every host, including those of the flows and memories. */
  readonly hosts: readonly HostRow[];
}

export interface HostRow {
  readonly name: string;
  readonly state: HostState;
  readonly pid: number | null;
  readonly asOf: string;
  /** The number of dead letters, or null if they cannot be read, as for an encrypted host. */
  readonly deadLetters: number | null;
}

/** A fleet in a cluster. */
export interface FleetStatus extends Omit<ClusterStatus, 'nodes'> {
  readonly kind: 'postgres';
  readonly database: string;
  readonly leaseMs: number;
  readonly attention: readonly Attention[];
  readonly nodes: readonly NodeRow[];
  readonly policy: string | null;
  readonly vitals: FleetVitals;
}

export interface NodeRow
  extends Pick<NodeInfo, 'name' | 'state' | 'labels' | 'machine' | 'pid'>, NodeHealth {
  readonly startedAt: string;
  readonly partitions: readonly string[];
}
