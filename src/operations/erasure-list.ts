/**
 * Exports and applies the list of erasures, which carries them over a restore into empty state directories. It has hashes and
 * times, and no user's id.
 */
import { existsSync } from 'node:fs';
import { basename, dirname, join } from 'node:path';
import { errorMessage, SkeinError } from '../core/kernel/index.ts';
import { openDatabase } from '../features/fleet/cluster/client.ts';
import { addPendingErasures, type FleetErasure, listErasures } from '../features/fleet/cluster/erasure-table.ts';
import { recordPath, recordPaths } from '../features/fleet/cluster/node-record.ts';
import { isLive, readRoster } from '../features/fleet/cluster/roster.ts';
import { findStoredFleet } from '../features/fleet/cluster/settings.ts';
import { partitionDirectory } from '../features/fleet/names.ts';
import { askRemoteFleet } from '../features/fleet/users/methods.ts';
import { readErasures } from '../features/fleet/users/node-data.ts';
import { askEmbeddedFleet, embeddedOutlines } from '../features/fleet/users/stopped.ts';
import type { Database } from '../runtime/postgres/index.ts';
import type { ClusterSettings } from './location.ts';
import { connectToFleet } from './running-fleet.ts';

export type { FleetErasure };

export interface AppliedErasures {
  readonly fleet: string;
  readonly erasures: number;
  /** True if no node of the cluster is up. The first one that starts then repeats the erasures. */
  readonly pending: boolean;
  readonly unreached: readonly string[];
}

/** Lists the erasures of the state directory's embedded fleets and nodes, and those in the configured database. */
export async function exportErasures(home: string, cluster: ClusterSettings): Promise<FleetErasure[]> {
  const directories = [
    ...embeddedOutlines(home).map(({ name }) => [name, partitionDirectory(home, name, 0)] as const),
    ...recordPaths(home).map((path) => [basename(dirname(path)), dirname(path)] as const),
  ];
  if (directories.length === 0 && cluster.store === undefined)
    throw new SkeinError('not-found', `there is no fleet in ${home}: pass --home or --store`);
  const all = [
    ...directories.flatMap(([fleet, directory]) => readErasures(directory).map((one) => ({ fleet, ...one }))),
    ...(cluster.store === undefined ? [] : await withDatabase(cluster, listErasures)),
  ];
  // Of two copies of an erasure, the one that says `common` wins.
  all.sort((a, b) => Number(a.common === true) - Number(b.common === true));
  return [...new Map(all.map((one) => [`${one.fleet} ${one.user} ${one.at}`, one])).values()].toSorted((a, b) => a.at - b.at);
}

/** Repeats those of the erasures that their fleets have not completed. */
export async function applyErasures(
  home: string,
  cluster: ClusterSettings,
  list: readonly FleetErasure[],
): Promise<AppliedErasures[]> {
  const results: AppliedErasures[] = [];
  for (const [fleet, erasures] of Map.groupBy(list, (one) => one.fleet)) {
    // oxlint-disable-next-line no-await-in-loop -- one fleet at a time, because they may call each other
    const unreached = await applyToFleet(home, cluster, fleet, erasures).catch((error: unknown) => [errorMessage(error)]);
    results.push({ fleet, erasures: erasures.length, pending: unreached === null, unreached: unreached ?? [] });
  }
  return results;
}

/** Returns what remains, or null if the erasures wait for a node. */
async function applyToFleet(
  home: string,
  given: ClusterSettings,
  fleet: string,
  list: readonly FleetErasure[],
): Promise<string[] | null> {
  const task = {
    do: 'repeat',
    erasures: list.map(({ user, at, common }) => ({ user, at, ...(common === true && { common }) })),
  } as const;
  if (given.store === undefined) {
    // A node's record may name the database from before the restore.
    if (existsSync(recordPath(home, fleet))) throw new Error('it runs in a cluster: pass --store with the restored database');
    if (!existsSync(join(partitionDirectory(home, fleet, 0), 'store.db'))) throw new Error(`${home} has no such fleet`);
    return (await askEmbeddedFleet(home, fleet, task)) as string[];
  }
  const isUp = await withDatabase(given, async (database) => {
    await findStoredFleet(database, fleet);
    await addPendingErasures(database, fleet, task.erasures);
    return (await readRoster(database, fleet)).nodes.some(isLive);
  });
  if (!isUp) return null;
  const link = await connectToFleet(home, given, fleet).catch((error: unknown) => {
    // A restored database lists the nodes that ran during the backup, until their leases expire.
    if (error instanceof SkeinError && error.code === 'not-running') return null;
    throw error;
  });
  try {
    return link && ((await askRemoteFleet((request) => link.connection.request(request), task)) as string[]);
  } finally {
    await link?.close();
  }
}

async function withDatabase<T>({ store, security = {} }: ClusterSettings, use: (database: Database) => Promise<T>): Promise<T> {
  const database = await openDatabase(store!, security, { connections: 1 });
  try {
    return await use(database);
  } finally {
    await database.close();
  }
}
