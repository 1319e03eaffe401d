/**
 * Sends what a handler publishes (stream chunks from `ctx.write`, its status and its attributes) to
 * the flow actor: in order, in batches, and exactly once. There is one writer for each item (a
 * message at an agent). A writer lasts longer than one call of the handler, and repeats a write
 * whose commit has failed. A finished step therefore never has to run again only because its chunks
 * were lost.
 */
import { backoffMs } from '../../../../core/structures/retry.ts';
import type { Blobs } from '../../../../runtime/embedded/index.ts';
import type { Attributes, StreamWrite } from '../core/index.ts';
import type { Relay } from '../core/handlers/steps.ts';
import { relayedBatch } from './relayed-batch.ts';
import { staysInline, storePayload } from '../storage/payloads.ts';
import type { FlowPort } from '../port.ts';

const BUFFER_CHARS_MAX = 256 * 1024; // above this, `write` makes its caller wait
const BATCH_CHARS_MAX = 60_000; // a chunk that is larger than this is sent alone, as a blob
/**
 * This many batches are sent without a pause. Later batches are `PAUSE_MS` apart, so that one
 * record holds several chunks.
 */
const EAGER_BATCHES = 4;
const PAUSE_MS = 40;
/** With many streams the pause grows, so that together they write at most this often. */
const BATCHES_PER_SECOND_MAX = 2_500;
const RETRY_MS = 50;
const RETRY_MS_MAX = 2_000;

/**
 * One thing that a handler has published. `entry` is the JSON text of a chunk, or of an instruction
 * to discard chunks.
 */
export interface Published {
  readonly entry?: string;
  readonly status?: string;
  readonly attributes?: Attributes;
  /**
   * Recorded in the step log, so that a replay skips the write. `at` is the position of the
   * operation that the write belongs to. `count` is the number of its writes so far, or null if
   * they are discarded.
   */
  readonly part?: readonly [at: number, count: number | null] | undefined;
  /** Set by `flushWith`. It is called when the batch is sent, and again with each retry. */
  readonly onSend?: () => void;
}

export class StreamWriters {
  /** The number of writers that have something to send. */
  active = 0;
  readonly port: FlowPort;
  /** The requests that `onSend` makes for the item are committed together with the write. */
  readonly send: (
    item: string,
    write: StreamWrite,
    chars: number,
    onSend: () => void,
  ) => Promise<void>;
  readonly #byItem = new Map<string, StreamWriter>();
  #isClosed = false;

  constructor(port: FlowPort, send: StreamWriters['send']) {
    this.port = port;
    this.send = send;
  }

  find(item: string): StreamWriter | undefined {
    return this.#byItem.get(item);
  }

