/**
 * A message channel between two machines over a program's stdin and stdout, usually `ssh`. Both ends send heartbeats, and an end
 * that receives nothing for `SILENCE_MS` treats the connection as lost.
 *
 * Each end first sends the line `skein-machine 1`. Anything before it, such as a shell's login output, is skipped. Each message
 * then consists of the header length and the body length (both u32, big-endian), the header as JSON, and the body. A heartbeat
 * has the header `{}`.
 */
import { awakeNow } from '../../runtime/embedded/awake-clock.ts';
import type { TwoWayStream } from '../../runtime/embedded/command-stream.ts';

const GREETING = Buffer.from('\nskein-machine 1\n');
const PREAMBLE_BYTES_MAX = 256 * 1024;
const HEAD_BYTES_MAX = 8 * 1024 * 1024;
const BODY_BYTES_MAX = 768 * 1024 * 1024;
const PING_MS = 500;
const SILENCE_MS = 15_000; // generous, because a lost connection discards agent work that was already paid for

const PING = {} as const;

export class MachineConnection<Outgoing extends object, Incoming extends object> {
  readonly #streams: TwoWayStream;
  readonly #onMessage: (message: Incoming, body: Buffer) => void;
  readonly #onLost: (why: string) => void;
  readonly #heartbeat: NodeJS.Timeout;
  #chunks: Buffer[] = [];
  #bytes = 0;
  #bytesNeeded = GREETING.length;
  #isGreeted = false;
  #lastReceivedAt = awakeNow();
  #isClosed = false;

  /** `onLost` is called at most once, and not if this end closes the connection. */
  constructor(streams: TwoWayStream, onMessage: (message: Incoming, body: Buffer) => void, onLost: (why: string) => void) {
    this.#streams = streams;
    this.#onMessage = onMessage;
    this.#onLost = onLost;
    streams.writable.on('error', () => this.#fail('it stopped reading'));
    streams.readable.on('data', (chunk: Buffer) => this.#receive(chunk));
    streams.readable.on('end', () => this.#fail('the connection closed'));
    streams.readable.on('error', () => this.#fail('the connection closed'));
    streams.writable.write(GREETING);
    this.#heartbeat = setInterval(() => {
      if (awakeNow() - this.#lastReceivedAt > SILENCE_MS && this.#isGreeted) {
        this.#fail(`no data was received for ${SILENCE_MS} ms`);
      } else {
        this.#write(PING, EMPTY_BODY);
      }
    }, PING_MS);
  }

  send(message: Outgoing, body: Uint8Array = EMPTY_BODY): void {
    this.#write(message, body);
  }

  close(): void {
    this.#isClosed = true;
    clearInterval(this.#heartbeat);
  }

  #write(message: object, body: Uint8Array): void {
    if (this.#isClosed) return;
    const head = Buffer.from(JSON.stringify(message));
    const sizes = Buffer.alloc(8);
    sizes.writeUInt32BE(head.length);
    sizes.writeUInt32BE(body.length, 4);
    this.#streams.writable.write(Buffer.concat([sizes, head]));
    if (body.length > 0) this.#streams.writable.write(body);
  }

  #fail(why: string): void {
    if (this.#isClosed) return;
    this.close();
    this.#onLost(why);
  }

  #receive(chunk: Buffer): void {
    this.#lastReceivedAt = awakeNow();
    this.#chunks.push(chunk);
    this.#bytes += chunk.length;
    while (!this.#isClosed && this.#bytes >= this.#bytesNeeded) {
      const all = this.#chunks.length === 1 ? this.#chunks[0]! : Buffer.concat(this.#chunks);
      const used = this.#isGreeted ? this.#readMessage(all) : this.#readGreeting(all);
      this.#chunks = [all.subarray(used)];
      this.#bytes = all.length - used;
      if (used === 0) return;
    }
  }

  /** Skips any login shell output up to the greeting. Returns the number of bytes consumed. */
  #readGreeting(all: Buffer): number {
    const at = all.indexOf(GREETING);
    if (at >= 0) {
      this.#isGreeted = true;
      this.#bytesNeeded = 8;
      return at + GREETING.length;
    }
    if (all.length > PREAMBLE_BYTES_MAX) {
      this.#fail(`unexpected output instead of a handshake: ${all.subarray(0, 200).toString().trim()}`);
    }
    this.#bytesNeeded = all.length + 1;
    return 0;
  }

  /** Delivers the next message if it is complete. Returns the number of bytes consumed, or 0 if more are needed. */
  #readMessage(all: Buffer): number {
    const head = all.readUInt32BE(0);
    const body = all.readUInt32BE(4);
    if (head > HEAD_BYTES_MAX || body > BODY_BYTES_MAX) {
      this.#fail(`it sent an oversized message of ${head + body} bytes`);
      return 0;
    }
    const end = 8 + head + body;
    this.#bytesNeeded = end;
    if (all.length < end) return 0;
    this.#bytesNeeded = 8;
    let message: Incoming;
    try {
      message = JSON.parse(all.subarray(8, 8 + head).toString()) as Incoming;
    } catch {
      this.#fail('it sent a malformed message');
      return 0;
    }
    if (Object.keys(message).length > 0) this.#onMessage(message, all.subarray(8 + head, end));
    return end;
  }
}

const EMPTY_BODY = new Uint8Array(0);
