/**
 * Erasing for good, and changing keys, in a store that nobody has open. An erased value leaves its bytes in the write-ahead log and in
 * every copy of the file: so what stays of its segment is written again under a new key, and the old key is dropped. Only then goes
 * the record that asked for it: cut short at any step, all of it is done again. Where nothing is sealed there is no key to drop; then
 * the file itself holds nothing any more, and older copies do. What the ledger said before anything was sealed is erased, its proofs stay.
 */
import { canonicalJson, idSource } from '../../../core/kernel/index.ts';
import type { Commit, LedgerEntry, Opened, RecordWrite, StoredWrite, TableName } from '../../../core/ports/index.ts';
import { liesOpen, SealedStore, type SegmentKeys, type SegmentOf, unsealed } from './sealed-store.ts';
import { SqliteStore, type SqliteStoreOptions } from './sqlite-store.ts';

const TOGETHER = 1000; // records of one commit, entries of one reading

export interface Renewal {
  /** Whose keys are to be changed. */
  readonly segments: ReadonlySet<string>;
  /** What goes with it. */
  readonly drop: readonly StoredWrite[];
}

/** Rejects with `StoreError`: `busy` where somebody has it open. `choose` sees the records as they were written, except `unread`. */
export async function renewStore(
  options: Pick<SqliteStoreOptions, 'path' | 'realm' | 'host'>,
  sealing: { readonly keys: SegmentKeys; readonly segmentOf: SegmentOf } | null,
  choose: (records: readonly StoredWrite[]) => Renewal | null,
  unread: readonly TableName[] = [],
): Promise<void> {
  const file = new SqliteStore({ ...options, erases: true });
  const opened = await new Promise<Opened>((resolve, reject) =>
    file.open((error, store) => (store === null ? reject(error!) : resolve(store)), unread),
  );
  try {
    const { keys, segmentOf } = sealing ?? { keys: null, segmentOf: () => null };
    const records = keys === null ? opened.records : unsealed(opened.records, keys, segmentOf);
    const renewal = choose(records);
    if (renewal === null) return;
    const { segments, drop } = renewal;
    const store = keys === null ? file : new SealedStore(file, keys, segmentOf);
    const dropped = new Set(drop);
    const kept = records.filter((each) => segments.has(segmentOf(each.room, each.table, each.key) ?? '') && !dropped.has(each));
    keys?.rotate(...segments);
    let sequence = 0;
    const commit = (writes: readonly RecordWrite[], entries: Commit['entries'] = []): Promise<void> =>
      new Promise((resolve, reject) => {
        sequence += 1;
        store.commit({ sequence, writes, entries }, (error) => (error === null ? resolve() : reject(error)));
      });
    const ids = idSource(options.host, opened.incarnation);
    if (keys !== null)
      for await (const erased of openWords(file))
        await commit(
          [],
          [{ kind: 'erasure', id: ids.next(), causation: null, time: Date.now(), body: canonicalJson({ erased }) }],
        );
    const commits: Promise<void>[] = [];
    for (let at = 0; at < kept.length; at += TOGETHER) commits.push(commit(kept.slice(at, at + TOGETHER)));
    await Promise.all(commits);
    keys?.retire(...segments);
    await commit(drop.map((each) => ({ ...each, value: null })));
  } finally {
    await new Promise<void>((resolve) => file.close(resolve)); // the last to close folds the write-ahead log into the file
  }
}

/** Entries whose words were written before anything was sealed. */
async function* openWords(file: SqliteStore): AsyncGenerator<readonly number[]> {
  for (let at = 0, entries = await read(file, 0); entries.length > 0; entries = await read(file, at)) {
    at = entries.at(-1)!.index + 1;
    const open = entries.filter(liesOpen).map(({ index }) => index);
    if (open.length > 0) yield open;
  }
}

function read(file: SqliteStore, from: number): Promise<readonly LedgerEntry[]> {
  return new Promise((resolve, reject) =>
    file.read(from, TOGETHER, (error, entries) => (error === null ? resolve(entries) : reject(error))),
  );
}
