/**
 * The PostgreSQL schema of a cluster's control plane. Halts, operators and policy are stored per
 * database, so they apply to every fleet in it.
 */
import { type Database, migrate, type Queryable } from '../../../../runtime/postgres/index.ts';

// Signed documents are stored as text, because `jsonb` would reject U+0000 in a halt's reason.
const MIGRATIONS = [
  `CREATE TABLE skein.control (one boolean PRIMARY KEY DEFAULT true CHECK (one), id text NOT NULL);
  INSERT INTO skein.control (id) VALUES (encode(sha256((random()::text || clock_timestamp()::text)::bytea), 'hex'));
  CREATE TABLE skein.control_halt (epoch integer PRIMARY KEY, signed text NOT NULL, origin text UNIQUE);
  CREATE TABLE skein.control_ack (
    epoch integer NOT NULL, fleet text NOT NULL, node text NOT NULL, answer text NOT NULL,
    PRIMARY KEY (epoch, fleet, node)
  );
  CREATE TABLE skein.control_policy (entry integer PRIMARY KEY, record text NOT NULL);
  CREATE TABLE skein.control_policy_file (name text PRIMARY KEY, content text NOT NULL, revision integer NOT NULL DEFAULT 1)`,
];

export const CONTROL_CHANNEL = 'skein_control';

// A component of its own, so that a command can halt without creating the triggers.
const TRIGGERS = [
  `CREATE FUNCTION skein.control_notify() RETURNS trigger LANGUAGE plpgsql AS $$
    BEGIN NOTIFY ${CONTROL_CHANNEL}; RETURN NULL; END $$;
  CREATE TRIGGER changed AFTER INSERT OR UPDATE OR DELETE ON skein.control_halt EXECUTE FUNCTION skein.control_notify();
  CREATE TRIGGER changed AFTER INSERT OR UPDATE OR DELETE ON skein.control_policy_file EXECUTE FUNCTION skein.control_notify();
  CREATE TRIGGER changed AFTER INSERT OR UPDATE OR DELETE ON skein.control_policy EXECUTE FUNCTION skein.control_notify()`,
];

const READ_VERSION = {
  name: 'skein_control_version',
  text: `SELECT coalesce((SELECT epoch || ' ' || signed FROM skein.control_halt ORDER BY epoch DESC LIMIT 1), '') AS halts,
    (SELECT count(*) FROM skein.control_policy) || '/' ||
      (SELECT coalesce(sum(revision), 0) FROM skein.control_policy_file) AS policy`,
};

/**
 * Texts that change whenever the halt log or the policy does. `halts` has the whole last order, so
 * that it reveals a restore.
 */
export async function readControlVersion(
  database: Queryable,
): Promise<Readonly<Record<'halts' | 'policy', string>>> {
  return (await database.query<Record<'halts' | 'policy', string>>(READ_VERSION))[0]!;
}

export function migrateControl(database: Database): Promise<void> {
  return migrate(database, 'control', MIGRATIONS);
}

/**
 * Makes every change of the halt log or the policy send a notification on `CONTROL_CHANNEL`. Call
 * it after `migrateControl`.
 */
export function migrateControlTriggers(database: Database): Promise<void> {
  return migrate(database, 'control-triggers', TRIGGERS);
}
