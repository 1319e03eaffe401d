/** The entries of a stored ledger, whole, for those who read it as a story: replay, fork, explain. Proves nothing itself. */
import type { DatabaseSync } from 'node:sqlite';
import type { LedgerEntry } from '../../../ports/index.ts';
import { layoutOf } from './database.ts';
import { readingOf, type StoreReading, withSnapshot } from './reading.ts';
import { storedEntries } from './segment.ts';

const ENTRIES_MAX = 1_000_000; // of some 500 bytes: what a reading program has memory for

/** All entries in order. Throws `StoreError` when the file cannot be read; a RangeError above a million. */
export function readEntries(path: string): readonly LedgerEntry[] {
  return withSnapshot(path, (database) => entriesIn(database, path));
}

/** Both as of one commit, also beside a host that is at work. Throws like `readEntries`. */
export function readWithEntries(path: string): StoreReading & { readonly entries: readonly LedgerEntry[] } {
  return withSnapshot(path, (database) => ({ ...readingOf(database, path), entries: entriesIn(database, path) }));
}

function entriesIn(database: DatabaseSync, path: string): readonly LedgerEntry[] {
  const entries: LedgerEntry[] = [];
  for (const { index, header, bodyHash, body, leaf, nodes } of storedEntries(database, layoutOf(database, path))) {
    if (entries.length === ENTRIES_MAX)
      throw new RangeError(`${path} has more than ${ENTRIES_MAX} ledger entries, the most that can be read at once`);
    entries.push({ index, header, bodyHash, body, leaf, nodes });
  }
  return entries;
}
