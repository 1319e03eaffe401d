/**
 * Recognises a restored PostgreSQL backup of 0.3.0 or 0.4.0, and reads the erasures that those
 * releases made.
 */
import { hasTable, listErasures } from '../../../../features/fleet/cluster/users/erasure-table.ts';
import type { ErasureNote } from '../../../../features/fleet/users/types.ts';
import { type Database, fleetHeads, migrateHistory } from '../../../../runtime/postgres/index.ts';

/**
 * Skein creates `schema_version` before any other table, and a dump creates tables in the order of
 * their names.
 */
const IS_FROM_DUMP = `SELECT 1 WHERE 'skein.cluster_fleet'::regclass::oid < 'skein.schema_version'::regclass::oid`;

/**
 * Call it for a database that has not stored its identity, which 0.3.0 never did. Its restored dump
 * still shows in the order of the tables' oids. A fleet that is new in a restored database has no
 * history yet.
 */
export async function isDumpWithoutIdentity(database: Database, fleet: string): Promise<boolean> {
  if ((await database.query(IS_FROM_DUMP)).length === 0) return false;
  await migrateHistory(database);
  return (await fleetHeads(database, fleet)).some(({ length }) => length > 0);
}

/**
 * A backup of 0.4.0 or earlier has no log of erasures. Without any table, the restore is still
 * running.
 */
export async function isBackupWithoutLog(database: Database): Promise<boolean> {
  return (
    !(await hasTable(database, 'erasure_head')) && (await hasTable(database, 'schema_version'))
  );
}

/** Includes the erasures of 0.4.0 and earlier, which are only in the fleet's user index. */
export async function listUnloggedErasures(
  database: Database,
  fleet: string,
): Promise<ErasureNote[]> {
  return (await listErasures(database)).filter((erasure) => erasure.fleet === fleet);
}
