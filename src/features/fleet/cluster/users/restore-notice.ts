/**
 * Recognises a restored database until the list of erasures has been supplied. A database stores
 * its own identity, so a backup has the identity of the database that it was taken from.
 *
 * A restored dump has other oids or another system identifier. Recovery from an archive only starts
 * a new timeline, and so does a failover. The difference is that nodes keep running through a
 * failover, so a node that saw the old timeline records the new one.
 *
 * A disk snapshot keeps the identity, and shows only as a restart of the server (see
 * `hasRestarted`).
 */
import { SkeinError } from '../../../../core/kernel/index.ts';
import { isDumpWithoutIdentity } from '../../../../migrations/features/fleet/cluster/restored-backups.ts';
import {
  CHECK_FLEET,
  type Database,
  FLEET_REALM,
  IDENTITY_SQL,
  isRestoreError,
  OF_FLEET,
  textSql,
  userKeysSql,
  WAS_RESTORED,
} from '../../../../runtime/postgres/index.ts';
import { compareHeads, readPosition } from './erasure-copy.ts';
import { createErasureLog, type LogHead, readLogHead } from './erasure-log.ts';
import { hasTable } from './erasure-table.ts';
import type { OwnRegion } from '../regions/start.ts';
import type { ClusterNode, FleetSettings } from '../types.ts';

const HAS_USERS = `${userKeysSql('$1', 'user')} LIMIT 1`;
/** Only a member that joined with a token has the field `issuedAt`. */
const HAS_MEMBERS = `SELECT 1 FROM skein.member_key WHERE fleet = $1 AND value LIKE '%"issuedAt":%' LIMIT 1`;
const STORED =
  'SELECT copy, server, timeline FROM skein.erasure_origin WHERE fleet = $1 AND region = $2';
/** In the column `copy`, which then matches no database. */
const RESTORED = 'restored';
/** In the column `region`, for the fleet's main database. */
const MAIN = '';

/** A part is null if the server does not reveal it, as some managed services do not. */
type Identity = Readonly<Record<'copy' | 'server' | 'timeline', string | null>>;

export function describeRestore({ name }: Database): string {
  return `PostgreSQL at ${name} ${WAS_RESTORED}`;
}

/**
 * Whether recovery to a point in time would show as a new timeline. Aurora may refuse to name it,
 * and Neon's never changes.
 */
export async function showsTimeline(database: Database): Promise<boolean> {
  const query = `SELECT 1 FROM (${IDENTITY_SQL.timeline}) timeline WHERE current_setting('neon.timeline_id', true) IS NULL`;
  return ((await database.query(query).catch(unlessOutage)) ?? []).length > 0;
}

export async function hasUsersOrMembers(database: Database, fleet: string): Promise<boolean> {
  return (
    (await hasRows(database, 'record', HAS_USERS, fleet)) ||
    hasRows(database, 'member_key', HAS_MEMBERS, fleet)
  );
}

/**
 * For readers that bypass the nodes: throws while the database may have the data of erased users.
 * It writes nothing.
 */
export async function refuseUnerasedData(
  database: Database,
  fleet: FleetSettings,
  home?: string,
): Promise<void> {
  const position = home === undefined ? null : readPosition(home, fleet);
  const isBehind =
    position !== null &&
    (!(await hasTable(database, 'erasure_head')) ||
      compareHeads(position, await readLogHead(database, fleet.name)) > 0) &&
    (await hasRows(database, 'record', HAS_USERS, fleet.name));
  const problem = isBehind
    ? describeRestore(database)
    : await findUnerasedData(database, fleet.name);
  if (problem !== null) throw new SkeinError('unavailable', problem, { retryable: true });
}

/**
 * Why the SQL views refuse the fleet's rows, or null. It also works before a node has created them.
 */
export async function findUnerasedData(database: Database, fleet: string): Promise<string | null> {
  try {
    await database.query(
      `DO $$ DECLARE given text := ${textSql(fleet)}; BEGIN ${CHECK_FLEET} END $$`,
    );
    return null;
  } catch (error) {
    if (isRestoreError(error)) return error.cause.message;
    throw error;
  }
}

/**
 * Records that the fleet's databases lack no erasure. The nodes of a region record the identity of
 * its database again.
 */
export async function markErasuresApplied(database: Database, fleet: string): Promise<void> {
  await createErasureLog(database, fleet);
  await database.query(
    `UPDATE skein.erasure_head SET settled_at = greatest(settled_at + 1, $2), is_waiting = false,
       server_started = CASE WHEN server_started IS NOT NULL AND NOT $3 THEN pg_postmaster_start_time() END WHERE fleet = $1`,
    [fleet, Date.now(), database.trustsRestarts === true],
  );
  await recordIdentity(database, fleet);
}

