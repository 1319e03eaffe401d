/**
 * Keeps the young generation of a long-running command's heap at the size that Node 22 allows. Node 24 lets it grow to 128 MB, four times the live data
 * of a long run, and `--max-semi-space-size` works only on Node's command line, which a shebang line cannot portably set.
 */
import { getHeapSpaceStatistics, setFlagsFromString } from 'node:v8';

const BYTES_MAX = 32 * 2 ** 20;
const LOOK_MS = 500; // it doubles once in several seconds

export function limitYoungGeneration(): void {
  // V8 prints an error for a flag that it does not know, so this is for the version that it was measured with.
  if (!process.versions.v8.startsWith('13.')) return;
  if (/--max[-_]semi[-_]space[-_]size/.test([process.env.NODE_OPTIONS, ...process.execArgv].join(' '))) return; // the user's choice
  let isFull = false;
  setInterval(() => {
    const bytes = getHeapSpaceStatistics().find(({ space_name: name }) => name === 'new_space')?.space_size ?? 0;
    if (isFull === bytes >= BYTES_MAX) return;
    isFull = !isFull; // it shrinks while the run is idle, and may then grow back
    setFlagsFromString(`--semi-space-growth-factor=${isFull ? 1 : 2}`);
  }, LOOK_MS).unref();
}
