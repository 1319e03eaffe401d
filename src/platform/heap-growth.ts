/**
 * Limits how much garbage V8 keeps in a long-running process. Heap sizes can be set only on Node's
 * command line, which neither a library nor a portable shebang line controls, so this switches V8's
 * growth factors instead. Live data is not limited.
 */
import { getHeapSpaceStatistics, setFlagsFromString } from 'node:v8';
import { isMainThread } from 'node:worker_threads';

const YOUNG_BYTES_MAX = 32 * 2 ** 20;
const POLL_MS = 500; // often enough, because it takes several seconds to double

/** A limit applies to the whole process, until every caller has closed it. */
export interface HeapLimit {
  close(): void;
}

/**
 * Stops the young generation's growth at the size that Node 22 allows. Node 24 lets it grow to 128
 * MB.
 */
export const limitYoungGeneration: () => HeapLimit = sharedLimit(/semi[-_]space/, () => {
  let isStopped = false;
  const setStopped = (value: boolean): void => {
    // 2 is V8's default.
    if (value !== isStopped) setFlagsFromString(`--semi-space-growth-factor=${value ? 1 : 2}`);
    isStopped = value;
  };
  // The generation shrinks while the process is idle, and may then grow again.
  const checkSize = (): void =>
    setStopped(
      getHeapSpaceStatistics().some(
        (space) => space.space_name === 'new_space' && space.space_size >= YOUNG_BYTES_MAX,
      ),
    );
  const timer = setInterval(checkSize, POLL_MS).unref();
  checkSize();
  return () => {
    clearInterval(timer);
    setStopped(false);
  };
});

/**
 * Collects the old generation when it has doubled. On a machine with much memory, V8 lets it grow
 * to four times the live data.
 */
export const limitOldGeneration: () => HeapLimit = sharedLimit(
  /semi[-_]space|heap[-_]growing/,
  () => {
    setFlagsFromString('--heap-growing-percent=100');
    return () => setFlagsFromString('--heap-growing-percent=0'); // V8 chooses
  },
);

/**
 * `apply` returns a function that undoes it. It is not called if the user has tuned the heap with
 * one of `userFlags`.
 */
function sharedLimit(userFlags: RegExp, apply: () => () => void): () => HeapLimit {
  const holders = new Set<HeapLimit>();
  let undo: () => void;
  return () => {
    const isTuned = userFlags.test([process.env.NODE_OPTIONS, ...process.execArgv].join(' '));
    // V8 prints an error for an unknown flag, so this applies only to the version on which it was
    // measured.
    if (isTuned || !isMainThread || !process.versions.v8.startsWith('13.')) return { close() {} };
    if (holders.size === 0) undo = apply();
    const limit = {
      close(): void {
        if (holders.delete(limit) && holders.size === 0) undo();
      },
    };
    holders.add(limit);
    return limit;
  };
}
