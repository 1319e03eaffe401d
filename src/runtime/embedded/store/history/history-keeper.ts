/**
 * Maintains a store's history, in short transactions between commits, on the thread that writes the
 * commits. It has three jobs:
 *
 * - compress recent ledger and journal rows into archive blocks
 * - trim the "window": the journaled inputs that are kept only up to a size limit
 * - apply a pruning that the ledger has recorded
 *
 * Every step leaves the store consistent, so no step needs a disk sync.
 */
import type { DatabaseSync } from 'node:sqlite';
import { fromUtf8 } from '../../../../core/kernel/bytes.ts';
import {
  archivedWindowBytes,
  archiveRows,
  dropOldestWindow,
  type Owner,
} from './history-archive.ts';
import { hasResults } from './journal-rows.ts';
import { Pruning } from '../pruning/prune-apply.ts';
import { parsePruneRecord } from '../pruning/prune-record.ts';
import type { WriteAheadLog } from '../write-ahead-log.ts';

export const WINDOW_BYTES_MAX: number = 256 * 1024 * 1024;
// Committed bytes between steps, so a step delays commits by a few milliseconds.
const ARCHIVE_EVERY_BYTES = 1024 * 1024;
const BLOCK_BYTES_MIN = 512 * 1024; // smaller blocks compress worse

interface KeeperOwner extends Owner {
  readonly instance: string;
  /**
   * Returns the ledger sizes that the witness may know, or null if it cannot be read. Default:
   * there is no witness.
   */
  readonly witnessedSizes?: () => readonly number[] | null;
}

export class HistoryKeeper {
  readonly #database: DatabaseSync;
  readonly #owner: KeeperOwner;
  readonly #windowBytesMax: number;
  /**
   * Bytes committed since rows were last archived. It starts at the threshold, because an earlier
   * incarnation may have left rows to archive.
   */
  #unarchivedBytes = ARCHIVE_EVERY_BYTES;
  /** The uncompressed size of the window's archive blocks. Null until it is needed. */
  #windowBytes: number | null = null;
  /**
   * True if the `result` table, in which an older schema kept long activity results, still has
   * rows. Archiving copies them into the blocks, after which the table is emptied.
   */
  #hasResults: boolean;
  #pruning: Pruning | null;
  /**
   * True if all recent rows must be archived, however few. That is needed before pruning, which
   * works only on blocks, and before emptying the `result` table.
   */
  #mustArchiveAll: boolean;
  /** Set after a failed step, until enough new data has been committed. */
  #isPaused = false;

  constructor(
    database: DatabaseSync,
    owner: KeeperOwner,
    windowBytesMax: number = WINDOW_BYTES_MAX,
  ) {
    this.#database = database;
    this.#owner = owner;
    this.#windowBytesMax = windowBytesMax;
    this.#hasResults = hasResults(database);
    this.#pruning = Pruning.unfinished(database, owner);
    this.#mustArchiveAll = this.#pruning !== null || this.#hasResults;
  }

  get isDue(): boolean {
    if (this.#isPaused) return false;
    return (
      this.#unarchivedBytes >= ARCHIVE_EVERY_BYTES ||
      this.#mustArchiveAll ||
      this.#isWindowFull ||
      this.#pruning !== null
    );
  }

  /**
   * Counts the bytes of a commit, with its journal rows counted by `rowWeight`. Call it after each
   * commit.
   */
  wrote(bytes: number): void {
    this.#unarchivedBytes += bytes;
    if (this.#unarchivedBytes >= ARCHIVE_EVERY_BYTES) this.#isPaused = false;
  }

  /**
   * Starts a pruning if this `erasure` ledger entry records one. The new pruning replaces any
   * unfinished one. Call it inside the transaction that appends the entry.
   */
  notePruning(body: Uint8Array, index: number): void {
    const record = parsePruneRecord(body, index);
    if (record === null) return;
    this.#database
      .prepare(
        'INSERT OR REPLACE INTO pruning VALUES (1, ?, ?, max(?, (SELECT coalesce(max(cutoff), 0) FROM pruning)), 0, 0)',
      )
      .run(index, fromUtf8(body), record.before);
    this.#pruning = Pruning.unfinished(this.#database, this.#owner);
    this.#mustArchiveAll = true;
    this.#isPaused = false;
  }

  /**
   * Runs one step. If it fails, for example on a full disk, it is rolled back and retried later. It
   * never stops the host.
   */
  step(log: Pick<WriteAheadLog, 'wrote' | 'empty'>): void {
    const before = {
      archivesAll: this.#mustArchiveAll,
      hasResults: this.#hasResults,
      wasPruning: this.#pruning !== null,
    };
    try {
      this.#database.exec('BEGIN IMMEDIATE');
      // `instance` identifies the opening of the store that currently owns the file.
      if (
        this.#database.prepare('SELECT instance FROM host').get()?.['instance'] !==
        this.#owner.instance
      ) {
        throw new Error('another process has taken the store over');
      }
      // Do the work, and add it to the write-ahead log's size estimate: 0 records, and the bytes
      // written.
      log.wrote(0, this.#doNextJob());
      this.#database.exec('COMMIT');
    } catch {
      if (this.#database.isTransaction) this.#database.exec('ROLLBACK');
      this.#mustArchiveAll = before.archivesAll;
      this.#hasResults = before.hasResults;
      this.#windowBytes = null;
      this.#unarchivedBytes = 0;
      this.#isPaused = true;
      return;
    }
    if (!before.wasPruning || this.#pruning?.isDone !== true) return;
    this.#pruning = null;
    this.#windowBytes = null;
    try {
      log.empty(); // the file shrinks only when the write-ahead log is merged into it
    } catch {
      // A reader is using the write-ahead log, so it is merged later.
    }
  }

  get #isWindowFull(): boolean {
    return (this.#windowBytes ?? 0) > this.#windowBytesMax;
  }

  /** Does the most urgent piece of work, and returns roughly how many bytes it wrote. */
  #doNextJob(): number {
    if (this.#unarchivedBytes >= ARCHIVE_EVERY_BYTES || this.#mustArchiveAll) {
      return this.#archive();
    }
    if (!this.#isWindowFull) {
      return this.#pruning?.step(this.#owner.witnessedSizes ?? (() => [])) ?? 0;
    }
    const dropped = dropOldestWindow(this.#database);
    this.#windowBytes = dropped === 0 ? null : this.#windowBytes! - dropped;
    return 0;
  }

  #archive(): number {
    const { bytes, windowBytes, more } = archiveRows(
      this.#database,
      this.#owner,
      this.#mustArchiveAll ? 0 : BLOCK_BYTES_MIN,
    );
    if (windowBytes > 0) {
      this.#windowBytes =
        this.#windowBytes === null
          ? archivedWindowBytes(this.#database)
          : this.#windowBytes + windowBytes;
    }
    this.#unarchivedBytes = more ? ARCHIVE_EVERY_BYTES : 0;
    if (!more && this.#mustArchiveAll) {
      // All results are now inlined in blocks.
      if (this.#hasResults) this.#database.exec('DELETE FROM result');
      this.#hasResults = false;
      this.#mustArchiveAll = false;
    }
    // An estimate of the compressed size.
    return Math.ceil(bytes / 4);
  }
}
