/**
 * Reads and writes the roster of a clustered fleet: its table of nodes, and the leases that say which node owns which host
 * (partition). A session id identifies one process lifetime of a node. All times come from the database's clock, so expiry never
 * depends on a node's.
 */
import { HISTORY_VERSIONS, type Queryable } from '../../../runtime/postgres/index.ts';
import type { ClusterView, FleetSettings, HostLease, NodeInfo } from './types.ts';

const DEAD_NODE_RETENTION = "interval '1 hour'";

/**
 * What a node of this release announces:
 * - `user-addresses`: idempotency keys and chosen ids per end user.
 * - `encrypted-history`: ledger entries that were encrypted after they were written.
 * - `memory-metadata`: the field `metadata` in a stored request of `ctx.learn`.
 * - `subtree-roots`: pruned ledger entries whose hashes are collapsed.
 * - `expiry`: the requests that delete idle states and old entries of the user index.
 * - `compressed-journal`: journal rows in the formats of `journal-compression.ts`. It also waits for `refuseEarlierCommands`.
 * - `large-values`: records and journal rows that refer to the table `large_value`. It waits likewise.
 * - `cold-letters`: the progress of dead letters in the table `retained-cold`.
 * - `shared-values`: step results that refer to a large value of an earlier step.
 * - `source-positions`: sources continue at the position that the fleet stores, not at the broker's.
 * - `refused-outputs`: messages of the agent `skein-sink`, and Kafka's own partitioner for new sinks.
 * - `shard-instances`: the table `instances`, permits that name an instance, and the messages of scalers.
 * - `work-ids`: messages with a work id, whose steps would get other idempotency keys on an earlier node.
 * - `people`: the questions of a `person`, whose answers an earlier node would accept as a signal from any operator.
 * - `stored-chats`: the threads of chats, whose turns an earlier node would expire, and decisions that are stored by tool call.
 * - `tool-keys`: tool calls whose idempotency keys derive from their input, which an earlier node would retry with other keys.
 * - `stored-schedules`: schedules that are set at run time, which would not tick in the partitions of an earlier node.
 * - `key-claims`: transfers that claim the idempotency key of an emitted message, which an earlier node would never answer.
 * - `weighted-recall`: confidences in the stored result of a recall, where an earlier node expects only ids.
 */
export const FEATURES = [
  'user-addresses',
  'encrypted-history',
  'memory-metadata',
  'subtree-roots',
  'expiry',
  'compressed-journal',
  'large-values',
  'cold-letters',
  'shared-values',
  'source-positions',
  'refused-outputs',
  'current-values',
  'shard-instances',
  'work-ids',
  'people',
  'stored-chats',
  'tool-keys',
  'stored-schedules',
  'key-claims',
  'weighted-recall',
] as const;

/** The fields of its row that a node writes itself. */
export type NodeEntry = Omit<NodeInfo, 'startedAt' | 'expiresAt'>;

export interface Roster extends ClusterView {
  /** By host, the session that has its lease. Expired leases are included, released ones are not. */
  readonly sessions: ReadonlyMap<string, string>;
  /** By node, the features that it supports, including those that are not enabled yet. */
  readonly announced: ReadonlyMap<string, NodeInfo['features']>;
  /** The `performance.now()` just before the roster was read. */
  readonly askedAt: number;
  /** A lower bound on how far this machine's clock is ahead of the database's. Negative if it is behind. */
  readonly skewMs: number;
}

/**
 * How the previous owner left a host. `wasAbandoned` means that it did not release the lease. `wasIsolating` means that it was
 * running a handler in isolation, because that handler's message is suspected of crashing the process.
 */
export type PreviousOwnerState = Pick<HostLease, 'wasAbandoned' | 'wasIsolating'>;

interface RosterRow {
  readonly now: number;
  readonly enabled: readonly string[] | null;
  readonly historyVersion: number;
  readonly nodes: readonly { name: string; session: string; started: number; expires: number; info: NodeEntry }[] | null;
  readonly leases: readonly { host: string; session: string | null }[] | null;
}

