/**
 * The connections of a PostgreSQL deployment. Each opens on first use, and again after a failure.
 */
import { SkeinError } from '../../core/kernel/index.ts';
import {
  type ClusterClient,
  connectCluster,
  type ConnectClusterOptions,
} from '../../features/fleet/cluster/client.ts';
import { openDatabase } from '../../features/fleet/cluster/client.ts';
import { ClusterHaltLog } from '../../features/fleet/cluster/control/halt-log.ts';
import { migrateControl } from '../../features/fleet/cluster/control/tables.ts';
import { recordPaths } from '../../features/fleet/cluster/node-record.ts';
import type { FleetConnection } from '../../features/fleet/index.ts';
import type { Database } from '../../runtime/postgres/index.ts';
import type { Location } from '../location.ts';
import { Resources } from '../resources.ts';

const QUERY_MS = 10_000;
const RECONNECT_MS = 5_000;

/**
 * The connection for data that applies to every fleet in the database, such as halts and policy. It
 * needs neither NATS nor a fleet name.
 */
export interface ControlPlane {
  readonly database: Database;
  readonly halts: ClusterHaltLog;
  close(): Promise<void>;
}

export class Cluster {
  readonly location: Location;
  readonly home: string | null;
  /** Whether the state directory `home` belongs to a node of a cluster. */
  readonly isNode: boolean;
  readonly #address: ConnectClusterOptions;
  readonly #resources = new Resources();

  constructor(location: Location, address: ConnectClusterOptions) {
    this.location = location;
    this.#address = address;
    this.home = address.home ?? null;
    this.isNode = this.home !== null && recordPaths(this.home).length > 0;
  }

  /** Opens the client for one fleet of the cluster. */
  link(): Promise<ClusterClient> {
    return this.#resources.get('link', () => connectCluster(this.#address));
  }

  /** Connects to the running nodes of that fleet, as a client does. */
  async fleet(): Promise<FleetConnection> {
    const { connectToNodes } = await import('../../features/fleet/cluster/fleet-connection.ts');
    return (
      await this.#resources.get('nodes', () => connectToNodes(this.#address, 0, RECONNECT_MS))
    ).connection;
  }

  /**
   * Opens the control plane. Unless `mayCreate` is set, a database in which no fleet has run is
   * rejected as a likely mistyped URL.
   */
  control(mayCreate = false): Promise<ControlPlane> {
    return this.#resources.get('control', async () => {
      const { store, security = {} } = this.#address;
      const database = await openDatabase(store, security, { connections: 2, queryMs: QUERY_MS });
      try {
        const [found] = await database.query<{ has: boolean }>(
          "SELECT to_regclass('skein.cluster_fleet') IS NOT NULL AS has",
        );
        if (!found!.has && !mayCreate) {
          throw new SkeinError('not-found', `no fleet has run in PostgreSQL at ${database.name}`);
        }
        await migrateControl(database);
        return {
          database,
          halts: await ClusterHaltLog.open(database),
          close: () => database.close(),
        };
      } catch (error) {
        await database.close();
        throw error;
      }
    });
  }

  close(): Promise<void> {
    return this.#resources.close();
  }
}
