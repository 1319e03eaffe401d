/**
 * Lets clients watch a route's response as it changes. One polling loop serves all clients that
 * watch the same response. A client that falls behind skips to the newest value.
 */
import { setTimeout as sleep } from 'node:timers/promises';

/**
 * The pause after a slow read is this multiple of its duration, so that watching takes a small
 * share of a fleet's event loop.
 */
const PAUSE_PER_READ = 4;
const PAUSE_MS_MAX = 5_000;

/**
 * One polling loop: its latest result, a function for each client that wakes it, and the controller
 * that ends the loop.
 */
interface Poll {
  latest: string | null;
  readonly watchers: Set<() => void>;
  readonly stop: AbortController;
}

export class Snapshots {
  readonly #polls = new Map<string, Poll>();

  /**
   * Yields the current result of `read`, and then each change, until `signal` is aborted. Callers
   * with the same `key` share one loop, which calls `read` at most every `everyMs` and ends when
   * the last caller leaves. `read` must not reject.
   */
  async *watch(
    key: string,
    everyMs: number,
    read: (signal: AbortSignal) => Promise<string>,
    signal: AbortSignal,
  ): AsyncGenerator<string> {
    if (signal.aborted) return;
    const poll = this.#polls.get(key) ?? this.#start(key, everyMs, read);
    let wake = (): void => {};
    const watcher = (): void => wake();
    const leave = (): void => {
      if (poll.watchers.delete(watcher) && poll.watchers.size === 0) {
        this.#polls.delete(key);
        poll.stop.abort();
      }
      wake();
    };
    poll.watchers.add(watcher);
    signal.addEventListener('abort', leave, { once: true });
    try {
      for (let sent: string | null = null; !signal.aborted;) {
        if (poll.latest !== null && poll.latest !== sent) yield (sent = poll.latest);
        else await new Promise<void>((resolve) => (wake = resolve));
      }
    } finally {
      leave();
    }
  }

  #start(key: string, everyMs: number, read: (signal: AbortSignal) => Promise<string>): Poll {
    const poll: Poll = { latest: null, watchers: new Set(), stop: new AbortController() };
    const { signal } = poll.stop;
    const repeat = async (): Promise<void> => {
      while (!signal.aborted) {
        const started = performance.now();
        poll.latest = await read(signal);
        for (const watcher of poll.watchers) watcher();
        const pauseMs = Math.min(PAUSE_MS_MAX, (performance.now() - started) * PAUSE_PER_READ);
        await sleep(Math.max(everyMs, pauseMs), null, { signal }).catch(() => {});
      }
    };
    this.#polls.set(key, poll);
    void repeat();
    return poll;
  }
}
