/** A server's connections to running fleets and to the databases of clusters. Requests share them. */
import { existsSync } from 'node:fs';
import { basename, dirname } from 'node:path';
import type { ClusterClient, ConnectClusterOptions } from '../../features/fleet/cluster/client.ts';
import { readRecord, recordPaths } from '../../features/fleet/cluster/home.ts';
import { connectInHome, type FleetConnection } from '../../features/fleet/connection.ts';
import { partitionDirectory } from '../../features/fleet/names.ts';
import { notFound } from './errors.ts';
import type { Resources } from './resources.ts';

const RESTART_MS = 2_000; // a reload of `skein up --watch` should not fail a request
const RECONNECT_MS = 5_000;

/** From flags and variables. Without `store`, the records of the home's nodes complete it. */
export type ClusterSettings = Partial<Omit<ConnectClusterOptions, 'fleet' | 'home'>>;

export class FleetLinks {
  readonly #home: string;
  readonly #settings: ClusterSettings;
  readonly #resources: Resources;
  readonly #local = new Map<string, FleetConnection>();

  constructor(home: string, settings: ClusterSettings, resources: Resources) {
    this.#home = home;
    this.#settings = settings;
    this.#resources = resources;
  }

  async clusterFleets(): Promise<readonly string[]> {
    const { store, security = {} } = this.#settings;
    if (store === undefined)
      return recordPaths(this.#home)
        .map((path) => basename(dirname(path)))
        .filter((name) => readRecord(this.#home, name) !== null);
    const { openDatabase, storedFleets } = await import('../../features/fleet/index.ts');
    const database = await this.#resources.get('database', () => openDatabase(store, security, { connections: 1 }));
    return (await storedFleets(database)).map(({ name }) => name);
  }

  async cluster(fleet?: string): Promise<ClusterClient | null> {
    const known = fleet === undefined ? undefined : this.#resources.find<ClusterClient>(`cluster ${fleet}`);
    if (known !== undefined) return known;
    const address = await this.#addressOf(fleet);
    if (address === null) return null;
    const { connectCluster } = await import('../../features/fleet/index.ts');
    return this.#resources.get(`cluster ${address.fleet}`, () => connectCluster(address));
  }

  async fleet(name: string): Promise<FleetConnection> {
    const missing = notFound(`there is no fleet "${name}" in ${this.#home}`);
    if (!/^[a-z0-9-]{1,100}$/.test(name)) throw missing;
    const here = await this.#inHome(name, 0).catch(() => null);
    if (here !== null) return here;
    const address = await this.#addressOf(name);
    if (address !== null) {
      const { connectToNodes } = await import('../../features/fleet/index.ts');
      return (await this.#resources.get(`nodes ${name}`, () => connectToNodes(address, 0, RECONNECT_MS))).connection;
    }
    if (!existsSync(partitionDirectory(this.#home, name, 0))) throw missing;
    return this.#inHome(name, RESTART_MS);
  }

  /** Keeps one connection, which limits the concurrent exchanges of all requests, for as long as the fleet stays the same. */
  async #inHome(name: string, waitMs: number): Promise<FleetConnection> {
    const found = await connectInHome(this.#home, name, waitMs, RECONNECT_MS);
    if (JSON.stringify(this.#local.get(name)?.fleet) !== JSON.stringify(found.fleet)) this.#local.set(name, found);
    return this.#local.get(name)!;
  }

  async #addressOf(wanted: string | undefined): Promise<ConnectClusterOptions | null> {
    const fleet = (await this.clusterFleets()).find((name) => wanted === undefined || name === wanted);
    if (fleet === undefined) return null;
    const [given, home] = [this.#settings, this.#home];
    if (given.store !== undefined) return { ...given, store: given.store, fleet, home };
    const record = readRecord(home, fleet)!;
    const security = { ...record.security, ...given.security };
    return {
      store: record.store,
      nats: record.nats,
      security,
      regionStores: { ...record.regionStores, ...given.regionStores },
      fleet,
      home,
    };
  }
}
