/**
 * The store operations needed to erase or export a user's data, and their SQLite implementation.
 * Reads are paged, so a running host is not blocked.
 */
import { existsSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { DatabaseSync } from 'node:sqlite';
import { setImmediate as nextTurn } from 'node:timers/promises';
import type { LedgerEntry, StoredWrite, StoreQuery, TableName } from '../../../core/ports/index.ts';
import { type Blobs, fileBlobs } from '../blobs.ts';
import type { StoreCipher } from '../crypto/store-cipher.ts';
import { transaction } from '../transaction.ts';
import { type HostRow, storeError } from './database.ts';
import { decodeReads, encryptForStore, encryptTextForStore } from './encryption.ts';
import { hasArchive } from '../../../migrations/runtime/embedded/store-layouts.ts';
import { COMPLETE_MARKS, rowsWithKeys } from './history/erasure-keys.ts';
import { asBuffer } from './history/history-blocks.ts';
import { blocksWith } from './history/history-index.ts';
import { type Cursor, onPruneThread, rowsAfter } from './history/history.ts';
import { type ErasedParts, withoutParts } from './history/journal-parts.ts';
import {
  comparePositions,
  type JournalRow,
  packJournalBlock,
  type Position,
  readJournalBlock,
  recentRows,
  START,
} from './history/journal-rows.ts';
import { releaseJournalRows } from './large-values.ts';
import { queryStore, withSnapshot } from './reading.ts';
import { LIVE_BLOB_AGE_MS_MIN } from './pruning/retention.ts';
import { changeSearchFile } from './search/search-file.ts';
import { segmentEntries, copyEntry, Segments } from './ledger/segment.ts';
import type { SqliteStore } from './sqlite-store.ts';

const BUSY_MS = 30_000;
const ENTRIES_PER_PAGE = 20_000;
const ALL_TIME = { from: 0, to: Number.MAX_SAFE_INTEGER };

export interface ErasableStore {
  /**
   * The cipher for the values in the `writes` of journal rows, or null if they need no decryption.
   * Everything else that this interface returns is already plaintext.
   */
  readonly cipher: StoreCipher | null;
  readonly blobs: Pick<Blobs, 'get'>;
  records(query: StoreQuery): Promise<readonly StoredWrite[]>;
  /**
   * Lists up to `limit` keys of a table that follow the key `after`, in order, without reading
   * their values.
   */
  keys(table: TableName, after: string, limit: number): Promise<readonly string[]>;
  /**
   * Yields journal rows in order: all of them, or at least those that have one of the `keys` of
   * `erasure-keys.ts`. A key that is added to the set meanwhile applies to the later rows.
   */
  journal(keys?: ReadonlySet<string>): AsyncIterable<readonly JournalRow[]>;
  /**
   * Yields the ledger entries whose bodies pass `mayMatch`. To skip entries in bulk, `mayMatch` may
   * also be called with several bodies concatenated. With `keys`, which are message ids and users'
   * hashes, it may omit the entries that have none of them.
   */
  entries(
    mayMatch: (bodies: Buffer) => boolean,
    keys?: ReadonlySet<string>,
  ): AsyncIterable<readonly Pick<LedgerEntry, 'index' | 'header' | 'body'>[]>;
  /**
   * Erases the given parts (single inputs and writes) from the journal. Call it only
   * once the ledger records the erasure. It is idempotent.
   */
  eraseParts(parts: ErasedParts): Promise<void>;
  /**
   * Removes these messages from the search index. Call it after `eraseParts`, or they would be
   * indexed again.
   */
  unindex(ids: readonly string[]): Promise<void>;
  /**
   * Deletes unreferenced blobs. An ordinary blob must also be old enough. A blob whose hash is in
   * `erased` is deleted however new it is, unless it was stored again after the time `since`. So is
   * a blob that the store has recorded for `user`.
   *
   * Returns the number of unreferenced blobs that are too recent to delete and may be the user's,
   * because their origin is unknown.
   */
  sweepBlobs(erased: readonly string[], since: number, user?: string): Promise<number>;
  /** Resolves once the deleted data is gone from all of the store's files. */
  scrub(): Promise<void>;
}

/**
 * Implements `ErasableStore` for a SQLite file. `store` must be the open store for the file at
 * `path`.
 */
export function sqliteErasable(
  path: string,
  store: Pick<SqliteStore, 'scrub' | 'openedAt'>,
): ErasableStore {
  /**
   * Older journal rows are archived in compressed blocks, and the blocks that cover the same
   * commits form a numbered group. For each group that `journal()` has read, this has the position
   * of its last row, which tells `eraseParts` where to look first.
   */
  const groupEnds = new Map<number, Position>();
  return {
    cipher: null,
    blobs: fileBlobs(join(dirname(path), 'blobs')),
    records: (query) => nextTurn().then(() => queryStore(path, [query])[0]!),
    async keys([actor, table], after, limit) {
      await nextTurn();
      const sql = `SELECT json_group_array(key) AS keys FROM (
        SELECT key FROM main.record WHERE (realm, host) = (SELECT realm, host FROM host) AND room = ? AND "table" = ? AND key > ?
        ORDER BY key LIMIT ?)`;
      const { keys } = withSnapshot(path, (database) =>
        database.prepare(sql).get(actor, table, after, limit)!,
      );
      return JSON.parse(String(keys)) as string[];
    },
    async *journal(keys) {
      const groups = keys && new WantedGroups(keys);
      for (let cursor: Cursor | null = { ...START, group: 0 }; cursor !== null; await nextTurn()) {
        const last: Cursor = cursor;
        const { after, rows, next } = withSnapshot(path, (database) => {
          const start: Cursor = {
            ...last,
            group: groups?.skipAfter(database, last.group) ?? last.group,
          };
          return { after: start, ...rowsAfter(database, ALL_TIME, start) };
        });
        const isArchived = next !== null && next.group > after.group;
        if (isArchived) groupEnds.set(next.group, next);
        cursor = next;
        if (isArchived || keys === undefined) yield rows;
        else yield* rowsWithKeys(rows, keys);
      }
    },
    async *entries(mayMatch, keys) {
      let skipped: ReadonlySet<number> | undefined;
      for (let from: number | null = 0; from !== null; await nextTurn()) {
        const start: number = from;
        const { found, next } = withSnapshot(path, (database) => {
          skipped ??= keys === undefined ? new Set() : blocksWithout(database, keys);
          return entriesFrom(database, start, mayMatch, skipped);
        });
        from = next;
        yield found;
      }
    },
    async eraseParts(parts) {
      const database = new DatabaseSync(path, { timeout: BUSY_MS });
      try {
        database.exec('PRAGMA synchronous = FULL; PRAGMA wal_autocheckpoint = 0');
        decodeReads(database, path);
        await rewriteJournal(database, parts, groupEnds);
      } catch (error) {
        throw storeError(path, error);
      } finally {
        database.close();
      }
    },
    unindex: (ids) => changeSearchFile(path, (tables) => tables.erase(ids)),
    async sweepBlobs(names, since) {
      // Unreferenced blobs from before this time are garbage. A blob that is recent and was stored
      // since this process opened the store is kept, because it may belong to a running activity
      // that has not committed yet.
      const before = Math.max(store.openedAt, Date.now() - LIVE_BLOB_AGE_MS_MIN);
      if (existsSync(join(dirname(path), 'blobs'))) {
        await onPruneThread({
          kind: 'blobs',
          path,
          before,
          erased: { names, since },
          assume: null,
        });
      }
      return 0; // this process knows the user of every blob that it has stored
    },
    scrub: () =>
      new Promise((resolve, reject) =>
        store.scrub((error) => (error === null ? resolve() : reject(error))),
      ),
  };
}

/** The archive blocks that certainly have none of the keys. */
function blocksWithout(database: DatabaseSync, keys: ReadonlySet<string>): ReadonlySet<number> {
  if (!hasArchive(database)) return new Set();
  const [first, second] = COMPLETE_MARKS.map((mark) => new Set(blocksWith(database, [mark])));
  const matching = new Set(blocksWith(database, keys));
  return new Set([...first!].filter((block) => second!.has(block) && !matching.has(block)));
}

/**
 * Finds the archived groups that may have one of the keys. It searches the index again when the set
 * has grown.
 */
class WantedGroups {
  readonly #keys: ReadonlySet<string>;
  #keyCount = -1;
  #skipped: ReadonlySet<number> = new Set();

  constructor(keys: ReadonlySet<string>) {
    this.#keys = keys;
  }

  /** Returns the last of the groups that follow `group` and need not be read, or `group` itself. */
  skipAfter(database: DatabaseSync, group: number): number {
    if (!hasArchive(database)) return group;
    if (this.#keyCount !== this.#keys.size) this.#skipped = blocksWithout(database, this.#keys);
    this.#keyCount = this.#keys.size;

    let last = group;
    const blocks = database.prepare(
      'SELECT id, first, live FROM archive WHERE kind IN (1, 2) AND first > ? ORDER BY first',
    );
    for (const { id, first, live } of blocks.iterate(group)) {
      if (live !== 0 && !this.#skipped.has(Number(id))) return Number(first) - 1;
      last = Number(first);
    }
    return last;
  }
}

/**
 * Returns the matching entries of one page of the ledger, and the index at which the next page
 * starts, or null at the end.
 */
function entriesFrom(
  database: DatabaseSync,
  from: number,
  mayMatch: (bodies: Buffer) => boolean,
  skippedBlocks: ReadonlySet<number>,
): { readonly found: readonly LedgerEntry[]; readonly next: number | null } {
  const owner = database.prepare('SELECT realm, host FROM host').get() as unknown as HostRow;
  const found: LedgerEntry[] = [];
  let read = 0;
  for (const row of new Segments(database, owner).rows(from, skippedBlocks)) {
    if (row.first > from && read >= ENTRIES_PER_PAGE) return { found, next: row.first };
    read += row.count;
    if (row.pruned || row.first + row.count <= from || !mayMatch(asBuffer(row.bodies))) continue;
    for (const entry of segmentEntries(row, owner)) {
      if (entry.body !== null && mayMatch(asBuffer(entry.body))) found.push(copyEntry(entry));
    }
  }
  return { found, next: null };
}

/**
 * Rewrites the journal without `parts`. Recent rows are rewritten before archived blocks. The
 * commit thread moves rows only from recent to archived, so in this order no row is missed.
 */
async function rewriteJournal(
  database: DatabaseSync,
  parts: ErasedParts,
  groupEnds: ReadonlyMap<number, Position>,
): Promise<void> {
  // Each item of `parts` is a row's incarnation, sequence and class, followed by the indexes of the
  // parts to erase from that row.
  const partsByRow = new Map(parts.map((one) => [one.slice(0, 3).join(), one.slice(3)]));
  const erase = (row: JournalRow): JournalRow | null => {
    const rowKey = [row.incarnation, row.sequence, row.class].join();
    const positions = partsByRow.get(rowKey);
    partsByRow.delete(rowKey);
    return positions === undefined ? null : withoutParts(row, positions);
  };
  const byKey =
    '(realm, host) = (SELECT realm, host FROM host) AND incarnation = ? AND sequence = ? AND class = ?';
  const [updateRow, updateBlock] = [
    `UPDATE main.journal SET inputs = ?, writes = ?, inputs_refs = NULL, writes_refs = NULL WHERE ${byKey}`,
    'UPDATE archive SET bytes = ?, data = ? WHERE id = ?',
  ].map((sql) => database.prepare(sql));
  transaction(database, () => {
    const rows = [...recentRows(database, START)].flatMap((one) => erase(one) ?? []);
    const keys = rows.map((row) => [row.incarnation, row.sequence, row.class]);
    releaseJournalRows(database, byKey, keys);
    for (const row of rows) {
      updateRow!.run(
        encryptTextForStore(database, asBuffer(row.inputs).toString()),
        encryptForStore(database, row.writes),
        row.incarnation,
        row.sequence,
        row.class,
      );
    }
  });
  // A row is usually in the first group that was read and does not end before it. One that was
  // archived since is in a new group.
  const ends = [...groupEnds].toSorted(([a], [b]) => a - b);
  const likely = parts.flatMap(
    ([incarnation, sequence]) =>
      ends.find(([, end]) => comparePositions({ incarnation, sequence }, end) <= 0)?.[0] ?? [],
  );
  const newestFirst = database
    .prepare('SELECT DISTINCT first FROM archive WHERE kind > 0 ORDER BY first DESC')
    .all();
  for (const group of new Set([...likely, ...newestFirst.map(({ first }) => Number(first))])) {
    if (partsByRow.size === 0) return;
    transaction(database, () => {
      for (const { id } of database
        .prepare('SELECT id FROM archive WHERE kind IN (1, 2) AND first = ?')
        .all(group)) {
        const rowsLeft = partsByRow.size;
        const rows = readJournalBlock(database, Number(id)).map((row) => erase(row) ?? row);
        if (partsByRow.size === rowsLeft) continue;
        const { bytes, data } = packJournalBlock(rows);
        updateBlock!.run(bytes, encryptForStore(database, data), id!);
      }
    });
    await nextTurn();
  }
}