export async function readRoster(database: Queryable, fleet: string): Promise<Roster> {
  const askedAt = performance.now();
  const before = Date.now();
  // `to_jsonb` also works in a database that no node of this release has migrated, which lacks the column `features`.
  const [row] = (await database.query<RosterRow>(
    `SELECT ${epochMillisSql('clock_timestamp()')} AS now,
       (SELECT to_jsonb(f) -> 'features' FROM skein.cluster_fleet f WHERE name = $1) AS enabled,
       coalesce((SELECT version FROM skein.schema_version WHERE component = 'history'), 0) AS "historyVersion",
       (SELECT json_agg(n ORDER BY name COLLATE "C") FROM (
          SELECT name, session, ${epochMillisSql('started_at')} AS started, ${epochMillisSql('expires_at')} AS expires, info
          FROM skein.cluster_node WHERE fleet = $1) n) AS nodes,
       (SELECT json_agg(l ORDER BY length(host), host COLLATE "C") FROM (
          SELECT host, session FROM skein.cluster_lease WHERE fleet = $1) l) AS leases`,
    [fleet],
  )) as [RosterRow];
  const { now } = row;
  const enabled = (row.enabled ?? []).filter((feature) => row.historyVersion >= (HISTORY_VERSIONS.get(feature) ?? 0));
  const nodes = (row.nodes ?? []).map(({ name, session, started, expires, info }): NodeInfo => {
    const features = info.features?.filter((feature) => enabled.includes(feature));
    const state = expires > now ? info.state : 'dead';
    return { ...info, ...(features && { features }), name, session, state, startedAt: started, expiresAt: expires };
  });
  const live = new Map(nodes.filter(isLive).map(({ session, name }) => [session, name]));
  const leases = row.leases ?? [];
  return {
    now,
    nodes,
    owners: leases.map(({ host, session }) => ({ host, node: live.get(session ?? '') ?? null })),
    sessions: new Map(leases.flatMap(({ host, session }) => (session === null ? [] : [[host, session] as const]))),
    announced: new Map(row.nodes?.map(({ name, info }) => [name, info.features])),
    askedAt,
    skewMs: Math.max(0, before - now) + Math.min(0, Date.now() - now),
  };
}

export function isLive({ state }: NodeInfo): boolean {
  return state !== 'dead';
}

/**
 * Whether a format that older releases would misread may be written. During a rolling upgrade it may not. Once this is true, no
 * node without the feature can join again (see `feature-switch.ts`). It is false if `nodes` is empty.
 */
export function everyNodeSupports({ nodes }: Pick<ClusterView, 'nodes'>, feature: (typeof FEATURES)[number]): boolean {
  return nodes.some((node) => node.features?.includes(feature) === true);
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
    [fleet.name, name, session, fleet.leaseMs, JSON.stringify(info)],
  );
  return written.length === 1;
}

/** Removes a node from the roster, which also ends its leases. */
export async function removeNode(database: Queryable, fleet: string, session: string): Promise<void> {
  await database.query('DELETE FROM skein.cluster_node WHERE fleet = $1 AND session = $2', [fleet, session]);
}

export async function forgetDeadNodes(database: Queryable, fleet: string): Promise<void> {
  await database.query(`DELETE FROM skein.cluster_node WHERE fleet = $1 AND expires_at < now() - ${DEAD_NODE_RETENTION}`, [
    fleet,
  ]);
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
    const insert = 'INSERT INTO skein.cluster_lease (fleet, host) SELECT $1, unnest($2::text[]) ON CONFLICT DO NOTHING';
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
   * Whether this session has the lease. Inside a transaction, it also keeps other nodes from acquiring the lease until the
   * transaction ends.
   */
  async isHeld(transaction: Queryable, host: string): Promise<boolean> {
    const held = `SELECT 1 FROM skein.cluster_lease WHERE fleet = $1 AND session = $2 AND host = $3 AND ${isAliveSql('$2')} FOR SHARE`;
    return (await transaction.query(held, [...this.#key, host])).length === 1;
  }

  /** Sets the flag that the host's next owner reads as `wasIsolating`. */
  async setIsolating(host: string, isIsolating: boolean): Promise<void> {
    const update = 'UPDATE skein.cluster_lease SET isolating = $4 WHERE fleet = $1 AND session = $2 AND host = $3';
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
