/**
 * Encrypts and authenticates ("seals") the messages of a cluster, under a key that members read
 * from PostgreSQL. It also rejects replays, so each message can be opened only once. If a request
 * is rejected as a replay or after a key change, the sender retries it as a new message.
 *
 * A sealed message is the key's generation (u32), the time on the database's clock (u48), and the
 * output of `StreamKey.seal`. The generation increases whenever the key is replaced. `StreamKey`
 * marks each message with the id of its sender's `stream` and a `counter`, which together identify
 * a replay.
 */
import { setTimeout as sleep } from 'node:timers/promises';
import { asBuffer, StreamKey } from '../../../../runtime/embedded/crypto/stream-key.ts';

const HEADER_BYTES = 10;
const AGE_MS_MAX = 60_000;
// Counters kept per sender; a message that is overtaken by more messages than this may be rejected.
const REMEMBERED_MAX = 4096;
/** Before sealing, the key is read again if it was last read this long ago. */
const FRESH_MS = 2000;
// The longest wait for a key refresh, so that messages still flow during a database outage.
const WAIT_MS = 200;
/**
 * A message with a newer generation makes this process read the key again, but at most once in this
 * time.
 */
const REREAD_MS = 100;

export interface MessageKey {
  readonly generation: number;
  readonly key: Uint8Array;
  /** By how much this machine's clock is ahead of the database's. */
  readonly skewMs: number;
}

/** The replay protection state for one sender. */
interface Sender {
  /** Message counters up to this one are rejected. */
  floor: number;
  readonly seen: Set<number>;
  newestAt: number;
}

export class ClusterSeal {
  readonly #read: () => Promise<MessageKey>;
  readonly #senders = new Map<string, Sender>();
  #generation: number;
  #key: StreamKey;
  #skewMs: number;
  #readAt = performance.now();
  #reading: Promise<void> | null = null;
  /**
   * Messages from before this time are rejected, because their senders' replay state may have been
   * discarded. It never decreases.
   */
  #horizon = 0;

  constructor(first: MessageKey, read: () => Promise<MessageKey>) {
    this.#key = new StreamKey(first.key);
    this.#generation = first.generation;
    this.#skewMs = first.skewMs;
    this.#read = read;
  }

  refresh(): Promise<void> {
    return (this.#reading ??= this.#read()
      .then(({ generation, key, skewMs }) => {
        if (generation !== this.#generation) {
          this.#key = new StreamKey(key);
          this.#generation = generation;
        }
        this.#skewMs = skewMs;
      })
      .finally(() => {
        this.#reading = null;
        this.#readAt = performance.now();
      }));
  }

  async seal(message: Uint8Array, context: string): Promise<Uint8Array> {
    if (this.#reading === null) await this.#refreshIfOlderThan(FRESH_MS);
    const header = Buffer.alloc(HEADER_BYTES);
    header.writeUInt32BE(this.#generation);
    header.writeUIntBE(this.#now(), 4, 6);
    return Buffer.concat([header, this.#key.seal(message, associatedData(header, context))]);
  }

  async open(sealed: Uint8Array, context: string): Promise<Uint8Array> {
    const bytes = asBuffer(sealed);
    const header = bytes.subarray(0, HEADER_BYTES);
    if (header.length === HEADER_BYTES && header.readUInt32BE() > this.#generation) {
      await this.#refreshIfOlderThan(REREAD_MS);
    }
    const opened = this.#key.open(bytes.subarray(HEADER_BYTES), associatedData(header, context));
    if (opened === null) throw new Error("the message is not sealed with the fleet's present key");
    const time = header.readUIntBE(4, 6);
    if (time < this.#horizon || Math.abs(this.#now() - time) > AGE_MS_MAX) {
      throw new Error(`the message's time is more than ${AGE_MS_MAX / 1000} s from the present`);
    }
    if (!this.#isNew(opened.stream, opened.counter, time)) {
      throw new Error('the message is a repeat');
    }
    return opened.plain;
  }

  /**
   * Records a message's counter, and returns false if it is a replay. It also discards the state of
   * inactive senders and old counters.
   */
  #isNew(stream: string, counter: number, time: number): boolean {
    let sender = this.#senders.get(stream);
    if (sender === undefined) {
      this.#horizon = Math.max(this.#horizon, this.#now() - AGE_MS_MAX);
      for (const [name, { newestAt }] of this.#senders) {
        if (newestAt < this.#horizon) this.#senders.delete(name);
      }
      this.#senders.set(stream, (sender = { floor: 0, seen: new Set(), newestAt: time }));
    }
    const { seen } = sender;
    if (counter <= sender.floor || seen.has(counter)) return false;
    seen.add(counter);
    sender.newestAt = Math.max(sender.newestAt, time);
    if (seen.size > 2 * REMEMBERED_MAX) {
      for (const old of [...seen].slice(0, REMEMBERED_MAX)) {
        seen.delete(old);
        sender.floor = Math.max(sender.floor, old);
      }
    }
    return true;
  }

  async #refreshIfOlderThan(ageMs: number): Promise<void> {
    if (performance.now() - this.#readAt < ageMs) return;
    await Promise.race([this.refresh().catch(() => {}), sleep(WAIT_MS, undefined, { ref: false })]);
  }

  #now(): number {
    return Math.round(Date.now() - this.#skewMs);
  }
}

function associatedData(header: Uint8Array, context: string): Buffer {
  return Buffer.concat([header, Buffer.from(context)]);
}
