import type { DatabaseSync } from 'node:sqlite';

export const SQLITE_BUSY = 5;
const AGAIN_MS = 2; // the other one has one page to sync
const WAL_PAGES = 128; // SQLite's default lets the log of each of these small files grow to 4 MB

/**
 * Makes a file one that processes share, with commits that survive a power cut. Of two who do so to a new file at the same instant
 * SQLite refuses one at once, whatever its time-out, because that one is reading already: so the waiting is done here.
 */
export function shareDurably(database: DatabaseSync, waitMs: number): void {
  const until = performance.now() + waitMs;
  for (;;) {
    try {
      return database.exec(
        `PRAGMA journal_mode = WAL; PRAGMA synchronous = FULL; PRAGMA fullfsync = ON; PRAGMA wal_autocheckpoint = ${WAL_PAGES}`,
      );
    } catch (error) {
      if (codeOf(error) !== SQLITE_BUSY || performance.now() >= until) throw error;
      Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, AGAIN_MS);
    }
  }
}

/** Writes all or nothing, alone among the processes that share the file. What `act` throws goes on after the roll-back. */
export function transaction<T>(database: DatabaseSync, act: () => T): T {
  database.exec('BEGIN IMMEDIATE');
  try {
    const result = act();
    database.exec('COMMIT');
    return result;
  } catch (error) {
    if (database.isTransaction) database.exec('ROLLBACK');
    throw error;
  }
}

export function codeOf(cause: unknown): number {
  return ((cause as { errcode?: number } | null)?.errcode ?? 0) & 0xff;
}
