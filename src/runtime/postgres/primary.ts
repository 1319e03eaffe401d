/**
 * Tracks which of a database's servers is the primary. A machine that vanishes closes no
 * connections, so the only sign is an overdue reply, after which all servers are probed.
 *
 * PostgreSQL increments a server's *timeline* id when it promotes that server from standby to
 * primary. A higher timeline thus distinguishes a failover from a primary that is merely slow.
 */
import type * as Pg from 'pg';
import type { ServerAddress } from './address.ts';
import type { Connector } from './connector.ts';

interface Connection {
  /** An index into the list of servers. */
  readonly server: number;
  /**
   * The server's timeline id, which grows with each failover. Null until the server has confirmed
   * that it is a primary.
   */
  timeline: number | null;
}

export class Primary {
  readonly #servers: readonly ServerAddress[];
  readonly #connector: Connector;
  readonly #onReached: (probe: Pg.Client) => Promise<void>;
  readonly #connections = new Map<Pg.Client, Connection>();
  readonly #probes = new Map<number, Pg.Client>();
  #current = 0;
  #timeline = 0;

  /** `onReached` is called with the probe's connection whenever `search` finds the primary. */
  constructor(
    servers: readonly ServerAddress[],
    connector: Connector,
    onReached: (probe: Pg.Client) => Promise<void>,
  ) {
    this.#servers = servers;
    this.#connector = connector;
    this.#onReached = onReached;
  }

  /** The server that new connections go to. */
  get current(): number {
    return this.#current;
  }

  /**
   * Moves on from `server`, which could not be used, to the next one. Does nothing if `server` is
   * no longer current.
   */
  skip(server: number): void {
    if (this.#current === server) this.#current = (server + 1) % this.#servers.length;
  }

  /** Registers a new client of the pool, which connects to the current server. */
  track(client: Pg.Client): void {
    this.#connections.set(client, { server: this.#current, timeline: null });
    client.once('end', () => this.#connections.delete(client));
  }

  /**
   * Resolves with false if the client's server is a standby. Once the server has answered that it
   * is a primary, later calls for the same client make no query.
   */
  async accepts(client: Pg.Client): Promise<boolean> {
    const connection = this.#connections.get(client);
    // If the connection has ended, its next query reports that.
    if (connection === undefined || connection.timeline !== null) return true;
    connection.timeline = await readTimeline(client);
    if (connection.timeline !== null) this.#adoptPrimary(connection.server, connection.timeline);
    return connection.timeline !== null;
  }

  /** Probes every server to find the primary, except those that are being probed already. */
  search(): void {
    for (const server of this.#servers.keys()) {
      if (!this.#probes.has(server)) void this.#probe(server);
    }
  }

  close(): void {
    for (const probe of this.#probes.values()) sever(probe);
  }

  async #probe(server: number): Promise<void> {
    try {
      // `negotiate` may connect a second time, with or without TLS, if the server rejects the first
      // choice.
      const probe = await this.#connector.negotiate(async () => {
        const client = this.#connector.client(server);
        this.#probes.set(server, client);
        await client.connect();
        return client;
      });
      const timeline = await readTimeline(probe);
      if (timeline === null) return;
      this.#adoptPrimary(server, timeline);
      if (server === this.#current) await this.#onReached(probe);
    } catch {
      // A failed probe is ignored: the overdue request that started the search reports its own
      // failure.
    } finally {
      const probe = this.#probes.get(server);
      this.#probes.delete(server);
      void probe?.end().catch(() => {});
    }
  }

  /**
   * Makes `server` current, unless a newer timeline is known. Then closes two kinds of connection:
   * - those confirmed on an older timeline, which lead to a former primary;
   * - those to other servers that have not reported a timeline yet.
   */
  #adoptPrimary(server: number, timeline: number): void {
    if (timeline < this.#timeline) return;
    this.#current = server;
    this.#timeline = timeline;
    for (const [client, other] of this.#connections) {
      if (other.timeline === null ? other.server !== server : other.timeline < timeline) {
        sever(client);
      }
    }
  }
}

/** Destroys a client's socket, so that its requests fail immediately, as on a lost connection. */
export function sever(client: Pg.Client): void {
  client.connection.stream.destroy();
}

/**
 * Returns the server's timeline id, null for a standby, or 0 if the server does not expose its
 * write-ahead log position.
 */
async function readTimeline(client: Pg.Client): Promise<number | null> {
  const { rows } = await client.query<{ standby: boolean }>(
    'SELECT pg_is_in_recovery() AS standby',
  );
  if (rows[0]!.standby) return null;
  return client
    .query<{ file: string }>('SELECT pg_walfile_name(pg_current_wal_lsn()) AS file')
    .then(
      // The name of a write-ahead log file starts with the timeline id, in eight hexadecimal
      // digits.
      (result) => Number.parseInt(result.rows[0]!.file.slice(0, 8), 16),
      () => 0,
    );
}
