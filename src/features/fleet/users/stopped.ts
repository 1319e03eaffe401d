/**
 * Erases and exports the users of an embedded fleet that is not running, directly in its files. A
 * user's open messages are cancelled at the fleet's next start.
 */
import { randomBytes } from 'node:crypto';
import { existsSync } from 'node:fs';
import { join } from 'node:path';
import { DEAD_INDEX_TABLE, DEAD_TABLE, HOST_ACTOR } from '../../../core/contracts/host.ts';
import { canonicalJson, type Id, SkeinError, type AnswerTo } from '../../../core/kernel/index.ts';
import type { RecordWrite } from '../../../core/ports/index.ts';
import { hostAddress } from '../../../platform/host-address.ts';
import { namesIn } from '../../../runtime/embedded/paths.ts';
import { witnessPath } from '../../../runtime/embedded/places.ts';
import { sqliteErasable } from '../../../runtime/embedded/store/erasable.ts';
import {
  type ClosedStore,
  withClosedStore,
} from '../../../runtime/embedded/store/pruning/prune-closed.ts';
import { EmptyStoreError, queryStore } from '../../../runtime/embedded/store/reading.ts';
import {
  COLD_KEY_TABLE,
  type ErasureRequest,
  FLOW_ACTOR,
  FLOW_RECORD_VERSION,
  PARTS_MAX,
  STATE_TABLE,
  USER_TABLE,
} from '../engine/core/index.ts';
import { erasureNotice } from '../engine/core/entities.ts';
import { encodeMessageRecord, ITEM_TABLE, PAYLOAD_TABLE } from '../engine/core/items.ts';
import { stateKey } from '../engine/core/state.ts';
import { findShardsOffering } from '../../../migrations/features/fleet/shards/shard-stores.ts';
import { fileBacklog } from '../backlog/file.ts';
import { connectInHome } from '../client/connection.ts';
import { offeringFleets } from '../embedded/offers-file.ts';
import type { StoredOutline } from '../inspect/source.ts';
import { FleetMemory, WITHOUT_MODELS } from '../memory/fleet-memory.ts';
import { partitionDirectory, partitionHost, shardName } from '../names.ts';
import { performFleetTask, repeatErasures } from './erase.ts';
import { askRemoteFleet, type ServedUsers, userMethods } from './methods.ts';
import { performNodeTask } from './node-data.ts';
import { readRepeatable } from './erasure-file.ts';
import { KeyFile } from '../keys/key-file.ts';
import { missingRevocationRows } from './revocations.ts';
import { type PartitionWriter, performTask } from './partition-eraser.ts';
import { storedOutline } from './user-data.ts';
import type { FleetTask, Holders, Offerers, RevocationNote, FleetTasks } from './types.ts';

const RECONNECT_MS = 30_000;

/**
 * Calls `use` with the erase and export methods. Rejects with a `StoreError` of the code `busy` if
 * the fleet is running.
 */
export function withStoppedFleet<T>(
  home: string,
  fleet: string,
  use: (users: ServedUsers) => Promise<T>,
): Promise<T> {
  return withHolders(home, fleet, (holders) => use(userMethods(async () => holders, false)));
}

/** Repeats the recorded erasures after a restore. Returns notes on what they could not erase. */
export async function repeatStoppedErasures(home: string, fleet: string): Promise<string[]> {
  const erasures = readRepeatable(partitionDirectory(home, fleet, 0));
  return erasures === null
    ? []
    : withHolders(home, fleet, (holders) =>
        repeatErasures(holders, erasures, { isRunning: false }),
      );
}

/** Sends a task to a fleet's process, or carries it out in its files if it is not running. */
export async function askEmbeddedFleet<Name extends keyof FleetTasks>(
  home: string,
  fleet: string,
  task: FleetTask<Name>,
): Promise<AnswerTo<FleetTasks, Name>> {
  const connection = await connectIfRunning(home, fleet);
  if (connection !== null) return askRemoteFleet((request) => connection.request(request), task);
  return withHolders(home, fleet, (holders) => performFleetTask(holders, task, false));
}

/** Repeats revocations after a restore. Returns notes on those that remain. */
export async function repeatRevocations(
  home: string,
  fleet: string,
  notes: readonly RevocationNote[],
): Promise<string[]> {
  const file = (): KeyFile => new KeyFile(partitionDirectory(home, fleet, 0));
  const findMissing = async (): Promise<string[]> =>
    missingRevocationRows(await file().read(), notes).map(([id]) => id);
  const missing = await findMissing();
  if (missing.length === 0) return [];
  const connection = await connectIfRunning(home, fleet);
  // The store's lock keeps the fleet from starting meanwhile.
  if (connection === null) {
    await withHolders(home, fleet, () =>
      file().write((stored) => missingRevocationRows(stored, notes)),
    );
  } else {
    // A running fleet refuses a key that was registered after the backup.
    const keys = missing.flatMap((id) => (id.startsWith('key/') ? id.slice('key/'.length) : []));
    await Promise.allSettled(
      keys.map((key) => connection.request({ op: 'mesh', do: 'revoke', targets: [key] })),
    );
  }
  return (await findMissing()).length === 0
    ? []
    : ['some revocations cannot be added while the fleet runs: stop it, and repeat this'];
}

