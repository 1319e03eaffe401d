/**
 * Exports and applies the list of erasures, which carries them over a restore into empty state
 * directories. It has hashes, times, the ids of memories and messages, and revoked keys, but no
 * user's id and no text.
 */
import { existsSync } from 'node:fs';
import { basename, dirname, join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { errorMessage, SkeinError } from '../core/kernel/index.ts';
import { connectCluster, openDatabase } from '../features/fleet/cluster/client.ts';
import {
  addPendingChats,
  createErasureLog,
  mergeRevocations,
  readLog,
} from '../features/fleet/cluster/users/erasure-log.ts';
import {
  addPendingErasures,
  addPendingMemories,
  type FleetErasure,
  listErasures,
  readPendingMemories,
} from '../features/fleet/cluster/users/erasure-table.ts';
import {
  collectErased,
  type ErasedMemories,
  erasedInReplicas,
  inspectDatabaseMemory,
} from '../features/fleet/cluster/memory/memory-inspection.ts';
import { recordPath, recordPaths } from '../features/fleet/cluster/node-record.ts';
import { markErasuresApplied } from '../features/fleet/cluster/users/restore-notice.ts';
import { isLive, readRoster } from '../features/fleet/cluster/roster.ts';
import { findStoredFleet, storedFleets } from '../features/fleet/cluster/settings.ts';
import type { NodeInfo } from '../features/fleet/cluster/types.ts';
import { partitionDirectory } from '../features/fleet/names.ts';
import { askRemoteFleet } from '../features/fleet/users/methods.ts';
import {
  formatNote,
  noteId,
  readDeletedChats,
  readErasures,
} from '../features/fleet/users/erasure-file.ts';
import {
  describeAwaitedList,
  endErasureWait,
  listAwaitingErasures,
} from '../features/fleet/users/erasure-wait.ts';
import { readLocalRevocations } from '../features/fleet/users/revocations.ts';
import {
  askEmbeddedFleet,
  embeddedOutlines,
  repeatRevocations,
} from '../features/fleet/users/stopped.ts';
import type { ChatNote, FleetTask, RevocationNote } from '../features/fleet/users/types.ts';
import type { Database } from '../runtime/postgres/index.ts';
import type { ClusterSettings } from './location.ts';
import { connectToFleet } from './running-fleet.ts';

export type { FleetErasure };

const LEASE_POLL_MS = 250;

type InFleet<Note> = Note & { readonly fleet: string };

export interface ErasureList {
  readonly erasures: readonly FleetErasure[];
  readonly chats: readonly InFleet<ChatNote>[];
  readonly revocations: readonly InFleet<RevocationNote>[];
  /** Every embedded fleet whose erasures are all in the list, even if it has none. */
  readonly embedded: readonly string[];
  /** Every clustered fleet that the list covers, with the ids of its erased memories. */
  readonly clusters: readonly { readonly fleet: string; readonly memories: readonly string[] }[];
}

export interface AppliedErasures {
  readonly fleet: string;
  readonly erasures: number;
  readonly memories: number;
  readonly chats: number;
  readonly revocations: number;
  /** True if no node of the cluster is up. The first one that starts then repeats the erasures. */
  readonly pending: boolean;
  readonly unreached: readonly string[];
}

/**
 * Lists the erasures of the state directory's embedded fleets and nodes, and those in the
 * configured database: of all fleets, or `only` of one. `unreached` says why some may be missing.
 */
export async function exportErasures(
  home: string,
  cluster: ClusterSettings,
  only: string | null,
): Promise<ErasureList & { readonly unreached: readonly string[] }> {
  const nodes = recordPaths(home).map((path) => ({
    fleet: basename(dirname(path)),
    directory: dirname(path),
  }));
  const embedded = embeddedOutlines(home).map(({ name }) => ({
    fleet: name,
    directory: partitionDirectory(home, name, 0),
  }));
  const isChosen = ({ fleet }: InFleet<object>): boolean => fleet === (only ?? fleet);
  if (nodes.length + embedded.length === 0 && cluster.store === undefined) {
    throw new SkeinError('not-found', `there is no fleet in ${home}: pass --home or --store`);
  }
  const parts: Partial<ErasureList>[] = [];
  const unreached: string[] = [];
  const addMemories = (fleet: string, { erased, problems }: ErasedMemories): void => {
    parts.push({ clusters: [{ fleet, memories: erased }] });
    unreached.push(...problems);
  };
  const report = (error: unknown): never[] => {
    unreached.push(errorMessage(error));
    return [];
  };
  for (const { fleet, directory } of [...embedded, ...nodes].filter(isChosen)) {
    parts.push({
      erasures: inFleet(fleet, readErasures(directory)),
      chats: inFleet(fleet, readDeletedChats(directory)),
      revocations: inFleet(fleet, await readLocalRevocations(directory).catch(report)),
    });
  }
  const waiting = listAwaitingErasures(home);
  for (const { fleet } of embedded.filter(isChosen)) {
    if (waiting.includes(fleet)) unreached.push(describeAwaitedList(fleet));
    else parts.push({ embedded: [fleet] });
  }
  for (const { fleet } of nodes.filter(isChosen)) {
    addMemories(fleet, await erasedInReplicas(home, fleet));
  }
  if (cluster.store !== undefined) {
    await withDatabase(cluster, async (database) => {
      parts.push({ erasures: (await listErasures(database)).filter(isChosen) });
      for (const { name: fleet } of await storedFleets(database)) {
        if (!isChosen({ fleet })) continue;
        const { erasures, chats } = await readLog(database, fleet);
        const revocations = inFleet(fleet, await mergeRevocations(database, fleet, []));
        parts.push({
          erasures: inFleet(fleet, erasures),
          chats: inFleet(fleet, chats),
          revocations,
        });
        addMemories(fleet, await erasedInDatabases(cluster, fleet));
      }
    }).catch(report);
  }
  return { ...mergeLists(parts), unreached };
}

/** The list with which an operator says that nothing was erased or revoked since the backup. */
export async function emptyErasureList(
  home: string,
  cluster: ClusterSettings,
  only: string | null,
): Promise<ErasureList> {
  if (cluster.store === undefined) return mergeLists([{ embedded: listAwaitingErasures(home) }]);
  const fleets = await withDatabase(cluster, async (database) => {
    const all = only === null ? await storedFleets(database) : [];
    return all.length > 0 ? all : [await findStoredFleet(database, only ?? undefined)];
  });
  return mergeLists([{ clusters: fleets.map(({ name }) => ({ fleet: name, memories: [] })) }]);
}

async function erasedInDatabases(cluster: ClusterSettings, fleet: string): Promise<ErasedMemories> {
  const client = await connectCluster({ ...cluster, store: cluster.store!, fleet });
  try {
    const keys = await client.cipher().catch((error: unknown) => {
      if (error instanceof SkeinError && error.code === 'key-missing') return 'no-key' as const;
      throw error;
    });
    const { databases, unreached } = await client.stores();
    const inspections = await Promise.all(
      databases.map((one) => inspectDatabaseMemory(one, client.fleet, keys)),
    );
    const { erased, problems } = collectErased(inspections.filter((one) => one !== null));
    return {
      erased: [...erased, ...(await readPendingMemories(client.database, fleet))],
      problems: [...problems, ...unreached.map(({ problem }) => problem)],
    };
  } finally {
    await client.close();
  }
}

function inFleet<Note>(fleet: string, notes: readonly Note[]): InFleet<Note>[] {
  return notes.map((note) => ({ fleet, ...note }));
}

/**
 * Of two copies of a note, the longer wins: an erasure that says `common`, or a revocation with its
 * names.
 */
function mergeLists(parts: readonly Partial<ErasureList>[]): ErasureList {
  const distinct = <Note extends FleetErasure | InFleet<RevocationNote>>(
    notes: Note[],
    id: (note: Note) => string,
  ): Note[] => {
    const byLength = notes.toSorted((a, b) => formatNote(a).length - formatNote(b).length);
    return [
      ...new Map(byLength.map((note) => [`${note.fleet} ${id(note)}`, note])).values(),
    ].toSorted((a, b) => a.at - b.at);
  };
  const erasures = parts.flatMap((part) => part.erasures ?? []);
  const chats = parts.flatMap((part) => part.chats ?? []);
  const revocations = parts.flatMap((part) => part.revocations ?? []);
  const clusters = parts.flatMap((part) => part.clusters ?? []);
  return {
    erasures: distinct(erasures, noteId),
    chats: distinct(chats, noteId),
    revocations: distinct(revocations, ({ key }) => key),
    embedded: parts.flatMap((part) => part.embedded ?? []),
    clusters: Array.from(
      Map.groupBy(clusters, ({ fleet }) => fleet),
      ([fleet, found]) => ({
        fleet,
        memories: [...new Set(found.flatMap(({ memories }) => memories))].toSorted(),
      }),
    ),
  };
}

/**
 * Repeats what the list's fleets, or `only` one of them, have not completed. Unless the list has
 * `gaps`, those that waited for it may then start.
 */
export async function applyErasures(
  home: string,
  cluster: ClusterSettings,
  list: ErasureList & { readonly gaps: readonly string[] },
  only: string | null,
): Promise<AppliedErasures[]> {
  const results: AppliedErasures[] = [];
  const waiting = cluster.store === undefined ? listAwaitingErasures(home) : [];
  const listed = [...list.erasures, ...list.chats, ...list.revocations, ...list.clusters].map(
    ({ fleet }) => fleet,
  );
  for (const fleet of new Set([...listed, ...waiting].filter((name) => name === (only ?? name)))) {
    const isOwn = (entry: InFleet<object>): boolean => entry.fleet === fleet;
    const own = {
      erasures: list.erasures.filter(isOwn),
      chats: list.chats.filter(isOwn),
      revocations: list.revocations.filter(isOwn),
    };
    const memories = list.clusters.filter(isOwn).flatMap((entry) => entry.memories);
    const isComplete =
      list.gaps.length === 0 && (listed.includes(fleet) || list.embedded.includes(fleet));
    const apply = async (): Promise<string[] | null> => {
      const remaining = await applyToFleet(home, cluster, fleet, own, memories);
      if (!waiting.includes(fleet)) return remaining;
      if (!isComplete) {
        return [
          ...(remaining ?? []),
          `the list does not cover it, so ${describeAwaitedList(fleet)}`,
        ];
      }
      endErasureWait(home, fleet);
      return remaining;
    };
    const unreached = await apply().catch((error: unknown) => [errorMessage(error)]);
    results.push({
      fleet,
      erasures: own.erasures.length,
      memories: memories.length,
      chats: own.chats.length,
      revocations: own.revocations.length,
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
  { erasures, chats, revocations }: Omit<ErasureList, 'embedded' | 'clusters'>,
  memories: readonly string[],
): Promise<string[] | null> {
  const task = {
    do: 'repeat',
    erasures: erasures.map(({ user, at, common }) => ({
      user,
      at,
      ...(common === true && { common }),
    })),
    chats,
  } as const;
  if (given.store === undefined) {
    // A node's record may name the database from before the restore.
    if (existsSync(recordPath(home, fleet))) {
      throw new Error('it runs in a cluster: pass --store with the restored database');
    }
    if (memories.length > 0) {
      throw new Error(
        'the list has memories of a cluster: pass --store with the restored database',
      );
    }
    if (!existsSync(join(partitionDirectory(home, fleet, 0), 'store.db'))) {
      throw new Error(`${home} has no such fleet`);
    }
    return [
      ...(await repeatRevocations(home, fleet, revocations)),
      ...(await askEmbeddedFleet(home, fleet, task)),
    ];
  }
  const isUp = await withDatabase(given, async (database) => {
    await findStoredFleet(database, fleet);
    await addPendingErasures(database, fleet, task.erasures);
    await addPendingMemories(database, fleet, memories);
    await createErasureLog(database, fleet);
    await addPendingChats(database, fleet, chats);
    await mergeRevocations(database, fleet, revocations);
    return (await readRoster(database, fleet)).nodes.some(isWorking);
  });
  const isRunning = isUp && (await withDatabase(given, (database) => renewsLease(database, fleet)));
  const unreached = isRunning ? await repeatOnNodes(home, given, fleet, task) : null;
  await withDatabase(given, (database) => markErasuresApplied(database, fleet));
  return unreached;
}

/** A node that waits for the list accepts no partition yet. */
function isWorking(node: NodeInfo): boolean {
  return isLive(node) && node.accepts.length > 0;
}

/**
 * Waits until a node renews its lease, or all leases have expired. A restored database lists the
 * nodes of its backup.
 */
async function renewsLease(database: Database, fleet: string): Promise<boolean> {
  const expiries = async (): Promise<number[]> =>
    (await readRoster(database, fleet)).nodes.filter(isWorking).map(({ expiresAt }) => expiresAt);
  const before = new Set(await expiries());
  for (;;) {
    const now = await sleep(LEASE_POLL_MS).then(expiries);
    if (now.length === 0) return false;
    if (now.some((expiry) => !before.has(expiry))) return true;
  }
}

/** Returns null if no node is running after all. */
async function repeatOnNodes(
  home: string,
  given: ClusterSettings,
  fleet: string,
  task: FleetTask<'repeat'>,
): Promise<string[] | null> {
  const link = await connectToFleet(home, given, fleet).catch((error: unknown) => {
    // A restored database lists the nodes that ran during the backup, until their leases expire.
    if (error instanceof SkeinError && error.code === 'not-running') return null;
    throw error;
  });
  try {
    return link && (await askRemoteFleet((request) => link.connection.request(request), task));
  } finally {
    await link?.close();
  }
}

async function withDatabase<T>(
  { store, security = {} }: ClusterSettings,
  use: (database: Database) => Promise<T>,
): Promise<T> {
  const database = await openDatabase(store!, security, { connections: 1 });
  try {
    return await use(database);
  } finally {
    await database.close();
  }
}
