/**
 * Keeps the keyword search index in step with the memory's store. Commits are buffered and indexed
 * in batches. Each commit has a *position*, a unique token, and the index saves the position of the
 * last commit that it reflects. If the index is missing, damaged or has a different position than
 * the store, it is compared with the store page by page, and only the differences are indexed.
 */
import { setImmediate as nextTurn } from 'node:timers/promises';
import { memory } from '../../../../core/contracts/index.ts';
import type { RecordSource, RecordWrite, Store } from '../../../../core/ports/index.ts';
import { recordValue, parseRecordValue } from '../../../../core/ports/tables.ts';
import { getRecord } from '../../../../core/ports/record-source.ts';
import { NewerFormatError } from '../../../../runtime/embedded/format-version.ts';
import { deleteIndexFile, IndexFile } from './index-file.ts';
import { type Follower, trackPosition } from './store-position.ts';
import { clearTermCache } from './terms.ts';

const PAGE = 500; // memories compared in one turn of the event loop
const BUFFERED_MAX = 2000;
// Buffered writes are indexed after this delay, so that even a killed process usually leaves a
// current index.
const DELAY_MS = 500;
/** SQLITE_ERROR (a missing table), SQLITE_CORRUPT, SQLITE_CONSTRAINT and SQLITE_NOTADB. */
const DAMAGE = new Set([1, 11, 19, 26]);

export interface MemoryIndexOptions {
  /** Called when a memory that the index has cannot be read from the store. */
  readonly onMissing?: (id: string) => void;
  /** The index file. Null keeps the index in RAM, where the first search builds it. */
  readonly path: string | null;
  readonly records: RecordSource;
  /** Other derived data, such as the embeddings, that is also notified of the store's commits. */
  readonly followers?: readonly Follower[];
}

export class MemoryIndex implements Follower {
  readonly #options: MemoryIndexOptions;
  #file: IndexFile | null = null;
  /** The store's position before the buffered writes. `#position` is its position after them. */
  #base: string | null = null;
  #position: string | null = null;
  readonly #buffered = new Map<string, string | null>();
  /**
   * The last id that was compared with the store. It is the empty string at the start of a
   * comparison, and null if none is in progress.
   */
  #comparedUpTo: string | null = null;
  #timer: NodeJS.Timeout | null = null;
  #closed = false;

  /**
   * Opens no file, because another process may be using the index until this one has locked the
   * store.
   */
  constructor(options: MemoryIndexOptions) {
    this.#options = options;
  }

  /** Wraps the store so that the index sees its commits. The host must use the returned store. */
  follow(store: Store): Store {
    return trackPosition(store, [this, ...(this.#options.followers ?? [])]);
  }

  opened(position: string | null): void {
    this.#release();
    this.#base = this.#position = position;
  }

  committed(writes: readonly RecordWrite[], position: string): void {
    this.#position = position;
    if (this.#closed || (this.#options.path === null && this.#file === null)) return;
    for (const { key, value } of writes) this.#buffered.set(key, value);
    if (this.#buffered.size >= BUFFERED_MAX) this.#tryStep();
    this.#schedule(DELAY_MS);
  }

  /** Reads a memory's committed record. */
  readRecord(id: string): memory.EngramRecord | null {
    const record = getRecord(this.#options.records, memory.ENGRAM_TABLE, id);
    if (record === null && this.#file?.idsBetween(id.slice(0, -1), id).includes(id) === true) {
      this.#options.onMissing?.(id);
    }
    return record;
  }

  /**
   * Calls `search` with an index that holds every acknowledged commit. A damaged index is rebuilt
   * first.
   */
  async read<T>(search: (file: IndexFile) => T): Promise<T> {
    for (let isRebuilt = false; ; isRebuilt = true) {
      try {
        while (!this.#step()) await nextTurn();
        return search(this.#file!);
      } catch (error) {
        if (isRebuilt || !isDamage(error)) throw error;
        this.#discard();
      }
    }
  }

  /**
   * Removes every trace of erased memories from the file. An index that cannot be cleaned is
   * deleted, and rebuilt later.
   */
  scrub(): void {
    clearTermCache();
    if (this.#closed || (this.#options.path === null && this.#file === null)) return;
    try {
      if (this.#step() && this.#file!.scrub()) return;
    } catch (error) {
      if (error instanceof NewerFormatError) throw error;
    }
    this.#discard();
  }

  close(): void {
    if (this.#closed) return;
    if (this.#options.path !== null && this.#position !== this.#base) this.#tryStep();
    this.#closed = true;
    this.#release();
    clearTermCache();
  }

  /**
   * Indexes the buffered writes and, during a comparison, one page of the store. Returns whether
   * the index is current.
   */
  #step(): boolean {
    if (this.#closed) throw new Error('the memory is closed');
    try {
      if (this.#file === null) {
        this.#file = new IndexFile(this.#options.path);
        this.#comparedUpTo = this.#base !== null && this.#file.position === this.#base ? null : '';
      }
      if (this.#comparedUpTo === null && this.#position === this.#base) return true;
      const changes = new Map<string, memory.EngramRecord | null>();
      for (const [id, value] of this.#buffered) {
        changes.set(id, value === null ? null : parseRecordValue(memory.ENGRAM_TABLE, value));
      }
      if (this.#comparedUpTo !== null) {
        this.#comparedUpTo = this.#readPage(this.#file, this.#comparedUpTo, changes);
      }
      this.#file.update(changes, this.#comparedUpTo === null ? this.#position : null);
      this.#buffered.clear();
      this.#base = this.#position;
      return this.#comparedUpTo === null;
    } catch (error) {
      this.#release();
      throw error;
    }
  }

  /**
   * Adds the store's next page to `changes`. Returns its last id, or null if it is the last page.
   */
  #readPage(
    file: IndexFile,
    after: string,
    changes: Map<string, memory.EngramRecord | null>,
  ): string | null {
    const page = this.#options.records.scan(memory.ENGRAM_TABLE, {
      limit: PAGE,
      ...(after === '' ? {} : { after }),
    });
    const last = page.length < PAGE ? null : page.at(-1)!.key;
    for (const id of file.idsBetween(after, last)) changes.set(id, null);
    for (const { key, value } of page) changes.set(key, recordValue(memory.ENGRAM_TABLE, value));
    return last;
  }

  /**
   * Runs a step and returns whether there is more to do. A failure, such as a full disk, is left
   * for the next search to report.
   */
  #tryStep(): boolean {
    try {
      return !this.#step();
    } catch {
      return false;
    }
  }

  #schedule(delay: number): void {
    this.#timer ??= setTimeout(() => {
      this.#timer = null;
      if (this.#tryStep()) this.#schedule(0);
    }, delay).unref();
  }

  #discard(): void {
    this.#release();
    if (this.#options.path !== null) deleteIndexFile(this.#options.path);
  }

  /**
   * Closes the file and drops the buffered writes. When the file is opened again, its saved
   * position shows whether it has missed any writes.
   */
  #release(): void {
    if (this.#timer !== null) clearTimeout(this.#timer);
    this.#timer = null;
    this.#buffered.clear();
    this.#base = this.#position;
    const file = this.#file;
    this.#file = null;
    file?.close();
  }
}

function isDamage(error: unknown): boolean {
  return DAMAGE.has(((error as { errcode?: number }).errcode ?? 0) & 0xff);
}
