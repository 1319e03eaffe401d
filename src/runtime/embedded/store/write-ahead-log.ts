/**
 * The write-ahead log of a store that is written to all the time: synced after each group, and folded into the file beside the
 * commits, which SQLite by itself stops for (16 MiB take 100 ms, most of them a sync). Its rule is kept: the log starts over only
 * when all of it is in the file and the file is synced.
 *
 *   commits  ──a──b──c─────d──e──f────────────g──▶
 *   hold           a reader at c: nothing after it is copied, and the log cannot start over
 *   copy              when c is on the disk in the log: pages up to c go into the file, not yet synced; then hold at f, copy, ...
 *   sync              after many such steps the file, beside the commits; what came meanwhile is little, and SQLite folds it with its
 *                     own syncs
 */
import { closeSync, existsSync, fdatasync, fdatasyncSync, openSync } from 'node:fs';
import { DatabaseSync } from 'node:sqlite';
import { StoreError } from '../../../core/ports/store.ts';

const FOLD_PAGES = 4096; // 16 MiB
const STEPS = 32; // commits wait for one of them: 1 ms
const FEW = 8; // such a part is little enough for SQLite, at the end: some 5 ms
const COMMIT_PAGES = 6; // what the smallest transaction changes, beside its records and entries
const PAGE_BYTES = 4096;
const DENSITY_MIN = 1 / 8; // a wrong guess makes one step this much longer at most
const INLINE_SYNC_MS_MAX = 1; // for a faster sync, two thread switches cost more than waiting for it

/** Before a file is opened for writing: a host that was killed while it folded left pages that are not on the disk, and whoever
 *  comes next may start the log over. */
export function syncLeftovers(path: string): void {
  if (!existsSync(path)) return;
  const file = openSync(path, 'r+');
  fdatasyncSync(file);
  closeSync(file);
}

interface WriteAheadLogOptions {
  readonly foldPages?: number;
  readonly inlineSyncMsMax?: number;
  /** For tests that cut the power meanwhile. */
  readonly syncFile?: (file: number, done: (error: Error | null) => void) => void;
}

export class WriteAheadLog {
  readonly #database: DatabaseSync;
  readonly #path: string;
  readonly #foldPages: number;
  readonly #syncFile: NonNullable<WriteAheadLogOptions['syncFile']>;
  readonly #log: number;
  #file: number | null = null;
  #reader: DatabaseSync | null = null;
  /** Written since the log was held last, and since it started over, as estimates. */
  #pages = 0;
  #allPages = 0;
  /** The estimate of `#allPages` if each record changed a page of its own, and the share of it that the last fold found. */
  #worstPages = 0;
  #density = 1;
  readonly #inlineSyncMsMax: number;
  /** A moving average. */
  #syncMs = 0;
  #holds = 0;
  #isHeld = false;
  /** Pages are in the file that may not be on the disk. */
  #isCopied = false;
  #isSyncingFile = false;
  #isClosed = false;
  #failure: Error | null = null;

  /** Takes over a connection whose transactions were synced until now. SQLite holds no lock on the log that closing it could drop. */
  constructor(database: DatabaseSync, path: string, options: WriteAheadLogOptions = {}) {
    const { foldPages = FOLD_PAGES, syncFile = fdatasync, inlineSyncMsMax = INLINE_SYNC_MS_MAX } = options;
    this.#inlineSyncMsMax = inlineSyncMsMax;
    this.#database = database;
    this.#path = path;
    this.#foldPages = foldPages;
    this.#syncFile = syncFile;
    // From here on `sync` does it, and SQLite folds by itself only where a disk does not keep up.
    database.exec(`PRAGMA synchronous = NORMAL; PRAGMA wal_autocheckpoint = ${foldPages * 8};`);
    this.#log = openSync(`${path}-wal`, 'r+');
  }

  /** After each transaction. */
  wrote(records: number, bytes: number): void {
    const pages = COMMIT_PAGES + records + Math.ceil(bytes / PAGE_BYTES);
    this.#worstPages += pages;
    this.#pages += pages * this.#density;
    this.#allPages += pages * this.#density;
  }

