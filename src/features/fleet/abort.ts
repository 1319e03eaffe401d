/** Stops waiting for work that itself goes on. */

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

/** The reason for aborting what a finished request leaves behind. The default reason would capture a stack trace each time. */
export const REQUEST_ENDED: Error = new DOMException('the request has ended', 'AbortError');