/** Stores a database's identity in itself, and forgets those of the regions. */
export async function recordIdentity(database: Database, fleet: string): Promise<void> {
  const { copy, server, timeline } = await readIdentity(database);
  await database.query(
    `WITH regions AS (DELETE FROM skein.erasure_origin WHERE fleet = $1 AND region <> $2)
     INSERT INTO skein.erasure_origin VALUES ($1, $2, $3, $4, $5)
     ON CONFLICT (fleet, region) DO UPDATE SET copy = $3, server = $4, timeline = $5`,
    [fleet, MAIN, copy, server, timeline],
  );
}

/**
 * Whether the server has restarted since the fleet's last commit, and no other node is up that
 * could have compared it.
 */
export async function isRestartUnconfirmed({
  database,
  fleet,
  view,
}: ClusterNode): Promise<boolean> {
  const query = `SELECT 1 FROM skein.host WHERE ${OF_FLEET}
    HAVING max(committed_at) BETWEEN 1 AND extract(epoch FROM pg_postmaster_start_time()) * 1000`;
  const isWorking = view.nodes.some(
    ({ state, server, accepts }) =>
      state === 'up' && server === database.server && accepts.length > 0,
  );
  return !isWorking && (await database.query(query, [FLEET_REALM, fleet.name])).length > 0;
}

/** Checks a node's main database, or that of its region. */
export class RestoreCheck {
  readonly database: Database;
  readonly #node: ClusterNode;
  readonly #region: string;
  /** The identity that this node last found to match the stored one. */
  #matched: Identity | null = null;

  constructor(node: ClusterNode, region: OwnRegion | null) {
    this.database = (region ?? node).database;
    this.#node = node;
    this.#region = region?.name ?? MAIN;
  }

  /**
   * Tells the other nodes of a restore that has kept the identity, unless the list was supplied
   * since `head` was read.
   */
  async markRestored(head: LogHead): Promise<void> {
    await this.#node.heartbeatDatabase.query(
      `INSERT INTO skein.erasure_origin SELECT fleet, $2, $3 FROM skein.erasure_head WHERE fleet = $1 AND settled_at = $4 FOR UPDATE
       ON CONFLICT (fleet, region) DO UPDATE SET copy = $3`,
      [this.#node.fleet.name, this.#region, RESTORED, head.settledAt],
    );
  }

  async isRestored(): Promise<boolean> {
    const { database: main, fleet } = this.#node;
    const key = [fleet.name, this.#region];
    const now = await readIdentity(this.database);
    const [stored] = await main.query<Identity>(STORED, key);
    if (
      stored === undefined &&
      this.#region === MAIN &&
      (await isDumpWithoutIdentity(main, fleet.name))
    ) {
      await this.markRestored({ version: 0, settledAt: 0 });
      return true;
    }
    const isFailover = this.#matched?.timeline === stored?.timeline;
    if (differingParts(stored, now).some((part) => part !== 'timeline' || !isFailover)) {
      this.#matched = null;
      return true;
    }
    const identity = {
      copy: now.copy,
      server: now.server ?? stored?.server ?? null,
      timeline: now.timeline ?? stored?.timeline ?? null,
    };
    if (
      identity.copy !== stored?.copy ||
      identity.server !== stored.server ||
      identity.timeline !== stored.timeline
    ) {
      await main.query(
        'INSERT INTO skein.erasure_origin VALUES ($1, $2, $3, $4, $5) ON CONFLICT (fleet, region) DO UPDATE SET server = $4, timeline = $5',
        [...key, identity.copy, identity.server, identity.timeline],
      );
    }
    if (now.timeline !== null) this.#matched = identity;
    return false;
  }

  /** Records the new timeline of the main database, which has this node's commits. */
  async confirmFailover(): Promise<void> {
    const { heartbeatDatabase, fleet } = this.#node;
    const { timeline } = await readIdentity(heartbeatDatabase);
    const update =
      'UPDATE skein.erasure_origin SET timeline = $4 WHERE fleet = $1 AND region = $2 AND timeline = $3 AND $3 <> $4';
    await heartbeatDatabase.query(update, [fleet.name, MAIN, this.#matched?.timeline, timeline]);
  }
}

function differingParts(stored: Identity | undefined, now: Identity): (keyof Identity)[] {
  const parts = ['copy', 'server', 'timeline'] as const;
  return parts.filter(
    (part) => stored?.[part] != null && now[part] !== null && stored[part] !== now[part],
  );
}

async function hasRows(
  database: Database,
  table: string,
  query: string,
  fleet: string,
): Promise<boolean> {
  return (await hasTable(database, table)) && (await database.query(query, [fleet])).length > 0;
}

async function readIdentity(database: Database): Promise<Identity> {
  const read = async (query: string): Promise<string> =>
    (await database.query<{ value: string }>(query))[0]!.value;
  return {
    copy: await read(IDENTITY_SQL.copy),
    server: await read(IDENTITY_SQL.server).catch(unlessOutage),
    timeline: await read(IDENTITY_SQL.timeline).catch(unlessOutage),
  };
}

function unlessOutage(error: unknown): null {
  if (error instanceof SkeinError && error.retryable) throw error;
  return null;
}
