/**
 * Runs statements on one connection, which is either direct or goes through a connection pooler
 * such as PgBouncer. A direct connection keeps session settings and prepared statements. Behind a
 * pooler, each transaction may reach another server process, which other programs share, so no
 * state may outlast a transaction.
 */
import { randomBytes } from 'node:crypto';
import type { Socket } from 'node:net';
import type * as Pg from 'pg';
import { DEFAULT_SCHEMA, type StoreAddress } from './address.ts';

// A transaction that is idle for this long is aborted, so that a paused process cannot hold locks
// that its successor needs.
const IDLE_TRANSACTION_MS = 5000;
// The session settings of a direct connection.
// - Sequential scans are off, so that a plan cached while a table is small still uses the index
//   once the table has grown.
// - JIT compilation is off as a consequence. If a query has no alternative to a sequential scan,
//   PostgreSQL now gives it a huge cost, which would trigger JIT compilation.
const DIRECT_SETTINGS =
  "SET enable_seqscan = off; SET jit = off; SET default_transaction_isolation = 'read committed'";

/** Identifies one run of one server. It changes with every restart and failover. */
export const SERVER_SQL: string =
  'extract(epoch FROM pg_postmaster_start_time())::numeric(20, 6)::text';

/** A statement that each direct connection parses and plans once. */
export interface Prepared {
  readonly name: string;
  readonly text: string;
}

export interface Listener {
  /** A constant SQL identifier. */
  readonly channel: string;
  readonly onNotified: (payload: string) => void;
  /** Called when a listening connection ends, after which notifications may be missed. */
  readonly onLost: () => void;
}

/** A statement that is awaiting its reply. */
export interface Request {
  /** Measured by `performance.now()`. */
  readonly sentAt: number;
  /** The socket's `bytesWritten` before the statement was sent. */
  readonly bytesWrittenBefore: number;
}

export class DatabaseSession {
  readonly client: Pg.PoolClient;
  /**
   * An SQL comment prepended to every statement, which identifies the session in `pg_stat_activity`
   * even through a pooler.
   */
  readonly tag: string = `/* skein ${randomBytes(6).toString('hex')} */`;
  /**
   * The SQL that begins a READ COMMITTED transaction. Skein's locks and migrations need each
   * statement to see everything committed before it.
   */
  readonly begin: string;
  request: Request | null = null;
  /** True if even a single statement must be wrapped in `begin` to get READ COMMITTED. */
  needsTransaction = false;
  /**
   * The value of `SERVER_SQL` when the connection was made. A pooler may lead later statements
   * elsewhere.
   */
  server = '';
  readonly #schema: string;
  #isPooled = true;
  readonly #channels = new Set<string>();

  constructor(client: Pg.PoolClient, { schema, idleTransactionMs }: StoreAddress) {
    this.client = client;
    this.#schema = schema;
    this.begin = `BEGIN ISOLATION LEVEL READ COMMITTED; SET LOCAL idle_in_transaction_session_timeout = ${idleTransactionMs ?? IDLE_TRANSACTION_MS}`;
  }

  get socket(): Socket {
    return this.client.connection.stream as Socket;
  }

  get isListening(): boolean {
    return this.#channels.size > 0;
  }

  /**
   * Subscribes to a channel, unless it has already. Behind a pooler it does nothing, because
   * notifications would not arrive.
   */
  async listen({ channel, onNotified, onLost }: Listener): Promise<void> {
    if (this.#isPooled || this.#channels.has(channel)) return;
    await this.query(`LISTEN ${channel}`);
    this.#channels.add(channel);
    this.client
      .on(
        'notification',
        (notification) =>
          notification.channel === channel && onNotified(notification.payload ?? ''),
      )
      .once('end', onLost);
  }

  /**
   * Detects a connection pooler, and applies the session settings if there is none. Call once,
   * before the first statement.
   */
  async configure(): Promise<void> {
    const [server] = await this.query<{ pid: number; isolation: string; id: string }>(
      `SELECT pg_backend_pid() AS pid, current_setting('default_transaction_isolation') AS isolation, ${SERVER_SQL} AS id`,
    );
    this.server = server!.id;
    // At startup, a pooler gives the client a fake process id, so that it can route cancellations
    // itself. A difference from the server's real process id thus reveals a pooler.
    this.#isPooled =
      server!.pid !== (this.client as Pg.PoolClient & { readonly processID: number }).processID;
    if (this.#isPooled) this.needsTransaction = server!.isolation !== 'read committed';
    else await this.query(DIRECT_SETTINGS);
  }

  async query<Row>(statement: string | Prepared, values?: readonly unknown[]): Promise<Row[]> {
    const text = `${this.tag} ${inSchema(typeof statement === 'string' ? statement : statement.text, this.#schema)}`;
    const config =
      typeof statement === 'string' || this.#isPooled ? { text } : { text, name: statement.name };
    const request = (this.request = {
      sentAt: performance.now(),
      bytesWrittenBefore: this.socket.bytesWritten,
    });
    try {
      const parameters = values?.slice();
      const { rows } = await this.client.query(config, parameters);
      // V8 allocates the callback of a `pg` query in the old generation, so whatever the query
      // refers to stays in memory until a full collection. Take the parameters and the rows out of
      // it.
      parameters?.splice(0);
      return (rows as Row[] | undefined)?.splice(0) ?? [];
    } finally {
      if (this.request === request) this.request = null;
    }
  }
}

/**
 * Replaces the default schema name `skein` in a statement with the configured one. Setting
 * `search_path` instead would be session state. This is safe because the name was validated and
 * values are never part of a statement's text.
 */
function inSchema(text: string, schema: string): string {
  if (schema === DEFAULT_SCHEMA) return text;
  return text.replaceAll(/'skein'|(?<=SCHEMA )skein\b|\bskein(?=\.)/g, (name) =>
    name === 'skein' ? `"${schema}"` : `'${schema}'`,
  );
}
