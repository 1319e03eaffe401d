/**
 * The log in PostgreSQL from which each node keeps its copy of the list of erasures. Its *version*
 * grows with each erasure and each start of a node, so it orders the copies, and falls when a
 * restore has lost an erasure.
 *
 * The head also has the start time of the server on which a node last found the log complete, and
 * whether a node waits for the list.
 */
import {
  type Database,
  migrate,
  type Queryable,
  RESTORE_SQLSTATE,
  textSql,
} from '../../../../runtime/postgres/index.ts';
import type { KeyRow } from '../../keys/key-rows.ts';
import { KeyTable } from '../../keys/key-table.ts';
import { formatNote, noteId } from '../../users/erasure-file.ts';
import { findRevocations, missingRevocationRows } from '../../users/revocations.ts';
import type { ChatNote, ErasureNote, RevocationNote } from '../../users/types.ts';
import { hasTable, migrateErasures } from './erasure-table.ts';

const MIGRATIONS = [
  `CREATE TABLE skein.erasure_head (fleet text PRIMARY KEY, version bigint NOT NULL, settled_at bigint NOT NULL,
     server_started timestamptz, is_waiting boolean NOT NULL DEFAULT false, partitions_since float8[] NOT NULL DEFAULT '{}');
   CREATE TABLE skein.erasure_log (fleet text, id text, version bigint NOT NULL, note text NOT NULL, is_pending boolean NOT NULL, PRIMARY KEY (fleet, id));
   CREATE TABLE skein.erasure_copy (fleet text, node text, position text NOT NULL, PRIMARY KEY (fleet, node));
   CREATE INDEX ON skein.erasure_log (fleet) WHERE is_pending;
   CREATE FUNCTION skein.require_erasures(given text, known bigint) RETURNS boolean LANGUAGE plpgsql STABLE AS $$ BEGIN
     IF EXISTS (SELECT FROM skein.erasure_head WHERE fleet = given AND version >= known) THEN RETURN true; END IF;
     RAISE 'its log of erasures is shorter than this node has seen it' USING ERRCODE = '${RESTORE_SQLSTATE}';
   END $$;
   GRANT EXECUTE ON FUNCTION skein.require_erasures TO PUBLIC`,
];

/** `settledAt` is when the list was last supplied after a restore, or 0. */
export type LogHead = Readonly<Record<'version' | 'settledAt', number>>;

export async function createErasureLog(database: Database, fleet: string): Promise<void> {
  await migrateErasures(database);
  await migrate(database, 'erasure-log', MIGRATIONS);
  await database.query('INSERT INTO skein.erasure_head VALUES ($1, 0, 0) ON CONFLICT DO NOTHING', [
    fleet,
  ]);
}

export async function readLogHead(database: Queryable, fleet: string): Promise<LogHead> {
  const query =
    'SELECT version::float8, settled_at::float8 AS "settledAt" FROM skein.erasure_head WHERE fleet = $1';
  return (await database.query<LogHead>(query, [fleet]))[0] ?? { version: 0, settledAt: 0 };
}

/** The `precondition` of a database whose log had this version. */
export function requireVersionSql(fleet: string, version: number): string {
  return `skein.require_erasures(${textSql(fleet)}, ${version})`;
}

/**
 * Whether the server has restarted since `confirmServer`. A restored snapshot looks the same. By
 * default that counts only if a node already waits because of it.
 */
export async function hasRestarted(database: Database, fleet: string): Promise<boolean> {
  const query = `SELECT 1 FROM skein.erasure_head
    WHERE fleet = $1 AND server_started <> pg_postmaster_start_time() AND coalesce(NOT $2::boolean, is_waiting)`;
  return (await database.query(query, [fleet, database.trustsRestarts])).length > 0;
}

/** The id of the log's newest note, or null. */
export async function readLastNote(database: Database, fleet: string): Promise<string | null> {
  const query = 'SELECT id FROM skein.erasure_log WHERE fleet = $1 ORDER BY version DESC LIMIT 1';
  return (await database.query<{ id: string }>(query, [fleet]))[0]?.id ?? null;
}

/**
 * Records that this run of the server has every erasure, if its log has reached `version`. Returns
 * whether that was news.
 */
export async function confirmServer(
  database: Database,
  fleet: string,
  version: number,
): Promise<boolean> {
  const started = 'CASE WHEN $3 THEN pg_postmaster_start_time() END';
  const changed = await database.query(
    `UPDATE skein.erasure_head SET server_started = ${started}, is_waiting = false
     WHERE fleet = $1 AND version >= $2 AND (is_waiting OR server_started IS DISTINCT FROM ${started}) RETURNING 1`,
    [fleet, version, database.trustsRestarts === false],
  );
  return changed.length > 0;
}

