/**
 * The framing of the byte stream over which two memories sync. Each side first sends a few lines of
 * JSON, and then frames that are prefixed with their length as a varint. A frame is either a
 * message between the two hosts, or the byte 0xff followed by a control signal. On an authenticated
 * stream, each frame ends with an authentication tag.
 */
import type { Readable, Writable } from 'node:stream';

// A line can list all scopes of a memory, with the keys of their authors.
const LINE_BYTES_MAX = 16_777_216;
const FIRST_LINE_BYTES_MAX = 65_536;
const FRAME_BYTES_MAX = 1_048_576;
const BACKPRESSURE_BYTES = 4_194_304; // buffered in the stream before senders slow down
const SIGNAL = 0xff;
/**
 * The control signals. The index is the number on the wire. `settle` asks the peer to reply
 * `settled` once all received data is stored and visible.
 */
const SIGNALS = ['ready', 'done', 'heartbeat', 'settle', 'settled'] as const;

export type Signal = (typeof SIGNALS)[number];

/**
 * Both directions of a connection: the same socket for both, or a child process's stdout and stdin.
 */
export interface ByteStream {
  /** What the peer sends. */
  readonly readable: Readable;
  /** What is sent to the peer. */
  readonly writable: Writable;
}

/**
 * Authenticates the frames of both directions, in order. `next` returns the tag for an outgoing
 * frame, and `check` verifies that of an incoming one.
 */
export interface FrameTags {
  /** The length of a tag in bytes. */
  readonly bytes: number;
  next(frame: Uint8Array): Uint8Array;
  check(frame: Uint8Array, tag: Uint8Array): Error | null;
}

export class FramedStream {
  readonly #stream: ByteStream;
  readonly #lines: PromiseWithResolvers<unknown>[];
  readonly #ended: PromiseWithResolvers<Error> = Promise.withResolvers();
  #linesRead = 0;
  #readsFrames: boolean;
  #tags: FrameTags | null = null;
  #buffer: Uint8Array = new Uint8Array(0);
  /** The bytes of all frames sent and received so far, including their length prefixes. */
  sent = 0;
  received = 0;
  /** A counter that increases whenever anything arrives, even a part of a frame. */
  chunks = 0;
  onMessage: (bytes: Uint8Array) => void = () => {};
  onSignal: (signal: Signal, text: string) => void = () => {};

