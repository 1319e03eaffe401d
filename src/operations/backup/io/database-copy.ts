/**
 * Copies the SQLite databases of a state directory, and makes a restored copy safe to run beside
 * its original.
 *
 * A host's message ids contain its incarnation number, which counts how often it was opened, and
 * the original may have been reopened since the backup. A restored copy therefore continues from a
 * number that no host reaches by counting: the seconds since 1970. The fencing tokens of leases and
 * the revisions of the coordination store are raised in the same way. The entries that describe the
 * original's running processes are deleted.
 */
import { DatabaseSync } from 'node:sqlite';
import { readFrom, STAMP_TRIGGERS, storeError } from '../../../runtime/embedded/index.ts';
import { transaction } from '../../../runtime/embedded/transaction.ts';

/**
 * Copies a consistent snapshot of a database that may be in use. Deleted data is not copied. Throws
 * `StoreError`.
 */
export function copyDatabase(path: string, to: string): void {
  readFrom(path, (database) => {
    database.exec('COMMIT'); // VACUUM INTO cannot run inside a transaction
    database.prepare('VACUUM INTO ?').run(to);
  });
}

/**
 * Raises the counters of a restored database to `counterFloor`, in seconds since 1970, and clears
 * its process entries. Throws `StoreError`, also if the database has views or unknown triggers.
 */
export function prepareRestoredDatabase(path: string, counterFloor: number): void {
  let database: DatabaseSync | null = null;
  try {
    database = new DatabaseSync(path);
    const hasTable = (table: string): boolean =>
      database!
        .prepare("SELECT 1 FROM sqlite_schema WHERE type = 'table' AND name = ?")
        .get(table) !== undefined;
    const triggersAndViews = database
      .prepare("SELECT sql FROM sqlite_schema WHERE type IN ('trigger', 'view')")
      .all();
    if (!triggersAndViews.every(({ sql }) => isOwnTrigger(String(sql)))) {
      throw new Error('it contains triggers or views');
    }
    transaction(database, () => {
      // The tables show which database this is. A host's store has `host`. The halt database has
      // `present` and `permitted`, for its running processes and its lease. The coordination store
      // has `entry`, where `hub` locates the message bus.
      if (hasTable('host')) database!.prepare(RAISE_INCARNATION).run(counterFloor);
      if (hasTable('present')) database!.exec('DELETE FROM present; DELETE FROM permitted');
      if (!hasTable('entry')) return;
      database!.exec("DELETE FROM entry WHERE key = 'hub' OR key LIKE 'member/%'");
      database!.prepare(RAISE_LEASE_TOKENS).run(counterFloor);
      // The next revision follows the highest existing one, so one new row raises them all. That
      // includes the numbers of agent placements, which are revisions.
      database!.prepare(RAISE_REVISION).run(counterFloor);
    });
  } catch (error) {
    throw storeError(path, error);
  } finally {
    database?.close();
  }
}

/**
 * Skein's triggers keep a table append-only, mark a store that moved to a cluster, or stamp the
 * rows of its history.
 */
function isOwnTrigger(sql: string): boolean {
  return (
    APPEND_ONLY_TRIGGER.test(sql) ||
    MOVED_TRIGGER.test(sql) ||
    [...STAMP_TRIGGERS.values()].includes(sql)
  );
}

const APPEND_ONLY_TRIGGER =
  /^CREATE TRIGGER \w+ BEFORE (?:UPDATE|DELETE) ON \w+ BEGIN SELECT raise\(ABORT, '[^']*'\); END$/;
const MOVED_TRIGGER =
  /^CREATE TRIGGER moved BEFORE INSERT ON host BEGIN SELECT RAISE\(ABORT, '(?:[^']|'')*'\); END$/;
const RAISE_INCARNATION =
  'UPDATE host SET incarnation = max(incarnation, ?), pid = NULL, started = NULL';
const RAISE_REVISION = `
  INSERT OR REPLACE INTO entry (realm, key, value, revision)
  SELECT '', 'restored', NULL, max(?, coalesce(max(revision), 0) + 1) FROM entry
`;
/** Recognizes a lease by its integer `token` and `beat` fields. */
const RAISE_LEASE_TOKENS = `
  UPDATE entry SET value = json_set(value, '$.token', max(json_extract(value, '$.token'), ?))
  WHERE json_valid(value) AND json_type(value, '$.token') = 'integer' AND json_type(value, '$.beat') = 'integer'
`;
