/**
 * The layouts of a SQLite store that are no longer written:
 * - 3, of Skein 0.1.0, has no history archive.
 * - 4, of 0.2.0 and 0.3.0, lacks only tables and columns that a host creates whenever they are
 *   missing. Layout 5 exists because those releases would misread collapsed ledger hashes, cold
 *   dead letters, the positions of sources and large values.
 *
 * Commands that only read never migrate, so they ask here what a store has.
 */
import type { DatabaseSync } from 'node:sqlite';
import { HISTORY_TABLES } from '../../../runtime/embedded/store/history/history-tables.ts';

export const OLDEST_LAYOUT = 3;

/** Call it in the transaction that opens the store, so that a crash leaves the old layout whole. */
export function migrateLayout(database: DatabaseSync, layout: number): void {
  if (layout < 4) database.exec(HISTORY_TABLES);
}

/** Whether a fleet's ledger in a store of this layout has digests of its journal. */
export function hasJournalDigests(layout: number): boolean {
  return layout >= 4;
}

export function hasArchive(database: DatabaseSync): boolean {
  return hasTable(database, 'archive');
}

export function hasLargeValueTable(database: DatabaseSync): boolean {
  return hasTable(database, 'large_value');
}

export function hasSavedCheckpoints(database: DatabaseSync): boolean {
  return hasTable(database, 'saved_checkpoint');
}

/**
 * Until 0.3.0, a store did not record which of its checkpoints were saved elsewhere, so each of
 * them may have been. Call this when creating the table `saved_checkpoint`.
 */
export function keepUnrecordedCheckpoints(database: DatabaseSync, ledgerLength: number): void {
  if (ledgerLength > 0) {
    database.prepare('INSERT INTO saved_checkpoint VALUES (?, 1)').run(ledgerLength);
  }
}

/** The size of the ledger up to which any checkpoint may have been saved. */
export function lastUnrecordedCheckpoint(database: DatabaseSync): number {
  const query = hasSavedCheckpoints(database)
    ? 'SELECT max(size) AS size FROM saved_checkpoint WHERE is_upgrade = 1'
    : 'SELECT ledger_length AS size FROM host';
  return Number(database.prepare(query).get()?.['size'] ?? 0);
}

function hasTable(database: DatabaseSync, name: string): boolean {
  return (
    database.prepare('SELECT 1 FROM main.sqlite_schema WHERE name = ?').get(name) !== undefined
  );
}
