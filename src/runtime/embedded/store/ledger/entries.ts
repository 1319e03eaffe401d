/**
 * Reads the entries of a stored ledger, for example to replay or fork a run. It does not verify
 * them.
 */
import type { DatabaseSync } from 'node:sqlite';
import type { LedgerEntry } from '../../../../core/ports/index.ts';
import type { HostRow } from '../database.ts';
import { readStoreContents, type StoreReading, withSnapshot } from '../reading.ts';
import { Segments, storedEntries } from './segment.ts';

/**
 * Loads all unpruned entries into memory, in order. Suits the small ledgers of runs, meshes and
 * policies. Throws `StoreError`.
 */
export function readEntries(path: string): readonly LedgerEntry[] {
  return withSnapshot(path, entriesIn);
}

/**
 * The entries from `from` up to `from + count` that are not pruned, and the length of the ledger.
 * Throws `StoreError`.
 */
export function readEntryRange(
  path: string,
  from: number,
  count: number,
): { readonly length: number; readonly entries: readonly LedgerEntry[] } {
  return withSnapshot(path, (database) => {
    const owner = database.prepare('SELECT * FROM host').get() as unknown as HostRow | undefined;
    if (owner === undefined) return { length: 0, entries: [] };
    const read = new Segments(database, owner).entries(from, count);
    return {
      length: owner.ledger_length,
      entries: read.filter(({ index }) => index >= from && index < from + count),
    };
  });
}

/**
 * Reads the records and the entries from one snapshot, which is consistent even while a host
 * writes. Throws `StoreError`.
 */
export function readWithEntries(
  path: string,
): StoreReading & { readonly entries: readonly LedgerEntry[] } {
  return withSnapshot(path, (database) => ({
    ...readStoreContents(database, path),
    entries: entriesIn(database),
  }));
}

function entriesIn(database: DatabaseSync): readonly LedgerEntry[] {
  const entries: LedgerEntry[] = [];
  for (const { index, header, bodyHash, body, leaf, nodes } of storedEntries(database)) {
    entries.push({ index, header, bodyHash, body, leaf, nodes });
  }
  return entries;
}
