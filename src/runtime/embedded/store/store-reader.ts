/**
 * Synchronous reads of records by key, on a read-only connection alongside the store's commit
 * thread. No lock is kept between reads.
 */
import { existsSync } from 'node:fs';
import { DatabaseSync } from 'node:sqlite';
import type { StoredWrite, StoreQuery } from '../../../core/ports/index.ts';
import { storeError } from './database.ts';
import { decodeReads } from './encryption.ts';
import { queryStore } from './reading.ts';
import { RecordReader } from './record-reader.ts';

const BUSY_MS = 5000;

export interface StorePlace {
  readonly path: string;
  readonly realm: string;
  readonly host: string;
}

export class StoreReader {
  readonly #place: StorePlace;
  #isHeld = false;
  #open: { readonly database: DatabaseSync; readonly reader: RecordReader } | null = null;

  constructor(place: StorePlace) {
    this.#place = place;
  }

  /** Throws `StoreError`. A store that does not exist has no records. */
  read(query: StoreQuery): readonly StoredWrite[] {
    const { path } = this.#place;
    if (!this.#isHeld) return existsSync(path) ? queryStore(path, [query])[0]! : [];
    try {
      if (this.#open === null) {
        const database = new DatabaseSync(path, { readOnly: true, timeout: BUSY_MS });
        decodeReads(database, path);
        this.#open = { database, reader: new RecordReader(database, this.#place) };
      }
      return this.#open.reader.read(query);
    } catch (error) {
      throw storeError(path, error);
    }
  }

  /**
   * Makes later reads share one connection, until `release`. Call it only while the host has the
   * store open.
   */
  hold(): void {
    this.#isHeld = true;
  }

  /**
   * Closes the connection, so that later reads each open their own. Call it before the host opens
   * or closes the store. Opening the store releases this process's locks on the file. When it is
   * closed, only the last connection removes the write-ahead log.
   */
  release(): void {
    this.#isHeld = false;
    this.#open?.database.close();
    this.#open = null;
  }
}
