/**
 * Carries a client's requests to a node, and their answers back, through a table in PostgreSQL, for processes that share no NATS.
 * Like NATS it delivers at most once, and the caller repeats a request that gets no answer. Its reader deletes each row.
 */
import { randomUUID } from 'node:crypto';
import { setTimeout as sleep } from 'node:timers/promises';
import { backoffMs } from '../../../core/structures/retry.ts';
import { type Database, migrate } from '../../../runtime/postgres/index.ts';

// Unlogged, because nothing in it has to survive a crash.
const MIGRATIONS = [
  `CREATE UNLOGGED TABLE skein.cluster_mail (
    position bigint GENERATED ALWAYS AS IDENTITY PRIMARY KEY, recipient text NOT NULL, sender text NOT NULL, id text NOT NULL,
    body bytea NOT NULL, at timestamptz NOT NULL DEFAULT now());
  CREATE INDEX ON skein.cluster_mail (recipient)`,
];
const CHANNEL = 'skein_mail';
const ANSWER_POLL_MS_MIN = 2;
const ANSWER_POLL_MS_MAX = 50;
/** A node polls only behind a connection pooler, where it gets no notifications. */
const REQUEST_POLL_MS = 250;
/** A client notifies again after this long, in case the node was reconnecting. */
const NOTIFY_AGAIN_MS = 1000;
/** Mail for a process that has ended is deleted after this long. */
const UNREAD_MS = 30_000;
const BATCH_BYTES = 8_000_000;

interface Mail {
  readonly recipient: string;
  readonly sender: string;
  readonly id: string;
  readonly body: Uint8Array;
}

/** The node's end. */
export class NodeMailbox {
  readonly #database: Database;
  readonly #listening: Database;
  readonly #outgoing: OutgoingMail;
  #timer: NodeJS.Timeout | undefined;
  #isClosed = false;

  /** `listening` is a pool of one connection that is used regularly. */
  constructor(database: Database, listening: Database) {
    this.#database = database;
    this.#listening = listening;
    this.#outgoing = new OutgoingMail(database, false);
  }

  async serve(session: string, answer: (request: Uint8Array, id: string) => Promise<Uint8Array>): Promise<void> {
    await migrate(this.#database, 'mail', MIGRATIONS);
    let isTaking = false;
    let isNotified = false;
    let sweepAt = performance.now();

    const take = async (): Promise<void> => {
      isNotified = true;
      if (isTaking) return;
      isTaking = true;
      while (isNotified && !this.#isClosed) {
        isNotified = false;
        for (const { sender, id, body } of await takeMail(this.#database, session).catch(() => [])) {
          sweepAt = Math.min(sweepAt, performance.now() + 2 * UNREAD_MS);
          answer(body, id)
            .then((reply) => this.#outgoing.post({ recipient: sender, sender: session, id, body: reply }))
            .catch(ignore);
        }
      }
      isTaking = false;
    };
    const sweep = async (): Promise<void> => {
      sweepAt = Infinity;
      const [left] = await this.#database.query(
        `WITH old AS (DELETE FROM skein.cluster_mail WHERE at < now() - interval '${UNREAD_MS} ms')
         SELECT 1 FROM skein.cluster_mail LIMIT 1`,
      );
      if (left !== undefined) sweepAt = performance.now() + 2 * UNREAD_MS;
    };

    this.#listening.listen({ channel: CHANNEL, onNotified: () => void take(), onLost: ignore });
    this.#timer = setInterval(() => {
      if (!this.#listening.isListening) void take();
      if (performance.now() >= sweepAt) sweep().catch(() => (sweepAt = performance.now() + UNREAD_MS));
    }, REQUEST_POLL_MS).unref();
  }

  async close(): Promise<void> {
    this.#isClosed = true;
    clearInterval(this.#timer);
  }
}

/** A client's end. It polls while it waits for answers. */
export class ClientMailbox {
  readonly #database: Database;
  readonly #outgoing: OutgoingMail;
  readonly #address = randomUUID();
  readonly #waiting = new Map<string, (answer: Uint8Array | null) => void>();
  #isPolling = false;
  #emptyPolls = 0;

  constructor(database: Database) {
    this.#database = database;
    this.#outgoing = new OutgoingMail(database, true);
  }

  /** Returns the answer, or null once `signal` is aborted. */
  async request(session: string, id: string, body: Uint8Array, signal: AbortSignal): Promise<Uint8Array | null> {
    if (signal.aborted) return null;
    const { promise: answered, resolve } = Promise.withResolvers<Uint8Array | null>();
    const onAbort = (): void => resolve(null);
    this.#waiting.set(id, resolve);
    signal.addEventListener('abort', onAbort);
    try {
      await this.#outgoing.post({ recipient: session, sender: this.#address, id, body });
      this.#emptyPolls = 0;
      if (!this.#isPolling) void this.#poll();
      return await answered;
    } finally {
      this.#waiting.delete(id);
      signal.removeEventListener('abort', onAbort);
    }
  }

  async #poll(): Promise<void> {
    this.#isPolling = true;
    for (let notifiedAt = performance.now(); this.#waiting.size > 0;) {
      await sleep(backoffMs(this.#emptyPolls++, ANSWER_POLL_MS_MIN, ANSWER_POLL_MS_MAX));
      for (const { id, body } of await takeMail(this.#database, this.#address).catch(() => [])) {
        this.#waiting.get(id)?.(body);
        this.#waiting.delete(id);
      }
      if (performance.now() - notifiedAt < NOTIFY_AGAIN_MS) continue;
      notifiedAt = performance.now();
      await this.#database.query(`NOTIFY ${CHANNEL}`).catch(ignore);
    }
    this.#isPolling = false;
  }
}

/** Inserts one batch at a time, which keeps the order. */
class OutgoingMail {
  readonly #database: Database;
  readonly #notifies: boolean;
  #open: { readonly mail: Mail[]; bytes: number; readonly inserted: Promise<void> } | null = null;
  #last: Promise<void> = Promise.resolve();

  constructor(database: Database, notifies: boolean) {
    this.#database = database;
    this.#notifies = notifies;
  }

  post(mail: Mail): Promise<void> {
    if (this.#open === null || this.#open.bytes >= BATCH_BYTES) {
      const batch: Mail[] = [];
      const insert = (): Promise<void> => this.#insert(batch);
      this.#last = this.#last.then(insert, insert);
      this.#open = { mail: batch, bytes: 0, inserted: this.#last };
    }
    this.#open.mail.push(mail);
    this.#open.bytes += mail.body.length;
    return this.#open.inserted;
  }

  async #insert(batch: readonly Mail[]): Promise<void> {
    if (this.#open?.mail === batch) this.#open = null;
    const columns = (['recipient', 'sender', 'id', 'body'] as const).map((name) => batch.map((mail) => mail[name]));
    await this.#database.query(
      `WITH posted AS (
         INSERT INTO skein.cluster_mail (recipient, sender, id, body)
         SELECT * FROM unnest($1::text[], $2::text[], $3::text[], $4::bytea[]))
       SELECT pg_notify('${CHANNEL}', '') WHERE $5`,
      [...columns, this.#notifies],
    );
  }
}

function takeMail(database: Database, recipient: string): Promise<Mail[]> {
  const query =
    'WITH taken AS (DELETE FROM skein.cluster_mail WHERE recipient = $1 RETURNING *) SELECT * FROM taken ORDER BY position';
  return database.query<Mail>(query, [recipient]);
}

function ignore(): void {}
