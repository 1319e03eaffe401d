/**
 * The schema of a SQLite store file, and the translation of SQLite errors to `StoreError`. Rows are
 * keyed by realm and host first. The `host` table has one row, with the file's owner, its
 * incarnation and the end of its ledger. Every commit updates that row, so a host that was replaced
 * by another cannot write, and a truncated ledger is detected.
 */
import { existsSync, rmSync, statfsSync, writeFileSync } from 'node:fs';
import { dirname } from 'node:path';
import { DatabaseSync } from 'node:sqlite';
import type { StoredWrite } from '../../../core/ports/index.ts';
import { NewerStoreError, StoreError } from '../../../core/ports/store.ts';
import { syncPathSync } from '../atomic-file.ts';
import { prepareStamps } from './history/history-stamps.ts';
import { HISTORY_TABLES } from './history/history-tables.ts';
import {
  migrateLayout,
  OLDEST_LAYOUT,
} from '../../../migrations/runtime/embedded/store-layouts.ts';
import { prepareLargeValues } from './large-values.ts';
import { LETTER_INDEXES } from './letter-order.ts';
import { SEGMENT_TABLE } from './ledger/segment.ts';

/**
 * The schema version. Increase it when the tables or their meaning change, and extend
 * `migrateLayout`.
 */
export const LAYOUT: number = 5;
/** A store gets this version with its first journal block that has references to large values. */
export const SHARED_BLOCKS_LAYOUT: number = 6;
const APPLICATION_ID = 0x536b6569; // "Skei" in ASCII
/** SQLite's extended result code for an error that a trigger raised. */
const RAISED_BY_TRIGGER = 1811;
// Longer than any WAL checkpoint; only the owner and hosts opening the file write.
const BUSY_MS = 5000;

/**
 * - `segment` contains the ledger's entries, several per row.
 * - `checkpoint` contains signed checkpoints, as text in `note`.
 * - `journal` has up to two rows per commit, because inputs are kept for different times. The row
 *   of `class` 0 is kept until it is pruned. The row of class 1 belongs to the "window", the part
 *   of the journal whose oldest rows are dropped beyond a size limit. Its rows are large, so it has
 *   a rowid: without one, SQLite reads a whole row to compare its key.
 * - `result` has long activity results, stored once under the hash by which the journal refers to
 *   them.
 *
 * Journal rows with sequence 0 are not commits, but describe an opening of the store:
 *
 * - Class 0 says which records the store had when it was opened.
 * - Class 2 has those records too, but as part of the window.
 * - Class 1 says how much of the window was dropped.
 */
const TABLES = `
CREATE TABLE host (
  realm TEXT NOT NULL, host TEXT NOT NULL, incarnation INTEGER NOT NULL,
  pid INTEGER, started TEXT, instance TEXT,
  commit_sequence INTEGER NOT NULL, committed_at INTEGER NOT NULL,
  ledger_length INTEGER NOT NULL, ledger_root BLOB NOT NULL,
  PRIMARY KEY (realm, host)
) STRICT, WITHOUT ROWID;
CREATE TABLE record (
  realm TEXT NOT NULL, host TEXT NOT NULL, room TEXT NOT NULL, "table" TEXT NOT NULL, key TEXT NOT NULL,
  version INTEGER NOT NULL, value TEXT NOT NULL,
  PRIMARY KEY (realm, host, room, "table", key)
) STRICT, WITHOUT ROWID;
${SEGMENT_TABLE}
CREATE TABLE checkpoint (
  realm TEXT NOT NULL, host TEXT NOT NULL, size INTEGER NOT NULL, note TEXT NOT NULL,
  PRIMARY KEY (realm, host, size)
) STRICT, WITHOUT ROWID;
CREATE TABLE journal (
  realm TEXT NOT NULL, host TEXT NOT NULL, incarnation INTEGER NOT NULL, sequence INTEGER NOT NULL, class INTEGER NOT NULL,
  inputs TEXT NOT NULL, writes BLOB NOT NULL,
  PRIMARY KEY (realm, host, incarnation, sequence, class)
) STRICT;
CREATE TABLE result (hash BLOB PRIMARY KEY, value TEXT NOT NULL) STRICT, WITHOUT ROWID;
${HISTORY_TABLES}
PRAGMA application_id = ${APPLICATION_ID};
PRAGMA user_version = ${LAYOUT};
`;

/**
 * The row of the `host` table. `pid` and `started` (its start time) identify the process that has
 * the store open, and `instance` is a unique id of that opening. All three are null after a clean
 * close.
 */
export interface HostRow {
  readonly realm: string;
  readonly host: string;
  readonly incarnation: number;
  readonly pid: number | null;
  readonly started: string | null;
  readonly instance: string | null;
  readonly commit_sequence: number;
  readonly committed_at: number;
  readonly ledger_length: number;
  readonly ledger_root: Uint8Array;
}

const creationMarker = (path: string): string => `${path}-creating`;

/**
 * Marks a store from before its file exists until its first commit. A store without tables is
 * normally refused, because it was truncated or has lost its write-ahead log. With the marker, its
 * creation was only interrupted, and the next host completes it.
 */
export function beginCreation(path: string): void {
  writeFileSync(creationMarker(path), '', { mode: 0o600 });
  syncPathSync(dirname(path));
}

export function endCreation(path: string): void {
  rmSync(creationMarker(path), { force: true });
}

export function isBeingCreated(path: string): boolean {
  return existsSync(creationMarker(path));
}

/**
 * Checkpoint the WAL every 16 MiB. Each checkpoint costs an extra sync, and the default would run
 * one for most large commits.
 */
const WAL_PAGES = 4096;

/**
 * Opens a store for writing, in WAL mode, with every commit synced (on macOS, through the disk's
 * write cache too).
 */
