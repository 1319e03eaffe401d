/**
 * Stores a ledger's name, such as `run/12`, in its own store, for use before the witness has
 * registered it. The name is not signed.
 */
import type { DatabaseSync } from 'node:sqlite';
import { withSnapshot } from '../reading.ts';
import { hasArchive } from '../../../../migrations/runtime/embedded/store-layouts.ts';

/** Call inside the transaction that opens the store. */
export function writeLedgerName(database: DatabaseSync, name: string): void {
  database.prepare('INSERT OR REPLACE INTO ledger_name VALUES (1, ?)').run(name);
}

/** Returns null if no name is stored. Throws `StoreError`. */
export function readLedgerName(path: string): string | null {
  return withSnapshot(path, (database) => {
    const row = hasArchive(database)
      ? database.prepare('SELECT name FROM ledger_name').get()
      : undefined;
    return row === undefined ? null : String(row['name']);
  });
}