/**
 * Records that `count` partitions exist, and returns when each was first recorded. That tells a
 * partition whose region was restored to before an erasure from one that was added after it.
 */
export async function notePartitions(
  database: Database,
  fleet: string,
  count: number,
): Promise<number[]> {
  const [head] = await database.query<{ since: number[] }>(
    `UPDATE skein.erasure_head
     SET partitions_since = partitions_since || array_fill($3::float8, ARRAY[greatest(0, $2 - cardinality(partitions_since))])
     WHERE fleet = $1 RETURNING partitions_since AS since`,
    [fleet, count, Date.now()],
  );
  return head?.since ?? [];
}

/** Closes the SQL views on standbys too, until `confirmServer`. */
export async function markWaiting(database: Database, fleet: string): Promise<void> {
  await database.query(
    'UPDATE skein.erasure_head SET is_waiting = true WHERE fleet = $1 AND NOT is_waiting',
    [fleet],
  );
}

/**
 * Raises the version, also without notes, and returns it. The head's row lock makes versions
 * visible in their order.
 */
export async function appendToLog(
  database: Database,
  fleet: string,
  notes: readonly (ErasureNote | ChatNote)[],
): Promise<number> {
  const [head] = await database.query<{ version: number }>(
    `WITH head AS (UPDATE skein.erasure_head SET version = version + 1 WHERE fleet = $1 RETURNING version), added AS (
       INSERT INTO skein.erasure_log SELECT $1, id, version, note, false FROM head, unnest($2::text[], $3::text[]) AS given (id, note)
       ON CONFLICT (fleet, id) DO UPDATE SET version = excluded.version
     ) SELECT version::float8 FROM head`,
    [fleet, notes.map(noteId), notes.map(formatNote)],
  );
  return head?.version ?? 0;
}

export async function readLog(
  database: Database,
  fleet: string,
  { after = -1, isPending = false }: { readonly after?: number; readonly isPending?: boolean } = {},
): Promise<{ readonly erasures: ErasureNote[]; readonly chats: ChatNote[] }> {
  const query =
    'SELECT note FROM skein.erasure_log WHERE fleet = $1 AND version > $2 AND is_pending >= $3';
  const exists = await hasTable(database, 'erasure_log');
  const rows = exists
    ? await database.query<{ note: string }>(query, [fleet, after, isPending])
    : [];
  const notes = rows.map(({ note }) => JSON.parse(note) as ErasureNote | ChatNote);
  return {
    erasures: notes.filter((note) => !('chat' in note)),
    chats: notes.filter((note) => 'chat' in note),
  };
}

export async function addPendingChats(
  database: Database,
  fleet: string,
  chats: readonly ChatNote[],
): Promise<void> {
  await database.query(
    `INSERT INTO skein.erasure_log SELECT DISTINCT ON (id) $1::text, id, 0, note, true FROM unnest($2::text[], $3::text[]) AS given (id, note)
     ON CONFLICT (fleet, id) DO UPDATE SET is_pending = true`,
    [fleet, chats.map(noteId), chats.map(formatNote)],
  );
}

export async function clearPendingChats(
  database: Database,
  fleet: string,
  chats: readonly ChatNote[],
): Promise<void> {
  const query =
    'UPDATE skein.erasure_log SET is_pending = false WHERE fleet = $1 AND id = ANY ($2::text[])';
  await database.query(query, [fleet, chats.map(noteId)]);
}

/**
 * Adds those of `known` that the key registry lacks. Returns the revocations that it had before.
 */
export async function mergeRevocations(
  database: Database,
  fleet: string,
  known: readonly RevocationNote[],
): Promise<RevocationNote[]> {
  // Only the names of ended keys are needed, of which a large mesh has few.
  const query = `WITH ended AS (SELECT id, value FROM skein.member_key WHERE fleet = $1 AND id LIKE 'key/%')
    SELECT id, value FROM ended UNION ALL
    SELECT id, value FROM skein.member_key WHERE fleet = $1 AND id LIKE 'name/%'
      AND (id = ANY ($2::text[]) OR 'key/' || split_part(split_part(value, '"key":"', 2), '"', 1) IN (SELECT id FROM ended))`;
  const names = known.flatMap(({ members }) => members.map((name) => `name/${name}`));
  const exists = await hasTable(database, 'member_key');
  const found = exists
    ? await database.query<Record<'id' | 'value', string>>(query, [fleet, names])
    : [];
  const stored = found.map(({ id, value }): KeyRow => [id, JSON.parse(value) as KeyRow[1]]);
  const missing = missingRevocationRows(stored, known);
  if (missing.length > 0) await KeyTable.merge(database, fleet, missing);
  return findRevocations(stored);
}