  open(item: string, blobs: Blobs = this.port.blobs, relay?: Relay): StreamWriter {
    const writer = this.#byItem.get(item) ?? new StreamWriter(item, this, blobs, relay);
    if (this.#isClosed) writer.close();
    else this.#byItem.set(item, writer);
    return writer;
  }

  /** Closes the writer of an item that has ended or, without `item`, all writers. */
  close(item?: string): void {
    if (item === undefined) this.#isClosed = true;
    if (this.#byItem.size === 0) return;
    for (const key of item === undefined ? this.#byItem.keys() : [item]) {
      this.#byItem.get(key)?.close();
      this.#byItem.delete(key);
    }
  }
}

export class StreamWriter {
  /**
   * The positions of the steps that have written chunks and succeeded, but whose results the store
   * has not confirmed.
   */
  readonly unstored: Set<number> = new Set();
  readonly #item: string;
  readonly #writers: StreamWriters;
  readonly #blobs: Blobs;
  readonly #relay: Relay | undefined;
  readonly #queue: Published[] = [];
  #chars = 0;
  #batches = 0;
  #sending: Promise<void> | null = null;
  #spaceAvailable: PromiseWithResolvers<void> | null = null;
  #endPause: (() => void) | null = null;
  #isUrgent = false;
  #isClosed = false;

  constructor(item: string, writers: StreamWriters, blobs: Blobs, relay?: Relay) {
    this.#item = item;
    this.#relay = relay;
    this.#blobs = blobs;
    this.#writers = writers;
  }

  /**
   * Queues a write. Returns null if the buffer has space for more, and otherwise a promise that
   * resolves when it has.
   */
  add(published: Published): Promise<void> | null {
    if (this.#isClosed) return null;
    this.#queue.push(published);
    this.#chars += estimateChars(published);
    this.#sending ??= this.#sendAll();
    return this.#chars <= BUFFER_CHARS_MAX
      ? null
      : (this.#spaceAvailable ??= Promise.withResolvers()).promise;
  }

  /**
   * Returns a promise that resolves when everything is durable or can no longer be stored, or null
   * if nothing is waiting.
   */
  flush(): Promise<void> | null {
    this.#isUrgent = this.#sending !== null;
    this.#endPause?.();
    return this.#sending;
  }

  /**
   * Like `flush` followed by `send`, but saves a commit: `send` is called with the last waiting
   * write, so that its request is committed together with that write. Resolves once `send` has been
   * called.
   */
  async flushWith(send: () => void): Promise<void> {
    if (this.#queue.length === 0) {
      await this.flush();
      return send();
    }
    const { promise, resolve } = Promise.withResolvers<void>();
    let isSent = false;
    const onSend = (): void => {
      if (isSent) return;
      isSent = true;
      send();
      resolve();
    };
    this.#queue.push({ onSend });
    this.#chars += estimateChars({});
    this.#endPause?.();
    await promise;
  }

  close(): void {
    this.#isClosed = true;
    notifySent(this.#queue.splice(0));
    this.#endPause?.();
    this.#spaceAvailable?.resolve();
  }

  async #sendAll(): Promise<void> {
    const writers = this.#writers;
    writers.active += 1;
    await Promise.resolve(); // lets further writes of the same turn join the first batch
    while (this.#queue.length > 0) {
      const startedAt = writers.port.now();
      const batch = this.#takeBatch();
      await this.#send(batch);
      if (this.#chars <= BUFFER_CHARS_MAX) {
        this.#spaceAvailable?.resolve();
        this.#spaceAvailable = null;
      }
      const pauseMs = Math.max(PAUSE_MS, (writers.active * 1000) / BATCHES_PER_SECOND_MAX);
      const leftMs = Math.min(pauseMs, startedAt + pauseMs - writers.port.now());
      // As after a flush, the write that follows a step is sent at once. It may announce what the
      // handler does next.
      const isUrgent = this.#isUrgent || batch.some(endsStep) || this.#queue.some(endsStep);
      const shouldPause =
        (this.#batches += 1) >= EAGER_BATCHES &&
        leftMs > 0 &&
        !isUrgent &&
        this.#chars < BATCH_CHARS_MAX;
      if (shouldPause) await this.#pause(leftMs);
    }
    writers.active -= 1;
    this.#sending = null;
    this.#isUrgent = false;
  }

  #takeBatch(): Published[] {
    let chars = 0;
    const firstExcess = this.#queue.findIndex(
      (one) => (chars += estimateChars(one)) > BATCH_CHARS_MAX,
    );
    const batch = this.#queue.splice(
      0,
      firstExcess === -1 ? this.#queue.length : Math.max(1, firstExcess),
    );
    for (const one of batch) this.#chars -= estimateChars(one);
    return batch;
  }

  async #send(batch: readonly Published[]): Promise<void> {
    const { port, send } = this.#writers;
    const entries = batch.flatMap(({ entry }) => entry ?? []);
    const text = `[${entries.join()}]`;
    const relay = this.#relay;
    const copy = relay === undefined ? null : relayedBatch(this.#item, relay, text);
    const status = batch.findLast((one) => one.status !== undefined)?.status;
    const attributes = batch.findLast((one) => one.attributes !== undefined)?.attributes;
    const parts = [...new Map(batch.flatMap(({ part }) => (part === undefined ? [] : [part])))];
    const write = {
      do: 'write',
      token: port.newId(),
      parts,
      ...(status && { status }),
      ...(attributes && { attributes }),
    } as const;
    for (let failures = 0; !this.#isClosed; failures++) {
      try {
        const stored = staysInline(text) ? text : await storePayload(this.#blobs, text, 'a chunk');
        let request: StreamWrite = entries.length === 0 ? write : { ...write, batch: stored };
        let chars = Math.min(text.length, BATCH_CHARS_MAX) + (status?.length ?? 0);
        if (relay !== undefined && copy !== null) {
          const storedCopy = staysInline(copy)
            ? copy
            : await storePayload(this.#blobs, copy, 'a chunk');
          request = {
            ...request,
            relayed: { key: relay.key, partition: relay.partition, batch: storedCopy },
          };
          chars += Math.min(copy.length, BATCH_CHARS_MAX);
        }
        return await send(this.#item, request, chars, () => notifySent(batch));
      } catch {
        // Retry below. The host itself reports why its storage fails.
      }
      await this.#pause(backoffMs(failures, RETRY_MS, RETRY_MS_MAX));
    }
    notifySent(batch);
  }

  async #pause(ms: number): Promise<void> {
    if (this.#isClosed) return;
    const { promise, resolve } = Promise.withResolvers<void>();
    const cancel = this.#writers.port.after(ms, resolve);
    this.#endPause = resolve;
    await promise;
    this.#endPause = null;
    cancel();
  }
}

function endsStep({ onSend }: Published): boolean {
  return onSend !== undefined;
}

function notifySent(batch: readonly Published[]): void {
  for (const { onSend } of batch) onSend?.();
}

function estimateChars({ entry = '', status = '' }: Published): number {
  return entry.length + status.length + 8;
}
