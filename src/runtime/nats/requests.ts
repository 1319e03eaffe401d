/**
 * Request and reply on core NATS, for messages of any size. Each message is split into frames that
 * fit the server's `max_payload`. NATS delivers at most once, so a request is resent until it is
 * answered, and the receiver ignores duplicates while it handles one. One-way messages are framed
 * in the same way, but not resent.
 */
import { randomInt, randomUUID } from 'node:crypto';
import { setTimeout as sleep } from 'node:timers/promises';
import type { Msg, NatsConnection } from '@nats-io/transport-node';

// Three u32: a random id of the transmission, the frame's index and the frame count.
const HEADER_BYTES = 12;
const FRAME_BYTES_MAX = 512 * 1024;
/** Incomplete messages are discarded beyond this total size, or once they are `PARTIAL_MS` old. */
const PARTIAL_BYTES_MAX = 256 * 1024 * 1024;
const PARTIAL_MS = 30_000;
/** The delays before each resend of a request. The last one repeats. */
const REPEAT_MS = [1000, 1000, 2000, 4000];
const BYTES_PER_MS = 2000; // assumed throughput, which extends the resend delay of a large request
const FLUSH_MS = 500;
const NO_RESPONDERS = 503;

/**
 * A message whose frames are still arriving. `nonce` is the id of the transmission, and `since` is
 * when its first frame arrived.
 */
interface PartialMessage {
  readonly nonce: number;
  readonly since: number;
  readonly frames: Uint8Array[];
  bytes: number;
}

export class NatsRequests {
  /** The server's last permission violation for this client, or null if there was none. */
  refused: string | null = null;
  readonly #connection: NatsConnection;
  readonly #prefix: string;
  readonly #inbox: string;
  /** Callbacks of pending requests, by reply subject. */
  readonly #waiting = new Map<string, (answer: Uint8Array | null) => void>();
  readonly #partial = new Map<string, PartialMessage>();
  #downSince: number | null = null;

