/**
 * The HTTP transport of `createClient`: JSON requests and server-sent events, retried while the
 * server or the fleet is unavailable. It uses no API of Node, so it also runs in browsers.
 */
import {
  CancelledError,
  ClosedError,
  InvalidDataError,
  InvalidOptionError,
  MessageFailedError,
  errorMessage,
  OverloadedError,
  SkeinError,
} from '../../../core/kernel/errors.ts';

const PAUSE_MS = 100;
const PAUSE_MS_MAX = 2_000;
// The idle timeout; the server answers or sends a heartbeat within 30 seconds.
const IDLE_TIMEOUT_MS = 45_000;
const RETRYABLE_STATUSES = new Set([429, 502, 503, 504]);

/** The options of `createClient`. */
export interface ClientOptions {
  /**
   * The address of the HTTP API, such as `http://127.0.0.1:4100`, or of a route that forwards to
   * it. In a page it may be relative.
   */
  readonly url: string | URL;
  /** The fleet's name. */
  readonly fleet: string;
  /**
   * The bearer token, or a function that returns it for each request. With a function, a wait or a
   * stream outlasts the expiry of a user token. Default: none, for a proxy that adds it.
   */
  readonly token?: string | undefined | (() => string | Promise<string>);
  /**
   * How long to repeat a request while the server or the fleet is unavailable, in milliseconds.
   * Default: 30,000.
   */
  readonly retryMs?: number | undefined;
  /** Makes the requests. Default: the global `fetch`. */
  readonly fetch?: ((url: string, init: RequestInit) => Promise<Response>) | undefined;
}

export interface Call {
  /** The path below `/api/v1`. */
  readonly path: string;
  readonly query?: Readonly<Record<string, string | number | undefined>>;
  /** A call with a body is a POST, and any other a GET. */
  readonly body?: object;
  readonly headers?: Readonly<Record<string, string | undefined>>;
  readonly signal?: AbortSignal | undefined;
}

/** The body of an error response from the HTTP API. */
interface Problem {
  readonly status: number;
  readonly code: string;
  readonly detail: string;
  readonly details?: readonly string[];
}

export class Transport {
  readonly #options: ClientOptions;

  constructor(options: ClientOptions) {
    this.#options = { ...options };
  }

