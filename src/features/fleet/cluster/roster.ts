/**
 * Reads and writes the roster of a clustered fleet: its table of nodes, and the leases that say
 * which node owns which host (partition). A session id identifies one process lifetime of a node.
 * All times come from the database's clock, so expiry never depends on a node's.
 */
import { ANNOUNCEMENT, inferFormat } from '../../../migrations/features/fleet/cluster/features.ts';
import type { Queryable } from '../../../runtime/postgres/index.ts';
import type { ClusterView, FleetSettings, HostLease, NodeInfo } from './types.ts';

const DEAD_NODE_RETENTION = "interval '1 hour'";

/** The fields of its row that a node writes itself. */
export type NodeEntry = Omit<NodeInfo, 'startedAt' | 'expiresAt'>;

export interface Roster extends ClusterView {
  /**
   * By host, the session that has its lease. Expired leases are included, released ones are not.
   */
  readonly sessions: ReadonlyMap<string, string>;
  /** The `performance.now()` just before the roster was read. */
  readonly askedAt: number;
  /**
   * A lower bound on how far this machine's clock is ahead of the database's. Negative if it is
   * behind.
   */
  readonly skewMs: number;
}

/**
 * How the previous owner left a host. `wasAbandoned` means that it did not release the lease.
 * `wasIsolating` means that it was running a handler in isolation, because that handler's message
 * is suspected of crashing the process.
 */
export type PreviousOwnerState = Pick<HostLease, 'wasAbandoned' | 'wasIsolating'>;

type StoredEntry = Omit<NodeEntry, 'format'> & { readonly format?: number };

interface RosterRow {
  readonly now: number;
  readonly nodes:
    | readonly {
        name: string;
        session: string;
        started: number;
        expires: number;
        info: StoredEntry;
      }[]
    | null;
  readonly leases: readonly { host: string; session: string | null }[] | null;
}

export async function readRoster(database: Queryable, fleet: string): Promise<Roster> {
  const askedAt = performance.now();
  const before = Date.now();
  const [row] = (await database.query<RosterRow>(
    `SELECT ${epochMillisSql('clock_timestamp()')} AS now,
       (SELECT json_agg(n ORDER BY name COLLATE "C") FROM (
          SELECT name, session, ${epochMillisSql('started_at')} AS started, ${epochMillisSql('expires_at')} AS expires, info
          FROM skein.cluster_node WHERE fleet = $1) n) AS nodes,
       (SELECT json_agg(l ORDER BY length(host), host COLLATE "C") FROM (
          SELECT host, session FROM skein.cluster_lease WHERE fleet = $1) l) AS leases`,
    [fleet],
  )) as [RosterRow];
  const { now } = row;
  const nodes = (row.nodes ?? []).map(({ name, session, started, expires, info }): NodeInfo => {
    const state = expires > now ? info.state : 'dead';
    return {
      ...info,
      format: info.format ?? inferFormat(info),
      name,
      session,
      state,
      startedAt: started,
      expiresAt: expires,
    };
  });
  const live = new Map(nodes.filter(isLive).map(({ session, name }) => [session, name]));
  const leases = row.leases ?? [];
  return {
    now,
    nodes,
    owners: leases.map(({ host, session }) => ({ host, node: live.get(session ?? '') ?? null })),
    sessions: new Map(
      leases.flatMap(({ host, session }) => (session === null ? [] : [[host, session] as const])),
    ),
    askedAt,
    skewMs: Math.max(0, before - now) + Math.min(0, Date.now() - now),
  };
}

export function isLive({ state }: NodeInfo): boolean {
  return state !== 'dead';
}

