/**
 * The index for searching a store's messages. It is derived from the journal, and kept in a
 * separate database beside the store so that indexing never delays a commit. `search-tables.ts`
 * documents the methods.
 */
import { closeSync, constants, existsSync, fchownSync, openSync, rmSync, statSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { DatabaseSync } from 'node:sqlite';
import { setImmediate as nextTurn, setTimeout as sleep } from 'node:timers/promises';
import { StoreError } from '../../../../core/ports/store.ts';
import { sqliteErrorCode, SQLITE_BUSY, transaction } from '../../transaction.ts';
import { storeError } from '../database.ts';
import { type DataKey, loadDataKey } from '../encryption.ts';
import { prunedBefore } from '../history/history-blocks.ts';
import { type Cursor, onPruneThread, rowsAfter } from '../history/history.ts';
import { START } from '../history/journal-rows.ts';
import { withSnapshot } from '../reading.ts';
import type {
  IndexChange,
  IndexHead,
  IndexQuery,
  IndexRow,
  JournalPage,
  SearchTables,
} from './search-tables.ts';
import { POSITIONS_PER_MS } from './search-tables.ts';

const SEARCH_FILE = 'search.db';
const FORMAT = 1;
const BUSY_MS = 120_000; // another process may be rewriting the file after an erasure
const DELETES_MAX = 2000; // rows deleted per event loop turn
/** SQLITE_CORRUPT and SQLITE_NOTADB. */
const DAMAGE_CODES: ReadonlySet<number> = new Set([11, 26]);
const ALL_TIME = { from: 0, to: Number.MAX_SAFE_INTEGER };
// The tables:
// - `head` has one row. `revision` increases with every change, so that concurrent writers notice
//   each other. `at` is the time of the last indexed commit, `pruned` is the cutoff time of the
//   last pruning, and `state` is the indexer's own JSON.
// - `message` has one row per message, at a `position` that is derived from its time. `letter` is
//   the key of its dead letter, if any.
// - `term` has each message's search terms. It is an FTS5 table, which appends sorted batches. An
//   ordinary index would rewrite one page per term.
const TABLES = `
  CREATE TABLE head (revision INTEGER NOT NULL, at INTEGER NOT NULL, pruned INTEGER NOT NULL, state TEXT) STRICT;
  INSERT INTO head VALUES (0, 0, 0, NULL);
  CREATE TABLE message (position INTEGER PRIMARY KEY, id TEXT NOT NULL, letter TEXT, value TEXT NOT NULL) STRICT;
  CREATE INDEX message_id ON message (id);
  CREATE INDEX message_letter ON message (letter) WHERE letter IS NOT NULL;
  CREATE VIRTUAL TABLE term USING fts5 (terms, content = '', contentless_delete = 1, detail = none, tokenize = ascii);
  PRAGMA user_version = ${FORMAT}`;

/** Returns the index of the store at the path `store`. Its file is created on first use. */
export function searchFile(store: string): SearchTables {
  const journal = (cursor: string | null): Promise<JournalPage> =>
    nextTurn().then(() => readJournal(store, cursor));
  return new SqliteSearch(join(dirname(store), SEARCH_FILE), journal, loadDataKey(dirname(store)));
}

/** Returns a temporary in-memory index of the same journal, for a reader without write access. */
export function searchInMemory(stored: SearchTables): SearchTables {
  return new SqliteSearch(':memory:', (cursor) => stored.journal(cursor), null);
}

/** Applies a change to the index. Does nothing if the store has none. */
export async function changeSearchFile(
  store: string,
  change: (tables: SearchTables) => Promise<void>,
): Promise<void> {
  const path = join(dirname(store), SEARCH_FILE);
  if (!existsSync(path)) return;
  const tables = searchFile(store);
  try {
    await change(tables);
  } catch (error) {
    // Otherwise the file was damaged and deleted, so nothing is left to change.
    if (existsSync(path)) throw error;
  } finally {
    tables.close();
  }
}

class SqliteSearch implements SearchTables {
  readonly name: string;
  readonly journal: SearchTables['journal'];
  readonly #key: DataKey | null;
  #database: DatabaseSync | null = null;

  constructor(path: string, journal: SearchTables['journal'], key: DataKey | null) {
    this.name = path;
    this.journal = journal;
    this.#key = key;
  }

  head(): Promise<IndexHead> {
    return this.#withDatabase((database) => {
      const head = database
        .prepare('SELECT revision, at, pruned AS prunedBefore, state FROM head')
        .get() as unknown as IndexHead;
      return { ...head, state: head.state && (this.#key?.openText(head.state) ?? head.state) };
    });
  }

  find({ terms, from, below, limit }: IndexQuery): Promise<readonly IndexRow[]> {
    // Pass the bounds as BigInts. FTS5 uses a bound on the rowid only if it is an integer, and
    // JavaScript numbers are passed as reals.
    const bounds = [from, below, limit].map(BigInt);
    const range = 'rowid >= ? AND rowid < ? ORDER BY rowid DESC LIMIT ?';
    if (terms.length === 0) return this.#select(range, ...bounds);
    const matching = `position IN (SELECT rowid FROM term WHERE term MATCH ? AND ${range}) ORDER BY position DESC`;
    return this.#select(matching, terms.join(' '), ...bounds);
  }

  lookUp(column: 'id' | 'letter', values: readonly string[]): Promise<readonly IndexRow[]> {
    return this.#select(`${column} IN (SELECT value FROM json_each(?))`, JSON.stringify(values));
  }

  write({ revision, at, state, removed, added }: IndexChange): Promise<boolean> {
    const seal = (text: string): string => this.#key?.sealText(text) ?? text;
    return this.#inTransaction((database) => {
      const advance = database.prepare(
        'UPDATE head SET revision = revision + 1, at = ?, state = ? WHERE revision = ?',
      );
      if (advance.run(at, seal(state), revision).changes === 0) return false;
      removeRows(database, 'position IN (SELECT value FROM json_each(?))', JSON.stringify(removed));
      const insertRow = database.prepare('INSERT INTO message VALUES (?, ?, ?, ?)');
      const insertTerms = database.prepare('INSERT INTO term (rowid, terms) VALUES (?, ?)');
      const sorted = added.toSorted((a, b) => a.position - b.position);
      for (const { position, id, letter, value } of sorted) {
        insertRow.run(position, id, letter, seal(value));
      }
      for (const { position, terms } of sorted) insertTerms.run(BigInt(position), terms.join(' '));
      return true;
    });
  }

  /**
   * Removes the messages that finished before the time `before`, except dead letters. If indexing
   * has not reached that time yet, the commits that it lacks are gone from the journal. The index
   * is then emptied, and rebuilt later.
   */
  async prune(before: number): Promise<void> {
    const head = await this.head();
    if (head.prunedBefore >= before) return;
    const expired = `position < ? AND letter IS NULL LIMIT ${DELETES_MAX}`;
    const step = (database: DatabaseSync): boolean => {
      if (
        database.prepare('UPDATE head SET at = 0, state = NULL WHERE at < ?').run(before).changes >
        0
      ) {
        database.exec(`DELETE FROM message; INSERT INTO term (term) VALUES ('delete-all')`);
      }
      database.exec('UPDATE head SET revision = revision + 1');
      return removeRows(database, expired, before * POSITIONS_PER_MS) > 0;
    };
    while (await this.#inTransaction(step)) await nextTurn();
    if (head.revision > 0) await this.#scrub();
    await this.#inTransaction((database) =>
      database.prepare('UPDATE head SET pruned = max(pruned, ?)').run(before),
    );
  }

  async erase(ids: readonly string[]): Promise<void> {
    await this.#inTransaction((database) => {
      database.exec('UPDATE head SET revision = revision + 1');
      removeRows(database, 'id IN (SELECT value FROM json_each(?))', JSON.stringify(ids));
    });
    await this.#scrub();
  }

  close(): void {
    this.#database?.close();
    this.#database = null;
  }

  /** Rewrites the file on a worker thread, so that no deleted data remains in it. */
  async #scrub(): Promise<void> {
    if (this.name !== ':memory:') await onPruneThread({ kind: 'search', path: this.name });
  }

  #select(
    condition: string,
    ...values: readonly (string | bigint)[]
  ): Promise<readonly IndexRow[]> {
    return this.#withDatabase((database) => {
      const rows = database
        .prepare(`SELECT * FROM message WHERE ${condition}`)
        .all(...values) as unknown as IndexRow[];
      return rows.map((row) =>
        Object.assign(row, { value: this.#key?.openText(row.value) ?? row.value }),
      );
    });
  }

  #inTransaction<T>(change: (database: DatabaseSync) => T): Promise<T> {
    return this.#withDatabase((database) => transaction(database, () => change(database)));
  }

  /**
   * Runs a callback on the database, retrying while the file is locked. It polls instead of
   * blocking, because a fleet may be running on this thread. A damaged file is deleted.
   */
  async #withDatabase<T>(use: (database: DatabaseSync) => T): Promise<T> {
    for (const deadline = performance.now() + BUSY_MS; ;) {
      try {
        return use((this.#database ??= open(this.name)));
      } catch (error) {
        if (DAMAGE_CODES.has(sqliteErrorCode(error))) {
          this.close();
          for (const suffix of ['-wal', '-shm', '']) rmSync(this.name + suffix, { force: true });
          throw new StoreError(
            'corrupt',
            `the search index ${this.name} was damaged, and the next search rebuilds it`,
          );
        }
        if (sqliteErrorCode(error) !== SQLITE_BUSY || performance.now() > deadline) {
          throw storeError(this.name, error);
        }
      }
      await sleep(10);
    }
  }
}

