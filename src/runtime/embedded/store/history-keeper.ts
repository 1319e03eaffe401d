/**
 * Maintains a store's history on the commit thread, in short transactions between commits: compresses recent rows into blocks, bounds
 * the journal's window, and carries out a recorded pruning. Every step leaves a sound store, so none has to wait for the disk.
 */
import type { DatabaseSync } from 'node:sqlite';
import { fromUtf8 } from '../../../core/kernel/index.ts';
import { archivedWindowBytes, archiveRows, dropOldestWindow, type Owner } from './history-archive.ts';
import { hasResults } from './journal-rows.ts';
import { Pruning } from './prune-apply.ts';
import { parsePruneRecord } from './prune-record.ts';
import type { WriteAheadLog } from './write-ahead-log.ts';

export const WINDOW_BYTES_MAX: number = 256 * 1024 * 1024;
const LOOK_EVERY_BYTES = 1024 * 1024; // committed bytes; a step then holds up commits for a few milliseconds
const BLOCK_BYTES_MIN = 512 * 1024; // smaller blocks compress worse

export class HistoryKeeper {
  readonly #database: DatabaseSync;
  readonly #owner: Owner & { readonly instance: string };
  readonly #windowBytesMax: number;
  /** Starts at the threshold, because an earlier opening may have left rows. */
  #written = LOOK_EVERY_BYTES;
  /** Null until it is needed. */
  #windowBytes: number | null = null;
  #hasResults: boolean;
  #pruning: Pruning | null;
  /** Set for a pruning, which works on blocks only. */
  #archivesAll: boolean;
  /** After a failed step, until the next commit. */
  #isPaused = false;

  constructor(database: DatabaseSync, owner: Owner & { readonly instance: string }, windowBytesMax: number = WINDOW_BYTES_MAX) {
    this.#database = database;
    this.#owner = owner;
    this.#windowBytesMax = windowBytesMax;
    this.#hasResults = hasResults(database);
    this.#pruning = Pruning.unfinished(database, owner);
    this.#archivesAll = this.#pruning !== null || this.#hasResults;
  }

  get isDue(): boolean {
    if (this.#isPaused) return false;
    return this.#written >= LOOK_EVERY_BYTES || this.#archivesAll || this.#isWindowFull || this.#pruning !== null;
  }

  /** After each commit. */
  wrote(bytes: number): void {
    this.#written += bytes;
    if (this.#written >= LOOK_EVERY_BYTES) this.#isPaused = false;
  }

  /** Inside the transaction that appends an entry of kind `erasure`. A pruning that is unfinished is replaced. */
  notePruning(body: Uint8Array, index: number): void {
    const record = parsePruneRecord(body, index);
    if (record === null) return;
    this.#database
      .prepare('INSERT OR REPLACE INTO pruning VALUES (1, ?, ?, max(?, (SELECT coalesce(max(cutoff), 0) FROM pruning)), 0, 0)')
      .run(index, fromUtf8(body), record.before);
    this.#pruning = Pruning.unfinished(this.#database, this.#owner);
    this.#archivesAll = true;
    this.#isPaused = false;
  }

  /** A step that fails, on a full disk for example, is rolled back and tried again later. It never stops the host. */
  step(log: Pick<WriteAheadLog, 'wrote' | 'empty'>): void {
    const before = { archivesAll: this.#archivesAll, hasResults: this.#hasResults, wasPruning: this.#pruning !== null };
    try {
      this.#database.exec('BEGIN IMMEDIATE');
      if (this.#database.prepare('SELECT instance FROM host').get()?.['instance'] !== this.#owner.instance)
        throw new Error('another process has taken the store over');
      log.wrote(0, this.#work());
      this.#database.exec('COMMIT');
    } catch {
      if (this.#database.isTransaction) this.#database.exec('ROLLBACK');
      this.#archivesAll = before.archivesAll;
      this.#hasResults = before.hasResults;
      this.#windowBytes = null;
      this.#written = 0;
      this.#isPaused = true;
      return;
    }
    if (!before.wasPruning || this.#pruning?.isDone !== true) return;
    this.#pruning = null;
    this.#windowBytes = null;
    try {
      log.empty(); // the file shrinks only when the log is folded into it
    } catch {
      // a reader holds on to the log, which is folded later
    }
  }

  get #isWindowFull(): boolean {
    return (this.#windowBytes ?? 0) > this.#windowBytesMax;
  }

  /** Returns about how many bytes it wrote. */
  #work(): number {
    if (this.#written >= LOOK_EVERY_BYTES || this.#archivesAll) return this.#archive();
    if (!this.#isWindowFull) return this.#pruning?.step() ?? 0;
    const dropped = dropOldestWindow(this.#database);
    this.#windowBytes = dropped === 0 ? null : this.#windowBytes! - dropped;
    return 0;
  }

  #archive(): number {
    const { bytes, windowBytes, more } = archiveRows(this.#database, this.#owner, this.#archivesAll ? 0 : BLOCK_BYTES_MIN);
    if (windowBytes > 0)
      this.#windowBytes = this.#windowBytes === null ? archivedWindowBytes(this.#database) : this.#windowBytes + windowBytes;
    this.#written = more ? LOOK_EVERY_BYTES : 0;
    if (!more && this.#archivesAll) {
      if (this.#hasResults) this.#database.exec('DELETE FROM result'); // they are all in blocks now
      this.#hasResults = false;
      this.#archivesAll = false;
    }
    return Math.ceil(bytes / 4);
  }
}
