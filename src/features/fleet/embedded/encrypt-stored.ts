/**
 * Encrypts the data that an embedded fleet stored before it was given a key. The fleet's key file
 * marks this work as pending until it completes, so an interrupted run is repeated.
 */
import { existsSync, rmSync } from 'node:fs';
import { join } from 'node:path';
import { hostId } from '../../../platform/host-address.ts';
import { witnessPath } from '../../../runtime/embedded/places.ts';
import { PolicyFiles } from '../../../runtime/embedded/policy/files.ts';
import { encryptColumns, encryptFiles, STORE_COLUMNS } from '../io/encrypt-existing.ts';
import { loadDataKey, markAllEncrypted } from '../../../runtime/embedded/store/encryption.ts';
import { sqliteErasable } from '../../../runtime/embedded/store/erasable.ts';
import {
  rebuildStore,
  withClosedStore,
} from '../../../runtime/embedded/store/pruning/prune-closed.ts';
import { MEMORY_REALM } from '../../memory/location.ts';
import { rekeyMemory } from '../../memory/maintenance.ts';
import { pendingDirectory } from '../../memory/pending-learns.ts';
import { fileBacklog } from '../backlog/file.ts';
import { memoryHost, partitionDirectory } from '../names.ts';
import { removeLeftovers } from '../users/leftovers.ts';

/**
 * Encrypts the fleet's store, blobs, backlog and memory in place. Returns a description of each
 * leftover copy of the data that could not be removed and so stays unencrypted. Rejects with a
 * `StoreError` of the code `busy` if the fleet is running.
 */
export async function encryptStored(home: string, fleet: string): Promise<string[]> {
  const directory = partitionDirectory(home, fleet, 0);
  const path = join(directory, 'store.db');
  const key = loadDataKey(directory)!;
  const host = memoryHost(fleet);
  if (existsSync(path)) {
    await withClosedStore(
      path,
      { path: witnessPath(home), name: `host/flow/${fleet}` },
      async ({ store }) => {
        encryptColumns(path, key, STORE_COLUMNS);
        await sqliteErasable(path, store).scrub();
        encryptFiles(join(directory, 'blobs'), (stored) => key.seal(key.open(stored)));
        encryptFiles(pendingDirectory(home, host), (stored) =>
          key.sealText(key.openText(stored.toString())),
        );
        // Delete the message search index, which is rebuilt from the journal.
        for (const suffix of ['-wal', '-shm', '']) {
          rmSync(join(directory, `search.db${suffix}`), { force: true });
        }
      },
    );
  }
  encryptColumns(join(directory, 'backlog.db'), key, { backlog: ['body', 'error'] });
  await fileBacklog(home, fleet).erase([]);
  const memoryStore = join(home, 'hosts', hostId(MEMORY_REALM, host), 'store.db');
  if (existsSync(memoryStore)) {
    await rekeyMemory({ home, host }, null);
    rebuildStore(memoryStore);
  }
  new PolicyFiles(home).expireDecisions(Infinity, hostId('flow', fleet));
  const left = removeLeftovers(home);
  markAllEncrypted(directory);
  return left;
}
