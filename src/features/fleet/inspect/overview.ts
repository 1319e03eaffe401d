/**
 * Summarizes the state of a fleet or flow (running, stopped or halted) and its agents' statistics,
 * whether or not it is running.
 */
import { join } from 'node:path';
import type { StoredRecord } from '../../../core/ports/index.ts';
import { readStore } from '../../../runtime/embedded/store/reading.ts';
import { type FlowStatus, readStatus, STATUS_TABLES } from '../engine/core/index.ts';
import { type FlowHalt, readFlowHalt } from '../engine/inspection/halt-state.ts';
import type { ClusterClient } from '../cluster/client.ts';
import { type ClusterStatus, readClusterStatus } from '../cluster/control/status.ts';
import { partitionDirectory } from '../names.ts';
import { askSocket } from '../client/socket-request.ts';
import { readTable } from './read-table.ts';
import type { FleetSource, PartitionReader, StoredOutline } from './source.ts';

const ANSWER_MS = 2000;

export interface FleetOverview {
  readonly kind: 'fleet' | 'flow' | 'cluster';
  readonly state: 'running' | 'stopped' | FlowHalt;
  readonly status: FlowStatus;
  /** The number of dead letters, by agent. */
  readonly letters: Readonly<Record<string, number>>;
  readonly cluster: Pick<ClusterStatus, 'nodes' | 'partitions'> | null;
}

export async function embeddedOverview(
  home: string,
  source: FleetSource,
  outline: StoredOutline,
): Promise<FleetOverview> {
  const { name, isFleet = false } = outline;
  const store = join(partitionDirectory(home, name, 0), 'store.db');
  const isRunning = readStore(store, []).owner !== null;
  // Ask a running fleet for its status, which avoids reading a record for each unfinished message.
  const answer =
    isRunning && isFleet ? await askSocket(store, 'fleet', { op: 'status' }, ANSWER_MS) : null;
  const live =
    typeof answer === 'object' && answer?.ok === true
      ? (answer['value'] as FlowStatus | undefined)
      : undefined;
  return {
    kind: isFleet ? 'fleet' : 'flow',
    state: isRunning ? (readFlowHalt(home, `host flow/${name}`) ?? 'running') : 'stopped',
    status: live ?? (await storedStatus(source.partitions[0]!)),
    letters: (await import('../engine/inspection/inspect.ts')).lettersByAgent(store),
    cluster: null,
  };
}

export async function clusterOverview(link: ClusterClient): Promise<FleetOverview> {
  const { flow, nodes, partitions } = await readClusterStatus(link);
  const state = flow.nodes.length === 0 ? 'stopped' : (flow.halt ?? 'running');
  return {
    kind: 'cluster',
    state,
    status: flow.status,
    letters: flow.letters,
    cluster: { nodes, partitions },
  };
}

async function storedStatus(partition: PartitionReader): Promise<FlowStatus> {
  const read = async (table: string): Promise<object[]> =>
    Array.from(await readTable(partition, table), ([key, value]) => ({ table, key, value }));
  return readStatus((await Promise.all(STATUS_TABLES.map(read))).flat() as StoredRecord[])!.status;
}
