/**
 * The lines of one host to the others of its realm, over one connection and three subscriptions: who knocks, what comes over the lines
 * of this process, and who is there. A line begins with a knock that only holders of the realm's secret can write or read, and has keys of its own: whoever learns
 * the secret later reads nothing of it. Owns which lines there are; what goes over them is not its business.
 *
 *   a ── sk.R.h.B: sealed { a, fresh key of a } ──▶ b        line keys = HKDF(X25519 of both fresh keys, secret)
 *   a ◀── sk.R.h.A.<process>.<line>: { fresh key of b } ─ b          from here on pieces of the line, see line.ts
 *   all ◀── sk.R.c: sealed { a }, when a comes, when the server is back, and every ten seconds
 *
 * Each piece names where an answer would go, so that the server itself says at once that a process is gone, also when the next one
 * of the same host is there.
 */
import { randomBytes } from 'node:crypto';
import type { Msg, Subscription } from '@nats-io/transport-node';
import { assert, concat, equalBytes, fromHex, hex, utf8 } from '../../core/kernel/index.ts';
import { RegisterError } from '../../core/ports/index.ts';
import type { Crypto } from '../../core/protocol/index.ts';
import type { NatsClient } from './client.ts';
import { broken, type LineKeys, NatsLine } from './line.ts';

const PRESENT_MS = 10_000; // how late a host is found that nobody heard come
const TEND_MS = 1000;
const ALONE_MS = 1000; // a server says at once that nobody is there; it may still think so of a machine that lost its power
const CLOSE_MS = 1000;
const LINES_MAX = 1024; // to and from 255 hosts, and as many that are ending
const NONCE_BYTES = 24;
const KEY_BYTES = 32;
const HOST_BYTES = 6;
const INFO = utf8('skein/nats-line/1');

/** What a sealed word is about; part of its nonce's key, so that none is taken for another. */
type Meaning = 'knock' | 'answer' | 'present';

export interface NatsLinesOptions {
  readonly client: NatsClient;
  readonly realm: string;
  /** 12 hexadecimal digits. */
  readonly host: string;
  /** 32 bytes that the hosts of this realm share, and nobody else. */
  readonly secret: Uint8Array;
  readonly crypto: Crypto;
}

interface Listening {
  readonly line: (line: NatsLine) => void;
  readonly present: (host: string) => void;
}

interface Entry {
  readonly line: NatsLine;
  /** Where the other end hears; null before it has answered. */
  to: string | null;
  /** Of this side, until the line has its keys. */
  readonly fresh: Uint8Array;
}

export class NatsLines {
  readonly #options: NatsLinesOptions;
  /** Where lines of this process end. */
  readonly #own: string;
  readonly #all: string;
  readonly #lines = new Map<string, Entry>();
  readonly #door: string;
  readonly #subscriptions: Subscription[] = [];
  readonly #timers: readonly NodeJS.Timeout[];
  readonly #unfollow: () => void;
  #on: Listening | null = null;

  /** Rejects with `RegisterError` where another process is this host already, or the server does not let it talk to others. */
  static async open(options: NatsLinesOptions): Promise<NatsLines> {
    const { host, realm, client } = options;
    const lines = new NatsLines(options);
    const isAlone = await lines.#isAlone();
    if (isAlone && client.refused === null) return lines;
    await lines.close();
    const why = isAlone
      ? `the NATS server at ${client.name} denies messages between hosts (${client.refused}): allow the user to publish and subscribe to sk.${realm}.>`
      : `host ${host} of realm ${realm} is already connected to ${client.name}: give each host a unique name`;
    throw new RegisterError('failed', why);
  }

