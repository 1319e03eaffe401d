/** Rewrites a message index, so that neither its free pages nor its log hold what was deleted. */
import { DatabaseSync } from 'node:sqlite';
import { StoreError } from '../../../core/ports/store.ts';

const BUSY_MS = 120_000;

/** Blocks for a time in proportion to the file. */
export function scrubSearchFile(path: string): void {
  const database = new DatabaseSync(path, { timeout: BUSY_MS });
  try {
    database.exec(`INSERT INTO term (term) VALUES ('optimize'); VACUUM`);
    // SQLite does not wait for the checkpoint of another connection.
    const deadline = performance.now() + BUSY_MS;
    while (database.prepare('PRAGMA wal_checkpoint(TRUNCATE)').get()!['busy'] !== 0) {
      if (performance.now() > deadline)
        throw new StoreError('busy', `another process keeps reading ${path}: end it, and try again`);
      Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, 10);
    }
  } finally {
    database.close();
  }
}
