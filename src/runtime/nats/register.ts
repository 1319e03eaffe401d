/**
 * The coordination store (`Register`) for hosts on several machines: one JetStream stream, laid out
 * as a key-value bucket that keeps the last value of each key. A compare-and-swap is a publish that
 * requires the key's last revision, and revisions are stream sequence numbers. Keys are hashed and
 * values encrypted with the realm's secret, so the server sees only how many there are. Deleted
 * keys remain as tombstones, so that watchers see the deletion and no revision is reused.
 */
import { randomBytes } from 'node:crypto';
import { setTimeout as sleep } from 'node:timers/promises';
import type { ConsumerMessages, JsMsg, StoredMsg } from '@nats-io/jetstream';
import { concat, fromUtf8, hex, utf8 } from '../../core/kernel/index.ts';
import {
  assertFits,
  type Register,
  type RegisterChange,
  type Registered,
  RegisterError,
  type Swapped,
} from '../../core/ports/index.ts';
import type { Crypto } from '../../core/protocol/index.ts';
import { fullJitter } from '../../core/structures/retry.ts';
import { type NatsClient, errorMessage } from './client.ts';
import {
  jetStreamErrorCode,
  ensureStream,
  FULL,
  WRITE_IN_FLIGHT,
  WRONG_REVISION,
} from './stream.ts';

const KEYS_MAX = 262_144; // as on one machine: eight per agent in a mesh of 30,000
// Enough for a whole mesh in one event loop turn; further calls fail as `unavailable`.
const PENDING_MAX = 4096;
const PURGE_BATCH = 256; // tombstones removed at once when the store is full
const SWAPS_MAX = 8; // retries when others delete the key during a swap, before failing
const PULL_EXPIRY_MS = 5000; // an idle watch renews its pull request this often
const REFRESH_MS = 10_000; // loading a large store takes a second or two
const RETRY_MS = 250;
const NONCE_BYTES = 24;
const CONTENDED_MS = 10_000; // how long a write is retried under contention

export interface NatsRegisterOptions {
  readonly client: NatsClient;
  readonly realm: string;
  /** A 32-byte secret shared only by the hosts of this realm. */
  readonly secret: Uint8Array;
  /**
   * A public value that identifies the secret. It is stored in the stream, so that a host with a
   * different secret gets a clear error.
   */
  readonly owner: string;
  readonly crypto: Crypto;
  /** The stream's key limit, used only if this host creates the stream. */
  readonly keysMax?: number;
}

/** The last message under a key. A null value is a tombstone. */
interface Stored {
  readonly value: string | null;
  readonly revision: number;
}

interface Watcher {
  readonly prefix: string;
  readonly onChange: (change: RegisterChange) => void;
}

export class NatsRegister implements Register {
  readonly #options: NatsRegisterOptions;
  readonly #stream: string;
  readonly #subject: string;
  readonly #keys: { readonly name: Uint8Array; readonly value: Uint8Array };
  readonly #watchers = new Set<Watcher>();
  /** The latest change of each key, maintained once a watch has started. */
  readonly #latestChanges = new Map<string, RegisterChange>();
  /** Calls of `refresh` that are waiting for the watch to reach a revision. */
  readonly #waiting = new Set<{ readonly revision: number; readonly done: () => void }>();
  readonly #unfollow: () => void;
  readonly #prepared: Promise<void>;
  #messages: ConsumerMessages | null = null;
  /**
   * All watchers share one JetStream consumer, called the watch. This counts its restarts, so that
   * messages from an earlier consumer are ignored. It is 0 until the watch first starts.
   */
  #watchGeneration = 0;
  /** The sequence number of the last message that the watch has delivered. */
  #lastSeenSequence = 0;
  #pending = 0;
  #closed = false;
  #replicas = 0;
  /**
   * Serializes this host's writes to a replicated stream, since concurrent ones would make each
   * other fail.
   */
  #writing: Promise<unknown> = Promise.resolve();

  /** The store can be used immediately. Operations wait until the stream has been prepared. */
  constructor(options: NatsRegisterOptions) {
    const { realm, crypto, secret, client } = options;
    this.#options = options;
    this.#stream = `KV_skein-${realm}`;
    this.#subject = `$KV.skein-${realm}.`;
    const key = (use: string): Uint8Array =>
      crypto.derive(secret, utf8(realm), utf8(`skein/nats-register-${use}/1`), 32);
    this.#keys = { name: key('name'), value: key('value') };
    this.#unfollow = client.follow(
      (isUp) => void (isUp && this.#watchGeneration > 0 && this.#startWatch()),
    );
    this.#prepared = this.#prepare();
    this.#prepared.catch(() => {}); // each operation reports the failure
  }

