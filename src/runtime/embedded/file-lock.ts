/** A lock of this machine that ends with its process, whatever kills it: that of an empty SQLite file, because Node cannot lock one. */
import { DatabaseSync } from 'node:sqlite';

export interface Lock {
  close(): void;
}

/** Null: somebody else had it all the time, or its directory is gone. */
export function lockFile(path: string, waitMs: number): Lock | null {
  let database: DatabaseSync | null = null;
  try {
    database = new DatabaseSync(path, { timeout: waitMs });
    // No journal beside it: its directory may be renamed while it is held.
    database.exec('PRAGMA journal_mode = MEMORY; BEGIN IMMEDIATE');
    return database;
  } catch {
    database?.close();
    return null;
  }
}
