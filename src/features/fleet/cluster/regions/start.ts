/**
 * Sets up data residency on a cluster node. It verifies the regions' databases, and stores the
 * partitions of the node's own region (its `region` label) in that region's database.
 */
import { setTimeout as sleep } from 'node:timers/promises';
import { InvalidOptionError, errorMessage } from '../../../../core/kernel/index.ts';
import {
  type Database,
  type FleetStores,
  migrateHistory,
  postgresBackend,
} from '../../../../runtime/postgres/index.ts';
import { findShardSupport } from '../../compose.ts';
import type { FleetDefinition } from '../../types.ts';
import { checkDatabase } from '../admission.ts';
import { openDatabase } from '../client.ts';
import { READ_MS } from '../control/shared-budgets.ts';
import {
  checkRegionUrls,
  type ClusterOptions,
  MAIN_DATABASE,
  ownDatabaseUrls,
} from '../options.ts';
import { Leases } from '../roster.ts';
import type { ClusterNode, LeasedHost, NodePlugin } from '../types.ts';
import { checkProgress, progressCopier } from './progress.ts';
import { checkRegion, readRegions, type Region, registerRegion } from './registry.ts';
import { RegionStores } from './stores.ts';

/** A node's region, if the region has its own database. */
export interface OwnRegion {
  readonly name: string;
  readonly database: Database;
}

export interface NodeRegions extends NodePlugin {
  readonly own: OwnRegion | null;
  readonly stores: () => Promise<FleetStores>;
  /** Wraps a partition so that it is stored in its region's database. */
  readonly place: (host: LeasedHost) => LeasedHost;
}

/**
 * Connects to the regions' databases and registers them in the main database. Throws if this node
 * has no URL for its own region's database, or if a URL leads to a different database than the one
 * registered for that region.
 */
export async function startRegions(
  node: ClusterNode,
  { agents }: Pick<FleetDefinition, 'agents'>,
  { regionStores = {}, security = {} }: Pick<ClusterOptions, 'regionStores' | 'security'>,
): Promise<NodeRegions> {
  checkRegionUrls(regionStores);
  const { database: main, fleet } = node;
  const nodeRegion = node.labels['region'];
  const configuredRegions = [...ownDatabaseUrls(regionStores).keys()];
  const agentRegions = agents.map(({ plan }) => plan.placement?.['region']);
  const warn = (detail: string): void => node.report('warn', detail);
  const stores = new RegionStores(main, fleet, regionStores, (url) =>
    openDatabase(url, security, { onConnectionLimit: warn }),
  );
  const regions: NodeRegions = {
    own: null,
    stores: () => stores.read(),
    place: (host) => host,
    close: () => stores.close(),
  };
  try {
    // If the fleet has agents defined with `shard()`, check that requests for them are stored in
    // their own region.
    const [shard] = findShardSupport(agents);
    const registeredRegions =
      configuredRegions.length === 0 && shard === undefined
        ? []
        : await readRegions(main, fleet.name);
    shard?.checkResidency(agents, [
      ...configuredRegions,
      ...registeredRegions.flatMap(({ name, id }) => (id === null ? [] : [name])),
    ]);
    const known = registeredRegions.map(({ name }) => name);
    const unknown = configuredRegions.find(
      (name) => !agentRegions.includes(name) && !known.includes(name),
    );
    if (unknown !== undefined) {
      throw new InvalidOptionError(
        `the region ${unknown} is given a database, but no agent of the fleet ${fleet.name} has the placement region=${unknown}`,
      );
    }
    const database = nodeRegion === undefined ? null : await stores.connect(nodeRegion);
    if (database !== null) await checkDatabase(database, warn);
    for (const name of configuredRegions) {
      await registerRegion(main, fleet, name, await stores.connect(name));
    }
    if (nodeRegion === undefined) return regions;

    // The choice of a database is permanent, so a forgotten URL must not make it.
    const isChosen =
      Object.hasOwn(regionStores, nodeRegion) ||
      (await readRegions(main, fleet.name)).some(({ name }) => name === nodeRegion);
    if (!isChosen) {
      if (agentRegions.includes(nodeRegion)) throw noDatabaseError(nodeRegion);
      // The label stores nothing yet, unless the fleet has partitions there for agents that this
      // node lacks.
      const place = (host: LeasedHost): LeasedHost => {
        if (host.labels?.['region'] === nodeRegion) throw noDatabaseError(nodeRegion);
        return host;
      };
      return { ...regions, place };
    }

    const region = await registerRegion(main, fleet, nodeRegion, database);
    if (database === null) return regions;
    await migrateHistory(database);
    const stopCopying = copyProgress(node, nodeRegion, database);
    return {
      ...regions,
      own: { name: nodeRegion, database },
      place: (host) =>
        host.labels?.['region'] === nodeRegion ? storedIn(database, region, node, host) : host,
      close: () => stopCopying().then(() => stores.close()),
    };
  } catch (error) {
    await stores.close();
    throw error;
  }
}

function noDatabaseError(region: string): InvalidOptionError {
  return new InvalidOptionError(
    `this is the first node of the region ${region}, and it has no URL for the region's database: pass --region-store ${region}=URL, or ${region}=${MAIN_DATABASE} to keep the region's data in the main database for good. In a program, pass regionStores`,
  );
}

/**
 * Wraps a partition (`host`) so that it opens its store in the region's database. Its lease stays
 * in the main database.
 */
function storedIn(
  database: Database,
  region: Region,
  node: ClusterNode,
  host: LeasedHost,
): LeasedHost {
  const { database: main, fleet } = node;
  const leases = new Leases(main, fleet.name, node.session);
  return {
    ...host,
    async open(lease) {
      const { lost } = lease;
      const backend = postgresBackend({
        database,
        cipher: await node.cipher(),
        owner: fleet.name,
        lost,
        // Decides whether this node may open the store. The lease is in another database, so this
        // transaction cannot lock it, and another node may take it right after the check. That is
        // safe, because the transaction has locked the host's row. The other node must wait for
        // that lock, so it gets a higher incarnation number, and this node's commits are then
        // rejected.
        async mayOpen(transaction) {
          await checkRegion(transaction, database.name, fleet, region);
          await checkProgress(transaction, database.name, main, fleet.name, host.name);
          return !lost.aborted && leases.isHeld(main, host.name);
        },
      });
      return host.open({ ...lease, backend: { ...lease.backend, ...backend } });
    },
  };
}

/**
 * Periodically copies the region's commit numbers and budget accounts to the main database.
 * `checkProgress` uses the commit numbers to detect a regional database that has lost commits.
 * Returns a function that stops after one last copy.
 */
function copyProgress(node: ClusterNode, region: string, database: Database): () => Promise<void> {
  const copy = progressCopier(database, node.database, node.fleet.name);
  const stop = new AbortController();
  let failure: string | null = null;
  node.monitor({ degraded: () => (failure === null ? [] : [failure]) });
  const running = (async () => {
    for (let isLast = false; !isLast;) {
      isLast = await sleep(READ_MS, false, { signal: stop.signal }).catch(() => true);
      const problem = await copy().then(() => null, errorMessage);
      if (problem !== null && failure === null) {
        node.report('warn', `the region ${region} cannot work: ${problem}`);
      }
      failure = problem && `the region ${region} cannot work: ${problem}`;
    }
  })();
  return () => (stop.abort(), running);
}
