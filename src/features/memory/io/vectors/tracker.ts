/**
 * Keeps the vector file, which holds the memories' embeddings and the queue of text still to embed,
 * in step with the committed memories. It does so whether or not an embedding model is configured.
 *
 * Each commit of the memory's store has a *position*, a unique token. The vector file saves the
 * last position when it closes. If that differs from the store's position at the next start, the
 * file is compared with all memories, page by page. Unchanged text is not embedded again.
 */
import { existsSync } from 'node:fs';
import { setImmediate } from 'node:timers/promises';
import { memory } from '../../../../core/contracts/index.ts';
import type { RecordSource, RecordWrite } from '../../../../core/ports/index.ts';
import { recordValue } from '../../../../core/ports/tables.ts';
import { getRecord } from '../../../../core/ports/record-source.ts';
import type { SegmentKeys } from '../../../../runtime/embedded/index.ts';
import type { Follower } from '../recall/store-position.ts';
import { type Chunked, embeddingChunks } from './chunks.ts';
import { isDamage, removeVectors, VectorFile } from './vector-file.ts';

const PAGE = 256;
const FLUSH_MS = 50; // changes within this time share one transaction and one embedding request

export interface VectorTrackerOptions {
  readonly path: string;
  readonly keys: SegmentKeys | null;
  readonly records: RecordSource;
}

export class VectorTracker implements Follower {
  readonly #options: VectorTrackerOptions;
  readonly #onChange: () => void;
  /** The JSON of each changed memory, or null if it was deleted. */
  readonly #changes = new Map<string, string | null>();
  #file: VectorFile | null = null;
  #state: 'starting' | 'started' | 'closed' = 'starting';
  /**
   * The id up to which the file has been compared with the store. It is the empty string at the
   * start of a comparison, and null if none is needed.
   */
  #comparedTo: string | null = null;
  /**
   * The store's position when it was opened, before the buffered changes. `#position` is its latest
   * position.
   */
  #openedAt: string | null = null;
  #position: string | null = null;
  #timer: NodeJS.Timeout | null = null;

  constructor(options: VectorTrackerOptions, onChange: () => void) {
    this.#options = options;
    this.#onChange = onChange;
  }

  /**
   * Opens an existing file. Call it once this process has locked the memory's store.
   * @throws NewerFormatError
   */
  start(): void {
    const { path, keys } = this.#options;
    this.#state = 'started';
    if (existsSync(path)) this.#file = VectorFile.open(path, keys);
    if (this.#openedAt === null || this.#file?.position !== this.#openedAt) this.#invalidate();
  }

  /** Opens the file, and creates it on first use. */
  get file(): VectorFile {
    if (this.#state !== 'started') throw new Error('the memory is closed');
    return (this.#file ??= VectorFile.open(this.#options.path, this.#options.keys));
  }

  opened(position: string | null): void {
    const isKnown = position === this.#position;
    this.#position = position;
    if (this.#state === 'starting' && this.#changes.size === 0) this.#openedAt = position;
    // The store was reloaded at a position that was never reported. A commit that seemed to fail
    // was stored, and its changes were missed.
    else if (!isKnown) this.#invalidate();
  }

  committed(writes: readonly RecordWrite[], position: string): void {
    this.#position = position;
    if (this.#state === 'closed' || (this.#state === 'started' && this.#file === null)) return;
    for (const { key, value } of writes) this.#changes.set(key, value);
    this.#timer ??= setTimeout(() => this.#flushInBackground(), FLUSH_MS).unref();
  }

  /** Resolves when the file reflects every commit so far. */
  async current(): Promise<VectorFile> {
    while (this.#comparedTo !== null) {
      this.#comparePage(this.#comparedTo);
      await setImmediate();
    }
    this.flush();
    return this.file;
  }

  flush(): void {
    if (this.#changes.size === 0) return;
    const { file } = this;
    file.transaction(() => {
      for (const [id, json] of this.#changes) {
        file.update(id, embeddingChunks(JSON.parse(json ?? 'null') as memory.EngramRecord | null));
      }
    });
    this.#changes.clear();
  }

  read(id: string): Chunked | null {
    return embeddingChunks(getRecord(this.#options.records, memory.ENGRAM_TABLE, id));
  }

  /** Removes the bytes of deleted vectors from the file. If that fails, it deletes the file. */
  async scrub(): Promise<void> {
    if (this.#file === null) return;
    try {
      (await this.current()).checkpoint();
    } catch {
      if (this.#state === 'started') this.#discard();
    }
  }

  /** Deletes the file if `error` shows that it is damaged. */
  recover(error: unknown): void {
    if (isDamage(error) && this.#state === 'started') this.#discard();
  }

  /** Saves the position and closes the file. Call it after the last commit. */
  async close(): Promise<void> {
    try {
      if (this.#file !== null) (await this.current()).position = this.#position;
    } catch (error) {
      // The position is not saved, so the next start compares the file with the store.
      this.recover(error);
    } finally {
      this.#state = 'closed';
      clearTimeout(this.#timer ?? undefined);
      this.#file?.close();
      this.#file = null;
    }
  }

  #flushInBackground(): void {
    this.#timer = null;
    try {
      if (this.#state !== 'started') return;
      this.flush();
    } catch (error) {
      // Drop the buffered changes, so that they cannot pile up while the disk is full.
      this.#invalidate();
      this.recover(error);
    }
    this.#onChange();
  }

  #comparePage(after: string): void {
    this.flush();
    const { file } = this;
    const page = this.#options.records.scan(memory.ENGRAM_TABLE, {
      limit: PAGE,
      ...(after === '' ? {} : { after }),
    });
    const last = page.length < PAGE ? null : page.at(-1)!.key;
    const stored = new Set(page.map(({ key }) => key));
    file.transaction(() => {
      for (const id of file.idsBetween(after, last)) if (!stored.has(id)) file.update(id, null);
      for (const { key, value } of page) {
        file.update(key, embeddingChunks(recordValue(memory.ENGRAM_TABLE, value)));
      }
    });
    this.#comparedTo = last;
  }

  /** Drops the buffered changes, and schedules a full comparison with the store instead. */
  #invalidate(): void {
    this.#changes.clear();
    this.#comparedTo = '';
  }

  #discard(): void {
    this.#file?.close();
    this.#file = null;
    this.#invalidate();
    removeVectors(this.#options.path);
  }
}
