/**
 * A cluster's list of erasures, read and written without its nodes. A restore undoes the erasures that came after its backup.
 * `skein forget --apply` stores them in `pending_erasure`, and the first node that starts repeats them.
 */
import { type Database, migrate } from '../../../runtime/postgres/index.ts';
import type { ErasureNote } from '../users/types.ts';

const MIGRATIONS = [
  'CREATE TABLE skein.pending_erasure (fleet text, user_hash text, at bigint, common boolean NOT NULL, PRIMARY KEY (fleet, user_hash, at))',
];

/** The completed erasures are keys of the user index, which are not encrypted. A partition is named `<fleet>[/<number>]`. */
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
  const completed = (await database.query<{ fleet: string; key: string; common: boolean }>(COMPLETED)).map(
    ({ fleet, key, common }) => {
      const [at, user] = key.slice('erasure/'.length).split('-');
      return { fleet, user: user!, at: Number(at), ...(common && { common }) };
    },
  );
  return [...completed, ...(await readPendingErasures(database, null))];
}

/** With a `fleet` of null, those of all fleets. */
export async function readPendingErasures(database: Database, fleet: string | null): Promise<FleetErasure[]> {
  const tables = await database.query("SELECT 1 FROM pg_tables WHERE schemaname = 'skein' AND tablename = 'pending_erasure'");
  const query = 'SELECT fleet, user_hash, at, common FROM skein.pending_erasure WHERE fleet = coalesce($1, fleet)';
  const rows =
    tables.length === 0
      ? []
      : await database.query<{ fleet: string; user_hash: string; at: string; common: boolean }>(query, [fleet]);
  return rows.map((row) => ({ fleet: row.fleet, user: row.user_hash, at: Number(row.at), ...(row.common && { common: true }) }));
}

export async function addPendingErasures(database: Database, fleet: string, erasures: readonly ErasureNote[]): Promise<void> {
  await migrate(database, 'erasure', MIGRATIONS);
  await database.query(
    'INSERT INTO skein.pending_erasure SELECT $1, * FROM unnest($2::text[], $3::bigint[], $4::boolean[]) ON CONFLICT DO NOTHING',
    [fleet, erasures.map(({ user }) => user), erasures.map(({ at }) => at), erasures.map(({ common }) => common === true)],
  );
}

/** Removes the pending erasures that one of `complete`, of the same user and no earlier, has made unnecessary. */
export async function clearPendingErasures(database: Database, fleet: string, complete: readonly ErasureNote[]): Promise<void> {
  await database.query(
    `DELETE FROM skein.pending_erasure pending USING unnest($2::text[], $3::bigint[]) AS complete (user_hash, at)
     WHERE fleet = $1 AND pending.user_hash = complete.user_hash AND pending.at <= complete.at`,
    [fleet, complete.map(({ user }) => user), complete.map(({ at }) => at)],
  );
}
