/**
 * A pool of connections to a PostgreSQL database. The URL may list several servers, and the pool
 * connects to the primary, the one that accepts writes. Every method rejects with `StoreError`.
 */
import { setTimeout as sleep } from 'node:timers/promises';
import type { ConnectionOptions } from 'node:tls';
import type * as Pg from 'pg';
import { StoreError } from '../../core/ports/index.ts';
import type { Checkpoint } from '../../core/protocol/index.ts';
import { fullJitter } from '../../core/structures/retry.ts';
import { malformedUrl, parseAddress, type StoreAddress } from './address.ts';
import { Connector } from './connector.ts';
import { findDropped } from './dropped-connections.ts';
import { databaseError, isCertificateError, isConnectionLimit, OutageError } from './errors.ts';
import { Primary, sever } from './primary.ts';
import { isRestoreError } from './restore-sql.ts';
import { type Listener, type Prepared, DatabaseSession } from './session.ts';

const CONNECT_MS = 5000;
const QUERY_MS = 30_000;
const CONNECTIONS = 10;
/** A request that takes this long is overdue, which may mean a failover or a dropped connection. */
const OVERDUE_MS = 1000;
const LIMIT_WAIT_MS = 300_000;
const RETRY_MS_FIRST = 20;
const RETRY_MS_MAX = 1000;
/** Matches a single statement that can be a subquery. */
const READ = /^\s*(SELECT|WITH)\b(?!.*(;|\b(INSERT|UPDATE|DELETE)\b))/s;

export interface DatabaseOptions {
  /**
   * `postgres://user:password@host:5432/database`. Several `host:port` may be separated by commas.
   */
  readonly url: string;
  /**
   * Called for each new connection, so that renewed certificates are used. Default: what the URL
   * says.
   */
  readonly tls?: () => ConnectionOptions;
  /**
   * How long to wait for a query's result, and for a connection while the server is at its
   * connection limit.
   */
  readonly queryMs?: number;
  /** The pool size, capped by the URL's `skein_pool_size`. Default: that parameter, or else 10. */
  readonly connections?: number;
  /**
   * Set by long-running processes, which has two effects:
   * - If the server is at its connection limit, `open` calls it once, and waits five minutes
   *   instead of five seconds.
   * - The pool keeps one idle connection.
   */
  readonly onConnectionLimit?: (detail: string) => void;
}

/** Keeps a process that has state in memory from using a server that lacks that state's commits. */
interface ServerWatcher {
  trusts(server: string): boolean;
  /** Resolves when `trusts` has its answer for this server. */
  compare(server: string, connection: Queryable): Promise<void>;
  /**
   * Called when a write finds that earlier commits of this host are missing. The write fails
   * afterwards.
   */
  onLostCommits(host: string): Promise<void>;
}

export interface Queryable {
  /** The only server on which commits may be written, if there is such a limit. */
  readonly requiredServer?: string | null;
  /**
   * `bigint` columns are returned as strings. Without `values`, `text` may contain several
   * statements, whose rows are not returned. In `text`, `skein.`, `SCHEMA skein` and `'skein'` are
   * replaced with the schema that the URL names.
   */
  query<Row = Record<string, unknown>>(
    text: string | Prepared,
    values?: readonly unknown[],
  ): Promise<Row[]>;
}

export class Database implements Queryable {
  /**
   * Returns an SQL expression that raises an error if the database must not be used, and is true
   * otherwise. New connections check it. A connection can outlive a restore, so it is also part of
   * each read and each `COMMIT`, which takes no further round trip.
   */
  precondition: () => string | null = () => null;
  watcher: ServerWatcher | null = null;
  /** The run of PostgreSQL (`SERVER_SQL`) that answered first, until `watcher` accepts another. */
  server = '';
  /** By host name, its ledger after the last commit that was acknowledged through this pool. */
  readonly acknowledged: Map<string, Pick<Checkpoint, 'size' | 'root'>> = new Map();
  readonly #address: StoreAddress;
  readonly #connector: Connector;
  /** Tracks which server is the primary. Its `search` probes all servers over new connections. */
  readonly #primary: Primary;
  readonly #pool: Pg.Pool;
  readonly #poolSize: number;
  readonly #queryMs: number;
  /**
   * The `DatabaseSession` of each connection: a wrapper that configures the connection and runs its
   * statements.
   */
  readonly #sessions = new Map<Pg.Client, DatabaseSession>();
  /** The connections in use, with the time they were taken. */
  readonly #busy = new Map<Pg.Client, number>();
  /**
   * Reject functions of requests that are waiting for a connection. Closing the pool would
   * otherwise leave them hanging.
   */
  readonly #waiting = new Set<(error: Error) => void>();
  /** The timer that restores the pool's full size after `#pauseGrowth`. */
  #regrowthTimer: NodeJS.Timeout | undefined;
  readonly #listeners: Listener[] = [];

