/**
 * A cross-process lock that is released when its process ends, however that happens. Node has no
 * file locking, so it is the write lock of an empty SQLite database.
 */
import { DatabaseSync } from 'node:sqlite';

export interface Lock {
  close(): void;
}

/**
 * Acquires the lock. Returns null if another process held it for all of `waitMs`, or if its
 * directory is missing.
 */
export function lockFile(path: string, waitMs: number): Lock | null {
  let database: DatabaseSync | null = null;
  try {
    database = new DatabaseSync(path, { timeout: waitMs });
    // Keep the journal in memory, because the directory may be renamed while the lock is held.
    database.exec('PRAGMA journal_mode = MEMORY; BEGIN IMMEDIATE');
    return database;
  } catch {
    database?.close();
    return null;
  }
}
