/**
 * Remembers the sizes of the checkpoints that were saved outside a store, so that its retention
 * keeps the hashes that verify them.
 */
import { DatabaseSync } from 'node:sqlite';
import { SkeinError } from '../../../../core/kernel/errors.ts';
import { StoreError } from '../../../../core/ports/store.ts';
import {
  hasSavedCheckpoints,
  keepUnrecordedCheckpoints,
  lastUnrecordedCheckpoint,
} from '../../../../migrations/runtime/embedded/store-layouts.ts';
import { transaction } from '../../transaction.ts';
import { type HostRow, storeError } from '../database.ts';
import { decodeReads } from '../encryption.ts';
import { readFrom } from '../reading.ts';
import { Segments } from './segment.ts';
import type { KeptSizes } from './subtree-roots.ts';

const BUSY_MS = 30_000;
const TABLE = `
CREATE TABLE saved_checkpoint (
  size INTEGER NOT NULL, is_upgrade INTEGER NOT NULL, PRIMARY KEY (size, is_upgrade)
) STRICT, WITHOUT ROWID`;

/** Creates the table if it is missing. Call it in the transaction that opens the store. */
export function prepareSavedCheckpoints(database: DatabaseSync, ledgerLength: number): void {
  if (hasSavedCheckpoints(database)) return;
  database.exec(TABLE);
  keepUnrecordedCheckpoints(database, ledgerLength);
}

export function readSavedSizes(database: DatabaseSync): KeptSizes {
  const query = 'SELECT size FROM saved_checkpoint WHERE is_upgrade = 0';
  const rows = hasSavedCheckpoints(database) ? database.prepare(query).all() : [];
  return {
    upTo: lastUnrecordedCheckpoint(database),
    sizes: new Set(rows.map(({ size }) => Number(size))),
  };
}

/**
 * Records that the checkpoint of this size is being saved. The host may be running. Throws
 * `StoreError`.
 */
export function keepCheckpoint(path: string, size: number): void {
  // A connection that may write would merge the write-ahead log of a killed host as it closes.
  const { upTo, sizes } = readFrom(path, readSavedSizes);
  if (size <= upTo || sizes.has(size)) return;
  let opened: DatabaseSync | undefined;
  try {
    const database = (opened = new DatabaseSync(path, { timeout: BUSY_MS }));
    database.exec('PRAGMA synchronous = FULL; PRAGMA wal_autocheckpoint = 0');
    transaction(database, () => {
      decodeReads(database, path);
      const owner = database.prepare('SELECT * FROM host').get() as unknown as HostRow;
      // The entries inside a collapsed subtree have no hash of their own.
      if (new Segments(database, owner).place(size - 1)?.leaf.length === 0) {
        throw new StoreError(
          'busy',
          `${path} was pruned past its checkpoint during the verification: try again`,
        );
      }
      database.prepare('INSERT OR IGNORE INTO saved_checkpoint VALUES (?, 0)').run(size);
    });
  } catch (error) {
    throw storeError(path, error);
  } finally {
    opened?.close();
  }
}

/**
 * Returns a report or proof after `keep` has recorded its checkpoint, which anyone who gets it may
 * save. A reader without the right to write still gets the document, with a warning.
 */
export async function withKeptCheckpoint<T extends { readonly checkpoint: string | null }>(
  document: T,
  keep: (checkpoint: string) => Promise<void> | void,
): Promise<T & { readonly checkpointWarning?: string }> {
  try {
    if (document.checkpoint !== null) await keep(document.checkpoint);
    return document;
  } catch (error) {
    if (!(error instanceof SkeinError)) throw error;
    const checkpointWarning = `the checkpoint was not recorded, so a retention may make it unverifiable: ${error.message}`;
    return { ...document, checkpointWarning };
  }
}
