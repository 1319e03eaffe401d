/**
 * Polls a SQLite file that other processes write: often while it changes, and rarely once it is
 * quiet. A file system event ends the quiet phase. The event cannot replace the polls, because
 * SQLite publishes a commit in shared memory some time after the write that caused the event.
 */
import { type FSWatcher, watch } from 'node:fs';
import { basename, dirname } from 'node:path';
import { sharedInterval } from './shared-interval.ts';

/** The longest delay before a change is seen on a file system that does not report it. */
export const QUIET_POLL_MS = 500;
// How long frequent polls continue after a change; far longer than a commit takes to sync.
const ACTIVE_MS = 2_000;

/**
 * Calls `poll` every `ms`, or every `QUIET_POLL_MS` while the file at `path` is quiet. `poll`
 * returns true if it found a change or needs to be called again soon. Files whose names start with
 * that of `path` are watched too. Does not keep the process alive. Returns a function that cancels.
 */
export function pollSqliteFile(path: string, ms: number, poll: () => boolean): () => void {
  // The states, starting with the first:
  // 1. Active and unwatched: polls every `ms`. After `ACTIVE_MS` without a change, go to 2.
  // 2. Active and watched: the same, with `watchers`. After `ACTIVE_MS` without a change, go to 3.
  // 3. Quiet: polls every `QUIET_POLL_MS`. A change or a file event leads to 2.
  // A watch that fails leads back to 1. Cancelling sets `isStopped`, which is final.
  const clearTimer = clearInterval; // tests with fake timers replace it
  const watchers: FSWatcher[] = [];
  let activeTimer: NodeJS.Timeout | null = null;
  let stopQuietPolls: (() => void) | null = null;
  let pollsLeft = 0; // until the active phase ends
  let isStopped = false;

  const unwatch = (): void => watchers.splice(0).forEach((watcher) => watcher.close());
  const stopTimers = (): void => {
    if (activeTimer !== null) clearTimer(activeTimer);
    stopQuietPolls?.();
    activeTimer = null;
    stopQuietPolls = null;
  };

  /** Starts an active phase, or restarts the countdown of the current one. */
  const activate = (): void => {
    pollsLeft = ACTIVE_MS / ms;
    if (activeTimer !== null || isStopped) return;
    stopTimers();
    activeTimer = setInterval(pollActively, ms).unref();
  };

  /** One poll of an active phase. The last one moves on to the next state. */
  const pollActively = (): void => {
    if (poll()) return activate();
    if (isStopped || --pollsLeft > 0) return;

    // Watching starts only now, so that a short command needs no watch. Another active phase covers
    // a commit that is under way.
    if (watchers.length === 0) return (startWatching(), activate());
    stopTimers();
    stopQuietPolls = sharedInterval(QUIET_POLL_MS, () => void (poll() && activate()));
  };

  const startWatching = (): void => {
    const onEvent = (_: string, name: string | null): void =>
      void ((name?.startsWith(basename(path)) ?? true) && activate());
    try {
      // The write-ahead log has a watch of its own, because on macOS a directory's watch misses
      // writes to files that stay open.
      for (const watched of [dirname(path), `${path}-wal`]) {
        watchers.push(
          watch(watched, { persistent: false }, onEvent).on('error', () => (unwatch(), activate())),
        );
      }
    } catch {
      unwatch(); // for example at the user's limit of watches; the polls stay frequent
    }
  };

  activate();
  return () => {
    isStopped = true;
    stopTimers();
    unwatch();
  };
}
