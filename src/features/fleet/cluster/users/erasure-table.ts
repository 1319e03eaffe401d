/**
 * A cluster's list of erasures, read and written without its nodes. A restore undoes the erasures
 * that came after its backup. `skein forget --apply` stores them in `pending_erasure` and
 * `pending_memory_erasure`, and the first node that starts repeats them. `erasure_origin` has the
 * identity of each database as of the last time that it was known to have every erasure.
 */
import { type Database, type Queryable, migrate } from '../../../../runtime/postgres/index.ts';
import type { ErasureNote } from '../../users/types.ts';

const MIGRATIONS = [
  'CREATE TABLE skein.pending_erasure (fleet text, user_hash text, at bigint, common boolean NOT NULL, PRIMARY KEY (fleet, user_hash, at))',
  `CREATE TABLE skein.pending_memory_erasure (fleet text, memory text, PRIMARY KEY (fleet, memory));
   CREATE TABLE skein.erasure_origin (fleet text, region text, copy text NOT NULL, server text, timeline text, PRIMARY KEY (fleet, region))`,
];

/**
 * The completed erasures are keys of the user index, which are not encrypted. A partition is named
 * `<fleet>[/<number>]`.
 */
const COMPLETED = `
  SELECT split_part(host.name, '/', 1) AS fleet, convert_from(record.key, 'UTF8') AS key, EXISTS (
    SELECT FROM skein.record other
    WHERE (other.host, other.room, other."table", other.key) = (record.host, 'flow', 'user', 'common-'::bytea || record.key)
  ) AS common
  FROM skein.host host JOIN skein.record record ON record.host = host.id
  WHERE host.realm = 'flow' AND record.room = 'flow' AND record."table" = 'user'
    AND record.key > 'erasure/'::bytea AND record.key < 'erasure0'::bytea`;

/** An erasure in one fleet. */
export type FleetErasure = ErasureNote & { readonly fleet: string };

/** The erasures of all fleets in the database. The list may have duplicates. */
export async function listErasures(database: Database): Promise<FleetErasure[]> {
  return [...(await listCompleted(database)), ...(await readPendingErasures(database, null))];
}

async function listCompleted(database: Database): Promise<FleetErasure[]> {
  if (!(await hasTable(database, 'record'))) return [];
  return (await database.query<{ fleet: string; key: string; common: boolean }>(COMPLETED)).map(
    ({ fleet, key, common }) => {
      const [at, user] = key.slice('erasure/'.length).split('-');
      return { fleet, user: user!, at: Number(at), ...(common && { common }) };
    },
  );
}

/** With a `fleet` of null, those of all fleets. */
export async function readPendingErasures(
  database: Database,
  fleet: string | null,
): Promise<FleetErasure[]> {
  const query =
    'SELECT fleet, user_hash, at, common FROM skein.pending_erasure WHERE fleet = coalesce($1, fleet)';
  const rows = (await hasTable(database, 'pending_erasure'))
    ? await database.query<{ fleet: string; user_hash: string; at: string; common: boolean }>(
        query,
        [fleet],
      )
    : [];
  return rows.map((row) => ({
    fleet: row.fleet,
    user: row.user_hash,
    at: Number(row.at),
    ...(row.common && { common: true }),
  }));
}

export async function addPendingErasures(
  database: Database,
  fleet: string,
  erasures: readonly ErasureNote[],
): Promise<void> {
  await migrateErasures(database);
  await database.query(
    'INSERT INTO skein.pending_erasure SELECT $1, * FROM unnest($2::text[], $3::bigint[], $4::boolean[]) ORDER BY 2, 3, 4 DESC ON CONFLICT DO NOTHING',
    [
      fleet,
      erasures.map(({ user }) => user),
      erasures.map(({ at }) => at),
      erasures.map(({ common }) => common === true),
    ],
  );
}

/**
 * Removes the pending erasures that one of `complete`, of the same user and no earlier, has made
 * unnecessary.
 */
export async function clearPendingErasures(
  database: Database,
  fleet: string,
  complete: readonly ErasureNote[],
): Promise<void> {
  await database.query(
    `DELETE FROM skein.pending_erasure pending USING unnest($2::text[], $3::bigint[]) AS complete (user_hash, at)
     WHERE fleet = $1 AND pending.user_hash = complete.user_hash AND pending.at <= complete.at`,
    [fleet, complete.map(({ user }) => user), complete.map(({ at }) => at)],
  );
}

/** The ids of the memories that the nodes have yet to erase again. */
export async function readPendingMemories(database: Database, fleet: string): Promise<string[]> {
  if (!(await hasTable(database, 'pending_memory_erasure'))) return [];
  const query = 'SELECT memory FROM skein.pending_memory_erasure WHERE fleet = $1';
  return (await database.query<{ memory: string }>(query, [fleet])).map(({ memory }) => memory);
}

export async function addPendingMemories(
  database: Database,
  fleet: string,
  ids: readonly string[],
): Promise<void> {
  if (ids.length === 0) return;
  await migrateErasures(database);
  await database.query(
    'INSERT INTO skein.pending_memory_erasure SELECT $1, unnest($2::text[]) ON CONFLICT DO NOTHING',
    [fleet, ids],
  );
}

export async function clearPendingMemories(
  database: Database,
  fleet: string,
  ids: readonly string[],
): Promise<void> {
  await database.query(
    'DELETE FROM skein.pending_memory_erasure WHERE fleet = $1 AND memory = ANY ($2::text[])',
    [fleet, ids],
  );
}

export function migrateErasures(database: Database): Promise<void> {
  return migrate(database, 'erasure', MIGRATIONS);
}

export async function hasTable(database: Queryable, name: string): Promise<boolean> {
  return (
    (
      await database.query(
        "SELECT 1 FROM pg_tables WHERE schemaname = 'skein' AND tablename = $1",
        [name],
      )
    ).length > 0
  );
}
