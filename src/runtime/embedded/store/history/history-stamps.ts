/**
 * Gives each row of the compressed history a random stamp, which changes whenever the row does. An
 * incremental backup then reads only the rows whose stamps it has not seen.
 *
 * Triggers renew the stamps, in the transaction of the change, so no writer can forget to. They do
 * not run in a commit, which writes only to the tables of recent history. A counter would not do: a
 * restored store would reuse its values for other content.
 */
import type { DatabaseSync } from 'node:sqlite';

/**
 * For each stamped table, the SQL expression that identifies a row across VACUUM, and its large
 * column.
 */
const STAMPED = new Map([
  ['archive', { key: (row: string): string => `CAST(${row}.id AS TEXT)`, large: 'data' }],
  [
    'archive_index',
    { key: (row: string): string => `${row}.last || '/' || ${row}.bucket`, large: 'pairs' },
  ],
]);

const TABLE = `
CREATE TABLE history_stamp (
  name TEXT NOT NULL, key TEXT NOT NULL, stamp BLOB NOT NULL, PRIMARY KEY (name, key)
) STRICT, WITHOUT ROWID`;

/** The statements that create the triggers, by their names. */
export const STAMP_TRIGGERS: ReadonlyMap<string, string> = new Map(
  [...STAMPED].flatMap(([table, { key }]) => {
    const remove = (row: string): string =>
      `DELETE FROM history_stamp WHERE name = '${table}' AND key = ${key(row)};`;
    const renew = `${remove('NEW')} INSERT INTO history_stamp VALUES ('${table}', ${key('NEW')}, randomblob(16));`;
    return Object.entries({
      insert: renew,
      update: `${remove('OLD')} ${renew}`,
      delete: remove('OLD'),
    }).map(([event, body]) => {
      const name = `stamp_${table}_${event}`;
      return [
        name,
        `CREATE TRIGGER ${name} AFTER ${event.toUpperCase()} ON ${table} BEGIN ${body} END`,
      ] as const;
    });
  }),
);

export interface StampedRow {
  readonly rowid: number;
  /** In hexadecimal, or null if the row has none. */
  readonly stamp: string | null;
  /** The size of its large column. */
  readonly bytes: number;
}

/**
 * Stamps all rows anew unless every trigger is in place. Call it in the transaction that opens the
 * store.
 */
export function prepareStamps(database: DatabaseSync): void {
  if (hasTriggers(database)) return;
  for (const name of STAMP_TRIGGERS.keys()) database.exec(`DROP TRIGGER IF EXISTS ${name}`);
  database.exec(`DROP TABLE IF EXISTS history_stamp; ${TABLE}`);
  for (const [table, { key }] of STAMPED) {
    database.exec(
      `INSERT OR REPLACE INTO history_stamp SELECT '${table}', ${key(table)}, randomblob(16) FROM ${table}`,
    );
  }
  for (const sql of STAMP_TRIGGERS.values()) database.exec(sql);
}

/**
 * Lists a table's rows without reading their content. Returns null if the table has no stamps that
 * can be relied on.
 */
export function readStamps(database: DatabaseSync, table: string): Iterable<StampedRow> | null {
  const stamped = STAMPED.get(table);
  if (stamped === undefined || !hasTriggers(database)) return null;
  const stamp = `SELECT hex(stamp) FROM history_stamp WHERE name = '${table}' AND key = ${stamped.key(table)}`;
  return database
    .prepare(
      `SELECT rowid AS rowid, (${stamp}) AS stamp, length(${stamped.large}) AS bytes FROM ${table}`,
    )
    .iterate() as unknown as Iterable<StampedRow>;
}

function hasTriggers(database: DatabaseSync): boolean {
  const rows = database
    .prepare("SELECT name, sql FROM sqlite_schema WHERE type = 'trigger' OR name = 'history_stamp'")
    .all();
  const stored = new Map(rows.map(({ name, sql }) => [name, sql]));
  return (
    stored.has('history_stamp') &&
    [...STAMP_TRIGGERS].every(([name, sql]) => stored.get(name) === sql)
  );
}