  private constructor(
    pg: typeof Pg,
    { url, tls, queryMs = QUERY_MS, connections, onConnectionLimit }: DatabaseOptions,
  ) {
    this.#address = parseAddress(url, tls !== undefined);
    const { servers, poolSize } = this.#address;
    this.#queryMs = queryMs;
    this.#poolSize = Math.min(connections ?? poolSize ?? CONNECTIONS, poolSize ?? Infinity);
    const connector = new Connector(pg, servers, () => ({
      fallback_application_name: 'skein',
      connectionTimeoutMillis: CONNECT_MS,
      query_timeout: queryMs,
      keepAlive: true,
      ...(tls === undefined ? {} : { ssl: tls() }),
    }));
    const primary = new Primary(servers, connector, (probe) => this.#severDropped(probe));
    this.#connector = connector;
    this.#primary = primary;
    // This must be a function rather than an arrow function, because the pool calls it with `new`.
    function Client(): Pg.Client {
      const client = connector.client(primary.current);
      primary.track(client);
      return client;
    }
    const size = { max: this.#poolSize, min: onConnectionLimit === undefined ? 0 : 1 };
    this.#pool = new pg.Pool({ Client: Client as unknown as typeof Pg.Client, ...size });
    this.#pool.on('error', () => {}); // an idle connection was lost
  }

  /**
   * Resolves once a server has responded. Rejects with `InvalidOptionError` for a malformed URL.
   */
  static async open(options: DatabaseOptions): Promise<Database> {
    const pg = await import('pg').catch((cause: unknown) => {
      throw new StoreError(
        'failed',
        'storing data in PostgreSQL requires an optional package: run npm install pg',
        { cause },
      );
    });
    const database = new Database(pg, options);
    const { onConnectionLimit } = options;
    try {
      const waitMs = onConnectionLimit === undefined ? CONNECT_MS : LIMIT_WAIT_MS;
      const onLimit = ({ message }: Error): void =>
        onConnectionLimit?.(`waiting up to ${waitMs / 1000} s: ${message}`);
      const { client, server } = await database.#connect(waitMs, onLimit);
      client.release();
      database.server = server;
      return database;
    } catch (error) {
      await database.close();
      throw (error as Error).cause instanceof URIError ? malformedUrl() : error;
    }
  }

  /** The current server's address without credentials, for messages. */
  get name(): string {
    return this.#address.servers[this.#primary.current]!.name;
  }

  get serverCount(): number {
    return this.#address.servers.length;
  }

  get schema(): string {
    return this.#address.schema;
  }

  get requiredServer(): string | null {
    return this.watcher && this.server;
  }

  get trustsRestarts(): boolean | null {
    return this.#address.trustsRestarts;
  }

  query<Row = Record<string, unknown>>(
    text: string | Prepared,
    values?: readonly unknown[],
  ): Promise<Row[]> {
    const condition = typeof text === 'string' ? this.precondition() : null;
    const isChecked = condition !== null && typeof text === 'string' && READ.test(text);
    const statement = isChecked ? `SELECT * FROM (${text}) found WHERE ${condition}` : text;
    return this.#withConnection(false, (connection) => connection.query<Row>(statement, values));
  }

  /**
   * Rolls back if `work` rejects. After an error with the code `busy`, the transaction may still
   * have been committed.
   */
  transaction<T>(work: (transaction: Queryable) => Promise<T>): Promise<T> {
    return this.#withConnection(true, work);
  }

  /**
   * Makes each connection `LISTEN` before its next statement. Call it on a pool of one connection
   * that is used regularly.
   */
  listen(listener: Listener): void {
    this.#listeners.push(listener);
  }

  /** False without a connection, and behind a connection pooler. */
  get isListening(): boolean {
    return [...this.#sessions.values()].some(({ isListening }) => isListening);
  }

  /**
   * Destroys the connections of overdue requests, so that the requests fail and can be retried.
   * After a network outage, TCP can take as long as the outage lasted to retransmit them.
   */
  dropOverdue(): void {
    for (const [client, since] of this.#busy) {
      if (performance.now() - since >= OVERDUE_MS) sever(client);
    }
  }

  close(): Promise<void> {
    clearTimeout(this.#regrowthTimer);
    return this.#pool.end().finally(() => {
      for (const reject of this.#waiting) reject(new Error('the connection pool is closed'));
      this.#primary.close();
    });
  }

  /**
   * Runs `use` on a pooled connection. After any failure the connection is closed, which also rolls
   * back its transaction.
   */
  async #withConnection<T>(
    isTransaction: boolean,
    use: (connection: Queryable) => Promise<T>,
  ): Promise<T> {
    // While the request is overdue, keep checking whether another server has become the primary.
    const watch = setInterval(() => this.#primary.search(), OVERDUE_MS);
    let client: Pg.PoolClient | undefined;
    let hasFailed = true;
    try {
      const session = await this.#connect(this.#queryMs);
      client = session.client;
      const query = <Row>(text: string | Prepared, values?: readonly unknown[]): Promise<Row[]> =>
        session
          .query<Row>(text, values)
          .catch((error: unknown) => Promise.reject(databaseError(this.name, error)));
      // Behind some connection poolers, even a single statement needs a transaction to get the
      // right isolation level.
      const isWrapped = isTransaction || session.needsTransaction;
      this.#busy.set(client, performance.now());
      for (const listener of this.#listeners) {
        await session
          .listen(listener)
          .catch((error: unknown) => Promise.reject(databaseError(this.name, error)));
      }
      // As of before the transaction's snapshot.
      const condition = isTransaction ? this.precondition() : null;
      if (isWrapped) await query(session.begin);
      const result = await use({ query });
      if (isWrapped) await query(condition === null ? 'COMMIT' : `SELECT ${condition}; COMMIT`);
      // A former primary may answer after the watcher has compared the new one.
      if (this.watcher?.trusts(session.server) === false) throw this.#serverChanged();
      hasFailed = false;
      return result;
    } finally {
      clearInterval(watch);
      if (client !== undefined) this.#busy.delete(client);
      client?.release(hasFailed);
    }
  }

  /**
   * Takes a connection to the primary, trying each server in turn. If a server is at its connection
   * limit, it keeps retrying for `waitMs`.
   */
  async #connect(waitMs: number, onLimit?: (error: StoreError) => void): Promise<DatabaseSession> {
    const deadline = performance.now() + waitMs;
    for (let round = 1; ; round++) {
      const errors: StoreError[] = [];
      while (errors.length < this.#address.servers.length) {
        const tried = this.#primary.current;
        const name = this.name;
        try {
          return await this.#takeTrusted();
        } catch (cause) {
          const error = databaseError(name, cause);
          if (!error.retryable) throw error;
          this.#primary.skip(tried);
          errors.push(error);
        }
      }
      const limit = errors.find(({ cause }) => isConnectionLimit(cause));
      if (limit === undefined) throw errors.length === 1 ? errors[0]! : combineOutages(errors);
      if (performance.now() >= deadline) throw limit;
      if (round === 1) onLimit?.(limit);
      this.#pauseGrowth();
      await sleep(fullJitter(round, RETRY_MS_FIRST, RETRY_MS_MAX, Math.random()));
    }
  }

  /** Discards the pool's connections to a former server. */
  async #takeTrusted(): Promise<DatabaseSession> {
    const client = await this.#connector.negotiate(() => this.#takeFromPool());
    const isNew = !this.#sessions.has(client);
    const session = await this.#checkedWritable(client);
    const { watcher } = this;
    if (watcher === null || watcher.trusts(session.server)) return session;

    await watcher.compare(session.server, session).catch((error: unknown) => {
      client.release(true);
      throw error;
    });
    if (watcher.trusts(session.server)) return session;
    client.release(true);
    if (isNew) throw this.#serverChanged();
    return this.#takeTrusted();
  }

  #serverChanged(): StoreError {
    return new OutageError(`PostgreSQL at ${this.name} has restarted or failed over`);
  }

