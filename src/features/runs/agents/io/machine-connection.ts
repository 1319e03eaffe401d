/**
 * A message channel between two machines over a program's stdin and stdout, usually `ssh`. Both
 * ends send heartbeats, and an end that receives nothing for `SILENCE_MS` treats the connection as
 * lost, unless it has `onSilence`.
 *
 * Each end first sends the line `skein-machine 1`. Anything before it, such as a shell's login
 * output, is skipped. Each message then consists of the header length and the body length (both
 * u32, big-endian), the header as JSON, and the body. A heartbeat has the header `{}`, and its body
 * is the number of messages received so far, in decimal. Each end keeps a message until that number
 * covers it, so that the channel can continue over other streams with no message lost or repeated.
 */
import { awakeNow, SleepDetector } from '../../../../runtime/embedded/awake-clock.ts';
import type { TwoWayStream } from '../../../../runtime/embedded/command-stream.ts';

const GREETING = Buffer.from('\nskein-machine 1\n');
const PREAMBLE_BYTES_MAX = 256 * 1024;
const HEAD_BYTES_MAX = 8 * 1024 * 1024;
const BODY_BYTES_MAX = 768 * 1024 * 1024;
const PING_MS = 500;
// Generous, because a lost connection discards agent work that was already paid for.
const SILENCE_MS = 15_000;
/** A shorter sleep drops no connection, and may be a busy event loop. */
const SLEEP_MS_MIN = 10_000;

const PING = Buffer.from('{}');

export interface ConnectionListeners<Incoming> {
  readonly onMessage: (message: Incoming, body: Buffer) => void;
  /**
   * Called at most once for each pair of streams, and not if this end closes the connection.
   * `sleptMs` is the length of this machine's sleep if that may be the cause, and otherwise 0.
   */
  readonly onLost: (why: string, sleptMs: number) => void;
  /**
   * Called when the other end falls silent, and when it is heard again. With this listener, silence
   * keeps the connection open.
   */
  readonly onSilence?: (isSilent: boolean) => void;
}

interface Frame {
  readonly head: Buffer;
  readonly body: Uint8Array;
}

export class MachineConnection<Outgoing extends object, Incoming extends object> {
  readonly #listeners: ConnectionListeners<Incoming>;
  readonly #sleeps = new SleepDetector(Date.now());
  #lastSleep = { endedAt: 0, ms: 0 };
  /** Null once the connection is lost or closed. */
  #streams: TwoWayStream | null = null;
  #heartbeat: NodeJS.Timeout | undefined;
  #chunks: Buffer[] = [];
  #bytes = 0;
  #bytesNeeded = 0;
  #hasGreeted = false;
  #isGreeted = false;
  #lastReceivedAt = 0;
  #isSilent = false;
  #received = 0;
  #acknowledged = 0;
  readonly #unacknowledged: Frame[] = [];
  /**
   * On new streams, messages wait for the first heartbeat, which tells which of them the other end
   * lacks.
   */
  #isCatchingUp = false;

  constructor(streams: TwoWayStream, listeners: ConnectionListeners<Incoming>) {
    this.#listeners = listeners;
    this.#listen(streams);
    this.#greet();
  }

  /** Whether a message that was sent may not have arrived. */
  get hasUnacknowledged(): boolean {
    return this.#unacknowledged.length > 0;
  }

