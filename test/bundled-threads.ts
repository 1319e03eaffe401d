/**
 * Makes the source start its threads from `dist/`. Each thread loads its modules again, and from
 * the source that doubles the cost of opening a fleet. Threads that load a test's own modules stay
 * on the source.
 */
import { syncBuiltinESMExports } from 'node:module';
import threads from 'node:worker_threads';

const SOURCE = new URL('../src/', import.meta.url).href;
const DIST = new URL('../dist/', import.meta.url).href;
const SELF_CONTAINED = /\/(?:commit|index|prune|reading|replica|verify)-thread\.ts$/;
const PURE_FUNCTIONS = `${SOURCE}features/runs/verdict/pure-functions.ts`;

const bundled = (url) => new URL(String(url).replace(SOURCE, DIST).replace(/\.ts$/, '.js'));

threads.Worker = class extends threads.Worker {
  constructor(entry, options) {
    if (options?.workerData === PURE_FUNCTIONS) {
      super(bundled(entry), { ...options, workerData: bundled(PURE_FUNCTIONS).href });
    } else {
      super(
        String(entry).startsWith(SOURCE) && SELF_CONTAINED.test(entry) ? bundled(entry) : entry,
        options,
      );
    }
  }
};
syncBuiltinESMExports();
