/** Decodes stored records for the host and its actors. */
import type { Json } from '../kernel/index.ts';
import type { StoredRecord, StoredWrite } from '../ports/index.ts';
import { NewerStoreError } from '../ports/store.ts';

export function parseRecord({ table, key, version, value }: StoredWrite): StoredRecord {
  return { table, key, version, value: JSON.parse(value) as Json };
}

/** One at a time, so that a large store is never parsed into memory as a whole. */
export function* parseRecords(records: readonly StoredWrite[]): Iterable<StoredRecord> {
  for (const record of records) yield parseRecord(record);
}

export function checkVersion({ actor, table, key, version }: StoredWrite, known: number): void {
  if (version <= known) return;
  throw new NewerStoreError(
    `record ${actor}/${table}/${key} has version ${version}, but this program reads up to version ${known}: open it with the newer version that wrote it`,
  );
}