/** Adds the node or renews its lease. Returns false if another live node has its name. */
export async function writeNode(
  database: Queryable,
  fleet: FleetSettings,
  { name, session, ...info }: NodeEntry,
): Promise<boolean> {
  const written = await database.query(
    `INSERT INTO skein.cluster_node AS n VALUES ($1, $2, $3, now(), clock_timestamp() + $4 * interval '1 millisecond', $5)
     ON CONFLICT (fleet, name) DO UPDATE SET session = $3, expires_at = excluded.expires_at, info = excluded.info,
       started_at = CASE WHEN n.session = $3 THEN n.started_at ELSE excluded.started_at END
     WHERE n.session = $3 OR n.expires_at <= clock_timestamp() RETURNING 1`,
    [fleet.name, name, session, fleet.leaseMs, JSON.stringify({ ...ANNOUNCEMENT, ...info })],
  );
  return written.length === 1;
}

/** Removes a node from the roster, which also ends its leases. */
export async function removeNode(
  database: Queryable,
  fleet: string,
  session: string,
): Promise<void> {
  await database.query('DELETE FROM skein.cluster_node WHERE fleet = $1 AND session = $2', [
    fleet,
    session,
  ]);
}

export async function forgetDeadNodes(database: Queryable, fleet: string): Promise<void> {
  await database.query(
    `DELETE FROM skein.cluster_node WHERE fleet = $1 AND expires_at < now() - ${DEAD_NODE_RETENTION}`,
    [fleet],
  );
}

/** Acquires and releases the leases of hosts on behalf of one session. */
export class Leases {
  readonly #database: Queryable;
  readonly #key: readonly [fleet: string, session: string];

  constructor(database: Queryable, fleet: string, session: string) {
    this.#database = database;
    this.#key = [fleet, session];
  }

  async create(hosts: readonly string[]): Promise<void> {
    const insert =
      'INSERT INTO skein.cluster_lease (fleet, host) SELECT $1, unnest($2::text[]) ON CONFLICT DO NOTHING';
    await this.#database.query(insert, [this.#key[0], hosts.toSorted()]);
  }

  /** Takes the lease of a host. Returns null if another live node has it. */
  async acquire(host: string): Promise<PreviousOwnerState | null> {
    const [row] = await this.#database.query<PreviousOwnerState>(
      `WITH old AS (SELECT * FROM skein.cluster_lease WHERE fleet = $1 AND host = $3 FOR UPDATE)
       UPDATE skein.cluster_lease l SET session = $2, isolating = false FROM old
       WHERE l.fleet = $1 AND l.host = $3 AND (old.session = $2 OR NOT ${isAliveSql('old.session')})
       RETURNING coalesce(old.session <> $2, false) AS "wasAbandoned", old.isolating AND old.session <> $2 AS "wasIsolating"`,
      [...this.#key, host],
    );
    return row ?? null;
  }

  /**
   * Whether this session has the lease. Inside a transaction, it also keeps other nodes from
   * acquiring the lease until the transaction ends.
   */
  async isHeld(transaction: Queryable, host: string): Promise<boolean> {
    const held = `SELECT 1 FROM skein.cluster_lease WHERE fleet = $1 AND session = $2 AND host = $3 AND ${isAliveSql('$2')} FOR SHARE`;
    return (await transaction.query(held, [...this.#key, host])).length === 1;
  }

  /** Sets the flag that the host's next owner reads as `wasIsolating`. */
  async setIsolating(host: string, isIsolating: boolean): Promise<void> {
    const update =
      'UPDATE skein.cluster_lease SET isolating = $4 WHERE fleet = $1 AND session = $2 AND host = $3';
    await this.#database.query(update, [...this.#key, host, isIsolating]);
  }

  async release(host: string): Promise<void> {
    const update =
      'UPDATE skein.cluster_lease SET session = NULL, isolating = false WHERE fleet = $1 AND session = $2 AND host = $3';
    await this.#database.query(update, [...this.#key, host]);
  }
}

function isAliveSql(session: string): string {
  return `EXISTS (SELECT 1 FROM skein.cluster_node n WHERE n.fleet = $1 AND n.session = ${session} AND n.expires_at > clock_timestamp())`;
}

function epochMillisSql(time: string): string {
  return `floor(extract(epoch FROM ${time}) * 1000)::float8`;
}