export function connectIfRunning(
  home: string,
  fleet: string,
): Promise<Awaited<ReturnType<typeof connectInHome>> | null> {
  return connectInHome(home, fleet, 0, RECONNECT_MS).catch((error: unknown) => {
    if (error instanceof SkeinError && error.code === 'not-running') return null;
    throw error;
  });
}

/** The outlines of the embedded fleets, as they last ran. */
export function embeddedOutlines(home: string): StoredOutline[] {
  return readInEachStore<StoredOutline>(home, FLOW_ACTOR, 'outline', FLOW_ACTOR).filter(
    ({ isFleet }) => isFleet === true,
  );
}

/** The embedded fleets, besides `except`, that offer a contract, and the stored shards that did. */
export function findOfferers(home: string, except: string, type: string): Offerers {
  // The shard `fleet-NAME` belongs to that fleet, which erases it itself.
  const isFleetShard = (name: string): boolean =>
    name.startsWith(shardName('')) &&
    existsSync(partitionDirectory(home, name.slice(shardName('').length), 0));
  return {
    fleets: offeringFleets(home, except, type, 'all'),
    shards: findShardsOffering(home, type).filter((name) => !isFleetShard(name)),
  };
}

function readInEachStore<T>(home: string, actor: string, table: string, key: string): T[] {
  return namesIn(join(home, 'hosts')).flatMap((id) => {
    const path = join(home, 'hosts', id, 'store.db');
    try {
      return existsSync(path)
        ? queryStore(path, [{ actor, table, keys: [key] }])[0]!.map(
            ({ value }) => JSON.parse(value) as T,
          )
        : [];
    } catch (error) {
      if (error instanceof EmptyStoreError) return [];
      throw error;
    }
  });
}

/**
 * Opens the fleet's store and memory, and passes them to `use` as `Holders`: the places that the
 * tasks of an erasure or export are sent to.
 */
function withHolders<T>(
  home: string,
  fleet: string,
  use: (holders: Holders) => Promise<T>,
): Promise<T> {
  const directory = partitionDirectory(home, fleet, 0);
  const path = join(directory, 'store.db');
  return withClosedStore(
    path,
    { path: witnessPath(home), name: `host/flow/${fleet}` },
    async (closed) => {
      const store = sqliteErasable(path, closed.store);
      const writer = closedStoreWriter(closed, hostAddress('flow', partitionHost(fleet, 0)));
      const memory = new FleetMemory(home, fleet, WITHOUT_MODELS);
      try {
        return await use({
          fleet,
          others: {
            offering: async (type) => findOfferers(home, fleet, type),
            ask: (name, task) => askEmbeddedFleet(home, name, task),
          },
          partitions: [
            { name: `the fleet ${fleet}`, ask: (task) => performTask(store, writer, task) },
          ],
          nodes: [
            {
              name: `the memory of ${fleet}`,
              ask: (task) => performNodeTask({ home, fleet, directory, memories: [memory] }, task),
            },
          ],
          backlogs: [fileBacklog(home, fleet)],
          fields: (await storedOutline(store))?.users ?? {},
          isCluster: false,
        });
      } finally {
        await memory.close();
      }
    },
  );
}

/**
 * Commits an erasure's changes directly to the store, in place of the flow actor. A write of null
 * deletes a record. `stops` names the tables of unfinished work that it may delete from, and a
 * `mark` is a record of the erasure's progress.
 */
function closedStoreWriter({ commit }: ClosedStore, address: string): PartitionWriter {
  const write = (
    table: string,
    key: string,
    value: string | null = null,
    actor = FLOW_ACTOR,
  ): RecordWrite => ({
    actor,
    table,
    key,
    version: FLOW_RECORD_VERSION,
    value,
  });
  return {
    stops: ['retained', COLD_KEY_TABLE, 'signal', 'breaker', 'step'],
    dropLetter: (key) =>
      commit(
        [DEAD_TABLE, DEAD_INDEX_TABLE].map((table) => write(table, key, null, HOST_ACTOR)),
        [{ kind: 'decision', body: { letter: key, done: 'dropped', by: 'an erasure' } }],
      ),
    apply({ records = [], states = [], entityVersions = {}, mark, entry }: ErasureRequest) {
      const parts = states.flatMap((owner) =>
        Array.from({ length: PARTS_MAX }, (_, index) => write(STATE_TABLE, stateKey(owner, index))),
      );
      // The entity's agent finds these in its queue at the next start.
      const notices = Object.entries(entityVersions).flatMap(([owner, version]) => {
        const id = `${randomBytes(15).toString('hex')}00` as Id;
        const { agent, message } = erasureNotice(owner, version, address, id, Date.now());
        const fields = {
          agent,
          type: message.type,
          correlation: id,
          at: message.time,
          orderingKey: owner.slice(agent.length + 1),
        };
        return [
          write(ITEM_TABLE, `${agent}/${id}`, canonicalJson(fields)),
          write(PAYLOAD_TABLE, `${agent}/${id}`, canonicalJson(encodeMessageRecord(message))),
        ];
      });
      const marks = mark === undefined ? [] : [write(USER_TABLE, mark, 'true')];
      return commit(
        [...records.map(([table, key]) => write(table, key)), ...parts, ...notices, ...marks],
        entry === undefined ? [] : [entry],
      );
    },
  };
}
