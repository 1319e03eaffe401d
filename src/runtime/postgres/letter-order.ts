/**
 * Lists dead letters by age and counts them, without reading them. Triggers maintain the table
 * `letter_order`, because an index on the values of `record` would make every update of a record
 * more expensive.
 */
import { fillLetterOrderSql } from '../../migrations/runtime/postgres/backfills.ts';
import type { LetterPosition, LetterTally } from '../../core/ports/index.ts';
import type { Database, Queryable } from './database.ts';
import { migrate } from './migrate.ts';

const IS_LETTER = `room = 'host' AND "table" = 'dead'`;
/**
 * A letter is canonical JSON, so these are its first two fields. Both are null if it is encrypted.
 */
const timeIn = (value: string): string =>
  `substring(left(${value}, 32) FROM '^[{]"at":([0-9]{1,15})')::bigint`;
const audienceIn = (value: string): string =>
  `substring(left(${value}, 512) FROM '^[{]"at":[^,]*,"audience":"([^"]*)"')`;
const COLUMNS = `host, key, coalesce(${timeIn('value')}, 0) AS at, ${audienceIn('value')} AS audience`;

// An encrypted letter gets the time at which it was first stored.
const STEPS = [
  `CREATE TABLE skein.letter_order (
    host integer NOT NULL, key bytea NOT NULL, at bigint NOT NULL, audience text, PRIMARY KEY (host, key)
  );
  CREATE INDEX letter_order_age ON skein.letter_order (host, at, key);
  CREATE FUNCTION skein.order_letter() RETURNS trigger LANGUAGE plpgsql SECURITY DEFINER SET search_path = pg_catalog AS $$
  BEGIN
    IF TG_OP = 'DELETE' THEN
      DELETE FROM skein.letter_order WHERE host = OLD.host AND key = OLD.key;
    ELSE
      INSERT INTO skein.letter_order AS known
      VALUES (NEW.host, NEW.key, coalesce(${timeIn('NEW.value')}, extract(epoch FROM now()) * 1000), ${audienceIn('NEW.value')})
      ON CONFLICT (host, key) DO UPDATE SET at = coalesce(${timeIn('NEW.value')}, known.at), audience = excluded.audience;
    END IF;
    RETURN NULL;
  END $$;
  CREATE TRIGGER letter_written AFTER INSERT OR UPDATE ON skein.record
    FOR EACH ROW WHEN (NEW."table" = 'dead' AND NEW.room = 'host') EXECUTE FUNCTION skein.order_letter();
  CREATE TRIGGER letter_deleted AFTER DELETE ON skein.record
    FOR EACH ROW WHEN (OLD."table" = 'dead' AND OLD.room = 'host') EXECUTE FUNCTION skein.order_letter();
  ${fillLetterOrderSql(COLUMNS, IS_LETTER)}`,
];

/** The store's own tables must already exist. */
export function migrateLetterOrder(database: Database, within?: Queryable): Promise<void> {
  return migrate(database, 'letters', STEPS, within);
}

/** The oldest letters after this position. `host` is the id of the host's row. */
export async function readOldestLetters(
  from: Queryable,
  host: number,
  after: LetterPosition,
  limit: number,
): Promise<LetterPosition[]> {
  const rows = await from.query<{ at: number; key: Buffer }>(
    `SELECT l.at::float8 AS at, key FROM ${await letters(from)} WHERE host = $1 AND (l.at, key) > ($2, $3) ORDER BY l.at, key LIMIT $4`,
    [host, after.at, Buffer.from(after.key), limit],
  );
  return rows.map(({ at, key }) => ({ at, key: key.toString() }));
}

export async function tallyLetters(from: Queryable, host: number): Promise<LetterTally> {
  const query = `SELECT count(*)::float8 AS count, concat_ws(' ', count(*), sum(at)) AS version FROM ${await letters(from)} WHERE host = $1`;
  return (await from.query<LetterTally>(query, [host]))[0]!;
}

/** Null if a letter is encrypted. */
export async function countLettersByAudience(
  from: Queryable,
  host: number,
): Promise<ReadonlyMap<string, number> | null> {
  const rows = await from.query<{ audience: string | null; count: number }>(
    `SELECT audience, count(*)::float8 AS count FROM ${await letters(from)} WHERE host = $1 GROUP BY 1`,
    [host],
  );
  return rows.every(({ audience }) => audience !== null)
    ? new Map(rows.map((row) => [row.audience!, row.count]))
    : null;
}

/** A reader does not create the table, and its role may not have been granted it. */
async function letters(from: Queryable): Promise<string> {
  const readable = await from.query(
    "SELECT 1 WHERE has_table_privilege(to_regclass('skein.letter_order'), 'SELECT')",
  );
  return readable.length > 0
    ? 'skein.letter_order l'
    : `(SELECT ${COLUMNS} FROM skein.record WHERE ${IS_LETTER}) l`;
}
