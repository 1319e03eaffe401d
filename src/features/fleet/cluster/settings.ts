/**
 * The settings that all nodes of a clustered fleet share: the number of partitions and the lease
 * period. The first node stores them in PostgreSQL.
 */
import { randomUUID } from 'node:crypto';
import { InvalidOptionError, SkeinError } from '../../../core/kernel/index.ts';
import type { Database, Queryable } from '../../../runtime/postgres/index.ts';
import { migrateFormat } from './format.ts';
import { migrateCluster } from './tables.ts';
import type { FleetSettings } from './types.ts';

const DEFAULT_PARTITIONS = 12;
const DEFAULT_LEASE_MS = 10_000;
const COLUMNS = 'name, id, partitions, lease_ms AS "leaseMs"';

export interface WantedSettings {
  readonly partitions?: number | undefined;
  readonly leaseMs?: number | undefined;
}

/**
 * Creates the fleet if it is new, and returns its settings. The lease period can change only while
 * no node is up, and the number of partitions never.
 */
export async function ensureFleetSettings(
  database: Database,
  name: string,
  wanted: WantedSettings = {},
): Promise<FleetSettings> {
  await migrateCluster(database);
  await migrateFormat(database);
  return database.transaction(async (transaction) => {
    // The update changes nothing; it locks and returns the row that exists.
    const [stored] = (await transaction.query<FleetSettings>(
      `INSERT INTO skein.cluster_fleet (name, id, partitions, lease_ms) VALUES ($1, $2, $3, $4)
       ON CONFLICT (name) DO UPDATE SET name = excluded.name RETURNING ${COLUMNS}`,
      [
        name,
        randomUUID(),
        wanted.partitions ?? DEFAULT_PARTITIONS,
        wanted.leaseMs ?? DEFAULT_LEASE_MS,
      ],
    )) as [FleetSettings];
    const live =
      'SELECT 1 FROM skein.cluster_node WHERE fleet = $1 AND expires_at > clock_timestamp()';
    const problem = describeSettingsConflict(
      stored,
      wanted,
      (await transaction.query(live, [name])).length > 0,
    );
    if (problem !== null) throw new SkeinError('settings-differ', problem);
    const { leaseMs = stored.leaseMs } = wanted;
    await transaction.query('UPDATE skein.cluster_fleet SET lease_ms = $2 WHERE name = $1', [
      name,
      leaseMs,
    ]);
    return { ...stored, leaseMs };
  });
}

/**
 * Describes how the requested settings conflict with the stored ones, or returns null if they do
 * not.
 */
export function describeSettingsConflict(
  stored: FleetSettings,
  { partitions, leaseMs }: WantedSettings,
  hasNodes: boolean,
): string | null {
  if (partitions !== undefined && partitions !== stored.partitions) {
    return `the fleet ${stored.name} was created with ${stored.partitions} partitions, not ${partitions}, and their number is fixed: leave out --partitions`;
  }
  if (leaseMs !== undefined && leaseMs !== stored.leaseMs && hasNodes) {
    return `the nodes of the fleet ${stored.name} have a lease of ${stored.leaseMs / 1000} s, not ${leaseMs / 1000} s: leave out --lease-seconds, or stop all nodes to change it`;
  }
  return null;
}

/** Lists the fleets of a database, sorted by name. It creates no tables. */
export async function storedFleets(database: Queryable): Promise<readonly FleetSettings[]> {
  const exists = await database.query(
    "SELECT 1 FROM pg_tables WHERE schemaname = 'skein' AND tablename = 'cluster_fleet'",
  );
  return exists.length === 0
    ? []
    : database.query<FleetSettings>(`SELECT ${COLUMNS} FROM skein.cluster_fleet ORDER BY name`);
}

/** Returns the settings of a fleet. Without a name, the database must contain exactly one fleet. */
export async function findStoredFleet(
  database: Database,
  name: string | undefined,
): Promise<FleetSettings> {
  const all = await storedFleets(database);
  const found = all.filter((one) => name === undefined || one.name === name);
  const where = `PostgreSQL at ${database.name}`;
  const names = all.map((one) => one.name).join(', ');
  if (found.length > 1) {
    throw new InvalidOptionError(
      `${where} holds ${all.length} fleets (${names}): name one of them`,
    );
  }
  if (found.length === 0) {
    const what =
      all.length === 0
        ? `${where} holds no fleet`
        : `${where} holds no fleet ${name}, only ${names}`;
    throw new SkeinError('not-running', what, { retryable: true });
  }
  await migrateCluster(database); // throws if the tables are from a newer version of Skein
  return found[0]!;
}
