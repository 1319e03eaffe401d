/**
 * Reads, from any process, what a fleet's records do not show: the progress of its sources, sinks
 * and schedules, and the size of its store.
 */
import { join } from 'node:path';
import { SkeinError } from '../../../core/kernel/index.ts';
import { askHost } from '../../../platform/host-commands.ts';
import type { ClusterClient } from '../cluster/client.ts';
import { partitionDirectory, partitionHost } from '../names.ts';
import type { SchedulePage } from '../schedules/schedule-pages.ts';
import type { Measurement } from './measurement.ts';
import { embeddedStoreSize, postgresStoreSize } from './store-size.ts';

const ANSWER_MS = 3_000;

/** The state of a source or sink. */
export interface ConnectorStatus {
  /** Identifies its stored position. */
  readonly name: string;
  readonly role: 'source' | 'sink';
  /** Such as `kafka:orders`, `nats:packed` or `fleet:shop`. */
  readonly topic: string;
  /**
   * The number of records that it has yet to pass. Null if that is unknown, as for a source without
   * a connection.
   */
  readonly lag: number | null;
  readonly failing: boolean;
  readonly cause: string | null;
  /** For how long it has had a lag and has moved nothing. A halt does not count. */
  readonly stalledSeconds: number;
}

/** What the process that runs the sources and sinks reports about them. */
export interface ConnectorMonitor {
  readonly read: () => Promise<readonly ConnectorStatus[]>;
  readonly gauges: () => Iterable<readonly [name: string, value: number]>;
}

export interface FleetVitals {
  /** Empty while no process runs them. */
  readonly connectors: readonly ConnectorStatus[];
  /** Null if it could not be measured. */
  readonly storeBytes: number | null;
  /**
   * The first schedules and their total. Absent if there are none, or no process runs the fleet.
   */
  readonly schedules?: SchedulePage;
}

// The console asks every second, so a measurement is kept between requests.
const embeddedSizes = new Map<string, Measurement>();
const clusterSizes = new WeakMap<ClusterClient, Measurement>();

export async function embeddedVitals(
  home: string,
  fleet: string,
  isRunning: boolean,
): Promise<FleetVitals> {
  const directory = partitionDirectory(home, fleet, 0);
  const answer = isRunning
    ? await askHost(join(directory, 'store.db'), { verb: 'vitals' }, ANSWER_MS)
    : null;
  if (typeof answer === 'object' && answer?.ok === true) return answer['value'] as FleetVitals;
  const size = embeddedSizes.get(directory) ?? embeddedStoreSize(home, fleet);
  embeddedSizes.set(directory, size);
  return { connectors: [], storeBytes: await size.read(ANSWER_MS) };
}

export async function clusterVitals(link: ClusterClient): Promise<FleetVitals> {
  const size =
    clusterSizes.get(link) ?? postgresStoreSize(async () => (await link.stores()).databases);
  clusterSizes.set(link, size);
  const [connectors = [], schedules, storeBytes] = await Promise.all([
    askLeader<ConnectorStatus[]>(link, 'connectors'),
    askLeader<Pick<FleetVitals, 'schedules'>>(link, 'schedules'),
    size.read(ANSWER_MS),
  ]);
  return { connectors, storeBytes, ...schedules };
}

/**
 * Asks the node that holds the first partition. If it is missing or does not answer, the status
 * reports that itself.
 */
async function askLeader<T>(link: ClusterClient, verb: string): Promise<T | undefined> {
  const node =
    (await link.owners()).find(({ host }) => host === partitionHost(link.fleet.name, 0))?.node ??
    null;
  if (node === null) return undefined;
  try {
    const answer = await link.ask({ node }, { verb }, { timeoutMs: ANSWER_MS });
    return answer.ok ? (answer['value'] as T) : undefined;
  } catch (error) {
    if (!(error instanceof SkeinError)) throw error;
    return undefined;
  }
}