  /** Takes ownership of the connection. All subjects start with `prefix`. */
  constructor(connection: NatsConnection, prefix: string) {
    this.#connection = connection;
    this.#prefix = prefix;
    this.#inbox = `${prefix}.reply.${randomUUID()}`;
    this.#listen(`${this.#inbox}.*`, (frame) => {
      const resolve = this.#waiting.get(frame.subject);
      if (resolve === undefined) return;
      if (frame.headers?.code === NO_RESPONDERS) return resolve(null);
      const answer = this.#assemble(`answer ${frame.subject}`, frame.data);
      if (answer !== null) resolve(answer);
    });
    void this.#watchStatus();
  }

  /** How long the connection has been down, or null while it is up. */
  get downMs(): number | null {
    return this.#downSince === null ? null : performance.now() - this.#downSince;
  }

  /**
   * Serves requests to `address`. Resolves once the server has the subscription. `answer` must not
   * reject.
   */
  serve(
    address: string,
    answer: (request: Uint8Array, id: string) => Promise<Uint8Array>,
  ): Promise<void> {
    const requestsInProgress = new Set<string>();
    this.#listen(`${this.#prefix}.node.${address}`, ({ reply = '', data }) => {
      if (!reply.startsWith(`${this.#prefix}.reply.`) || requestsInProgress.has(reply)) return;
      const request = this.#assemble(`request ${reply}`, data);
      if (request === null) return;
      requestsInProgress.add(reply);
      void answer(request, reply.slice(reply.lastIndexOf('.') + 1)).then((bytes) => {
        requestsInProgress.delete(reply);
        this.#publish(reply, bytes);
      });
    });
    return this.#connection.flush();
  }

  /**
   * Resolves with the reply, or with null if nothing serves the address or `signal` aborts. `id`
   * must be unique and have no dot.
   */
  request(
    address: string,
    id: string,
    request: Uint8Array,
    signal: AbortSignal,
  ): Promise<Uint8Array | null> {
    if (signal.aborted) return Promise.resolve(null);
    return new Promise((resolve) => {
      const reply = `${this.#inbox}.${id}`;
      let timer: NodeJS.Timeout;
      const end = (answer: Uint8Array | null): void => {
        clearTimeout(timer);
        this.#waiting.delete(reply);
        resolve(answer);
      };
      const send = (repeats: number): void => {
        this.#publish(`${this.#prefix}.node.${address}`, request, reply);
        timer = setTimeout(
          send,
          (REPEAT_MS[repeats] ?? REPEAT_MS.at(-1)!) + request.length / BYTES_PER_MS,
          repeats + 1,
        );
      };
      this.#waiting.set(reply, end);
      signal.addEventListener('abort', () => end(null), { once: true });
      send(0);
    });
  }

  /** Subscribes to the one-way messages posted to `address`. */
  receive(address: string, onMessage: (message: Uint8Array, from: string) => void): void {
    this.#listen(`${this.#prefix}.post.${address}.*`, ({ subject, data }) => {
      const message = this.#assemble(subject, data);
      if (message !== null) onMessage(message, subject.slice(subject.lastIndexOf('.') + 1));
    });
  }

  /** Sends a one-way message, at most once and in order. `from` must not contain a dot. */
  post(address: string, from: string, message: Uint8Array): void {
    this.#publish(`${this.#prefix}.post.${address}.${from}`, message);
  }

  async close(): Promise<void> {
    for (const end of this.#waiting.values()) end(null);
    if (this.#downSince === null) {
      await Promise.race([
        this.#connection.flush().catch(() => {}),
        sleep(FLUSH_MS, undefined, { ref: false }),
      ]);
    }
    await this.#connection.close();
  }

  #listen(subject: string, receive: (frame: Msg) => void): void {
    this.#connection.subscribe(subject, {
      callback: (error, frame) =>
        error === null ? receive(frame) : void (this.refused = error.message),
    });
  }

  #publish(subject: string, message: Uint8Array, reply?: string): void {
    if (this.#downSince !== null) return;
    const size =
      Math.min(FRAME_BYTES_MAX, this.#connection.info?.max_payload ?? FRAME_BYTES_MAX) -
      HEADER_BYTES;
    const nonce = randomInt(2 ** 32);
    const count = Math.max(1, Math.ceil(message.length / size));
    try {
      for (let index = 0; index < count; index++) {
        const part = message.subarray(index * size, (index + 1) * size);
        const frame = Buffer.allocUnsafe(HEADER_BYTES + part.length);
        [nonce, index, count].forEach((value, field) => frame.writeUInt32BE(value, field * 4));
        frame.set(part, HEADER_BYTES);
        this.#connection.publish(subject, frame, reply === undefined ? {} : { reply });
      }
    } catch {
      // The connection is closing. The message is lost, which callers must tolerate anyway.
    }
  }

  /**
   * Returns the whole message once its last frame has arrived. A sender's frames arrive in order,
   * so a gap means a loss.
   */
  #assemble(key: string, data: Uint8Array): Uint8Array | null {
    if (data.length < HEADER_BYTES) return null;
    const header = new DataView(data.buffer, data.byteOffset, HEADER_BYTES);
    const nonce = header.getUint32(0);
    const index = header.getUint32(4);
    const count = header.getUint32(8);
    const part = data.subarray(HEADER_BYTES);
    if (count === 1) return part;
    if (index === 0) {
      this.#partial.set(key, { nonce, since: performance.now(), frames: [], bytes: 0 });
    }
    const partial = this.#partial.get(key);
    if (partial?.nonce !== nonce || partial.frames.length !== index) return null;
    partial.frames.push(part);
    partial.bytes += part.length;
    const isComplete = partial.frames.length === count;
    if (isComplete) this.#partial.delete(key);
    this.#trimPartial();
    return isComplete ? Buffer.concat(partial.frames) : null;
  }

  #trimPartial(): void {
    let bytes = 0;
    for (const [key, partial] of this.#partial) {
      const isKept =
        performance.now() - partial.since < PARTIAL_MS &&
        bytes + partial.bytes <= PARTIAL_BYTES_MAX;
      if (isKept) bytes += partial.bytes;
      else this.#partial.delete(key);
    }
  }

  async #watchStatus(): Promise<void> {
    for await (const status of this.#connection.status()) {
      if (status.type === 'error' && status.error.name === 'PermissionViolationError') {
        this.refused = status.error.message;
      }
      if (status.type === 'reconnect') this.#downSince = null;
      if (status.type === 'disconnect' || status.type === 'close') {
        this.#downSince ??= performance.now();
      }
    }
  }
}
