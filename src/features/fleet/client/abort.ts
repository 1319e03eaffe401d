/**
 * Lets a caller stop waiting for a promise when an `AbortSignal` fires. The work behind the promise
 * is not cancelled.
 */

export interface TimeLimit {
  readonly ms: number;
  /** Creates the error with which the wait ends. */
  readonly reason: () => Error;
}

/**
 * Settles like `work`. Rejects instead with the reason of `signal` once that is aborted, or with
 * that of `limit` once it has passed.
 */
export function unlessAborted<T>(
  work: Promise<T>,
  signal: AbortSignal | undefined,
  limit?: TimeLimit,
): Promise<T> {
  if (signal === undefined && limit === undefined) return work;
  return new Promise((resolve, reject) => {
    const stopWatching = (): void => {
      clearTimeout(timer);
      signal?.removeEventListener('abort', abort);
    };
    const fail = (error: unknown): void => {
      stopWatching();
      reject(error);
    };
    const succeed = (value: T): void => {
      stopWatching();
      resolve(value);
    };
    const abort = (): void => fail(signal?.reason);
    const timer = limit && setTimeout(() => fail(limit.reason()), limit.ms);

    if (signal?.aborted === true) abort();
    else signal?.addEventListener('abort', abort);
    work.then(succeed, fail);
  });
}

/**
 * Runs `work` with a signal that is aborted with `signal`, or with `timeoutReason()` after `ms`.
 * `AbortSignal.any` would cost several times as much, because it tracks its sources with weak
 * references.
 */
export async function withTimeLimit<T>(
  ms: number,
  timeoutReason: () => Error,
  signal: AbortSignal,
  work: (limited: AbortSignal) => Promise<T>,
): Promise<T> {
  const limit = new AbortController();
  const abort = (): void => limit.abort(signal.reason);
  const timer = setTimeout(() => limit.abort(timeoutReason()), ms);
  if (signal.aborted) abort();
  signal.addEventListener('abort', abort);
  try {
    return await work(limit.signal);
  } finally {
    clearTimeout(timer);
    signal.removeEventListener('abort', abort);
  }
}

/**
 * A shared abort reason for cleaning up after a finished request. The default reason would capture
 * a stack trace each time.
 */
export const REQUEST_ENDED: Error = new DOMException('the request has ended', 'AbortError');
