/**
 * Waits to open a memory that another process, its *holder*, has open. A holder is *brief* if it
 * opened the memory for one short task, such as a CLI command.
 */
import { existsSync } from 'node:fs';
import { setTimeout as sleep } from 'node:timers/promises';
import { StoreError } from '../../core/ports/store.ts';
import { EmptyStoreError, readStoreStatus } from '../../runtime/embedded/store/reading.ts';
import type { MemoryOptions } from './options.ts';
import { findHolder, memoryStorePath } from './remote.ts';

// How long to wait for one long-running holder, which may be about to close.
const HOLDER_MS = 10_000;
// The overall limit, which allows for a long command such as a sync, or a queue of commands.
const TOTAL_MS = 120_000;
const RETRY_MS = 50;

/** Retries `open` while the memory is in use, and asks a brief holder to close it. */
export async function whenAvailable<T>(open: () => Promise<T>, options: MemoryOptions): Promise<T> {
  const wait = new Wait(options);
  for (;;) {
    try {
      return await open();
    } catch (cause) {
      if (cause instanceof EmptyStoreError && (await wait.pause(false))) continue;
      // `connectMemory` sets `onWanted`, and calls the holder instead of waiting.
      if (!isBusy(cause) || options.onWanted !== undefined) throw cause;
      const holder = await findHolder(options, true).catch(() => null);
      if (await wait.pause(holder?.brief === true)) continue;
      if (holder === null || holder.brief) throw cause;
      const advice =
        'To share the memory, call connectMemory instead of openMemory. For a separate one, pass another host name';
      throw new StoreError('busy', `${cause.message}. ${advice}`, { cause });
    }
  }
}

/**
 * The deadline for opening. It is extended, up to `TOTAL_MS`, whenever the holder changes or is
 * brief.
 */
export class Wait {
  readonly #options: MemoryOptions;
  readonly #start = performance.now();
  #extendedAt = this.#start;
  #pid: number | null = null;

  constructor(options: MemoryOptions) {
    this.#options = options;
  }

  /** Sleeps until the next attempt. Returns false if the time is up. */
  async pause(isHolderBrief: boolean): Promise<boolean> {
    const now = performance.now();
    const pid = holderPid(this.#options);
    if (isHolderBrief || pid !== this.#pid) this.#extendedAt = now;
    this.#pid = pid;
    if (now - this.#extendedAt > HOLDER_MS || now - this.#start > TOTAL_MS) return false;
    await sleep(RETRY_MS);
    return true;
  }
}

/** Returns the id of the live process that has the store open, or null. */
export function holderPid(options: MemoryOptions): number | null {
  const store = memoryStorePath(options);
  try {
    const opened = existsSync(store) ? readStoreStatus(store)?.opened : null;
    return opened?.alive === true ? opened.pid : null;
  } catch (error) {
    if (error instanceof StoreError) return null; // opening the store reports the cause
    throw error;
  }
}

export function isBusy(error: unknown): error is Error {
  return (error as { readonly code?: unknown } | null)?.code === 'busy';
}
