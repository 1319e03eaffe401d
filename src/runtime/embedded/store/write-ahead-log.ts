/**
 * Syncs and checkpoints SQLite's write-ahead log (WAL) for a busy store. Here a checkpoint means
 * copying pages from the WAL to the database file, after which the WAL can restart from its
 * beginning.
 *
 * SQLite's own checkpoint would stall commits (about 100 ms for 16 MiB, mostly for the sync), so
 * this class checkpoints in small steps between commits. It preserves SQLite's invariant that the
 * WAL restarts only after all of it has been copied to the database file and that file is synced. A
 * cycle has these steps:
 *
 * 1. Pin: open a read transaction at the latest commit. While it is open, SQLite copies nothing
 *    newer, and the WAL cannot restart.
 * 2. Copy: once that commit is durable in the WAL, copy the pages up to it, and sync the database
 *    file in the background. Commits continue meanwhile. Then pin again at a later commit, and so
 *    on.
 * 3. Finish: after many such steps, release the pin and let SQLite checkpoint the small remainder
 *    with its own syncs.
 */
import { closeSync, existsSync, fdatasync, fdatasyncSync, openSync } from 'node:fs';
import { DatabaseSync } from 'node:sqlite';
import { StoreError } from '../../../core/ports/store.ts';

const CHECKPOINT_PAGES = 4096; // 16 MiB of WAL between restarts
const COPY_STEPS = 32; // copy steps per restart, so each delays commits by about 1 ms
// SQLite finishes once at most an eighth remains, which takes about 5 ms.
const REMAINDER_DIVISOR = 8;
// Pages changed by the smallest transaction, apart from its records and entries.
const COMMIT_PAGES = 6;
const PAGE_BYTES = 4096;
// The lowest `#density`; if that estimate is wrong, a step is at most eight times too long.
const DENSITY_MIN = 1 / 8;
// A faster sync is done synchronously, which is cheaper than two thread switches.
const INLINE_SYNC_MS_MAX = 1;

/**
 * Syncs a database file before it is opened for writing. A host killed during a checkpoint may have
 * left unsynced pages, and the next opening may restart the WAL.
 */
export function syncLeftovers(path: string): void {
  if (!existsSync(path)) return;
  const file = openSync(path, 'r+');
  fdatasyncSync(file);
  closeSync(file);
}

interface WriteAheadLogOptions {
  /** The size in pages at which the WAL should restart. Default: `CHECKPOINT_PAGES`. */
  readonly foldPages?: number;
  readonly inlineSyncMsMax?: number;
  /** Replaced by tests that simulate a power failure. */
  readonly syncFile?: (file: number, done: (error: Error | null) => void) => void;
}

export class WriteAheadLog {
  readonly #database: DatabaseSync;
  readonly #path: string;
  readonly #checkpointPages: number;
  readonly #syncFile: NonNullable<WriteAheadLogOptions['syncFile']>;
  /**
   * The descriptor of the WAL. `#databaseDescriptor` is that of the database file, and `#reader` is
   * the connection that holds the pin.
   */
  readonly #walDescriptor: number;
  #databaseDescriptor: number | null = null;
  #reader: DatabaseSync | null = null;
  /** The estimated number of pages written since the last pin. */
  #pagesSincePin = 0;
  /** The estimated number of pages written since the WAL restarted. */
  #pagesSinceRestart = 0;
  /** The worst case for `#pagesSinceRestart`, in which every record changes a separate page. */
  #worstCasePages = 0;
  /**
   * The ratio of actual pages to the worst case, as measured at the last checkpoint. Estimates are
   * scaled by it.
   */
  #density = 1;
  readonly #inlineSyncMsMax: number;
  /** Moving average of the time that a sync takes. */
  #syncMs = 0;
  /** Counts the pins, so that `sync` notices if the pin has moved. */
  #pinCount = 0;
  #isPinned = false;
  /** True if pages were copied to the database file and may not be synced yet. */
  #hasUnsyncedCopy = false;
  #isSyncingFile = false;
  #isClosed = false;
  #failure: Error | null = null;

  /**
   * Takes over syncing from SQLite for this connection. Opening our own descriptor of the WAL is
   * safe, because SQLite holds no lock on that file that closing the descriptor could release.
   */
  constructor(database: DatabaseSync, path: string, options: WriteAheadLogOptions = {}) {
    const {
      foldPages = CHECKPOINT_PAGES,
      syncFile = fdatasync,
      inlineSyncMsMax = INLINE_SYNC_MS_MAX,
    } = options;
    this.#inlineSyncMsMax = inlineSyncMsMax;
    this.#database = database;
    this.#path = path;
    this.#checkpointPages = foldPages;
    this.#syncFile = syncFile;
    // From now on `sync` provides durability, and SQLite checkpoints automatically only if the disk
    // cannot keep up.
    database.exec(`PRAGMA synchronous = NORMAL; PRAGMA wal_autocheckpoint = ${foldPages * 8};`);
    this.#walDescriptor = openSync(`${path}-wal`, 'r+');
  }

  /** Adds a transaction to the page estimates. Call it after each transaction. */
  wrote(records: number, bytes: number): void {
    const pages = COMMIT_PAGES + records + Math.ceil(bytes / PAGE_BYTES);
    this.#worstCasePages += pages;
    this.#pagesSincePin += pages * this.#density;
    this.#pagesSinceRestart += pages * this.#density;
  }

