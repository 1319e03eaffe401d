/** Shows the progress of `skein memory sync` on stderr. */
import type { SyncProgress } from '../../../features/memory/index.ts';
import type { Surface } from '../../shared/surface.ts';
import { bytes, clean } from '../../shared/terminal.ts';

const FIRST_MS = 500; // a short sync prints only its result
const LOG_MS = 2000;
const ERASE_LINE = '\r\u001B[K';

/**
 * On a terminal one line is redrawn, and `end` removes it. Elsewhere a new line is written every
 * few seconds.
 */
export function syncProgressDisplay(surface: Surface): {
  readonly show: (progress: SyncProgress) => void;
  readonly end: () => void;
} {
  const { stderr } = surface;
  let due = surface.now() + FIRST_MS;
  let isDrawn = false;
  return {
    show(progress) {
      if (progress.phase === 'done' || surface.now() < due) return;
      const text = describe(progress);
      if (stderr.isTTY) isDrawn = true;
      else due = surface.now() + LOG_MS;
      stderr.write(
        stderr.isTTY ? ERASE_LINE + text.slice(0, Math.max(20, stderr.columns - 1)) : `${text}\n`,
      );
    },
    end() {
      if (isDrawn) stderr.write(ERASE_LINE);
      isDrawn = false;
    },
  };
}

function describe({
  phase,
  scope,
  scopesDone,
  scopes,
  sentBytes,
  receivedBytes,
}: SyncProgress): string {
  const what = scope === null ? '' : ` ${clean(scope)} (${scopesDone + 1} of ${scopes})`;
  return `${phase === 'applying' ? 'storing' : 'syncing'}${what}: ${bytes(receivedBytes)} received, ${bytes(sentBytes)} sent`;
}
