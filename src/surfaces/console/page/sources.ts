/**
 * Keeps the data of one API path current for all components that show it. A source streams or
 * polls, retries with backoff, and pauses while the tab is hidden.
 */
import { ApiError, call, readServerEvents, type Problem, send, UNREACHABLE } from './api.ts';
import { withQuery } from './router.ts';
import { Store } from './store.ts';

/**
 * A browser opens at most six connections to a server, for all tabs together. Live paths beyond
 * this number are polled.
 */
const STREAMS_MAX = 3;
const POLL_MS = 2000;
const RETRY_MS = 1000;
const RETRY_MS_MAX = 10_000;
/**
 * A connection that is silent for this long counts as lost. The server sends a heartbeat every 15
 * seconds.
 */
const SILENCE_MS = 40_000;

export interface Loaded<T> {
  readonly state: 'loading' | 'ready' | 'error' | 'disconnected';
  /** The last value. It is kept while disconnected and during a server error. */
  readonly data: T | undefined;
  readonly problem: Problem | null;
}

export interface Page<T> {
  readonly items: readonly T[];
  readonly next: string | null;
}

/** How to read a path: once, as a stream, or by polling at this interval in milliseconds. */
export type Pace = 'once' | 'live' | number;

export const LOADING: Loaded<never> = { state: 'loading', data: undefined, problem: null };
/** When the connection was lost, or null. */
export const disconnectedAt = new Store<number | null>(null);
const sources = new Map<string, Source>();
/** The number of requests that currently count towards `STREAMS_MAX`. */
let streams = 0;

/** The loading state of one path, as a `Store`: a value that components can watch. */
export class Source extends Store<Loaded<unknown>> {
  readonly #path: string;
  readonly #pace: Pace;
  readonly #readsAllPages: boolean;
  readonly #key: string;
  #subscribers = 0;
  #failures = 0;
  #isStreaming = false;
  #stop = new AbortController();

  static of(path: string, pace: Pace, readsAllPages: boolean): Source {
    const key = `${pace} ${readsAllPages} ${path}`;
    return (
      sources.get(key) ?? sources.set(key, new Source(key, path, pace, readsAllPages)).get(key)!
    );
  }

  private constructor(key: string, path: string, pace: Pace, readsAllPages: boolean) {
    super(LOADING);
    this.#key = key;
    this.#path = path;
    this.#pace = pace;
    this.#readsAllPages = readsAllPages;
  }

  /**
   * Subscribes to the source, and returns a function that unsubscribes. The source loads for as
   * long as it has subscribers.
   */
  use(): () => void {
    sources.set(this.#key, this);
    if (this.#subscribers++ === 0) this.reload();
    return () => {
      if (--this.#subscribers > 0) return;
      this.#stop.abort();
      sources.delete(this.#key);
      updateConnection();
    };
  }

  /** Call when the tab is hidden or shown. A hidden tab keeps no connection open. */
  onVisibility(): void {
    if (this.#pace !== 'once') this.reload();
  }

  /** Reloads the data, unless an open stream reports changes anyway. */
  refresh(): void {
    if (!this.#isStreaming) this.reload();
  }

  reload(): void {
    this.#stop.abort();
    this.#stop = new AbortController();
    if (this.#subscribers > 0 && (this.#pace === 'once' || !document.hidden)) {
      void this.#run(this.#stop.signal);
    }
  }

  /**
   * Reads once and schedules the next read: after the polling interval, or with backoff after a
   * failure. A path that is read `once` is retried only after a transient failure.
   */
  async #run(signal: AbortSignal): Promise<void> {
    let pauseMs = this.#pace === 'live' ? POLL_MS : this.#pace;
    try {
      await this.#read(signal);
    } catch (error) {
      if (signal.aborted) return;
      const problem = error instanceof ApiError ? error.problem : UNREACHABLE;
      this.#fail(problem);
      if (pauseMs !== 'once' || isTransient(problem)) {
        pauseMs = Math.min(RETRY_MS_MAX, RETRY_MS * 2 ** this.#failures++);
      }
    }
    if (pauseMs !== 'once') setTimeout(() => signal.aborted || this.reload(), pauseMs);
  }

  /**
   * Makes one request. If the server answers with an event stream, applies each event until the
   * stream ends. A watchdog aborts a silent connection.
   */
  async #read(stop: AbortSignal): Promise<void> {
    const mayStream = this.#pace === 'live' && streams < STREAMS_MAX;
    const done = new AbortController();
    const signal = AbortSignal.any([stop, done.signal]);
    let watchdog = 0;
    const resetWatchdog = (): void => {
      clearTimeout(watchdog);
      if (this.#pace !== 'once') watchdog = setTimeout(() => done.abort(), SILENCE_MS);
    };
    if (mayStream) streams += 1;
    signal.addEventListener('abort', () => {
      clearTimeout(watchdog);
      this.#isStreaming = false;
      if (mayStream) streams -= 1;
    });
    try {
      resetWatchdog();
      if (this.#readsAllPages) {
        return this.#succeed(await readAllPages(`/api/v1${this.#path}`, signal));
      }
      const response = await send(`/api/v1${this.#path}`, {
        signal,
        headers: mayStream ? { accept: 'text/event-stream' } : {},
      });
      if (response.headers.get('content-type')?.startsWith('text/event-stream') !== true) {
        return this.#succeed(await response.json());
      }
      this.#isStreaming = true;
      for await (const { event, data } of readServerEvents(response, resetWatchdog)) {
        if (event === 'problem') this.#fail(data as Problem);
        else this.#succeed(data);
      }
      throw new ApiError(UNREACHABLE); // a live stream ends only if the connection is lost
    } finally {
      done.abort();
    }
  }

  #succeed(data: unknown): void {
    const wasDisconnected = this.value.state === 'disconnected';
    this.#failures = 0;
    this.set({ state: 'ready', data, problem: null });
    // The server is reachable again, so the other sources need not wait for their own retries.
    if (wasDisconnected) {
      for (const other of sources.values()) {
        if (other.value.state === 'disconnected') other.reload();
      }
    }
    updateConnection();
  }

  #fail(problem: Problem): void {
    this.set({
      state: problem.status === 0 ? 'disconnected' : 'error',
      data: isTransient(problem) ? this.value.data : undefined,
      problem,
    });
    updateConnection();
  }
}

async function readAllPages(
  url: string,
  signal: AbortSignal,
  cursor?: string,
): Promise<Page<unknown>> {
  const page = await call<Page<unknown>>(withQuery(url, { cursor }), { signal });
  if (page.next === null) return page;
  const rest = await readAllPages(url, signal, page.next);
  return { ...rest, items: [...page.items, ...rest.items] };
}

/** Whether a retry may succeed. Status 0 means that the server could not be reached. */
function isTransient({ status }: Problem): boolean {
  return status === 0 || status === 429 || (status >= 500 && status !== 501);
}

function updateConnection(): void {
  const isLost = [...sources.values()].some(({ value }) => value.state === 'disconnected');
  disconnectedAt.set(isLost ? (disconnectedAt.value ?? Date.now()) : null);
}

/** Reloads all data on screen, as after an action. */
export function refreshAll(): void {
  for (const source of sources.values()) source.refresh();
}

export function reconnect(): void {
  for (const source of sources.values()) source.reload();
}

addEventListener('online', reconnect);
document.addEventListener('visibilitychange', () =>
  sources.forEach((source) => source.onVisibility()),
);
