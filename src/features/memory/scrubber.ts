/**
 * Schedules scrubs, which rewrite a memory's database and indexes without the text that was erased.
 */
import { setTimeout as sleep } from 'node:timers/promises';
import type { SqliteStore } from '../../runtime/embedded/index.ts';
import type { MemoryIndex } from './io/recall/memory-index.ts';
import type { Vectors } from './vectors.ts';

// A scrub is slow, so it waits this long for further erasures, unless a caller is waiting for it.
const SCRUB_DELAY_MS = 1000;

export class Scrubber {
  /** The database. The host sets it when it opens, before any scrub is scheduled. */
  file: SqliteStore | null = null;
  readonly #index: MemoryIndex;
  readonly #vectors: Vectors;
  #scrubbing: Promise<void> = Promise.resolve();
  #isPending = false; // a pending scrub also covers later erasures
  #skipDelay = new AbortController();

  constructor(index: MemoryIndex, vectors: Vectors) {
    this.#index = index;
    this.#vectors = vectors;
  }

  scrubSoon(): void {
    if (this.#isPending) return;
    this.#isPending = true;
    this.#skipDelay = new AbortController();
    this.#scrubbing = this.#scrubbing.catch(() => {}).then(() => this.#scrub());
    // Not lost: the caller of `erase` awaits `scrubNow` and gets the error.
    this.#scrubbing.catch(() => {});
  }

  /** Skips the delay of a pending scrub, and resolves when the last scheduled scrub is done. */
  scrubNow(): Promise<void> {
    this.#skipDelay.abort();
    return this.#scrubbing;
  }

  async #scrub(): Promise<void> {
    await sleep(SCRUB_DELAY_MS, null, { signal: this.#skipDelay.signal }).catch(() => {});
    this.#isPending = false;
    this.#index.scrub();
    await this.#vectors.scrub();
    await new Promise<void>((resolve, reject) =>
      this.file!.scrub((error) => (error === null ? resolve() : reject(error))),
    );
  }
}