  /**
   * Opens the store. Rejects with `RegisterError`, also if the realm was created with a different
   * secret.
   */
  static async open(options: NatsRegisterOptions): Promise<NatsRegister> {
    const register = new NatsRegister(options);
    try {
      await register.#prepared;
      return register;
    } catch (error) {
      register.close();
      throw register.#error(error);
    }
  }

  /** The number of servers that replicated the stream when it was opened. */
  get replicas(): number {
    return this.#replicas;
  }

  get #isReplicated(): boolean {
    return this.#replicas > 1;
  }

  read(key: string, done: (error: RegisterError | null, entry: Registered | null) => void): void {
    this.#run<Registered | null>(async () => toRegistered(key, await this.#get(key)), done);
  }

  swap(
    key: string,
    expected: number,
    value: string | null,
    done: (error: RegisterError | null, swapped: Swapped | null) => void,
  ): void {
    assertFits(key, value);
    this.#run(() => this.#swap(key, expected, value), done);
  }

  watch(prefix: string, onChange: (change: RegisterChange) => void): () => void {
    const watcher: Watcher = { prefix, onChange };
    const first = setImmediate(() => {
      const known = [...this.#latestChanges.values()].filter(({ key }) => key.startsWith(prefix));
      this.#watchers.add(watcher);
      for (const change of known.toSorted((a, b) => a.revision - b.revision)) {
        if (this.#watchers.has(watcher)) onChange(change);
      }
    });
    if (this.#watchGeneration === 0) this.#startWatch();
    return () => {
      clearImmediate(first);
      this.#watchers.delete(watcher);
    };
  }

  /**
   * Resolves once watchers have seen everything currently in the store. Rejects with
   * `RegisterError` on a timeout.
   */
  async refresh(): Promise<void> {
    await this.#prepared;
    const { state } = await this.#options.client.streams.streams
      .info(this.#stream)
      .catch((cause: unknown) => {
        throw this.#error(cause);
      });
    // The last message is never deleted, so the watch is certain to reach it.
    const revision = state.last_seq;
    if (this.#watchGeneration === 0 || state.messages === 0 || revision <= this.#lastSeenSequence) {
      return;
    }
    await new Promise<void>((resolve, reject) => {
      const timeout = setTimeout(() => {
        this.#waiting.delete(waiting);
        const why = `the coordination store at ${this.#options.client.name} sent no updates for ${REFRESH_MS} ms: check that the NATS user may use $JS.API.>`;
        reject(new RegisterError('unavailable', why));
      }, REFRESH_MS);
      const done = (): void => {
        clearTimeout(timeout);
        resolve();
      };
      const waiting = { revision, done };
      this.#waiting.add(waiting);
    });
  }

  close(): void {
    this.#closed = true;
    this.#unfollow();
    this.#watchers.clear();
    this.#messages?.stop();
    for (const { done } of this.#waiting) done();
    this.#waiting.clear();
  }

  /** Creates the stream if needed, and checks that it was created with this host's secret. */
  async #prepare(): Promise<void> {
    const { client, owner, realm } = this.#options;
    const config = {
      name: this.#stream,
      subjects: [`${this.#subject}>`],
      max_msgs_per_subject: 1,
      max_msgs: this.#options.keysMax ?? KEYS_MAX,
      discard: 'new' as const,
      num_replicas: client.copies,
      allow_direct: false, // direct reads could be served by a lagging replica
    };
    this.#replicas = await ensureStream(client, config);
    // The first host stores `owner` here, as the only unencrypted record. Later hosts compare
    // theirs with it.
    const subject = `${this.#subject}owner`;
    await this.#publish(subject, utf8(owner), 0);
    const found = await this.#last(subject);
    const storedOwner = found === null ? owner : (fromUtf8(found.data) ?? '');
    if (storedOwner === owner) return;
    const why = `realm ${realm} at ${client.name} was created with a different realm.seed: copy that file from the state directory of a host in the realm, or choose another realm`;
    throw new RegisterError('failed', why);
  }

  async #swap(key: string, expected: number, value: string | null): Promise<Swapped> {
    const subject = this.#subjectForKey(key);
    const sealed = this.#seal(key, value);
    // An `expected` revision of 0 means that the key must be absent. An absent key may still have a
    // tombstone, and the publish must then expect the tombstone's revision.
    let last = expected === 0 ? await this.#get(key) : null;
    for (let tries = 0; tries < SWAPS_MAX; tries++) {
      if (expected === 0 && last !== null && last.value !== null) {
        return { ok: false, current: toRegistered(key, last) };
      }
      try {
        const lastSubjectSequence = expected === 0 ? (last?.revision ?? 0) : expected;
        const revision = await this.#publish(subject, sealed, lastSubjectSequence);
        if (revision !== null) return { ok: true, revision };
      } catch (error) {
        if (jetStreamErrorCode(error) === FULL && tries === 0 && (await this.#purgeTombstones())) {
          continue;
        }
        throw error;
      }
      last = await this.#get(key);
      if (expected !== 0) return { ok: false, current: toRegistered(key, last) };
    }
    throw new RegisterError(
      'unavailable',
      `${key} was deleted ${SWAPS_MAX} times during this write: try again later`,
    );
  }

  /**
   * Publishes if the subject is at the `expected` revision. Returns the new revision, or null on a
   * mismatch.
   */
  #publish(subject: string, data: Uint8Array, expected: number): Promise<number | null> {
    const until = Date.now() + CONTENDED_MS;
    if (!this.#isReplicated) return this.#publishUntil(subject, data, expected, until);
    const published = this.#writing.then(() => this.#publishUntil(subject, data, expected, until));
    this.#writing = published.catch(() => {});
    return published;
  }

  /**
   * Does the conditional publish, and retries after conflicts until the time `until`.
   *
   * An unreplicated stream can check the subject's revision itself. On a replicated stream that is
   * unsafe: some server versions check only before they replicate the write, so two racing writes
   * could both succeed. A condition on the sequence number of the whole stream is safe, because it
   * is checked when the write is applied. So this method compares the subject's revision itself,
   * and then publishes on condition that the stream's sequence number is unchanged.
   */
  async #publishUntil(
    subject: string,
    data: Uint8Array,
    expected: number,
    until: number,
  ): Promise<number | null> {
    const { records, streams, name } = this.#options.client;
    for (let failures = 1; !this.#closed && Date.now() < until; failures++) {
      const streamSequence = this.#isReplicated
        ? (await streams.streams.info(this.#stream)).state.last_seq
        : null;
      if (streamSequence !== null && ((await this.#last(subject))?.seq ?? 0) !== expected) {
        return null;
      }
      // For an empty stream, a server may ignore the expected sequence number 0. A fixed message id
      // is used instead, because the server stores only one message with each id.
      const condition =
        streamSequence === null
          ? { expect: { lastSubjectSequence: expected } }
          : streamSequence === 0
            ? { msgID: 'first' }
            : { expect: { lastSequence: streamSequence } };
      try {
        const { seq, duplicate } = await records.publish(subject, data, condition);
        if (!duplicate) return seq;
      } catch (error) {
        if (jetStreamErrorCode(error) === WRONG_REVISION && streamSequence === null) return null;
        if (
          jetStreamErrorCode(error) !== WRONG_REVISION &&
          jetStreamErrorCode(error) !== WRITE_IN_FLIGHT
        ) {
          throw error;
        }
      }
      await sleep(fullJitter(failures, 5, 50, Math.random()));
    }
    throw new RegisterError(
      'unavailable',
      `the coordination store at ${name} is busy with other writes: try again later`,
    );
  }

  /**
   * Removes old tombstones, which watchers saw long ago. The newest message is kept, because
   * `refresh` waits for it.
   */
  async #purgeTombstones(): Promise<boolean> {
    const deleted = [...this.#latestChanges.values()].filter(
      ({ value, revision }) => value === null && revision < this.#lastSeenSequence,
    );
    const { streams } = this.#options.client.streams;
    const deletions = deleted.slice(0, PURGE_BATCH).map(async ({ key, revision }) => {
      // The message may be gone already, if another host removed it or the key was written again.
      await streams.deleteMessage(this.#stream, revision, false).catch(() => {});
      if (this.#latestChanges.get(key)?.revision === revision) this.#latestChanges.delete(key);
    });
    await Promise.all(deletions);
    return deletions.length > 0;
  }

  async #get(key: string): Promise<Stored | null> {
    const found = await this.#last(this.#subjectForKey(key));
    if (found === null) return null;
    const opened = this.#unseal(found.data);
    if (opened?.key !== key) {
      throw new RegisterError(
        'failed',
        `${key} was overwritten by a client without this realm's key: allow only the realm's hosts to write to the server`,
      );
    }
    return { value: opened.value, revision: found.seq };
  }

  /**
   * Returns a subject's last message. It is read from the stream's leader, so a later read never
   * returns older data.
   */
  #last(subject: string): Promise<StoredMsg | null> {
    return this.#options.client.streams.streams.getMessage(this.#stream, { last_by_subj: subject });
  }

  /**
   * Runs an operation once the stream is prepared. It fails at once if the store is closed,
   * disconnected or overloaded.
   */
  #run<T>(
    work: () => Promise<T>,
    done: (error: RegisterError | null, answer: T | null) => void,
  ): void {
    const { client } = this.#options;
    const why = this.#closed
      ? 'the coordination store was closed'
      : !client.isUp
        ? `the NATS server at ${client.name} is unreachable: the host reconnects automatically`
        : this.#pending >= PENDING_MAX
          ? `${PENDING_MAX} operations of this host are waiting for the coordination store: try again later`
          : null;
    if (why !== null) {
      return void setImmediate(() => done(new RegisterError('unavailable', why), null));
    }
    this.#pending += 1;
    this.#prepared.then(work).then(
      (answer) => this.#complete(() => done(null, answer)),
      (error: unknown) => this.#complete(() => done(this.#error(error), null)),
    );
  }

  /** Calls back outside the promise chain, which would swallow the caller's exceptions. */
  #complete(call: () => void): void {
    this.#pending -= 1;
    setImmediate(call);
  }

  /**
   * Starts the watch, or restarts it after the last message seen. The state of the old consumer is
   * unknown after a reconnect.
   */
  #startWatch(): void {
    const watch = (this.#watchGeneration += 1);
    this.#messages?.stop();
    this.#messages = null;
    const isSuperseded = (): boolean => this.#closed || watch !== this.#watchGeneration;
    const scheduleRestart = (): void =>
      void setTimeout(
        () => void (isSuperseded() || !this.#options.client.isUp || this.#startWatch()),
        RETRY_MS,
      ).unref();
    const where = {
      deliver_policy: 'by_start_sequence' as const,
      opt_start_seq: this.#lastSeenSequence + 1,
    };
    this.#prepared
      .then(() => this.#options.client.records.consumers.get(this.#stream, where))
      .then((consumer) =>
        consumer.consume({
          expires: PULL_EXPIRY_MS,
          callback: (message: JsMsg) => void (isSuperseded() || this.#onMessage(message)),
        }),
      )
      .then((messages) => {
        if (isSuperseded()) return messages.stop();
        this.#messages = messages;
        void messages.closed().then(scheduleRestart, scheduleRestart);
      })
      .catch(scheduleRestart);
  }

  #onMessage({ subject, data, seq }: JsMsg): void {
    if (seq <= this.#lastSeenSequence) return;
    this.#lastSeenSequence = seq;
    const opened = this.#unseal(data);
    if (opened !== null && subject === this.#subjectForKey(opened.key)) {
      const change = { ...opened, revision: seq };
      this.#latestChanges.set(opened.key, change);
      for (const { prefix, onChange } of this.#watchers) {
        if (opened.key.startsWith(prefix)) onChange(change);
      }
    }
    for (const waiting of this.#waiting) {
      if (waiting.revision > seq) continue;
      this.#waiting.delete(waiting);
      waiting.done();
    }
  }

  /**
   * Returns the subject for a key: a keyed hash that is the same on every host and reveals nothing
   * about the key.
   */
  #subjectForKey(key: string): string {
    return (
      this.#subject + hex(this.#options.crypto.mac(this.#keys.name, utf8(key)).subarray(0, 16))
    );
  }

  #seal(key: string, value: string | null): Uint8Array {
    const nonce = new Uint8Array(randomBytes(NONCE_BYTES));
    return concat(
      nonce,
      this.#options.crypto.seal(this.#keys.value, nonce, utf8(JSON.stringify([key, value]))),
    );
  }

  #unseal(data: Uint8Array): { readonly key: string; readonly value: string | null } | null {
    if (data.length < NONCE_BYTES) return null;
    const plain = this.#options.crypto.unseal(
      this.#keys.value,
      data.subarray(0, NONCE_BYTES),
      data.subarray(NONCE_BYTES),
    );
    if (plain === null) return null;
    const [key, value] = JSON.parse(Buffer.from(plain).toString('utf8')) as [string, string | null];
    return { key, value };
  }

  #error(cause: unknown): RegisterError {
    if (cause instanceof RegisterError) return cause;
    const { name } = this.#options.client;
    if (jetStreamErrorCode(cause) === FULL) {
      return new RegisterError(
        'full',
        `the coordination store at ${name} has reached its key or size limit: delete some keys`,
        {
          cause,
        },
      );
    }
    return new RegisterError(
      'unavailable',
      `the coordination store at ${name} did not respond (${errorMessage(cause)}): try again later`,
      {
        cause,
      },
    );
  }
}

function toRegistered(key: string, stored: Stored | null): Registered | null {
  return stored === null || stored.value === null
    ? null
    : { key, value: stored.value, revision: stored.revision };
}
