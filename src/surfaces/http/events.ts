/**
 * Streamed responses and server-sent events. A stream pulls from its source, so a client that stops
 * reading costs only one chunk beyond its socket's buffer.
 */

const HEARTBEAT_MS = 15_000; // below the idle timeouts of common proxies

export interface ServerEvent<T = unknown> {
  /** The event's type. Default: `message`. */
  readonly event?: string;
  /**
   * The event's id. A client that reconnects sends the last id that it received as `Last-Event-ID`.
   */
  readonly id?: string | number;
  /** An event without data only advances the client's `Last-Event-ID`. */
  readonly data?: T;
}

export function formatEvent(
  event: string | undefined,
  json: string | undefined,
  id?: string | number,
): string {
  const field = (name: string, value: string | number | undefined): string =>
    value === undefined ? '' : `${name}: ${String(value).replaceAll(/[\r\n]/g, ' ')}\n`;
  return `${field('event', event)}${field('id', id)}${field('data', json)}\n`;
}

/**
 * Turns text chunks into a response body. `chunks` must end when its request is aborted.
 * `heartbeat` is sent whenever no chunk has come for `heartbeatMs`.
 */
export function toResponseStream(
  chunks: AsyncIterable<string>,
  heartbeat: string,
  heartbeatMs = HEARTBEAT_MS,
): ReadableStream<Uint8Array> {
  const source = chunks[Symbol.asyncIterator]();
  let arrivedChunk: IteratorResult<string> | null = null;
  let isPulling = false;
  let isCancelled = false;
  let wake = (): void => {};
  const onChunk = (result: IteratorResult<string>): void => {
    arrivedChunk = result;
    wake();
  };
  // Sends the next chunk, or a heartbeat if none arrives in time. After a heartbeat the read from
  // `source` is still pending (`isPulling`), so the next call waits for that read instead of
  // starting another.
  const pull = async (controller: ReadableStreamDefaultController<Uint8Array>): Promise<void> => {
    if (!isPulling) source.next().then(onChunk, () => onChunk({ done: true, value: undefined }));
    isPulling = true;
    if (arrivedChunk === null) {
      const timer = setTimeout(() => wake(), heartbeatMs);
      await new Promise<void>((resolve) => (wake = resolve));
      clearTimeout(timer);
    }
    const result = arrivedChunk;
    arrivedChunk = null;
    isPulling = result === null;
    if (isCancelled) return;
    if (result?.done === true) controller.close();
    else controller.enqueue(Buffer.from(result?.value ?? heartbeat));
  };
  const cancel = (): void => {
    isCancelled = true;
    wake();
    source.return?.().catch(() => {});
  };
  return new ReadableStream({ pull, cancel }, { highWaterMark: 0 });
}
