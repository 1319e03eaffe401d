/**
 * Helpers for small SQLite files that several processes share: durable WAL mode, write transactions
 * and error codes.
 */
import type { DatabaseSync } from 'node:sqlite';

export const SQLITE_BUSY = 5;
const RETRY_MS = 2; // retry delay; the other process only has one page to sync
const WAL_PAGES = 128; // SQLite's default would let the WAL of each small file grow to 4 MB

/**
 * Puts a file in WAL mode with durable commits. If two processes do this to a new file at once,
 * SQLite fails one immediately regardless of its busy timeout, so this function retries for up to
 * `waitMs`.
 */
export function enableDurableWal(database: DatabaseSync, waitMs: number): void {
  const until = performance.now() + waitMs;
  for (;;) {
    try {
      return database.exec(
        `PRAGMA journal_mode = WAL; PRAGMA synchronous = FULL; PRAGMA fullfsync = ON; PRAGMA wal_autocheckpoint = ${WAL_PAGES}`,
      );
    } catch (error) {
      if (sqliteErrorCode(error) !== SQLITE_BUSY || performance.now() >= until) throw error;
      Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, RETRY_MS);
    }
  }
}

/**
 * Runs the callback in an exclusive write transaction. If it throws, the transaction is rolled back
 * and the error rethrown.
 */
export function transaction<T>(database: DatabaseSync, action: () => T): T {
  database.exec('BEGIN IMMEDIATE');
  try {
    const result = action();
    database.exec('COMMIT');
    return result;
  } catch (error) {
    if (database.isTransaction) database.exec('ROLLBACK');
    throw error;
  }
}

/** Returns the primary SQLite result code of an error, or 0. */
export function sqliteErrorCode(cause: unknown): number {
  return ((cause as { errcode?: number } | null)?.errcode ?? 0) & 0xff;
}
