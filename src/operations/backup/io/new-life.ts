/**
 * Copies of the databases of a home, and what makes a copy safe beside a living original. A host names its messages by its incarnation,
 * which counts how often it was opened; the original may have been opened again since the copy was made. So a copy goes on at a number
 * that no host reaches by being opened: the seconds since 1970. The same holds for the tokens of leases and the places of agents.
 * What the copy says of processes, sockets and members is of the original, and goes.
 */
import { DatabaseSync } from 'node:sqlite';
import { readFrom, storeError } from '../../../runtime/embedded/store/index.ts';
import { transaction } from '../../../runtime/embedded/transaction.ts';

/** As of one moment, beside whoever writes; what was deleted in the original is not in the copy. Throws `StoreError`. */
export function copyDatabase(path: string, to: string): void {
  readFrom(path, (database) => {
    database.exec('COMMIT'); // a copy is a reading of its own
    database.prepare('VACUUM INTO ?').run(to);
  });
}

/** `life`: seconds since 1970. Throws `StoreError`, also for a file that holds more than tables. */
export function beginNewLife(path: string, life: number): void {
  let database: DatabaseSync | null = null;
  try {
    database = new DatabaseSync(path);
    const has = (table: string): boolean =>
      database!.prepare("SELECT 1 FROM sqlite_schema WHERE type = 'table' AND name = ?").get(table) !== undefined;
    const others = database.prepare("SELECT sql FROM sqlite_schema WHERE type IN ('trigger', 'view')").all();
    if (others.some(({ sql }) => !GUARD.test(String(sql)))) throw new Error('it contains triggers or views');
    transaction(database, () => {
      if (has('host')) database!.prepare(STORE).run(life);
      if (has('present')) database!.exec('DELETE FROM present; DELETE FROM permitted');
      if (!has('entry')) return;
      database!.exec("DELETE FROM entry WHERE key = 'hub' OR key LIKE 'member/%'");
      database!.prepare(LEASES).run(life);
      // Revisions go on from the newest row, and each place of an agent is one.
      database!.prepare(REVISION).run(life);
    });
  } catch (error) {
    throw storeError(path, error);
  } finally {
    database?.close();
  }
}

/** Of a record that only grows. */
const GUARD = /^CREATE TRIGGER \w+ BEFORE (?:UPDATE|DELETE) ON \w+ BEGIN SELECT raise\(ABORT, '[^']*'\); END$/;
const STORE = 'UPDATE host SET incarnation = max(incarnation, ?), pid = NULL, started = NULL';
const REVISION = `
  INSERT OR REPLACE INTO entry (realm, key, value, revision)
  SELECT '', 'restored', NULL, max(?, coalesce(max(revision), 0) + 1) FROM entry
`;
const LEASES = `
  UPDATE entry SET value = json_set(value, '$.token', max(json_extract(value, '$.token'), ?))
  WHERE json_valid(value) AND json_type(value, '$.token') = 'integer' AND json_type(value, '$.beat') = 'integer'
`;
