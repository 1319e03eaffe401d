/**
 * Implements `skein migrate`: copies a stopped embedded (SQLite) fleet into PostgreSQL, so that it
 * can run as a cluster. It deletes nothing, and can be repeated after an interruption.
 */
import { existsSync } from 'node:fs';
import { join } from 'node:path';
import { checkArgument, SkeinError } from '../../../core/kernel/index.ts';
import { witnessPath } from '../../../runtime/embedded/index.ts';
import type { HostRow } from '../../../runtime/embedded/store/database.ts';
import {
  isMoved,
  markMoved,
  unmarkMoved,
} from '../../../runtime/embedded/store/history/history-moved.ts';
import { verifyLedger } from '../../../runtime/embedded/store/ledger/ledger-check.ts';
import { readStoreStatus, withSnapshot } from '../../../runtime/embedded/store/reading.ts';
import { fleetHeads } from '../../../runtime/postgres/history-rows.ts';
import { migrateHistory } from '../../../runtime/postgres/history-tables.ts';
import {
  type ImportedStore,
  importStore,
  storeFingerprint,
} from '../../../runtime/postgres/import.ts';
import { type Database, trialCommit } from '../../../runtime/postgres/index.ts';
import { KeyFile } from '../keys/key-file.ts';
import { KeyTable } from '../keys/key-table.ts';
import { aFleetName, partitionDirectory } from '../names.ts';
import { openDatabase } from './client.ts';
import { importControl } from './control/import.ts';
import { importMemory } from './memory/memory.ts';
import type { SecurityOptions } from './security/options.ts';
import { ensureFleetSettings, storedFleets } from './settings.ts';
import { refuseWhileAwaitingErasures } from '../users/erasure-wait.ts';

export interface ImportOptions {
  readonly home: string;
  readonly fleet: string;
  readonly store: string;
  readonly security?: SecurityOptions | undefined;
}

export interface ImportedFleet {
  /** The database's address, without credentials. */
  readonly database: string;
  /** What was copied, or null if an earlier call had already copied the store. */
  readonly copied: ImportedStore | null;
}

export async function importFleet({
  home,
  fleet,
  store,
  security = {},
}: ImportOptions): Promise<ImportedFleet> {
  const path = embeddedStore(home, fleet);
  refuseWhileAwaitingErasures(home, fleet);
  const opened = readStoreStatus(path)?.opened;
  if (opened?.alive === true) {
    throw migrationError(`the fleet ${fleet} is running in process ${opened.pid}: stop it first`);
  }
  const database = await openDatabase(store, security, { connections: 2 });
  try {
    await trialCommit(database);
    await migrateHistory(database);
    const isCopied = await isCopiedTo(database, fleet, path);
    if (!isCopied) {
      const [finding] = verifyLedger(path, {
        witness: witnessPath(home),
        name: `host/flow/${fleet}`,
      }).findings;
      if (finding !== undefined) {
        throw migrationError(
          `the ledger of the fleet ${fleet} fails verification: ${finding.detail}`,
        );
      }
      if (isMoved(path) && !(await storedFleets(database)).some(({ name }) => name === fleet)) {
        throw migrationError(
          `the fleet ${fleet} was moved to another database: run skein migrate ${fleet} --undo to use this copy again`,
        );
      }
    }
    // Using a single partition preserves the order per key, the deduplication keys and the sequence
    // numbers of the outputs.
    const settings = await ensureFleetSettings(database, fleet, { partitions: 1 });
    await importControl(database, home);
    markMoved(
      path,
      `the fleet ${fleet} was moved to PostgreSQL at ${database.name}: start it with --store, or run skein migrate ${fleet} --undo`,
    );
    const copied = isCopied
      ? null
      : await importStore(database, path, fleet).catch((cause: Error) => {
          const next = `repeat the command, or run skein migrate ${fleet} --undo to start the embedded fleet again`;
          throw new SkeinError('not-migrated', `${cause.message}; nothing is lost: ${next}`, {
            cause,
          });
        });
    await importMemory(database, settings, home);
    await KeyTable.merge(
      database,
      fleet,
      await new KeyFile(partitionDirectory(home, fleet, 0)).read(),
    );
    return { database: database.name, copied };
  } finally {
    await database.close();
  }
}

/**
 * Removes the "moved" mark that `importFleet` put on the SQLite store, so that the embedded fleet
 * can start again. Returns false if the fleet was not migrated.
 */
export function undoImport(home: string, fleet: string): boolean {
  const path = embeddedStore(home, fleet);
  if (!isMoved(path)) return false;
  unmarkMoved(path);
  return true;
}

/**
 * Whether an earlier call has already copied the SQLite store at `path`, in its current state, to
 * the database. Throws if the database has another fleet of this name, or an older copy.
 */
async function isCopiedTo(database: Database, fleet: string, path: string): Promise<boolean> {
  const [head] = await fleetHeads(database, fleet);
  const settings = (await storedFleets(database)).find(({ name }) => name === fleet);
  if (head === undefined && (settings?.partitions ?? 1) === 1) return false;
  const source = withSnapshot(path, (store) =>
    storeFingerprint(store.prepare('SELECT * FROM host').get() as unknown as HostRow),
  );
  const same = 'SELECT 1 FROM skein.history_import WHERE host = $1 AND source = $2';
  if ((await database.query(same, [head?.id ?? null, source])).length > 0) return true;
  throw migrationError(
    `PostgreSQL at ${database.name} already holds a fleet ${fleet} with other data: use another database`,
  );
}

function embeddedStore(home: string, fleet: string): string {
  checkArgument('skein migrate', 'fleet', fleet, aFleetName);
  const path = join(partitionDirectory(home, fleet, 0), 'store.db');
  if (!existsSync(path) || readStoreStatus(path) === null) {
    throw migrationError(`${home} holds no embedded fleet ${fleet}`);
  }
  return path;
}

function migrationError(message: string): SkeinError {
  return new SkeinError('not-migrated', message);
}