  send(message: Outgoing, body: Uint8Array = EMPTY_BODY): void {
    const frame = { head: Buffer.from(JSON.stringify(message)), body };
    this.#unacknowledged.push(frame);
    if (!this.#isCatchingUp) this.#write(frame);
  }

  /**
   * Continues over other streams. The end that `answers` writes nothing until it is greeted,
   * because until then the caller may read the streams for another purpose.
   */
  reattach(streams: TwoWayStream, role: 'calls' | 'answers'): void {
    this.close();
    this.#isCatchingUp = true;
    this.#listen(streams);
    if (role === 'calls') this.#greet();
  }

  close(): void {
    this.#streams = null;
    clearInterval(this.#heartbeat);
  }

  #listen(streams: TwoWayStream): void {
    this.#streams = streams;
    this.#chunks = [];
    this.#bytes = 0;
    this.#bytesNeeded = GREETING.length;
    this.#hasGreeted = false;
    this.#isGreeted = false;
    this.#lastReceivedAt = awakeNow();
    this.#sleeps.read(Date.now());

    const failWith = (why: string) => (): void => {
      if (this.#streams === streams) this.#fail(why);
    };
    streams.writable.on('error', failWith('it stopped reading'));
    streams.readable.on('end', failWith('the connection closed'));
    streams.readable.on('error', failWith('the connection closed'));
    streams.readable.on('data', (chunk: Buffer) => {
      if (this.#streams === streams) this.#receive(chunk);
    });
    this.#heartbeat = setInterval(() => this.#beat(), PING_MS);
  }

  #greet(): void {
    this.#hasGreeted = true;
    this.#streams?.writable.write(GREETING);
    this.#ping();
  }

  #ping(): void {
    if (this.#hasGreeted) this.#write({ head: PING, body: Buffer.from(String(this.#received)) });
  }

  #beat(): void {
    this.#noteSleep();
    const isSilent =
      (this.#isGreeted || this.#isCatchingUp) && awakeNow() > this.#lastReceivedAt + SILENCE_MS;
    if (isSilent && this.#listeners.onSilence === undefined) {
      return this.#fail(`no data was received for ${SILENCE_MS} ms`);
    }
    if (isSilent) this.#setSilent(true);
    this.#ping();
  }

  #noteSleep(): void {
    const ms = this.#sleeps.read(Date.now());
    if (ms < SLEEP_MS_MIN) return;
    // A laptop may wake briefly between two sleeps.
    this.#lastSleep = { endedAt: awakeNow(), ms: ms + this.#recentSleepMs() };
  }

  #recentSleepMs(): number {
    return awakeNow() - this.#lastSleep.endedAt < 2 * SILENCE_MS ? this.#lastSleep.ms : 0;
  }

  #setSilent(isSilent: boolean): void {
    if (isSilent === this.#isSilent) return;
    this.#isSilent = isSilent;
    this.#listeners.onSilence?.(isSilent);
  }

  #write({ head, body }: Frame): void {
    const sizes = Buffer.alloc(8);
    sizes.writeUInt32BE(head.length);
    sizes.writeUInt32BE(body.length, 4);
    this.#streams?.writable.write(Buffer.concat([sizes, head]));
    if (body.length > 0) this.#streams?.writable.write(body);
  }

  #fail(why: string): void {
    this.#noteSleep();
    this.close();
    this.#listeners.onLost(why, this.#recentSleepMs());
  }

  #receive(chunk: Buffer): void {
    const streams = this.#streams;
    this.#lastReceivedAt = awakeNow();
    this.#chunks.push(chunk);
    this.#bytes += chunk.length;
    while (this.#streams === streams && this.#bytes >= this.#bytesNeeded) {
      const all = this.#chunks.length === 1 ? this.#chunks[0]! : Buffer.concat(this.#chunks);
      const used = this.#isGreeted ? this.#readMessage(all) : this.#readGreeting(all);
      this.#chunks = [all.subarray(used)];
      this.#bytes = all.length - used;
      if (used === 0) break;
    }
    if (this.#streams === streams && !this.#isCatchingUp) this.#setSilent(false);
  }

  /** Forgets the messages that have arrived. */
  #acknowledge(count: string): void {
    const arrived = Number(count) - this.#acknowledged;
    this.#acknowledged += this.#unacknowledged.splice(0, arrived).length;
    if (!this.#isCatchingUp) return;
    this.#isCatchingUp = false;
    for (const frame of this.#unacknowledged) this.#write(frame);
  }

  /** Skips any login shell output up to the greeting. Returns the number of bytes consumed. */
  #readGreeting(all: Buffer): number {
    const at = all.indexOf(GREETING);
    if (at >= 0) {
      this.#isGreeted = true;
      this.#bytesNeeded = 8;
      if (!this.#hasGreeted) this.#greet();
      return at + GREETING.length;
    }
    if (all.length > PREAMBLE_BYTES_MAX) {
      this.#fail(
        `unexpected output instead of a handshake: ${all.subarray(0, 200).toString().trim()}`,
      );
    }
    this.#bytesNeeded = all.length + 1;
    return 0;
  }

  /**
   * Delivers the next message if it is complete. Returns the number of bytes consumed, or 0 if more
   * are needed.
   */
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
    const content = all.subarray(8 + head, end);
    if (Object.keys(message).length === 0) {
      this.#acknowledge(content.toString());
    } else {
      this.#received += 1;
      this.#listeners.onMessage(message, content);
    }
    return end;
  }
}

const EMPTY_BODY = new Uint8Array(0);
