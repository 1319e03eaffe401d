/**
 * Opens and accepts lines (encrypted byte streams, see `line.ts`) between this host and the others
 * of its realm, over one NATS connection. It subscribes to three things: connection requests
 * ("knocks"), the data of this process's lines, and announcements that a host is present. Here host
 * `a` dials host `b`:
 *
 *   a ──▶ b      sk.<realm>.h.<b>                    encrypted { a, ephemeral key of a }
 *   a ◀── b      sk.<realm>.h.<a>.<process>.<line>   encrypted { ephemeral key of b }, then the line's data
 *   a ──▶ all    sk.<realm>.c                        encrypted { a }, on start, on reconnect and every ten seconds
 *
 * Knocks, their answers and announcements are encrypted with the realm's secret. A line's own keys
 * are HKDF(X25519 of both ephemeral keys, secret), so learning the secret later reveals none of its
 * traffic.
 *
 * Every data message ("piece") has a reply subject, to which the server sends status 503 if nobody
 * is subscribed. So a line fails at once if the other process is gone, even if a new process of the
 * same host has started.
 */
import { randomBytes } from 'node:crypto';
import type { Msg, Subscription } from '@nats-io/transport-node';
import { assert, concat, equalBytes, fromHex, hex, utf8 } from '../../core/kernel/index.ts';
import { RegisterError } from '../../core/ports/index.ts';
import type { Crypto } from '../../core/protocol/index.ts';
import type { NatsClient } from './client.ts';
import { connectionError, type LineKeys, NatsLine } from './line.ts';

// The longest delay in discovering a host whose first announcement was missed.
const ANNOUNCE_MS = 10_000;
const TIMEOUT_CHECK_MS = 1000;
// The wait for an answer in `#isHostIdFree`; a dead machine's subscription may linger.
const DUPLICATE_CHECK_MS = 1000;
const CLOSE_MS = 1000;
const LINES_MAX = 1024; // lines to and from 255 hosts, and as many that are closing
const NONCE_BYTES = 24;
const KEY_BYTES = 32;
const HOST_BYTES = 6;
const INFO = utf8('skein/nats-line/1');

/**
 * The kind of an encrypted control message. Each kind has its own key, so one cannot be replayed as
 * another.
 */
type ControlKind = 'knock' | 'answer' | 'present';

export interface NatsLinesOptions {
  readonly client: NatsClient;
  readonly realm: string;
  /** 12 hexadecimal digits. */
  readonly host: string;
  /** A 32-byte secret shared only by the hosts of this realm. */
  readonly secret: Uint8Array;
  readonly crypto: Crypto;
}

/**
 * `line` is called with each accepted line, and `present` with the id of each host that is seen to
 * be running.
 */
interface Listening {
  readonly line: (line: NatsLine) => void;
  readonly present: (host: string) => void;
}

interface LineEntry {
  readonly line: NatsLine;
  /** The subject on which the other end receives, or null until it has answered. */
  to: string | null;
  /** The seed of this side's ephemeral key, used to derive the line's keys. */
  readonly fresh: Uint8Array;
}

export class NatsLines {
  readonly #options: NatsLinesOptions;
  /** The subject prefix on which this process's lines receive. */
  readonly #linePrefix: string;
  readonly #presenceSubject: string;
  readonly #lines = new Map<string, LineEntry>();
  readonly #dialSubject: string;
  readonly #subscriptions: Subscription[] = [];
  readonly #timers: readonly NodeJS.Timeout[];
  readonly #unfollow: () => void;
  #listener: Listening | null = null;

  /**
   * Rejects with `RegisterError` if another process already uses this host id, or the server denies
   * the necessary subjects.
   */
  static async open(options: NatsLinesOptions): Promise<NatsLines> {
    const { host, realm, client } = options;
    const lines = new NatsLines(options);
    const isHostIdFree = await lines.#isHostIdFree();
    if (isHostIdFree && client.refused === null) return lines;
    await lines.close();
    const why = isHostIdFree
      ? `the NATS server at ${client.name} denies messages between hosts (${client.refused}): allow the user to publish and subscribe to sk.${realm}.>`
      : `host ${host} of realm ${realm} is already connected to ${client.name}: give each host a unique name`;
    throw new RegisterError('failed', why);
  }

