/**
 * Rewrites a message search index, so that deleted data remains in neither its free pages nor its
 * write-ahead log.
 */
import { DatabaseSync } from 'node:sqlite';
import { StoreError } from '../../../../core/ports/store.ts';

const BUSY_MS = 120_000;

/** Blocks for a time proportional to the size of the file. */
export function scrubSearchFile(path: string): void {
  const database = new DatabaseSync(path, { timeout: BUSY_MS });
  try {
    database.exec(`INSERT INTO term (term) VALUES ('optimize'); VACUUM`);
    // Poll, because SQLite's busy timeout does not cover another connection's checkpoint.
    const deadline = performance.now() + BUSY_MS;
    while (database.prepare('PRAGMA wal_checkpoint(TRUNCATE)').get()!['busy'] !== 0) {
      if (performance.now() > deadline) {
        throw new StoreError(
          'busy',
          `another process keeps reading ${path}: end it, and try again`,
        );
      }
      Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, 10);
    }
  } finally {
    database.close();
  }
}
