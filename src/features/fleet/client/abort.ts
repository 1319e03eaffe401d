/** Lets a caller stop waiting for a promise when an `AbortSignal` fires. The work behind the promise is not cancelled. */

/** Settles like `work`, or rejects with the reason of `signal` once that is aborted. */
export function unlessAborted<T>(work: Promise<T>, signal: AbortSignal | undefined): Promise<T> {
  if (signal === undefined) return work;
  return new Promise((resolve, reject) => {
    const abort = (): void => reject(signal.reason);
    if (signal.aborted) abort();
    signal.addEventListener('abort', abort);
    void work.then(resolve, reject).finally(() => signal.removeEventListener('abort', abort));
  });
}

/**
 * Runs `work` with a signal that is aborted with `signal`, or with `timeoutReason()` after `ms`. `AbortSignal.any` would cost
 * several times as much, because it tracks its sources with weak references.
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

/** A shared abort reason for cleaning up after a finished request. The default reason would capture a stack trace each time. */
export const REQUEST_ENDED: Error = new DOMException('the request has ended', 'AbortError');