  constructor(options: NatsLinesOptions) {
    const { client, realm, host } = options;
    assert(/^[\w-]{1,64}$/.test(realm), `invalid realm "${realm}": use 1 to 64 letters, digits, _ or -`);
    this.#options = options;
    this.#door = `sk.${realm}.h.${host}`;
    this.#own = `${this.#door}.${hex(randomBytes(HOST_BYTES))}`;
    this.#all = `sk.${realm}.c`;
    this.#subscribe(`${this.#own}.*`, (message) => this.#hear(message));
    this.#timers = [setInterval(() => this.#tend(), TEND_MS).unref(), setInterval(() => this.#announce(), PRESENT_MS).unref()];
    this.#unfollow = client.follow((isUp) => {
      if (isUp) return this.#announce();
      for (const { line } of this.#lines.values()) line.destroy(broken('ECONNRESET', 'the server is unreachable'));
    });
  }

  get isUp(): boolean {
    return this.#options.client.isUp;
  }

  listen(on: Listening): void {
    this.#on = on;
    this.#subscribe(this.#door, (message) => this.#answer(message));
    this.#subscribe(this.#all, ({ data }) => this.#heardOf(data));
    this.#announce();
  }

  dial(host: string): NatsLine {
    const { realm, client, host: self } = this.#options;
    const fresh = new Uint8Array(randomBytes(KEY_BYTES));
    const [id, { line }] = this.#add(fresh, null);
    if (!client.isUp) {
      setImmediate(() => line.destroy(broken('ECONNRESET', 'the server is unreachable')));
      return line;
    }
    const word = concat(fromHex(self)!, this.#publicOf(fresh));
    client.connection.publish(`sk.${realm}.h.${host}`, this.#seal('knock', word), { reply: `${this.#own}.${id}` });
    return line;
  }

  async close(): Promise<void> {
    for (const timer of this.#timers) clearInterval(timer);
    this.#unfollow();
    for (const { line } of this.#lines.values()) line.destroy();
    for (const subscription of this.#subscriptions) subscription.unsubscribe();
    // The others hear that the lines ended, if the server is there and answers.
    const flushed = this.#options.client.connection.flush().catch(() => {});
    await Promise.race([flushed, new Promise((resolve) => void setTimeout(resolve, CLOSE_MS).unref())]);
  }

  #subscribe(subject: string, hear: (message: Msg) => void): void {
    const callback = (error: Error | null, message: Msg): void => void (error === null && hear(message));
    this.#subscriptions.push(this.#options.client.connection.subscribe(subject, { callback }));
  }

  /** Calls itself, before it answers: whoever else answers has this name. One that hangs has not. */
  async #isAlone(): Promise<boolean> {
    const line = this.dial(this.#options.host);
    const answered = new Promise<boolean>((resolve) => {
      line.once('connect', () => resolve(true));
      line.once('error', () => resolve(false));
      setTimeout(() => resolve(false), ALONE_MS).unref();
    });
    const isAlone = !(await answered);
    line.destroy();
    return isAlone;
  }

  #add(fresh: Uint8Array, to: string | null): readonly [string, Entry] {
    const { client, crypto } = this.#options;
    const id = hex(randomBytes(HOST_BYTES));
    const line = new NatsLine({
      crypto,
      publish: (piece) => {
        if (client.isUp && entry.to !== null) client.connection.publish(entry.to, piece, { reply: `${this.#own}.${id}` });
      },
      onClosed: () => void this.#lines.delete(id),
    });
    const entry: Entry = { line, to, fresh };
    this.#lines.set(id, entry);
    return [id, entry];
  }

  #hear({ subject, data, reply, headers }: Msg): void {
    const entry = this.#lines.get(subject.slice(this.#own.length + 1));
    if (entry === undefined) return;
    const { line } = entry;
    if (data.length === 0 && headers?.code === 503)
      return void line.destroy(broken(line.isOpen ? 'ECONNRESET' : 'ECONNREFUSED', 'the other host is not connected'));
    if (line.isOpen) return line.hear(data);
    const theirs = this.#unseal('answer', data);
    if (theirs?.length !== KEY_BYTES || reply === undefined) return;
    const keys = this.#keys(entry.fresh, theirs, this.#publicOf(entry.fresh), theirs);
    if (keys === null) return;
    entry.to = reply;
    line.open(keys);
  }

  /** Whoever knocks is there, so he is also called back. */
  #answer({ data, reply = '' }: Msg): void {
    const word = this.#unseal('knock', data);
    if (word === null || this.#on === null || this.#lines.size >= LINES_MAX) return;
    const from = hex(word.subarray(0, HOST_BYTES));
    const theirs = word.subarray(HOST_BYTES);
    if (!reply.startsWith(`sk.${this.#options.realm}.h.${from}.`)) return;
    const fresh = new Uint8Array(randomBytes(KEY_BYTES));
    const own = this.#publicOf(fresh);
    const keys = this.#keys(fresh, theirs, theirs, own);
    if (keys === null) return;
    const [id, { line }] = this.#add(fresh, reply);
    this.#options.client.connection.publish(reply, this.#seal('answer', own), { reply: `${this.#own}.${id}` });
    this.#on.line(line);
    line.open({ send: keys.receive, receive: keys.send });
    this.#on.present(from);
  }

  #heardOf(data: Uint8Array): void {
    const word = this.#unseal('present', data);
    if (word?.length === HOST_BYTES) this.#on?.present(hex(word));
  }

  #announce(): void {
    const { client, host } = this.#options;
    if (this.#on !== null && client.isUp) client.connection.publish(this.#all, this.#seal('present', fromHex(host)!));
  }

  #tend(): void {
    const now = performance.now();
    for (const { line } of this.#lines.values()) line.tend(now);
  }

  /** As the side that knocked has them. */
  #keys(fresh: Uint8Array, theirs: Uint8Array, caller: Uint8Array, answerer: Uint8Array): LineKeys | null {
    const { crypto, secret } = this.#options;
    const shared = crypto.agree(crypto.agreementKeyPair(fresh).secretKey, theirs);
    if (shared === null || equalBytes(caller, answerer)) return null;
    const both = crypto.derive(shared, secret, concat(INFO, caller, answerer), 2 * KEY_BYTES);
    return { send: both.slice(0, KEY_BYTES), receive: both.slice(KEY_BYTES) };
  }

  #publicOf(fresh: Uint8Array): Uint8Array {
    return this.#options.crypto.agreementKeyPair(fresh).publicKey;
  }

  #keyFor(meaning: Meaning): Uint8Array {
    return this.#options.crypto.derive(
      this.#options.secret,
      utf8(this.#options.realm),
      utf8(`skein/nats-${meaning}/1`),
      KEY_BYTES,
    );
  }

  #seal(meaning: Meaning, plain: Uint8Array): Uint8Array {
    const nonce = new Uint8Array(randomBytes(NONCE_BYTES));
    return concat(nonce, this.#options.crypto.seal(this.#keyFor(meaning), nonce, plain));
  }

  #unseal(meaning: Meaning, data: Uint8Array): Uint8Array | null {
    if (data.length < NONCE_BYTES) return null;
    return this.#options.crypto.unseal(this.#keyFor(meaning), data.subarray(0, NONCE_BYTES), data.subarray(NONCE_BYTES));
  }
}
