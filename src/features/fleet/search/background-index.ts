/**
 * Updates the message search index of an embedded fleet in the background, so that it does not fall
 * far behind the journal. It starts a worker thread only when there is much to index, which it
 * estimates from the growth of the ledger.
 */
import { extname } from 'node:path';
import { Worker } from 'node:worker_threads';
import { readLedgerLength } from '../../../runtime/embedded/store/pruning/retention.ts';

const POLL_MS = 2000;
/**
 * With fewer new ledger entries than this, a search catches up by itself in about the time that a
 * thread takes to start.
 */
const ENTRIES_MIN = 10_000;
/**
 * Starting a thread would slow a burst of work, so it waits for the burst to end, or for the index
 * to be this far behind.
 */
const BUSY_ENTRIES_MIN = 50_000;
const BURST_ENTRIES = 500; // per poll

/**
 * Starts watching, and returns a function that stops. Indexing errors are ignored here; the next
 * search hits and reports them.
 */
export function keepIndexed(home: string, name: string, store: string): () => Promise<void> {
  let thread: Worker | null = null;
  let indexed = 0;
  let polled = 0;
  const poll = (): void => {
    const length = readLedgerLength(store);
    const isBusy = length - polled >= BURST_ENTRIES;
    polled = length;
    if (length - indexed < (isBusy ? BUSY_ENTRIES_MIN : ENTRIES_MIN)) return;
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
      if (thread === null) poll();
    } catch {
      // The host itself reports an unreadable store.
    }
  }, POLL_MS).unref();
  return async () => {
    clearInterval(timer);
    await thread?.terminate();
  };
}