  /**
   * Calls back when every transaction so far is durable. On a fast disk, it does so synchronously.
   * If enough pages have accumulated, it also pins the WAL before the sync and copies the pages
   * after it.
   */
  sync(done: (error: Error | null) => void): void {
    const shouldCopy =
      this.#pagesSincePin >= this.#checkpointPages / COPY_STEPS &&
      !this.#isSyncingFile &&
      this.#pin();
    const pinCount = this.#pinCount;
    const start = performance.now();
    const synced = (error: Error | null): void => {
      this.#syncMs += (performance.now() - start - this.#syncMs) / 4;
      done(error ?? this.#failure);
      // Check that the pin is unchanged. The `done` callback may have closed the log, or started
      // another sync that moved the pin to pages that are not durable yet.
      if (shouldCopy && error === null && this.#isPinned && pinCount === this.#pinCount) {
        this.#copy();
      }
    };
    if (this.#syncMs >= this.#inlineSyncMsMax) return fdatasync(this.#walDescriptor, synced);
    let failure: Error | null = null;
    try {
      fdatasyncSync(this.#walDescriptor);
    } catch (error) {
      failure = error as Error;
    }
    synced(failure);
  }

  syncNow(): void {
    fdatasyncSync(this.#walDescriptor);
  }

  /**
   * Checkpoints and truncates the WAL, which until then still contains deleted data. Throws if a
   * reader prevents that.
   */
  empty(): void {
    this.#unpin();
    if (this.#database.prepare('PRAGMA wal_checkpoint(TRUNCATE)').get()!['busy'] !== 0) {
      throw new StoreError(
        'busy',
        `${this.#path} is being read: deleted data stays in its files until the store is next opened and closed without a reader`,
      );
    }
    this.#resetEstimates();
  }

  /**
   * Also closes the database, because closing our descriptor of its file any earlier would release
   * SQLite's locks.
   */
  close(): void {
    this.#unpin();
    this.#reader?.close();
    this.#database.close();
    closeSync(this.#walDescriptor);
    this.#isClosed = true;
    if (!this.#isSyncingFile) this.#closeFile();
  }

  /**
   * Pins the WAL at its current end. Returns false if no reading connection can be opened. SQLite's
   * automatic checkpoint then does the work.
   */
  #pin(): boolean {
    try {
      this.#reader ??= new DatabaseSync(this.#path, { readOnly: true });
    } catch {
      return false;
    }
    // Move the pin by ending one read transaction and beginning another. No write can happen in
    // between.
    this.#reader.exec(`${this.#isPinned ? 'COMMIT; ' : ''}BEGIN; SELECT 1 FROM sqlite_schema;`);
    this.#isPinned = true;
    this.#pinCount += 1;
    this.#pagesSincePin = 0;
    return true;
  }

  /**
   * Copies the pages up to the pin, and syncs the database file in the background. Then it finishes
   * the cycle if the WAL is long enough and little remains to be copied.
   */
  #copy(): void {
    if (!this.#checkpoint('OFF')) return;
    this.#hasUnsyncedCopy = true;
    this.#databaseDescriptor ??= openSync(this.#path, 'r+');
    this.#isSyncingFile = true;
    this.#syncFile(this.#databaseDescriptor, (error) => {
      this.#isSyncingFile = false;
      if (this.#isClosed) return this.#closeFile();
      this.#failure = error;
      if (error !== null || !this.#hasUnsyncedCopy) return;
      this.#hasUnsyncedCopy = false;
      if (
        this.#pagesSinceRestart < this.#checkpointPages ||
        this.#pagesSincePin > this.#checkpointPages / REMAINDER_DIVISOR
      ) {
        return;
      } // another step follows
      this.#unpin();
      this.#checkpoint('NORMAL');
      this.#resetEstimates();
    });
  }

  /**
   * Runs a passive checkpoint. With `OFF`, SQLite does not sync the database file, and the caller
   * must. Returns false if the file cannot grow, which is harmless because the WAL still has
   * everything.
   */
  #checkpoint(synchronous: 'OFF' | 'NORMAL'): boolean {
    try {
      this.#database.exec(`PRAGMA synchronous = ${synchronous}`);
      const frames = Number(this.#database.prepare('PRAGMA wal_checkpoint(PASSIVE)').get()!['log']);
      // Measure the density. Neighbouring records share pages, so the worst case is far too high.
      // Without this correction, a busy store would checkpoint and sync after every transaction.
      if (frames > 0 && this.#worstCasePages > 0) {
        this.#density = Math.min(1, Math.max(DENSITY_MIN, frames / this.#worstCasePages));
      }
      return true;
    } catch {
      return false;
    } finally {
      this.#database.exec('PRAGMA synchronous = NORMAL');
    }
  }

  /**
   * Releases the pin. The WAL may then restart, so the pages copied from it must be synced first.
   */
  #unpin(): void {
    if (this.#hasUnsyncedCopy) fdatasyncSync(this.#databaseDescriptor!);
    if (this.#isPinned) this.#reader!.exec('COMMIT');
    this.#hasUnsyncedCopy = false;
    this.#isPinned = false;
  }

  #resetEstimates(): void {
    this.#pagesSincePin = 0;
    this.#pagesSinceRestart = 0;
    this.#worstCasePages = 0;
  }

  #closeFile(): void {
    if (this.#databaseDescriptor !== null) closeSync(this.#databaseDescriptor);
  }
}
