/**
 * Lists dead letters by age and counts them, without reading them. SQLite maintains the indexes, so
 * they cover every writer. The time of an encrypted letter is indexed as 0, which leaves those in
 * the order of their keys.
 *
 * A query that names an indexed expression still looks up each row that it visits, so the counts
 * below name none.
 */
import type { DatabaseSync } from 'node:sqlite';
import type { LetterPosition, LetterTally } from '../../../core/ports/index.ts';

// With `room = 'host'` as its condition, SQLite would compile every statement on `record` again for
// each set of parameters.
const IS_LETTER = `room || ' ' || "table" = 'host dead'`;
// A letter is canonical JSON that starts with `at` and `audience`.
const ifPlain = (expression: string): string =>
  `CASE WHEN substr(value, 1, 6) = '{"at":' THEN ${expression} END`;
const AT = `coalesce(${ifPlain('CAST(substr(value, 7, 15) AS INTEGER)')}, 0)`;
const FROM_AUDIENCE = `substr(value, instr(value, '"audience":"') + 12, 1024)`;
const AUDIENCE = ifPlain(`substr(${FROM_AUDIENCE}, 1, instr(${FROM_AUDIENCE}, '"') - 1)`);
const OF_HOST = 'realm = (SELECT realm FROM host) AND host = (SELECT host FROM host)';

const LETTERS = `WHERE ${OF_HOST} AND room = 'host' AND "table" = 'dead'`;

export const LETTER_INDEXES: string = `
  CREATE INDEX IF NOT EXISTS letter_age ON record (${AT}, key) WHERE ${IS_LETTER};
  CREATE INDEX IF NOT EXISTS letter_audience ON record (${AUDIENCE}, key) WHERE ${IS_LETTER}`;

/** The oldest letters after this position. */
export function readOldestLetters(
  database: DatabaseSync,
  { at, key }: LetterPosition,
  limit: number,
): LetterPosition[] {
  const select = (condition: string, order: string): string =>
    `SELECT * FROM (SELECT ${AT} AS at, key FROM ${letters(database, 'letter_age')} AND ${condition} ORDER BY ${order} LIMIT ?3)`;
  const query = `${select(`${AT} = ?1 AND key > ?2`, 'key')} UNION ALL ${select(`${AT} > ?1`, `${AT}, key`)} ORDER BY at, key LIMIT ?3`;
  const rows = database.prepare(query).all(BigInt(at), key, limit);
  return rows.map((row) => ({ at: Number(row['at']), key: String(row['key']) }));
}

export function tallyLetters(database: DatabaseSync): LetterTally {
  const from = letters(database, 'letter_age');
  const { count, ...more } = database
    .prepare(
      `SELECT (SELECT count(*) FROM ${from}) AS count,
        (SELECT ${AT} || key FROM ${from} ORDER BY ${AT} DESC, key DESC LIMIT 1) AS newest,
        (SELECT count(*) FROM main.record WHERE ${OF_HOST} AND room = 'host' AND "table" = 'dead-mark') AS marks`,
    )
    .get()!;
  return { count: Number(count), version: JSON.stringify([count, more]) };
}

export function countLettersByAudience(database: DatabaseSync): ReadonlyMap<string, number> {
  const from = letters(database, 'letter_audience');
  if (
    !hasIndexes(database) ||
    database.prepare(`SELECT 1 FROM ${from} AND ${AUDIENCE} IS NULL LIMIT 1`).get() !== undefined
  ) {
    // In an encrypted store, `record` is a view that decrypts the values.
    const rows = database.prepare(
      `SELECT value ->> 'audience' AS audience, count(*) AS count FROM record ${LETTERS} GROUP BY 1`,
    );
    return new Map(rows.all().map(({ audience, count }) => [String(audience), Number(count)]));
  }
  // The index lists the keys audience by audience, so the first key of each is enough to tell them
  // apart.
  const next = database.prepare(
    `SELECT key, ${AUDIENCE} AS audience FROM ${from} AND ${AUDIENCE} > ? ORDER BY 2, 1 LIMIT 1`,
  );
  const firsts = new Map<unknown, string>();
  for (let row = next.get(0); row !== undefined; row = next.get(row['audience']!)) {
    firsts.set(row['key'], String(row['audience']));
  }
  const counts = new Map<string, number>();
  let audience = '';
  for (const { key } of database.prepare(`SELECT key FROM ${from}`).iterate()) {
    audience = firsts.get(key) ?? audience;
    counts.set(audience, (counts.get(audience) ?? 0) + 1);
  }
  return counts;
}

function letters(database: DatabaseSync, index: string): string {
  return hasIndexes(database)
    ? `main.record INDEXED BY ${index} WHERE ${IS_LETTER} AND ${OF_HOST}`
    : `main.record ${LETTERS}`;
}

/** A store has none until this release has opened it. */
function hasIndexes(database: DatabaseSync): boolean {
  return (
    database.prepare(`SELECT 1 FROM main.sqlite_schema WHERE name = 'letter_age'`).get() !==
    undefined
  );
}
