/** The name of a ledger, kept in its own store for the time before the witness has seen it. Like the witness's copy, it is not signed. */
import type { DatabaseSync } from 'node:sqlite';
import { hasArchive } from './history-blocks.ts';
import { withSnapshot } from './reading.ts';

/** Inside the opening transaction. */
export function writeLedgerName(database: DatabaseSync, name: string): void {
  database.prepare('INSERT OR REPLACE INTO ledger_name VALUES (1, ?)').run(name);
}

/** Throws `StoreError`. */
export function readLedgerName(path: string): string | null {
  return withSnapshot(path, (database) => {
    const row = hasArchive(database) ? database.prepare('SELECT name FROM ledger_name').get() : undefined;
    return row === undefined ? null : String(row['name']);
  });
}
