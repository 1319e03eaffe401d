/** A pool of connections to the PostgreSQL server that accepts writes. Every method rejects with `StoreError`. */
import type { ConnectionOptions } from 'node:tls';
import type * as Pg from 'pg';
import { StoreError } from '../../ports/index.ts';
import { type ServerAddress, serverAddresses } from './address.ts';
import { databaseError } from './errors.ts';
import { Primary, sever } from './primary.ts';

const CONNECT_MS = 5000;
const QUERY_MS = 30_000;
const IDLE_TRANSACTION_MS = 5000; // a paused process must not keep its locks from its successor
const CONNECTIONS = 10;
const OVERDUE_MS = 1000;
// A plan that is cached while a table is small must still use its index. The penalty for a scan would trigger JIT compilation.
const SESSION_SETTINGS = 'SET enable_seqscan = off; SET jit = off';

export interface DatabaseOptions {
  /** `postgres://user:password@host:5432/database`. Several `host:port` may be separated by commas. */
  readonly url: string;
  /** Called for each new connection, so that renewed certificates are used. Default: what the URL says. */
  readonly tls?: () => ConnectionOptions;
  /** How long to wait for the answer to a query. */
  readonly queryMs?: number;
  /** The size of the pool. */
  readonly connections?: number;
}

/** A statement that each connection parses and plans once. */
export interface Prepared {
  readonly name: string;
  readonly text: string;
}

export interface Queryable {
  /** `bigint` columns arrive as strings. Without `values`, `text` may hold several statements and no rows are returned for them. */
  query<Row = Record<string, unknown>>(text: string | Prepared, values?: readonly unknown[]): Promise<Row[]>;
}

export class Database implements Queryable {
  readonly #pool: Pg.Pool;
  readonly #configured = new WeakSet<Pg.PoolClient>();
  readonly #servers: readonly ServerAddress[];
  readonly #primary: Primary;
  /** The connections in use, and since when. */
  readonly #busy = new Map<Pg.Client, number>();
  /** Rejects a request that waits for a connection. A pool that ends would leave it waiting for ever. */
  readonly #waiting = new Set<(error: Error) => void>();

  private constructor(pg: typeof Pg, { url, tls, queryMs = QUERY_MS, connections = CONNECTIONS }: DatabaseOptions) {
    this.#servers = serverAddresses(url);
    const configure = (server: number): Pg.ClientConfig => ({
      connectionString: this.#servers[server]!.url,
      fallback_application_name: 'skein',
      connectionTimeoutMillis: CONNECT_MS,
      query_timeout: queryMs,
      idle_in_transaction_session_timeout: IDLE_TRANSACTION_MS,
      keepAlive: true,
      ...(tls === undefined ? {} : { ssl: tls() }),
    });
    const primary = new Primary(this.#servers, (server) => new pg.Client(configure(server)).on('error', () => {}));
    this.#primary = primary;
    class Client extends pg.Client {
      constructor() {
        super(configure(primary.current));
        primary.track(this);
        this.on('error', () => {}); // the next query reports it
      }
    }
    this.#pool = new pg.Pool({ Client, max: connections }).on('error', () => {}); // an idle connection was lost
  }

  /** Resolves once a server has answered. */
  static async open(options: DatabaseOptions): Promise<Database> {
    const pg = await import('pg').catch((cause: unknown) => {
      throw new StoreError('failed', 'storing data in PostgreSQL requires an optional package: run npm install pg', { cause });
    });
    const database = new Database(pg, options);
    try {
      await database.query('SELECT 1');
      return database;
    } catch (error) {
      await database.close();
      throw error;
    }
  }

  /** For messages; without the credentials. */
  get name(): string {
    return this.#servers[this.#primary.current]!.name;
  }

  query<Row = Record<string, unknown>>(text: string | Prepared, values?: readonly unknown[]): Promise<Row[]> {
    return this.#withConnection((connection) => connection.query<Row>(text, values));
  }

  /** Rolls back if `work` rejects. After an error with the code `busy` the transaction may have been committed. */
  transaction<T>(work: (transaction: Queryable) => Promise<T>): Promise<T> {
    return this.#withConnection(async (connection) => {
      await connection.query('BEGIN');
      const result = await work(connection);
      await connection.query('COMMIT');
      return result;
    });
  }

  /** Fails the requests that are overdue. After a network partition, TCP may take as long again to send them once more. */
  dropOverdue(): void {
    for (const [client, since] of this.#busy) if (performance.now() - since >= OVERDUE_MS) sever(client);
  }

  close(): Promise<void> {
    return this.#pool.end().finally(() => {
      for (const reject of this.#waiting) reject(new Error('the connection pool is closed'));
      this.#primary.close();
    });
  }

  /** A connection on which something failed is closed, which also rolls back its transaction. */
  async #withConnection<T>(use: (connection: Queryable) => Promise<T>): Promise<T> {
    const watch = setInterval(() => this.#primary.search(), OVERDUE_MS);
    const client = await this.#connect().catch((error: unknown) => {
      clearInterval(watch);
      throw error;
    });
    this.#busy.set(client, performance.now());
    const query = async <Row>(text: string | Prepared, values?: readonly unknown[]): Promise<Row[]> => {
      try {
        return (
          ((await client.query(typeof text === 'string' ? text : { ...text }, values as unknown[])).rows as Row[] | undefined) ??
          []
        );
      } catch (error) {
        throw databaseError(this.name, error);
      }
    };
    try {
      const result = await use({ query }).finally(() => {
        clearInterval(watch);
        this.#busy.delete(client);
      });
      client.release();
      return result;
    } catch (error) {
      client.release(true);
      throw error;
    }
  }

  async #connect(triesLeft: number = this.#servers.length): Promise<Pg.PoolClient> {
    const [tried, name] = [this.#primary.current, this.name];
    try {
      return await this.#checkedWritable(await this.#take());
    } catch (cause) {
      const error = databaseError(name, cause);
      if (!error.retryable) throw error;
      this.#primary.skip(tried);
      if (triesLeft === 1) throw error;
      return this.#connect(triesLeft - 1);
    }
  }

  #take(): Promise<Pg.PoolClient> {
    return new Promise((resolve, reject) => {
      this.#waiting.add(reject);
      this.#pool.connect((error, client) => {
        this.#waiting.delete(reject);
        if (client === undefined) reject(error!);
        else resolve(client);
      });
    });
  }

  async #checkedWritable(client: Pg.PoolClient): Promise<Pg.PoolClient> {
    try {
      if (!this.#configured.has(client)) await client.query(SESSION_SETTINGS);
      this.#configured.add(client);
      if (await this.#primary.accepts(client)) return client;
      throw new StoreError('busy', `PostgreSQL at ${this.name} is a standby: add the primary to the URL`);
    } catch (error) {
      client.release(true);
      throw error;
    }
  }
}
