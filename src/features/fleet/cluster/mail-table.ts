/**
 * The table in PostgreSQL that holds the mail between a cluster's processes. Its reader deletes
 * each row.
 */
import { setImmediate } from 'node:timers/promises';
import { byteaArray } from '../../../runtime/postgres/array-parameter.ts';
import { type Database, migrate } from '../../../runtime/postgres/index.ts';

// Unlogged, because nothing in it has to survive a crash.
const MIGRATIONS = [
  `CREATE UNLOGGED TABLE skein.cluster_mail (
    position bigint GENERATED ALWAYS AS IDENTITY PRIMARY KEY, recipient text NOT NULL, sender text NOT NULL, id text NOT NULL,
    body bytea NOT NULL, at timestamptz NOT NULL DEFAULT now());
  CREATE INDEX ON skein.cluster_mail (recipient)`,
];
/**
 * The payload of a notification is the session of the node that has mail. An empty one is for every
 * node.
 */
export const MAIL_CHANNEL = 'skein_mail';
/** Mail for a process that has ended is deleted after this long. */
export const UNREAD_MS = 30_000;
const BATCH_BYTES = 8_000_000;

const INSERT = `WITH posted AS (
    INSERT INTO skein.cluster_mail (recipient, sender, id, body) SELECT * FROM unnest($1::text[], $2::text[], $3::text[], $4::bytea[]))
  SELECT pg_notify('${MAIL_CHANNEL}', session) FROM unnest($5::text[]) session`;
const TAKE = `WITH taken AS (DELETE FROM skein.cluster_mail WHERE recipient = ANY ($1) RETURNING *)
  SELECT recipient, sender, id, body FROM taken ORDER BY position`;

export interface Mail {
  readonly recipient: string;
  readonly sender: string;
  readonly id: string;
  readonly body: Uint8Array;
}

interface Batch {
  readonly mail: Mail[];
  readonly notified: Set<string>;
  bytes: number;
}

export class MailTable {
  readonly #database: Database;
  /** The batch that still takes mail. */
  #open: Batch | null = null;
  #last: Promise<void> = Promise.resolve();

  constructor(database: Database) {
    this.#database = database;
  }

  create(): Promise<void> {
    return migrate(this.#database, 'mail', MIGRATIONS);
  }

  /**
   * Inserts one batch at a time, which keeps the order. `notified` is the session to notify, if the
   * recipient is a node.
   */
  insert(mail: Mail, notified: string | null): Promise<void> {
    if (this.#open === null || this.#open.bytes >= BATCH_BYTES) {
      const batch: Batch = { mail: [], notified: new Set(), bytes: 0 };
      const insert = (): Promise<void> => this.#insert(batch);
      this.#open = batch;
      this.#last = this.#last.then(insert, insert);
    }

    this.#open.mail.push(mail);
    this.#open.bytes += mail.body.length;
    if (notified !== null) this.#open.notified.add(notified);
    return this.#last;
  }

  /** Settles once all mail has been inserted. */
  flush(): Promise<void> {
    return this.#last;
  }

  take(recipients: readonly string[]): Promise<Mail[]> {
    return this.#database.query<Mail>({ name: 'take-mail', text: TAKE }, [recipients]);
  }

  /** Deletes old mail. Returns whether any mail is left. */
  async sweep(): Promise<boolean> {
    const left = await this.#database.query(
      `WITH old AS (DELETE FROM skein.cluster_mail WHERE at < now() - interval '${UNREAD_MS} ms')
       SELECT 1 FROM skein.cluster_mail LIMIT 1`,
    );
    return left.length > 0;
  }

  async #insert(batch: Batch): Promise<void> {
    // The answers that one commit has released become one batch.
    await setImmediate();
    if (this.#open === batch) this.#open = null;
    const columns = (['recipient', 'sender', 'id'] as const).map((name) =>
      batch.mail.map((mail) => mail[name]),
    );
    const bodies = byteaArray(batch.mail.map(({ body }) => body));
    await this.#database.query({ name: 'insert-mail', text: INSERT }, [
      ...columns,
      bodies,
      [...batch.notified],
    ]);
  }
}
