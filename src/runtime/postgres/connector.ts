/**
 * Creates `pg` clients for a database's servers, and remembers for each server whether to connect
 * with or without TLS.
 */
import type * as Pg from 'pg';
import type { ServerAddress } from './address.ts';
import { lacksTls, mayAcceptOtherTransport } from './ssl-mode.ts';

export class Connector {
  readonly #pg: typeof Pg;
  readonly #servers: readonly ServerAddress[];
  readonly #config: () => Pg.ClientConfig;
  /**
   * A server has up to two `urls`, one with TLS and one without. This is the index of the URL that
   * each server's next client uses.
   */
  readonly #choices: number[];
  /** The errors that caused a switch between TLS and plaintext. */
  readonly #switched = new WeakSet<object>();

  constructor(pg: typeof Pg, servers: readonly ServerAddress[], config: () => Pg.ClientConfig) {
    this.#pg = pg;
    this.#servers = servers;
    this.#config = config;
    this.#choices = servers.map(() => 0);
  }

  /** Returns a client that is not connected yet. */
  client(server: number): Pg.Client {
    const { urls } = this.#servers[server]!;
    const choice = this.#choices[server]!;
    const client = new this.#pg.Client({ ...this.#config(), connectionString: urls[choice]! });
    const onError = (error: Error): void => {
      if (urls.length === 1 || !mayAcceptOtherTransport(error)) return;
      this.#choices[server] = 1 - choice;
      this.#switched.add(error);
    };
    client.connection.on('error', onError).on('errorMessage', onError);
    client.once('connect', () => client.connection.off('errorMessage', onError));
    return client.on('error', () => {}); // a connection error is reported by the next query instead
  }

  /**
   * Calls `connect`, which must use a new client each time. If the server rejected the choice of
   * TLS or plaintext, and `sslmode` allows the other choice, it tries again. On failure it prefers
   * an error that says more than that the server has no TLS.
   */
  async negotiate<T>(connect: () => Promise<T>): Promise<T> {
    const errors: unknown[] = [];
    do {
      try {
        return await connect();
      } catch (error) {
        errors.push(error);
      }
    } while (this.#switched.has(errors.at(-1) as object) && errors.length <= this.#servers.length);
    throw errors.findLast((error) => !lacksTls(error)) ?? errors[0];
  }
}