  /**
   * `lines` is how many lines of JSON precede the frames. If there are any, frames are not
   * delivered until `startFrames` is called.
   */
  constructor(stream: ByteStream, lines: number) {
    const { readable, writable } = stream;
    this.#stream = stream;
    this.#readsFrames = lines === 0;
    this.#lines = Array.from({ length: lines }, () => Promise.withResolvers());
    const closed = (): void => this.#ended.resolve(new Error('the peer closed the connection'));
    writable.on('error', () => {}); // the readable side reports it too
    for (const event of ['error', 'end', 'close']) readable.on(event, closed);
    if (readable.readableEnded || readable.closed) closed();
    readable.on('data', (chunk: Uint8Array) => {
      this.chunks += 1;
      this.#buffer = this.#buffer.length === 0 ? chunk : Buffer.concat([this.#buffer, chunk]);
      if (this.#readLines() && this.#readsFrames) this.#readFrames();
    });
  }

  /** Resolves with the reason once nothing more can arrive. */
  get ended(): Promise<Error> {
    return this.#ended.promise;
  }

  /** Whether so much is buffered for writing that senders should slow down. */
  get pressed(): boolean {
    return this.#stream.writable.writableLength > BACKPRESSURE_BYTES;
  }

  /** Waits for `promise`, but rejects if the connection ends first. */
  whileOpen<T>(promise: Promise<T>): Promise<T> {
    return Promise.race([promise, this.ended.then((reason) => Promise.reject(reason))]);
  }

  /** Resolves with the peer's line of JSON at this index. */
  readLine(index: number): Promise<unknown> {
    return this.whileOpen(this.#lines[index]!.promise);
  }

  /** Switches to authenticated mode, which has a tag on every frame. */
  authenticate(tags: FrameTags): void {
    this.#tags = tags;
  }

  /**
   * Starts delivering frames. Set the handlers first, because frames may already have arrived with
   * the last line.
   */
  startFrames(): void {
    this.#readsFrames = true;
    if (this.#readLines()) this.#readFrames();
  }

  sendLine(value: object): void {
    if (this.#stream.writable.writable) this.#stream.writable.write(`${JSON.stringify(value)}\n`);
  }

  signal(signal: Signal, text = ''): void {
    this.send(Buffer.concat([Uint8Array.of(SIGNAL, SIGNALS.indexOf(signal)), Buffer.from(text)]));
  }

  send(bytes: Uint8Array): void {
    if (!this.#stream.writable.writable) return;
    const tag = this.#tags?.next(bytes) ?? new Uint8Array(0);
    // Encode the length as a varint: seven bits per byte, with the high bit set if more bytes
    // follow.
    const length: number[] = [];
    for (let left = bytes.length + tag.length; ; left >>>= 7) {
      length.push(left > 127 ? (left & 127) | 128 : left);
      if (left <= 127) break;
    }
    this.sent += length.length + bytes.length + tag.length;
    this.#stream.writable.write(Buffer.concat([Uint8Array.from(length), bytes, tag]));
  }

  /** Stops reading. Everything that waits for the peer rejects with `reason`. */
  abort(reason: Error): void {
    this.#ended.resolve(reason);
    this.#buffer = new Uint8Array(0);
    this.#stream.readable.destroy();
  }

  /** Parses the buffered lines, and returns whether all have been read. */
  #readLines(): boolean {
    for (; this.#linesRead < this.#lines.length; this.#linesRead++) {
      // 10 is a line feed. A line over the size limit falls through, fails to parse and aborts the
      // stream.
      const end = this.#buffer.indexOf(10);
      if (
        end === -1 &&
        this.#buffer.length <= (this.#linesRead === 0 ? FIRST_LINE_BYTES_MAX : LINE_BYTES_MAX)
      ) {
        return false;
      }
      try {
        this.#lines[this.#linesRead]!.resolve(
          JSON.parse(Buffer.from(this.#buffer.subarray(0, Math.max(0, end))).toString()),
        );
      } catch {
        const start = Buffer.from(this.#buffer.subarray(0, 200)).toString().trim();
        this.abort(new Error(`the peer is not a Skein memory; it sent: ${start}`));
        return false;
      }
      this.#buffer = this.#buffer.subarray(end + 1);
    }
    return true;
  }

  #readFrames(): void {
    const tagBytes = this.#tags?.bytes ?? 0;
    for (;;) {
      const [length, at] = readLength(this.#buffer);
      if (length > FRAME_BYTES_MAX + tagBytes) {
        return this.abort(new Error(`the peer sent a frame of more than ${FRAME_BYTES_MAX} bytes`));
      }
      if (at === 0 || this.#buffer.length < at + length) return;
      this.received += at + length;
      const bytes = this.#buffer.subarray(at, at + Math.max(0, length - tagBytes));
      const failure =
        this.#tags?.check(bytes, this.#buffer.subarray(at + bytes.length, at + length)) ?? null;
      if (failure !== null) return this.abort(failure);
      this.#buffer = this.#buffer.subarray(at + length);
      // An unknown signal is treated as a heartbeat.
      if (bytes[0] === SIGNAL) {
        this.onSignal(
          SIGNALS[bytes[1] ?? -1] ?? 'heartbeat',
          Buffer.from(bytes.subarray(2)).toString(),
        );
      } else if (bytes.length > 0) {
        this.onMessage(bytes);
      }
    }
  }
}

/**
 * Returns the length of a frame and the offset of its content. The offset is 0 if the length prefix
 * is incomplete. The length is Infinity if the prefix has more than four bytes.
 */
function readLength(bytes: Uint8Array): readonly [number, number] {
  let length = 0;
  for (let i = 0; i < bytes.length; i++) {
    if (i === 4) return [Infinity, 0];
    length += (bytes[i]! & 127) * 128 ** i;
    if (bytes[i]! < 128) return [length, i + 1];
  }
  return [0, 0];
}