  /** Calls back when every transaction so far is on the disk; at once if the disk is fast. */
  sync(done: (error: Error | null) => void): void {
    const copies = this.#pages >= this.#foldPages / STEPS && !this.#isSyncingFile && this.#hold();
    const holds = this.#holds;
    const start = performance.now();
    const synced = (error: Error | null): void => {
      this.#syncMs += (performance.now() - start - this.#syncMs) / 4;
      done(error ?? this.#failure);
      // `done` may have moved the hold to pages that are not on the disk yet, or closed the log.
      if (copies && error === null && this.#isHeld && holds === this.#holds) this.#copy();
    };
    if (this.#syncMs >= this.#inlineSyncMsMax) return fdatasync(this.#log, synced);
    let failure: Error | null = null;
    try {
      fdatasyncSync(this.#log);
    } catch (error) {
      failure = error as Error;
    }
    synced(failure);
  }

  syncNow(): void {
    fdatasyncSync(this.#log);
  }

  /** Leaves nothing in the log: what was deleted in the file stands there until then. Throws where a reader holds on to it. */
  empty(): void {
    this.#letGo();
    if (this.#database.prepare('PRAGMA wal_checkpoint(TRUNCATE)').get()!['busy'] !== 0)
      throw new StoreError(
        'busy',
        `${this.#path} is being read: deleted data stays in its files until the store is next opened and closed without a reader`,
      );
    this.#startOver();
  }

  /** Closes the database too: closing its file any earlier would drop the locks that SQLite has on it. */
  close(): void {
    this.#letGo();
    this.#reader?.close();
    this.#database.close();
    closeSync(this.#log);
    this.#isClosed = true;
    if (!this.#isSyncingFile) this.#closeFile();
  }

  /** False where no more files can be opened: SQLite folds when the log has become long. */
  #hold(): boolean {
    try {
      this.#reader ??= new DatabaseSync(this.#path, { readOnly: true });
    } catch {
      return false;
    }
    this.#reader.exec(`${this.#isHeld ? 'COMMIT; ' : ''}BEGIN; SELECT 1 FROM sqlite_schema;`); // nobody writes in between
    this.#isHeld = true;
    this.#holds += 1;
    this.#pages = 0;
    return true;
  }

  #copy(): void {
    if (!this.#fold('OFF')) return;
    this.#isCopied = true;
    this.#file ??= openSync(this.#path, 'r+');
    this.#isSyncingFile = true;
    this.#syncFile(this.#file, (error) => {
      this.#isSyncingFile = false;
      if (this.#isClosed) return this.#closeFile();
      this.#failure = error;
      if (error !== null || !this.#isCopied) return;
      this.#isCopied = false;
      if (this.#allPages < this.#foldPages || this.#pages > this.#foldPages / FEW) return; // another step follows
      this.#letGo();
      this.#fold('NORMAL');
      this.#startOver();
    });
  }

  /** False for a file that cannot grow: the log has everything, and the next time is soon enough. */
  #fold(synchronous: 'OFF' | 'NORMAL'): boolean {
    try {
      this.#database.exec(`PRAGMA synchronous = ${synchronous}`);
      const frames = Number(this.#database.prepare('PRAGMA wal_checkpoint(PASSIVE)').get()!['log']);
      // Neighbouring records share pages. Without this, a busy store would fold and sync its file after every group.
      if (frames > 0 && this.#worstPages > 0) this.#density = Math.min(1, Math.max(DENSITY_MIN, frames / this.#worstPages));
      return true;
    } catch {
      return false;
    } finally {
      this.#database.exec('PRAGMA synchronous = NORMAL');
    }
  }

  /** The log may start over from here on: what was copied out of it has to be on the disk. */
  #letGo(): void {
    if (this.#isCopied) fdatasyncSync(this.#file!);
    if (this.#isHeld) this.#reader!.exec('COMMIT');
    this.#isCopied = false;
    this.#isHeld = false;
  }

  #startOver(): void {
    this.#pages = 0;
    this.#allPages = 0;
    this.#worstPages = 0;
  }

  #closeFile(): void {
    if (this.#file !== null) closeSync(this.#file);
  }
}
