/**
 * Limits the young generation of a long-running command's heap to the size that Node 22 allows. Node 24 lets it grow to 128 MB,
 * four times the live data of a long run. `--max-semi-space-size` works only on Node's command line, which a shebang line cannot
 * portably set, so this polls the size and switches V8's growth factor.
 */
import { getHeapSpaceStatistics, setFlagsFromString } from 'node:v8';

const BYTES_MAX = 32 * 2 ** 20;
const POLL_MS = 500; // often enough, because it takes several seconds to double

export function limitYoungGeneration(): void {
  // V8 prints an error for an unknown flag, so this applies only to the version on which it was measured.
  if (!process.versions.v8.startsWith('13.')) return;
  // The user has set a size.
  if (/--max[-_]semi[-_]space[-_]size/.test([process.env.NODE_OPTIONS, ...process.execArgv].join(' '))) return;
  let isFull = false;
  setInterval(() => {
    const bytes = getHeapSpaceStatistics().find(({ space_name: name }) => name === 'new_space')?.space_size ?? 0;
    // Change the flag only when the size has crossed the limit. A growth factor of 1 stops growth, and 2 is V8's default.
    if (isFull === bytes >= BYTES_MAX) return;
    isFull = !isFull; // it shrinks while the run is idle, and may then grow again
    setFlagsFromString(`--semi-space-growth-factor=${isFull ? 1 : 2}`);
  }, POLL_MS).unref();
}
