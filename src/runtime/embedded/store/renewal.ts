/**
 * Permanently erases records from a closed store, and rotates its encryption keys. Together this is
 * called a renewal.
 *
 * Records are grouped into segments, such as the scopes of a memory, and each segment has its own
 * key (see `sealed-store.ts`). Deleting a value is not enough, because it survives in the
 * write-ahead log and in every copy of the file. So the other records of its segment are rewritten
 * under a new key, and the old key is destroyed. The records to drop are deleted last. They include
 * the one that requested the erasure, so an interrupted renewal is repeated in full.
 *
 * An unencrypted store has no key to destroy: the data is gone from the file, but remains in older
 * copies. In an encrypted store, ledger bodies written before encryption was enabled are erased
 * too, and their proofs stay valid.
 */
import { canonicalJson, idSource } from '../../../core/kernel/index.ts';
import type {
  Commit,
  LedgerEntry,
  Opened,
  RecordWrite,
  StoredWrite,
  TableName,
} from '../../../core/ports/index.ts';
import {
  hasPlaintextBody,
  SealedStore,
  type SegmentKeys,
  type SegmentResolver,
  decryptSegmentRecords,
} from './sealed-store.ts';
import { SqliteStore, type SqliteStoreOptions } from './sqlite-store.ts';

const BATCH_SIZE = 1000; // records per commit, and entries per read

export interface Renewal {
  /** The segments whose keys are rotated. */
  readonly segments: ReadonlySet<string>;
  /** The records to delete. */
  readonly drop: readonly StoredWrite[];
}

/**
 * Opens the store, performs one renewal and closes it. `sealing` is null for an unencrypted store.
 * `choose` receives the decrypted records, except those of the `unread` tables, and returns what to
 * renew, or null for nothing. Rejects with `StoreError`, with code `busy` if the store is in use.
 */
export async function renewStore(
  options: Pick<SqliteStoreOptions, 'path' | 'realm' | 'host'>,
  sealing: { readonly keys: SegmentKeys; readonly segmentOf: SegmentResolver } | null,
  choose: (records: readonly StoredWrite[]) => Renewal | null,
  unread: readonly TableName[] = [],
): Promise<void> {
  const file = new SqliteStore({ ...options, erases: true });
  const opened = await new Promise<Opened>((resolve, reject) =>
    file.open((error, store) => (store === null ? reject(error!) : resolve(store)), unread),
  );
  try {
    const { keys, segmentOf } = sealing ?? { keys: null, segmentOf: () => null };
    const records =
      keys === null ? opened.records : decryptSegmentRecords(opened.records, keys, segmentOf);
    const renewal = choose(records);
    if (renewal === null) return;
    const { segments, drop } = renewal;
    const store = keys === null ? file : new SealedStore(file, keys, segmentOf);
    const dropped = new Set(drop);
    const recordsToReencrypt = records.filter(
      (each) =>
        segments.has(segmentOf(each.actor, each.table, each.key) ?? '') && !dropped.has(each),
    );
    keys?.rotate(...segments);
    let sequence = 0;
    const commit = (
      writes: readonly RecordWrite[],
      entries: Commit['entries'] = [],
    ): Promise<void> =>
      new Promise((resolve, reject) => {
        sequence += 1;
        store.commit({ sequence, writes, entries }, (error) =>
          error === null ? resolve() : reject(error),
        );
      });
    const ids = idSource(options.host, opened.incarnation);
    if (keys !== null) {
      for await (const erased of plaintextEntryIndexes(file)) {
        await commit(
          [],
          [
            {
              kind: 'erasure',
              id: ids.next(),
              causation: null,
              time: Date.now(),
              body: canonicalJson({ erased }),
            },
          ],
        );
      }
    }
    const commits: Promise<void>[] = [];
    for (let at = 0; at < recordsToReencrypt.length; at += BATCH_SIZE) {
      commits.push(commit(recordsToReencrypt.slice(at, at + BATCH_SIZE)));
    }
    await Promise.all(commits);
    // Destroy the old keys only after every remaining record is durable under a new key.
    keys?.retire(...segments);
    await commit(drop.map((each) => ({ ...each, value: null })));
    // Overwriting a deleted row misses the copies that SQLite left behind when it moved that row.
    await new Promise<void>((resolve, reject) =>
      file.scrub((error) => (error === null ? resolve() : reject(error))),
    );
  } finally {
    // The last connection to close merges the write-ahead log into the file.
    await new Promise<void>((resolve) => file.close(resolve));
  }
}

/** Yields the indexes of ledger entries whose bodies were written before encryption was enabled. */
async function* plaintextEntryIndexes(file: SqliteStore): AsyncGenerator<readonly number[]> {
  for (
    let at = 0, entries = await readEntryBatch(file, 0);
    entries.length > 0;
    entries = await readEntryBatch(file, at)
  ) {
    at = entries.at(-1)!.index + 1;
    const plaintext = entries.filter(hasPlaintextBody).map(({ index }) => index);
    if (plaintext.length > 0) yield plaintext;
  }
}

function readEntryBatch(file: SqliteStore, from: number): Promise<readonly LedgerEntry[]> {
  return new Promise((resolve, reject) =>
    file.read(from, BATCH_SIZE, (error, entries) =>
      error === null ? resolve(entries) : reject(error),
    ),
  );
}