export function openForWriting(path: string): DatabaseSync {
  const database = new DatabaseSync(path, { timeout: BUSY_MS });
  // Lets pruning shrink the file. It can be set only before the first page is written.
  if (database.prepare('PRAGMA page_count').get()!['page_count'] === 0) {
    database.exec('PRAGMA auto_vacuum = INCREMENTAL');
  }
  database.exec(`
    PRAGMA journal_mode = WAL;
    PRAGMA synchronous = FULL;
    PRAGMA fullfsync = ON;
    PRAGMA checkpoint_fullfsync = ON;
    PRAGMA wal_autocheckpoint = ${WAL_PAGES};
  `);
  return database;
}

/**
 * Creates the tables of a new file or migrates an older one, and throws for a newer one. Call it
 * inside a transaction.
 */
export function prepareTables(database: DatabaseSync, path: string): void {
  const layout = readStoreLayout(database, path);
  if (layout === 0) {
    database.exec(TABLES);
  } else if (layout < LAYOUT) {
    migrateLayout(database, layout);
    database.exec(`PRAGMA user_version = ${LAYOUT}`);
  }
  prepareLargeValues(database);
  database.exec(LETTER_INDEXES);
  prepareStamps(database);
}

/**
 * Returns the file's schema version, or 0 for a new file. Throws unless it is a store that this
 * version can read.
 */
export function readStoreLayout(database: DatabaseSync, path: string): number {
  const layout = Number(database.prepare('PRAGMA user_version').get()!['user_version']);
  const application = Number(database.prepare('PRAGMA application_id').get()!['application_id']);
  const tables = Number(database.prepare('SELECT count(*) AS n FROM sqlite_schema').get()!['n']);
  if (tables === 0) return 0;
  if (application !== APPLICATION_ID) {
    throw new StoreError(
      'corrupt',
      `${path} is a database of another program, not a Skein store: move it away`,
    );
  }
  if (layout < OLDEST_LAYOUT || layout > SHARED_BLOCKS_LAYOUT) {
    const what = `${path} has store layout ${layout}, this version reads ${OLDEST_LAYOUT} to ${SHARED_BLOCKS_LAYOUT}`;
    throw layout > SHARED_BLOCKS_LAYOUT
      ? new NewerStoreError(`${what}: use a newer Skein`)
      : new StoreError('failed', what);
  }
  return layout;
}

/** A selection of tables, each named by its actor and table name. */
export type Tables = readonly (readonly [actor: string, table: string])[];

/**
 * Reads all records, or those of the tables in `only`. They are sorted by actor, table and key in
 * UTF-16 order, in JavaScript because SQLite's byte order differs for characters beyond U+FFFF.
 */
export function readRecords(
  database: DatabaseSync,
  realm: string,
  host: string,
  only: Tables | null = null,
): readonly StoredWrite[] {
  const all =
    'SELECT room AS actor, "table", key, version, value FROM record WHERE realm = ? AND host = ?';
  const rows = (only === null
    ? database.prepare(all).all(realm, host)
    : only.flatMap(([actor, table]) =>
        database.prepare(`${all} AND room = ? AND "table" = ?`).all(realm, host, actor, table),
      )) as unknown as readonly StoredWrite[];
  return rows.toSorted(compareRecords);
}

export function compareRecords(a: StoredWrite, b: StoredWrite): number {
  return (
    compareCodeUnits(a.actor, b.actor) ||
    compareCodeUnits(a.table, b.table) ||
    compareCodeUnits(a.key, b.key)
  );
}

function compareCodeUnits(a: string, b: string): number {
  return a < b ? -1 : a > b ? 1 : 0;
}

/** The SQLite primary result codes that get their own error. */
const BUSY = 5;
const IO_ERROR = 10;
const CORRUPT = 11;
const FULL = 13;
const NOT_A_DATABASE = 26;
// SQLite reports a full disk as an I/O error if it affects the shared-memory file. So an I/O error
// counts as a full disk if less than this is free.
const FREE_BYTES_MIN = 1024 * 1024;

export function storeError(path: string, cause: unknown): StoreError {
  if (cause instanceof StoreError) return cause;
  const text = cause instanceof Error ? cause.message : String(cause);
  const extended = (cause as { errcode?: number } | null)?.errcode ?? 0;
  const code = extended & 0xff;
  if (code === FULL || (code === IO_ERROR && diskIsFull(path))) {
    return new StoreError(
      'full',
      `the disk of ${path} is full (${text}): nothing acknowledged is lost; free some space and try again`,
      { cause },
    );
  }
  if (code === CORRUPT || code === NOT_A_DATABASE || /^no such (table|column)/.test(text)) {
    return new StoreError(
      'corrupt',
      `${path} is damaged (${text}): keep the file and its -wal as evidence, restore them from a backup or start a new run`,
      { cause },
    );
  }
  // A store whose data was moved elsewhere has a trigger that rejects writes (see
  // history-moved.ts). Its message is passed on as it is.
  if (extended === RAISED_BY_TRIGGER) return new StoreError('failed', text, { cause });
  if (code === BUSY) {
    return new StoreError(
      'busy',
      `${path} is being written by another process (${text}): wait for it or end it`,
      { cause },
    );
  }
  const number = extended === 0 ? '' : ` (SQLite error ${extended})`;
  return new StoreError(
    'failed',
    `the store ${path} failed: ${text}${number}: nothing acknowledged is lost; start again`,
    {
      cause,
    },
  );
}

function diskIsFull(path: string): boolean {
  try {
    const disk = statfsSync(dirname(path));
    return disk.bavail * disk.bsize < FREE_BYTES_MIN;
  } catch {
    return false;
  }
}