  constructor(options: NatsLinesOptions) {
    const { client, realm, host } = options;
    assert(
      /^[\w-]{1,64}$/.test(realm),
      `invalid realm "${realm}": use 1 to 64 letters, digits, _ or -`,
    );
    this.#options = options;
    this.#dialSubject = `sk.${realm}.h.${host}`;
    this.#linePrefix = `${this.#dialSubject}.${hex(randomBytes(HOST_BYTES))}`;
    this.#presenceSubject = `sk.${realm}.c`;
    this.#subscribe(`${this.#linePrefix}.*`, (message) => this.#onLineMessage(message));
    this.#timers = [
      setInterval(() => this.#checkTimeouts(), TIMEOUT_CHECK_MS).unref(),
      setInterval(() => this.#announce(), ANNOUNCE_MS).unref(),
    ];
    this.#unfollow = client.follow((isUp) => {
      if (isUp) return this.#announce();
      for (const { line } of this.#lines.values()) {
        line.destroy(connectionError('ECONNRESET', 'the server is unreachable'));
      }
    });
  }

  get isUp(): boolean {
    return this.#options.client.isUp;
  }

  listen(on: Listening): void {
    this.#listener = on;
    this.#subscribe(this.#dialSubject, (message) => this.#acceptDial(message));
    this.#subscribe(this.#presenceSubject, ({ data }) => this.#onAnnouncement(data));
    this.#announce();
  }

  dial(host: string): NatsLine {
    const { realm, client, host: self } = this.#options;
    const ephemeralSeed = new Uint8Array(randomBytes(KEY_BYTES));
    const [id, { line }] = this.#add(ephemeralSeed, null);
    if (!client.isUp) {
      setImmediate(() => line.destroy(connectionError('ECONNRESET', 'the server is unreachable')));
      return line;
    }
    const payload = concat(fromHex(self)!, this.#publicKeyFor(ephemeralSeed));
    client.connection.publish(`sk.${realm}.h.${host}`, this.#seal('knock', payload), {
      reply: `${this.#linePrefix}.${id}`,
    });
    return line;
  }

  async close(): Promise<void> {
    for (const timer of this.#timers) clearInterval(timer);
    this.#unfollow();
    for (const { line } of this.#lines.values()) line.destroy();
    for (const subscription of this.#subscriptions) subscription.unsubscribe();
    // Flush, so that the peers learn that the lines have ended, unless the server does not respond.
    const flushed = this.#options.client.connection.flush().catch(() => {});
    await Promise.race([
      flushed,
      new Promise((resolve) => void setTimeout(resolve, CLOSE_MS).unref()),
    ]);
  }

  #subscribe(subject: string, onMessage: (message: Msg) => void): void {
    const callback = (error: Error | null, message: Msg): void =>
      void (error === null && onMessage(message));
    this.#subscriptions.push(this.#options.client.connection.subscribe(subject, { callback }));
  }

  /**
   * Dials its own host id before listening. An answer means that another process uses the id. A
   * hung process goes undetected.
   */
  async #isHostIdFree(): Promise<boolean> {
    const line = this.dial(this.#options.host);
    const answered = new Promise<boolean>((resolve) => {
      line.once('connect', () => resolve(true));
      line.once('error', () => resolve(false));
      setTimeout(() => resolve(false), DUPLICATE_CHECK_MS).unref();
    });
    const isHostIdFree = !(await answered);
    line.destroy();
    return isHostIdFree;
  }

  #add(ephemeralSeed: Uint8Array, to: string | null): readonly [string, LineEntry] {
    const { client, crypto } = this.#options;
    const id = hex(randomBytes(HOST_BYTES));
    const line = new NatsLine({
      crypto,
      publish: (piece) => {
        if (client.isUp && entry.to !== null) {
          client.connection.publish(entry.to, piece, { reply: `${this.#linePrefix}.${id}` });
        }
      },
      onClosed: () => void this.#lines.delete(id),
    });
    const entry: LineEntry = { line, to, fresh: ephemeralSeed };
    this.#lines.set(id, entry);
    return [id, entry];
  }

  /**
   * Handles a message for one of this process's lines: a report that the peer is gone, data, or the
   * answer to a knock.
   */
  #onLineMessage({ subject, data, reply, headers }: Msg): void {
    const entry = this.#lines.get(subject.slice(this.#linePrefix.length + 1));
    if (entry === undefined) return;
    const { line } = entry;
    if (data.length === 0 && headers?.code === 503) {
      return void line.destroy(
        connectionError(
          line.isOpen ? 'ECONNRESET' : 'ECONNREFUSED',
          'the other host is not connected',
        ),
      );
    }
    if (line.isOpen) return line.receivePiece(data);
    const peerPublicKey = this.#unseal('answer', data);
    if (peerPublicKey?.length !== KEY_BYTES || reply === undefined) return;
    const keys = this.#deriveLineKeys(
      entry.fresh,
      peerPublicKey,
      this.#publicKeyFor(entry.fresh),
      peerPublicKey,
    );
    if (keys === null) return;
    entry.to = reply;
    line.open(keys);
  }

  /**
   * Accepts a knock. A knock also shows that the calling host is running, so that is reported as
   * `present`, which lets this host connect back.
   */
  #acceptDial({ data, reply = '' }: Msg): void {
    const payload = this.#unseal('knock', data);
    if (payload === null || this.#listener === null || this.#lines.size >= LINES_MAX) return;
    const from = hex(payload.subarray(0, HOST_BYTES));
    const peerPublicKey = payload.subarray(HOST_BYTES);
    if (!reply.startsWith(`sk.${this.#options.realm}.h.${from}.`)) return;
    const ephemeralSeed = new Uint8Array(randomBytes(KEY_BYTES));
    const ownPublicKey = this.#publicKeyFor(ephemeralSeed);
    const keys = this.#deriveLineKeys(ephemeralSeed, peerPublicKey, peerPublicKey, ownPublicKey);
    if (keys === null) return;
    const [id, { line }] = this.#add(ephemeralSeed, reply);
    this.#options.client.connection.publish(reply, this.#seal('answer', ownPublicKey), {
      reply: `${this.#linePrefix}.${id}`,
    });
    this.#listener.line(line);
    line.open({ send: keys.receive, receive: keys.send });
    this.#listener.present(from);
  }

  #onAnnouncement(data: Uint8Array): void {
    const payload = this.#unseal('present', data);
    if (payload?.length === HOST_BYTES) this.#listener?.present(hex(payload));
  }

  #announce(): void {
    const { client, host } = this.#options;
    if (this.#listener !== null && client.isUp) {
      client.connection.publish(this.#presenceSubject, this.#seal('present', fromHex(host)!));
    }
  }

  #checkTimeouts(): void {
    const now = performance.now();
    for (const { line } of this.#lines.values()) line.checkTimeouts(now);
  }

  /**
   * Derives a line's keys from this side's seed and the other side's public key. `caller` is the
   * public key of the side that dialled, and `answerer` that of the other. The result is for the
   * dialling side, so the answering side must swap `send` and `receive`. Returns null for an
   * invalid key.
   */
  #deriveLineKeys(
    ephemeralSeed: Uint8Array,
    peerPublicKey: Uint8Array,
    caller: Uint8Array,
    answerer: Uint8Array,
  ): LineKeys | null {
    const { crypto, secret } = this.#options;
    const shared = crypto.agree(crypto.agreementKeyPair(ephemeralSeed).secretKey, peerPublicKey);
    if (shared === null || equalBytes(caller, answerer)) return null;
    const both = crypto.derive(shared, secret, concat(INFO, caller, answerer), 2 * KEY_BYTES);
    return { send: both.slice(0, KEY_BYTES), receive: both.slice(KEY_BYTES) };
  }

  #publicKeyFor(ephemeralSeed: Uint8Array): Uint8Array {
    return this.#options.crypto.agreementKeyPair(ephemeralSeed).publicKey;
  }

  #keyFor(kind: ControlKind): Uint8Array {
    return this.#options.crypto.derive(
      this.#options.secret,
      utf8(this.#options.realm),
      utf8(`skein/nats-${kind}/1`),
      KEY_BYTES,
    );
  }

  #seal(kind: ControlKind, plain: Uint8Array): Uint8Array {
    const nonce = new Uint8Array(randomBytes(NONCE_BYTES));
    return concat(nonce, this.#options.crypto.seal(this.#keyFor(kind), nonce, plain));
  }

  #unseal(kind: ControlKind, data: Uint8Array): Uint8Array | null {
    if (data.length < NONCE_BYTES) return null;
    return this.#options.crypto.unseal(
      this.#keyFor(kind),
      data.subarray(0, NONCE_BYTES),
      data.subarray(NONCE_BYTES),
    );
  }
}
