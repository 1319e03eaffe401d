/**
 * Accesses the SQLite file of an embedded fleet's backlog, the messages that were sent while the
 * fleet was down. Clients and the fleet each open it for one statement at a time.
 */
import { closeSync, existsSync, mkdirSync, openSync } from 'node:fs';
import { dirname } from 'node:path';
import { DatabaseSync } from 'node:sqlite';
import { errorMessage, StorageError } from '../../../core/kernel/index.ts';
import { NewerStoreError } from '../../../core/ports/store.ts';
import { syncPathSync } from '../../../runtime/embedded/atomic-file.ts';

const FORMAT = 1;
const LOCK_WAIT_MS = 10_000;
const SCHEMA = `BEGIN IMMEDIATE;
  CREATE TABLE IF NOT EXISTS backlog (
    position INTEGER PRIMARY KEY AUTOINCREMENT, fleet TEXT NOT NULL, id_hash TEXT NOT NULL, state TEXT NOT NULL,
    error TEXT, body TEXT NOT NULL, UNIQUE (fleet, id_hash)
  );
  PRAGMA user_version = ${FORMAT};
  COMMIT`;

/**
 * Runs one statement. It creates the file below the state directory `home` if it is missing. The
 * placeholder `$1` is the first of `values`.
 */
export function queryBacklog<Row>(
  home: string,
  path: string,
  text: string,
  values: readonly (string | number)[],
): Row[] {
  let database: DatabaseSync | null = null;
  try {
    if (!existsSync(path)) create(home, path);
    database = new DatabaseSync(path, { timeout: LOCK_WAIT_MS });
    database.exec('PRAGMA synchronous = EXTRA; PRAGMA secure_delete = ON');
    const format = Number(database.prepare('PRAGMA user_version').get()!['user_version']);
    if (format > FORMAT) {
      throw new NewerStoreError(
        `${path} has format ${format}, but this program reads up to ${FORMAT}: use a newer Skein`,
      );
    }
    if (format === 0) database.exec(SCHEMA);
    return database
      .prepare(text)
      .all(Object.fromEntries(values.map((value, i) => [`$${i + 1}`, value]))) as Row[];
  } catch (error) {
    if (error instanceof NewerStoreError) throw error;
    throw new StorageError(
      `the queued messages in ${path} cannot be read or written: ${errorMessage(error)}`,
      { cause: error },
    );
  } finally {
    database?.close();
  }
}

/** Creates the file, and flushes its parent directories so that it survives a power loss. */
function create(home: string, path: string): void {
  const first = mkdirSync(dirname(path), { recursive: true, mode: 0o700 });
  closeSync(openSync(path, 'a', 0o600));
  const top = first === undefined || first.length > home.length ? home : dirname(first);
  for (let directory = path; directory.length > top.length;) {
    syncPathSync((directory = dirname(directory)));
  }
}
