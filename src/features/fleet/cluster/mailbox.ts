/**
 * Carries requests, answers and one-way messages through PostgreSQL, between processes that share
 * no NATS. Like NATS it delivers at most once. A node is notified of its mail. A client polls, and
 * so does a node behind a connection pooler.
 *
 * A node has three addresses: its session for requests, and the session with a suffix for answers
 * and for one-way messages. A client has a random address without a suffix, which gets only
 * answers.
 */
import { randomUUID } from 'node:crypto';
import { setTimeout as sleep } from 'node:timers/promises';
import { backoffMs } from '../../../core/structures/retry.ts';
import type { Database } from '../../../runtime/postgres/index.ts';
import { type Mail, MAIL_CHANNEL, MailTable, UNREAD_MS } from './mail-table.ts';
import type { Carrier } from './messenger.ts';

const ANSWERS = '/answers';
const POSTS = '/posts';
const POLL_MS_MIN = 2;
const ANSWER_POLL_MS_MAX = 50;
const IDLE_POLL_MS = 250;
/**
 * A node resends a request after this long, which is longer than a partition takes to answer. A
 * client asks another node.
 */
const RESEND_MS = 3000;
const BYTES_PER_MS = 2000; // assumed throughput, which extends the resend delay of a large request
const FLUSH_MS = 500;

type Answer = (request: Uint8Array, id: string) => Promise<Uint8Array>;

export class Mailbox implements Carrier {
  readonly #table: MailTable;
  readonly #listening: Database | undefined;
  readonly #waiting = new Map<string, (answer: Uint8Array | null) => void>();
  readonly #requestsInProgress = new Set<string>();
  #served: { readonly session: string; readonly answer: Answer } | null = null;
  #onPost: ((message: Uint8Array, from: string) => void) | null = null;
  #answerAddress: string = randomUUID();
  #timer: NodeJS.Timeout | undefined;
  #emptyPolls = 0;
  #isTaking = false;
  /** Set by a notification, and whenever one may have been missed. */
  #mayHaveMail = true;
  #sweepAt = 0;
  #isClosed = false;

  /** A node passes `listening`, a pool of one connection that is used regularly. */
  constructor(database: Database, listening?: Database) {
    this.#table = new MailTable(database);
    this.#listening = listening;
  }

  async serve(session: string, answer: Answer): Promise<void> {
    await this.#table.create();
    this.#served = { session, answer };
    this.#answerAddress = session + ANSWERS;

    const onNotified = (notified: string): void => {
      if (notified !== session && notified !== '') return;
      this.#mayHaveMail = true;
      void this.#poll();
    };
    this.#listening?.listen({
      channel: MAIL_CHANNEL,
      onNotified,
      onLost: () => void (this.#mayHaveMail = true),
    });
    this.#schedulePoll();
  }

  /** Returns the answer, or null once `signal` is aborted. */
  async request(
    session: string,
    id: string,
    body: Uint8Array,
    signal: AbortSignal,
  ): Promise<Uint8Array | null> {
    if (signal.aborted || this.#isClosed) return null;
    const { promise: answered, resolve } = Promise.withResolvers<Uint8Array | null>();
    const onAbort = (): void => resolve(null);
    const send = (): Promise<void> =>
      this.#send({ recipient: session, sender: this.#answerAddress, id, body }, session);
    let resending: NodeJS.Timeout | undefined;

    this.#waiting.set(id, resolve);
    signal.addEventListener('abort', onAbort);
    try {
      await send();
      if (this.#served !== null) {
        resending = setInterval(
          () => void send().catch(ignore),
          RESEND_MS + body.length / BYTES_PER_MS,
        );
      }
      return await answered;
    } finally {
      clearInterval(resending);
      this.#waiting.delete(id);
      signal.removeEventListener('abort', onAbort);
    }
  }

  receive(_session: string, onMessage: (message: Uint8Array, from: string) => void): void {
    this.#onPost = onMessage;
  }

  post(session: string, from: string, body: Uint8Array): void {
    this.#send({ recipient: session + POSTS, sender: from, id: '', body }, session).catch(ignore);
  }

  async close(): Promise<void> {
    this.#isClosed = true;
    clearTimeout(this.#timer);
    for (const end of this.#waiting.values()) end(null);
    await Promise.race([
      this.#table.flush().catch(ignore),
      sleep(FLUSH_MS, undefined, { ref: false }),
    ]);
  }

  /** More mail is likely to follow, so polling speeds up again. */
  async #send(mail: Mail, notified: string | null): Promise<void> {
    this.#sweepAt = Math.min(this.#sweepAt, performance.now() + 2 * UNREAD_MS);
    await this.#table.insert(mail, notified);
    if (this.#emptyPolls === 0 && this.#timer !== undefined) return;
    this.#emptyPolls = 0;
    this.#schedulePoll();
  }

  get #isNotified(): boolean {
    return this.#listening?.isListening === true;
  }

  #schedulePoll(): void {
    clearTimeout(this.#timer);
    this.#timer = undefined;
    const isWaiting = this.#waiting.size > 0;
    if (this.#isClosed || this.#isTaking || (this.#served === null && !isWaiting)) return;

    const pollMs = backoffMs(
      this.#emptyPolls,
      POLL_MS_MIN,
      isWaiting ? ANSWER_POLL_MS_MAX : IDLE_POLL_MS,
    );
    this.#timer = setTimeout(
      () => void this.#poll(),
      this.#isNotified ? IDLE_POLL_MS : pollMs,
    ).unref();
  }

  async #poll(): Promise<void> {
    if (this.#isTaking || this.#isClosed) return;
    this.#isTaking = true;
    if (!this.#isNotified) this.#mayHaveMail = true;
    const session = this.#served?.session;
    const addresses =
      session === undefined
        ? [this.#answerAddress]
        : [session, this.#answerAddress, session + POSTS];

    try {
      while (this.#mayHaveMail) {
        // What arrives before the connection listens again causes no notification.
        const wasNotified = this.#isNotified;
        this.#mayHaveMail = !wasNotified;
        const taken = await this.#table.take(addresses);
        this.#emptyPolls = taken.length === 0 ? this.#emptyPolls + 1 : 0;
        for (const mail of taken) this.#deliver(mail);
        if (!wasNotified) break;
      }
    } catch {
      this.#mayHaveMail = true;
      this.#emptyPolls += 1;
    }

    this.#isTaking = false;
    this.#schedulePoll();
    if (session !== undefined && performance.now() >= this.#sweepAt) await this.#sweep();
  }

  #deliver({ recipient, sender, id, body }: Mail): void {
    if (recipient === this.#answerAddress) return this.#waiting.get(id)?.(body);
    if (recipient.endsWith(POSTS)) return this.#onPost?.(body, sender);
    if (this.#requestsInProgress.has(id)) return;

    const notified = sender.endsWith(ANSWERS) ? sender.slice(0, -ANSWERS.length) : null;
    this.#requestsInProgress.add(id);
    void this.#served!
      .answer(body, id)
      .then((reply) =>
        this.#send({ recipient: sender, sender: recipient, id, body: reply }, notified),
      )
      .catch(ignore)
      .finally(() => this.#requestsInProgress.delete(id));
  }

  async #sweep(): Promise<void> {
    this.#sweepAt = Infinity;
    const isMailLeft = await this.#table.sweep().catch(() => true);
    if (isMailLeft) this.#sweepAt = Math.min(this.#sweepAt, performance.now() + 2 * UNREAD_MS);
  }
}

function ignore(): void {}