function open(path: string): DatabaseSync {
  // Never open an existing file outside SQLite: closing that descriptor would release all of this
  // process's locks on the file.
  if (path !== ':memory:' && !existsSync(path)) createFile(path);
  const database = new DatabaseSync(path);
  try {
    const format = (): number =>
      Number(database.prepare('PRAGMA user_version').get()!['user_version']);
    database.exec('PRAGMA journal_mode = WAL; PRAGMA synchronous = NORMAL');
    if (format() === 0) transaction(database, () => format() === 0 && database.exec(TABLES));
    if (format() === FORMAT) return database;
    throw new StoreError(
      'failed',
      `${path} has format ${format()}, this version reads ${FORMAT}: delete it, and it is rebuilt`,
    );
  } catch (error) {
    database.close();
    throw error;
  }
}

/**
 * Creates the file with the same owner as its directory. Otherwise a search run by root would leave
 * a file that the fleet's own user cannot change, which would block erasure.
 */
function createFile(path: string): void {
  const { uid, gid } = statSync(dirname(path));
  const file = openSync(path, constants.O_CREAT | constants.O_WRONLY | constants.O_NOFOLLOW, 0o600);
  try {
    if (process.getuid?.() === 0 && uid !== 0) fchownSync(file, uid, gid);
  } finally {
    closeSync(file);
  }
}

function removeRows(database: DatabaseSync, condition: string, value: string | number): number {
  const rows = database.prepare(`SELECT position FROM message WHERE ${condition}`).all(value);
  for (const table of ['message', 'term']) {
    const remove = database.prepare(`DELETE FROM ${table} WHERE rowid = ?`);
    for (const { position } of rows) remove.run(BigInt(position as number));
  }
  return rows.length;
}

function readJournal(store: string, cursor: string | null): JournalPage {
  const after = cursor === null ? { ...START, group: 0 } : (JSON.parse(cursor) as Cursor);
  return withSnapshot(store, (database) => {
    const { rows, next } = rowsAfter(database, ALL_TIME, after);
    const { incarnation, sequence } = rows.at(-1) ?? after;
    const end: Cursor = { incarnation, sequence, group: (next ?? after).group };
    return {
      rows,
      cursor: JSON.stringify(end),
      isLast: next === null,
      prunedBefore: prunedBefore(database),
    };
  });
}