  /** Makes a request with retries, and parses the response. The call must be idempotent. */
  async json<T>(call: Call): Promise<T> {
    for (const waitOrRethrow = this.#createRetryHandler(call); ;) {
      try {
        let text = '';
        for await (const part of this.#fetchText(call)) text += part;
        return parse(text) as T;
      } catch (error) {
        await waitOrRethrow(error);
      }
    }
  }

  /**
   * Yields the data of server-sent events. After a disconnect it resumes from the last event id,
   * until the caller stops reading.
   */
  async *events<T>(call: Call): AsyncGenerator<T> {
    let lastId: string | undefined;
    for (let waitOrRethrow = this.#createRetryHandler(call); ;) {
      try {
        let incompleteEvent = '';
        for await (const part of this.#fetchText({
          ...call,
          headers: { accept: 'text/event-stream', 'last-event-id': lastId },
        })) {
          const blocks = part.includes('\n')
            ? (incompleteEvent + part).split('\n\n')
            : [incompleteEvent + part];
          incompleteEvent = blocks.pop()!;
          for (const block of blocks) {
            const { event, id, data } = parseEventFields(block);
            if (event === 'problem') throw problemToError(parse(data ?? '') as Problem);
            waitOrRethrow = this.#createRetryHandler(call);
            lastId = id ?? lastId;
            call.signal?.throwIfAborted();
            if (data !== undefined) yield parse(data) as T;
          }
        }
        throw unreachable('the stream broke off');
      } catch (error) {
        await waitOrRethrow(error);
      }
    }
  }

  /**
   * Returns an error handler for a retry loop. It backs off after a temporary error, and rethrows
   * any other error, or one that has lasted longer than `retryMs`.
   */
  #createRetryHandler({ signal }: Call): (error: unknown) => Promise<void> {
    let deadline = Infinity;
    let pauseMs = PAUSE_MS;
    return async (error) => {
      signal?.throwIfAborted();
      deadline = Math.min(deadline, Date.now() + (this.#options.retryMs ?? 30_000));
      const renewsToken = typeof this.#options.token === 'function';
      const isTemporary =
        error instanceof SkeinError &&
        (error.retryable ||
          error instanceof ClosedError ||
          (renewsToken && error.code === 'token-expired'));
      if (!isTemporary || Date.now() >= deadline) throw error;
      await new Promise((resolve) => void setTimeout(resolve, pauseMs * (0.5 + Math.random() / 2)));
      pauseMs = Math.min(2 * pauseMs, PAUSE_MS_MAX);
    };
  }

  /** Makes one request, and yields the response body only as fast as the caller reads it. */
  async *#fetchText({ path, query = {}, body, headers, signal }: Call): AsyncGenerator<string> {
    const { url, token, fetch: send = fetch } = this.#options;
    const bearer = typeof token === 'function' ? await token() : token;
    const search = String(new URLSearchParams(definedEntries(query)));
    const all = {
      ...headers,
      authorization: bearer && `Bearer ${bearer.trim()}`,
      'content-type': body && 'application/json',
    };
    const stop = new AbortController();
    const abort = (): void => stop.abort();
    const init = {
      headers: new Headers(definedEntries(all)),
      signal: stop.signal,
      ...(body && { method: 'POST', body: JSON.stringify(body) }),
    };
    const withIdleTimeout = async <T>(pending: Promise<T>): Promise<T> => {
      const timer = setTimeout(abort, IDLE_TIMEOUT_MS);
      try {
        return await pending;
      } catch (error) {
        throw unreachable(
          `${String(url)} does not answer: ${errorMessage((error as Error).cause ?? error)}`,
          error,
        );
      } finally {
        clearTimeout(timer);
      }
    };
    signal?.throwIfAborted();
    signal?.addEventListener('abort', abort);
    try {
      const response = await withIdleTimeout(
        send(`${String(url).replace(/\/$/, '')}/api/v1${path}${search && '?'}${search}`, init),
      );
      if (!response.ok) {
        throw problemToError(parseProblem(response.status, await withIdleTimeout(response.text())));
      }
      if (response.body === null) return;
      const reader = response.body.getReader();
      const decoder = new TextDecoder();
      for (let read; !(read = await withIdleTimeout(reader.read())).done;) {
        yield decoder.decode(read.value as Uint8Array, { stream: true });
      }
    } finally {
      signal?.removeEventListener('abort', abort);
      abort();
    }
  }
}

/** The error for a message that did not complete. */
export function messageFailureError(state: string, message: string, reason?: string | null): Error {
  return state === 'cancelled'
    ? new CancelledError(message)
    : new MessageFailedError(message, reason == null ? {} : { reason });
}

function definedEntries(
  fields: Readonly<Record<string, string | number | undefined>>,
): [string, string][] {
  return Object.entries(fields).flatMap(([name, value]) =>
    value === undefined ? [] : [[name, String(value)]],
  );
}

function parseEventFields(block: string): Readonly<Record<string, string | undefined>> {
  return Object.fromEntries(
    block.split('\n').map((line) => line.split(/: (.*)/s, 2) as [string, string]),
  );
}

function parse(text: string): unknown {
  try {
    return JSON.parse(text);
  } catch {
    throw new SkeinError(
      'bad-response',
      `the answer is not from Skein's HTTP API, so check "url": ${text.slice(0, 100)}`,
    );
  }
}

/** Parses an error response. It may come from a proxy, in a format other than Skein's. */
function parseProblem(status: number, text: string): Problem {
  const problem = text.startsWith('{"status":') ? (parse(text) as Problem) : null;
  if (problem?.code !== undefined) return problem;
  return {
    status,
    code: RETRYABLE_STATUSES.has(status) ? 'unavailable' : 'bad-response',
    detail: `HTTP ${status}: ${text.slice(0, 100)}`,
  };
}

function problemToError({ status, code, detail, details = [] }: Problem): Error {
  const message = [detail, ...details].join('; ');
  if (code === 'invalid-data') return new InvalidDataError(message);
  if (code === 'invalid-option' || code === 'invalid-request') {
    return new InvalidOptionError(message);
  }
  if (code === 'closed') return new ClosedError(message);
  return code === 'overloaded'
    ? new OverloadedError(message)
    : new SkeinError(code, message, { retryable: RETRYABLE_STATUSES.has(status) });
}

function unreachable(message: string, cause?: unknown): Error {
  return new SkeinError('unavailable', message, { retryable: true, cause });
}
