/**
 * A message channel between two machines over a program's stdin and stdout, usually `ssh`. Both ends send heartbeats, and an end
 * that receives nothing for `SILENCE_MS` treats the connection as lost.
 *
 * Each end first sends the line `skein-machine 1`. Anything before it, such as a shell's login output, is skipped. Each message
 * then consists of the header length and the body length (both u32, big-endian), the header as JSON, and the body. A heartbeat
 * has the header `{}`.
 */
import type { TwoWay } from '../../../runtime/embedded/command-stream.ts';

const GREETING = Buffer.from('\nskein-machine 1\n');
const NOISE_BYTES_MAX = 256 * 1024;
const HEAD_BYTES_MAX = 8 * 1024 * 1024;
const BODY_BYTES_MAX = 768 * 1024 * 1024;
const PING_MS = 500;
const SILENCE_MS = 15_000; // generous, because a lost connection discards agent work that was already paid for

const PING = {} as const;

export class MachineLine<Said extends object, Heard extends object> {
  readonly #ends: TwoWay;
  readonly #hear: (message: Heard, body: Buffer) => void;
  readonly #lost: (why: string) => void;
  readonly #tending: NodeJS.Timeout;
  #chunks: Buffer[] = [];
  #bytes = 0;
  #wanted = GREETING.length;
  #isGreeted = false;
  #heardAt = performance.now();
  #isOver = false;

  /** `onLost` is called at most once, and not if this end closes the connection. */
  constructor(ends: TwoWay, hear: (message: Heard, body: Buffer) => void, lost: (why: string) => void) {
    this.#ends = ends;
    this.#hear = hear;
    this.#lost = lost;
    ends.writable.on('error', () => this.#end('it stopped reading'));
    ends.readable.on('data', (chunk: Buffer) => this.#take(chunk));
    ends.readable.on('end', () => this.#end('the connection closed'));
    ends.readable.on('error', () => this.#end('the connection closed'));
    ends.writable.write(GREETING);
    this.#tending = setInterval(() => {
      if (performance.now() - this.#heardAt > SILENCE_MS && this.#isGreeted)
        this.#end(`no data was received for ${SILENCE_MS} ms`);
      else this.#write(PING, NOTHING);
    }, PING_MS);
  }

  say(message: Said, body: Uint8Array = NOTHING): void {
    this.#write(message, body);
  }

  close(): void {
    this.#isOver = true;
    clearInterval(this.#tending);
  }

  #write(message: object, body: Uint8Array): void {
    if (this.#isOver) return;
    const head = Buffer.from(JSON.stringify(message));
    const sizes = Buffer.alloc(8);
    sizes.writeUInt32BE(head.length);
    sizes.writeUInt32BE(body.length, 4);
    this.#ends.writable.write(Buffer.concat([sizes, head]));
    if (body.length > 0) this.#ends.writable.write(body);
  }

  #end(why: string): void {
    if (this.#isOver) return;
    this.close();
    this.#lost(why);
  }

  #take(chunk: Buffer): void {
    this.#heardAt = performance.now();
    this.#chunks.push(chunk);
    this.#bytes += chunk.length;
    while (!this.#isOver && this.#bytes >= this.#wanted) {
      const all = this.#chunks.length === 1 ? this.#chunks[0]! : Buffer.concat(this.#chunks);
      const used = this.#isGreeted ? this.#next(all) : this.#greeted(all);
      this.#chunks = [all.subarray(used)];
      this.#bytes = all.length - used;
      if (used === 0) return;
    }
  }

  /** Skips any login shell output up to the greeting. Returns the number of bytes consumed. */
  #greeted(all: Buffer): number {
    const at = all.indexOf(GREETING);
    if (at >= 0) {
      this.#isGreeted = true;
      this.#wanted = 8;
      return at + GREETING.length;
    }
    if (all.length > NOISE_BYTES_MAX)
      this.#end(`unexpected output instead of a handshake: ${all.subarray(0, 200).toString().trim()}`);
    this.#wanted = all.length + 1;
    return 0;
  }

  /** Delivers the next message if it is complete. Returns the number of bytes consumed, or 0 if more are needed. */
  #next(all: Buffer): number {
    const [head, body] = [all.readUInt32BE(0), all.readUInt32BE(4)];
    if (head > HEAD_BYTES_MAX || body > BODY_BYTES_MAX) {
      this.#end(`it sent an oversized message of ${head + body} bytes`);
      return 0;
    }
    const end = 8 + head + body;
    this.#wanted = end;
    if (all.length < end) return 0;
    this.#wanted = 8;
    let message: Heard;
    try {
      message = JSON.parse(all.subarray(8, 8 + head).toString()) as Heard;
    } catch {
      this.#end('it sent a malformed message');
      return 0;
    }
    if (Object.keys(message).length > 0) this.#hear(message, all.subarray(8 + head, end));
    return end;
  }
}

const NOTHING = new Uint8Array(0);
