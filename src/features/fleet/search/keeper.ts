/** Keeps the message index of an embedded fleet near its journal, on a thread that exists only while there is much to index. */
import { extname } from 'node:path';
import { Worker } from 'node:worker_threads';
import { ledgerLengthOf } from '../../../runtime/embedded/store/retention.ts';

const LOOK_EVERY_MS = 2000;
/** A search indexes fewer ledger entries than this by itself, in about the time that a thread takes to start. */
const ENTRIES_MIN = 10_000;

/** Returns the function that stops it. A failure is left to the next search, which meets and reports it. */
export function keepIndexed(home: string, name: string, store: string): () => Promise<void> {
  let thread: Worker | null = null;
  let indexed = 0;
  const look = (): void => {
    const length = ledgerLengthOf(store);
    if (length - indexed < ENTRIES_MIN) return;
    indexed = length;
    thread = new Worker(new URL(`./index-thread${extname(import.meta.url)}`, import.meta.url), {
      workerData: { home, name },
      execArgv: ['--disable-warning=ExperimentalWarning'],
      resourceLimits: { maxYoungGenerationSizeMb: 12 },
    });
    thread
      .on('error', () => {})
      .on('exit', () => void (thread = null))
      .unref();
  };
  const timer = setInterval(() => {
    try {
      if (thread === null) look();
    } catch {
      // The host reports a store that cannot be read.
    }
  }, LOOK_EVERY_MS).unref();
  return async () => {
    clearInterval(timer);
    await thread?.terminate();
  };
}
