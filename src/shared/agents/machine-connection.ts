/**
 * A message channel between two machines over a program's stdin and stdout, usually `ssh`. Both ends send heartbeats, and an end
 * that receives nothing for `SILENCE_MS` treats the connection as lost, unless it has `onSilence`.
 *
 * Each end first sends the line `skein-machine 1`. Anything before it, such as a shell's login output, is skipped. Each message
 * then consists of the header length and the body length (both u32, big-endian), the header as JSON, and the body. A heartbeat
 * has the header `{}`.
 */
import { awakeNow, SleepDetector } from '../../runtime/embedded/awake-clock.ts';
import type { TwoWayStream } from '../../runtime/embedded/command-stream.ts';

const GREETING = Buffer.from('\nskein-machine 1\n');
const PREAMBLE_BYTES_MAX = 256 * 1024;
const HEAD_BYTES_MAX = 8 * 1024 * 1024;
const BODY_BYTES_MAX = 768 * 1024 * 1024;
const PING_MS = 500;
const SILENCE_MS = 15_000; // generous, because a lost connection discards agent work that was already paid for
/** After this machine has slept, the other end's TCP may wait up to two minutes before it retransmits. */
const RETRANSMISSION_MS_MAX = 120_000;

const PING = {} as const;

export interface ConnectionListeners<Incoming> {
  readonly onMessage: (message: Incoming, body: Buffer) => void;
  /** Called at most once, and not if this end closes the connection. */
  readonly onLost: (why: string) => void;
  /** Called when the other end falls silent, and when it is heard again. With this listener, silence keeps the connection open. */
  readonly onSilence?: (isSilent: boolean) => void;
}

export class MachineConnection<Outgoing extends object, Incoming extends object> {
  readonly #streams: TwoWayStream;
  readonly #listeners: ConnectionListeners<Incoming>;
  readonly #sleeps = new SleepDetector(Date.now());
  readonly #heartbeat: NodeJS.Timeout;
  #chunks: Buffer[] = [];
  #bytes = 0;
  #bytesNeeded = GREETING.length;
  #isGreeted = false;
  #lastReceivedAt = awakeNow();
  #silenceAllowedUntil = 0;
  #isSilent = false;
  #isClosed = false;

  constructor(streams: TwoWayStream, listeners: ConnectionListeners<Incoming>) {
    this.#streams = streams;
    this.#listeners = listeners;
    streams.writable.on('error', () => this.#fail('it stopped reading'));
    streams.readable.on('data', (chunk: Buffer) => this.#receive(chunk));
    streams.readable.on('end', () => this.#fail('the connection closed'));
    streams.readable.on('error', () => this.#fail('the connection closed'));
    streams.writable.write(GREETING);
    this.#heartbeat = setInterval(() => this.#beat(), PING_MS);
  }

  send(message: Outgoing, body: Uint8Array = EMPTY_BODY): void {
    this.#write(message, body);
  }

  close(): void {
    this.#isClosed = true;
    clearInterval(this.#heartbeat);
  }

  #beat(): void {
    const now = awakeNow();
    const { onSilence } = this.#listeners;
    const hasSlept = this.#sleeps.read(Date.now()) > SILENCE_MS;
    if (hasSlept && onSilence === undefined) this.#silenceAllowedUntil = now + RETRANSMISSION_MS_MAX + SILENCE_MS;

    const isSilent = this.#isGreeted && now > Math.max(this.#lastReceivedAt + SILENCE_MS, this.#silenceAllowedUntil);
    if (isSilent && onSilence === undefined) return this.#fail(`no data was received for ${SILENCE_MS} ms`);
    if (isSilent) this.#setSilent(true);
    this.#write(PING, EMPTY_BODY);
  }

  #setSilent(isSilent: boolean): void {
    if (isSilent === this.#isSilent || this.#isClosed) return;
    this.#isSilent = isSilent;
    this.#listeners.onSilence?.(isSilent);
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
    this.#listeners.onLost(why);
  }

  #receive(chunk: Buffer): void {
    this.#setSilent(false);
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
    if (Object.keys(message).length > 0) this.#listeners.onMessage(message, all.subarray(8 + head, end));
    return end;
  }
}

const EMPTY_BODY = new Uint8Array(0);
