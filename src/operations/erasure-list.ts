/**
 * Exports and applies the list of erasures, which carries them over a restore into empty state directories. It has hashes,
 * times and the ids of memories, but no user's id and no text.
 */
import { existsSync } from 'node:fs';
import { basename, dirname, join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { errorMessage, SkeinError } from '../core/kernel/index.ts';
import { connectCluster, openDatabase } from '../features/fleet/cluster/client.ts';
import {
  addPendingErasures,
  addPendingMemories,
  type FleetErasure,
  listErasures,
  readPendingMemories,
} from '../features/fleet/cluster/erasure-table.ts';
import {
  collectErased,
  type ErasedMemories,
  erasedInReplicas,
  inspectDatabaseMemory,
} from '../features/fleet/cluster/memory-inspection.ts';
import { recordPath, recordPaths } from '../features/fleet/cluster/node-record.ts';
import { markErasuresApplied } from '../features/fleet/cluster/restore-notice.ts';
import { isLive, readRoster } from '../features/fleet/cluster/roster.ts';
import { findStoredFleet, storedFleets } from '../features/fleet/cluster/settings.ts';
import { partitionDirectory } from '../features/fleet/names.ts';
import { askRemoteFleet } from '../features/fleet/users/methods.ts';
import { readErasures } from '../features/fleet/users/node-data.ts';
import { askEmbeddedFleet, embeddedOutlines } from '../features/fleet/users/stopped.ts';
import type { FleetTask } from '../features/fleet/users/types.ts';
import type { Database } from '../runtime/postgres/index.ts';
import type { ClusterSettings } from './location.ts';
import { connectToFleet } from './running-fleet.ts';

export type { FleetErasure };

const LEASE_POLL_MS = 250;

export interface ErasureList {
  readonly erasures: readonly FleetErasure[];
  /** Every clustered fleet that the list covers, with the ids of its erased memories. */
  readonly clusters: readonly { readonly fleet: string; readonly memories: readonly string[] }[];
}

export interface AppliedErasures {
  readonly fleet: string;
  readonly erasures: number;
  readonly memories: number;
  /** True if no node of the cluster is up. The first one that starts then repeats the erasures. */
  readonly pending: boolean;
  readonly unreached: readonly string[];
}

/**
 * Lists the erasures of the state directory's embedded fleets and nodes, and those in the configured database: of all fleets, or
 * `only` of one. `unreached` says why some may be missing.
 */
export async function exportErasures(
  home: string,
  cluster: ClusterSettings,
  only: string | null,
): Promise<ErasureList & { readonly unreached: readonly string[] }> {
  const isChosen = (fleet: string): boolean => fleet === (only ?? fleet);
  const erasures = (await listUserErasures(home, cluster)).filter(({ fleet }) => isChosen(fleet));
  const local = recordPaths(home).map((path) => basename(dirname(path)));
  const stored = cluster.store === undefined ? [] : (await withDatabase(cluster, storedFleets)).map(({ name }) => name);
  const clusters: ErasureList['clusters'][number][] = [];
  const unreached: string[] = [];
  for (const fleet of new Set([...local, ...stored].filter(isChosen))) {
    const found = [
      await erasedInReplicas(home, fleet),
      ...(stored.includes(fleet) ? [await erasedInDatabases(cluster, fleet)] : []),
    ];
    clusters.push({ fleet, memories: [...new Set(found.flatMap(({ erased }) => erased))].toSorted() });
    unreached.push(...found.flatMap(({ problems }) => problems));
  }
  return { erasures, clusters, unreached };
}

async function erasedInDatabases(cluster: ClusterSettings, fleet: string): Promise<ErasedMemories> {
  const client = await connectCluster({ ...cluster, store: cluster.store!, fleet });
  try {
    const keys = await client.cipher().catch((error: unknown) => {
      if (error instanceof SkeinError && error.code === 'key-missing') return 'no-key' as const;
      throw error;
    });
    const { databases, unreached } = await client.stores();
    const inspections = await Promise.all(databases.map((one) => inspectDatabaseMemory(one, client.fleet, keys)));
    const { erased, problems } = collectErased(inspections.filter((one) => one !== null));
    return {
      erased: [...erased, ...(await readPendingMemories(client.database, fleet))],
      problems: [...problems, ...unreached.map(({ problem }) => problem)],
    };
  } finally {
    await client.close();
  }
}

async function listUserErasures(home: string, cluster: ClusterSettings): Promise<FleetErasure[]> {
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
export async function applyErasures(home: string, cluster: ClusterSettings, list: ErasureList): Promise<AppliedErasures[]> {
  const results: AppliedErasures[] = [];
  const byFleet = Map.groupBy(list.erasures, (one) => one.fleet);
  for (const fleet of new Set([...byFleet.keys(), ...list.clusters.map((one) => one.fleet)])) {
    const erasures = byFleet.get(fleet) ?? [];
    const memories = list.clusters.flatMap((one) => (one.fleet === fleet ? one.memories : []));
    // oxlint-disable-next-line no-await-in-loop -- one fleet at a time, because they may call each other
    const unreached = await applyToFleet(home, cluster, fleet, erasures, memories).catch((error: unknown) => [
      errorMessage(error),
    ]);
    results.push({
      fleet,
      erasures: erasures.length,
      memories: memories.length,
      pending: unreached === null,
      unreached: unreached ?? [],
    });
  }
  return results;
}

/** Returns what remains, or null if the erasures wait for a node. */
async function applyToFleet(
  home: string,
  given: ClusterSettings,
  fleet: string,
  list: readonly FleetErasure[],
  memories: readonly string[],
): Promise<string[] | null> {
  const task = {
    do: 'repeat',
    erasures: list.map(({ user, at, common }) => ({ user, at, ...(common === true && { common }) })),
  } as const;
  if (given.store === undefined) {
    // A node's record may name the database from before the restore.
    if (existsSync(recordPath(home, fleet))) throw new Error('it runs in a cluster: pass --store with the restored database');
    if (memories.length > 0) throw new Error('the list has memories of a cluster: pass --store with the restored database');
    if (!existsSync(join(partitionDirectory(home, fleet, 0), 'store.db'))) throw new Error(`${home} has no such fleet`);
    return (await askEmbeddedFleet(home, fleet, task)) as string[];
  }
  const isUp = await withDatabase(given, async (database) => {
    await findStoredFleet(database, fleet);
    await addPendingErasures(database, fleet, task.erasures);
    await addPendingMemories(database, fleet, memories);
    return (await readRoster(database, fleet)).nodes.some(isLive);
  });
  const unlessRestored = async (error: unknown): Promise<null> => {
    if (await withDatabase(given, (database) => renewsLease(database, fleet))) throw error;
    return null;
  };
  const unreached = isUp ? await repeatOnNodes(home, given, fleet, task).catch(unlessRestored) : null;
  await withDatabase(given, (database) => markErasuresApplied(database, fleet));
  return unreached;
}

/** Waits until a node renews its lease, or all leases have expired. A restored database lists the nodes of its backup. */
async function renewsLease(database: Database, fleet: string): Promise<boolean> {
  const expiries = async (): Promise<number[]> =>
    (await readRoster(database, fleet)).nodes.filter(isLive).map(({ expiresAt }) => expiresAt);
  const before = new Set(await expiries());
  for (;;) {
    const now = await sleep(LEASE_POLL_MS).then(expiries); // oxlint-disable-line no-await-in-loop -- polling
    if (now.length === 0) return false;
    if (now.some((expiry) => !before.has(expiry))) return true;
  }
}

/** Returns null if no node is running after all. */
async function repeatOnNodes(home: string, given: ClusterSettings, fleet: string, task: FleetTask): Promise<string[] | null> {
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
