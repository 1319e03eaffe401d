/**
 * A store file seen from outside: what was committed, when last, and by whom, without a live host and without writing to it.
 * Works on what a killed process left behind: its WAL is read, never folded into the file. Synchronous, for short programs.
 */
import { copyFileSync, existsSync, mkdirSync, rmSync } from 'node:fs';
import { join } from 'node:path';
import { DatabaseSync } from 'node:sqlite';
import { tmpdir } from 'node:os';
import type { Millis } from '../../../core/kernel/index.ts';
import type { StoredWrite, StoreQuery } from '../../../core/ports/index.ts';
import { StoreError } from '../../../core/ports/store.ts';
import { isAlive, temporaryName } from '../process-identity.ts';
import { type HostRow, layoutOf, readRecords, storeError, type Tables } from './database.ts';
import { decryptReads } from './encryption.ts';
import { RecordReader } from './record-reader.ts';

export interface StoreReading {
  readonly realm: string;
  readonly host: string;
  readonly incarnation: number;
  /** Sorted by room, table, key (code units). */
  readonly records: readonly StoredWrite[];
  /** Host time of the last commit; of the first opening when there was none. */
  readonly asOf: Millis;
  /** The process that holds the file; null when nobody does, also when its owner died. */
  readonly owner: number | null;
  readonly ledgerLength: number;
}

/** Throws `StoreError`: `failed` when there is no file, `corrupt` when it cannot be read. */
export function readStore(path: string, only: Tables | null = null): StoreReading {
  return withSnapshot(path, (database) => readingOf(database, path, only));
}

/** Reads records by key or key range from one snapshot, with one list for each query. Throws `StoreError`. */
export function queryStore(path: string, queries: readonly StoreQuery[]): readonly (readonly StoredWrite[])[] {
  return withSnapshot(path, (database) => {
    const reader = new RecordReader(database, readingOf(database, path, []));
    return queries.map((query) => reader.read(query));
  });
}

export function readingOf(database: DatabaseSync, path: string, only: Tables | null = null): StoreReading {
  const row = database.prepare('SELECT * FROM host').get() as unknown as HostRow | undefined;
  if (row === undefined)
    throw new StoreError('corrupt', `${path} names no host: it is truncated or was never initialized; start a new run`);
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

/** Host time of the last commit, without reading a record; 0 where there is no store yet. Throws `StoreError`. */
export function committedAt(path: string): Millis {
  if (!existsSync(path)) return 0;
  return withSnapshot(path, (database) => Number(database.prepare('SELECT committed_at FROM host').get()?.['committed_at'] ?? 0));
}

export interface StoreLook {
  readonly realm: string;
  readonly host: string;
  readonly asOf: Millis;
  /** The process that opened it and has not closed it. */
  readonly opened: { readonly pid: number; readonly alive: boolean } | null;
}

/** Whose store it is and who has it open, without reading a record; null where its host never finished opening it. Throws `StoreError`. */
export function lookAtStore(path: string): StoreLook | null {
  return readFrom(path, (database) => {
    if (layoutOf(database, path) === 0) return null;
    const row = database.prepare('SELECT * FROM host').get() as unknown as HostRow | undefined;
    if (row === undefined) return null;
    const { realm, host, pid, started, committed_at: asOf } = row;
    return { realm, host, asOf, opened: pid === null ? null : { pid, alive: isAlive({ pid, started: started ?? '' }) } };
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

/** One consistent view, also beside a writing host. */
export function withSnapshot<T>(path: string, look: (database: DatabaseSync) => T): T {
  if (!existsSync(path)) throw new StoreError('failed', `there is no store at ${path}: nothing was run here, or it was dropped`);
  return readFrom(path, (database) => {
    if (layoutOf(database, path) === 0) throw new EmptyStoreError(path);
    decryptReads(database, path);
    return look(database);
  });
}

/** Any SQLite file that others may be writing. Throws `StoreError`. */
export function readFrom<T>(path: string, look: (database: DatabaseSync) => T): T {
  try {
    return lookAt(path, look);
  } catch (error) {
    const code = ((error as { errcode?: number }).errcode ?? 0) & 0xff;
    if (code !== READ_ONLY && code !== CANNOT_OPEN) throw storeError(path, error);
  }
  // SQLite reads a WAL only through a shared-memory file, which it cannot make in a directory it may not write to.
  const beside = join(tmpdir(), temporaryName());
  mkdirSync(beside, { mode: 0o700 });
  try {
    const copy = join(beside, 'store.db');
    copyFileSync(path, copy);
    if (existsSync(`${path}-wal`)) copyFileSync(`${path}-wal`, `${copy}-wal`);
    return lookAt(copy, look);
  } catch (error) {
    throw storeError(path, error);
  } finally {
    rmSync(beside, { recursive: true, force: true });
  }
}

function lookAt<T>(file: string, look: (database: DatabaseSync) => T): T {
  const database = new DatabaseSync(file, { readOnly: true, timeout: 5000 });
  try {
    database.exec('BEGIN');
    return look(database);
  } finally {
    database.close();
  }
}