  /**
   * Briefly caps the pool at its current size, so that requests queue instead of asking the server
   * for more connections.
   */
  #pauseGrowth(): void {
    const { options, totalCount } = this.#pool;
    options.max = Math.max(Math.min(2, this.#poolSize), totalCount);
    clearTimeout(this.#regrowthTimer);
    this.#regrowthTimer = setTimeout(() => (options.max = this.#poolSize), RETRY_MS_MAX).unref();
  }

  #takeFromPool(): Promise<Pg.PoolClient> {
    return new Promise((resolve, reject) => {
      this.#waiting.add(reject);
      this.#pool.connect((error, client) => {
        this.#waiting.delete(reject);
        if (client === undefined) reject(error!);
        else resolve(client);
      });
    });
  }

  /**
   * Returns a connection's session. A new connection is first configured, and rejected if its
   * server is a standby.
   */
  async #checkedWritable(client: Pg.PoolClient): Promise<DatabaseSession> {
    const known = this.#sessions.get(client);
    if (known !== undefined) return known;
    try {
      const session = new DatabaseSession(client, this.#address);
      this.#sessions.set(client, session);
      client.once('end', () => this.#sessions.delete(client));
      await session.configure();
      const remedy = this.#address.servers.length === 1 ? ': add the primary to the URL' : '';
      if (!(await this.#primary.accepts(client))) {
        throw new OutageError(`PostgreSQL at ${this.name} is a standby${remedy}`);
      }
      const condition = this.precondition();
      if (condition !== null) await session.query(`SELECT ${condition}`);
      return session;
    } catch (error) {
      client.release(true);
      throw error;
    }
  }

  /**
   * Destroys connections that the network has silently dropped. `findDropped` detects them by
   * asking the server over the connection `probe`. If there are any, all idle connections are
   * destroyed too: they were probably also dropped, and each would stall a request.
   */
  async #severDropped(probe: Pg.Client): Promise<void> {
    const dropped = await findDropped(probe, this.#sessions.values());
    if (dropped.length === 0) return;
    for (const [client, session] of this.#sessions) {
      if (dropped.includes(session) || !this.#busy.has(client)) sever(client);
    }
  }
}

/** Reports each server's answer. */
function combineOutages(errors: readonly StoreError[]): StoreError {
  const { cause } = errors.find(isRestoreError) ?? errors[0]!;
  const answers = new Set(errors.map(({ message }) => message));
  return new OutageError([...answers].join('; '), cause, errors.some(isCertificateError));
}
