/**
 * Read-only access to a store file, which needs no running host. It also works on the files of a
 * killed process: the write-ahead log is read, but never merged into the file. All functions are
 * synchronous, for use in short-lived commands.
 */
import { copyFileSync, existsSync, mkdirSync, rmSync } from 'node:fs';
import { join } from 'node:path';
import { DatabaseSync } from 'node:sqlite';
import { tmpdir } from 'node:os';
import type { Millis } from '../../../core/kernel/index.ts';
import type { StoredWrite, StoreQuery, TableName } from '../../../core/ports/index.ts';
import { StoreError } from '../../../core/ports/store.ts';
import { isAlive, temporaryName } from '../process-identity.ts';
import {
  type HostRow,
  isBeingCreated,
  readStoreLayout,
  readRecords,
  storeError,
  type Tables,
} from './database.ts';
import { decodeReads } from './encryption.ts';
import { RecordReader } from './record-reader.ts';

export interface StoreReading {
  readonly realm: string;
  readonly host: string;
  readonly incarnation: number;
  /** Sorted by actor, table and key, in UTF-16 order. */
  readonly records: readonly StoredWrite[];
  /** Host time of the last commit, or of the first opening if there was none. */
  readonly asOf: Millis;
  /** The pid of the live process that has the file open, or null. */
  readonly owner: number | null;
  readonly ledgerLength: number;
}

/**
 * Reads the records. Throws `StoreError`, with code `failed` if the file is missing and `corrupt`
 * if it cannot be read.
 */
export function readStore(path: string, only: Tables | null = null): StoreReading {
  return withSnapshot(path, (database) => readStoreContents(database, path, only));
}

/**
 * Reads records by key or key range from one snapshot, with one list for each query. Throws
 * `StoreError`.
 */
export function queryStore(
  path: string,
  queries: readonly StoreQuery[],
): readonly (readonly StoredWrite[])[] {
  return withSnapshot(path, (database) => {
    const reader = new RecordReader(database, readStoreContents(database, path, []));
    return queries.map((query) => reader.read(query));
  });
}

/** Lists the tables that have records. Throws `StoreError`. */
export function listTables(path: string): readonly TableName[] {
  return withSnapshot(path, (database) =>
    new RecordReader(database, readStoreContents(database, path, [])).tables(),
  );
}

export function readStoreContents(
  database: DatabaseSync,
  path: string,
  only: Tables | null = null,
): StoreReading {
  const row = database.prepare('SELECT * FROM host').get() as unknown as HostRow | undefined;
  if (row === undefined) {
    throw new StoreError(
      'corrupt',
      `${path} names no host: it is truncated or was never initialized; start a new run`,
    );
  }
  const alive = row.pid !== null && isAlive({ pid: row.pid, started: row.started ?? '' });
  return {
    realm: row.realm,
    host: row.host,
    incarnation: row.incarnation,
    records: readRecords(database, row.realm, row.host, only),
    asOf: row.committed_at,
    owner: alive ? row.pid : null,
    ledgerLength: row.ledger_length,
  };
}

/**
 * Returns the host time of the last commit, or 0 if the store has not been created yet. Throws
 * `StoreError`.
 */
export function committedAt(path: string): Millis {
  if (!existsSync(path) || (isBeingCreated(path) && readStoreStatus(path) === null)) return 0;
  return withSnapshot(path, (database) =>
    Number(database.prepare('SELECT committed_at FROM host').get()?.['committed_at'] ?? 0),
  );
}

export interface StoreStatus {
  readonly realm: string;
  readonly host: string;
  readonly asOf: Millis;
  /** The process that opened the store and has not closed it, if any. */
  readonly opened: { readonly pid: number; readonly alive: boolean } | null;
}

/**
 * Returns the store's host and current owner without reading records, or null if it was never
 * initialized. Throws `StoreError`.
 */
export function readStoreStatus(path: string): StoreStatus | null {
  return readFrom(path, (database) => {
    if (readStoreLayout(database, path) === 0) return null;
    const row = database.prepare('SELECT * FROM host').get() as unknown as HostRow | undefined;
    if (row === undefined) return null;
    const { realm, host, pid, started, committed_at: asOf } = row;
    return {
      realm,
      host,
      asOf,
      opened: pid === null ? null : { pid, alive: isAlive({ pid, started: started ?? '' }) },
    };
  });
}

/** The file has no tables. Another process may be creating them. */
export class EmptyStoreError extends StoreError {
  constructor(path: string) {
    super('corrupt', `${path} is empty: its host never finished opening it`);
  }
}

const READ_ONLY = 8;
const CANNOT_OPEN = 14;

/** Runs a callback on one consistent snapshot of a store, even while a host is writing to it. */
export function withSnapshot<T>(path: string, read: (database: DatabaseSync) => T): T {
  if (!existsSync(path)) {
    throw new StoreError(
      'failed',
      `there is no store at ${path}: nothing was run here, or it was dropped`,
    );
  }
  return readFrom(path, (database) => {
    if (readStoreLayout(database, path) === 0) throw new EmptyStoreError(path);
    decodeReads(database, path);
    return read(database);
  });
}

/**
 * Runs a callback on a snapshot of any SQLite file that other processes may be writing. Throws
 * `StoreError`.
 */
export function readFrom<T>(path: string, read: (database: DatabaseSync) => T): T {
  try {
    return inReadTransaction(path, read);
  } catch (error) {
    const code = ((error as { errcode?: number }).errcode ?? 0) & 0xff;
    if (code !== READ_ONLY && code !== CANNOT_OPEN) throw storeError(path, error);
  }
  // SQLite needs a shared-memory file to read a WAL, and cannot create one in a read-only
  // directory, so read a copy.
  const copyDirectory = join(tmpdir(), temporaryName());
  mkdirSync(copyDirectory, { mode: 0o700 });
  try {
    const copy = join(copyDirectory, 'store.db');
    copyFileSync(path, copy);
    if (existsSync(`${path}-wal`)) copyFileSync(`${path}-wal`, `${copy}-wal`);
    return inReadTransaction(copy, read);
  } catch (error) {
    throw storeError(path, error);
  } finally {
    rmSync(copyDirectory, { recursive: true, force: true });
  }
}

function inReadTransaction<T>(file: string, read: (database: DatabaseSync) => T): T {
  const database = new DatabaseSync(file, { readOnly: true, timeout: 5000 });
  try {
    database.exec('BEGIN');
    return read(database);
  } finally {
    database.close();
  }
}
