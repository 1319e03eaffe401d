/**
 * The PostgreSQL schema of a clustered fleet's keys, members and join tokens. Tokens and members'
 * secrets are stored only as SHA-256 hashes.
 */
import { type Database, migrate, type Queryable } from '../../../../runtime/postgres/index.ts';

const MIGRATIONS = [
  `CREATE TABLE skein.security_fleet (
    fleet text PRIMARY KEY, locked boolean NOT NULL DEFAULT false, trust_domain text,
    generation integer NOT NULL DEFAULT 0, message_key text
  );
  CREATE TABLE skein.security_key (
    fleet text NOT NULL, number integer NOT NULL, source text NOT NULL, wrapped text NOT NULL,
    created_at timestamptz NOT NULL DEFAULT now(),
    PRIMARY KEY (fleet, number)
  );
  CREATE TABLE skein.security_member (
    fleet text NOT NULL, name text NOT NULL, secret text NOT NULL, session text NOT NULL, spiffe_id text,
    joined_at timestamptz NOT NULL DEFAULT now(), revoked_at timestamptz,
    PRIMARY KEY (fleet, name, secret)
  );
  CREATE TABLE skein.security_token (
    fleet text NOT NULL, secret text NOT NULL, expires_at timestamptz NOT NULL, used_by text,
    PRIMARY KEY (fleet, secret)
  );
  CREATE FUNCTION skein.security_is_revoked(text, text, text) RETURNS boolean LANGUAGE sql STABLE AS $$
    SELECT coalesce(bool_or(revoked_at IS NOT NULL) AND NOT bool_or(revoked_at IS NULL AND session = $3), false)
    FROM skein.security_member WHERE fleet = $1 AND name = $2
  $$;
  CREATE FUNCTION skein.security_refuse_revoked() RETURNS trigger LANGUAGE plpgsql AS $$ BEGIN
    IF skein.security_is_revoked(NEW.fleet, NEW.name, NEW.session) THEN RAISE 'the node % was revoked', NEW.name; END IF;
    RETURN NEW;
  END $$;
  CREATE TRIGGER refuse_revoked BEFORE INSERT ON skein.cluster_node
    FOR EACH ROW EXECUTE FUNCTION skein.security_refuse_revoked()`,
];

export interface SecurityRow {
  /** Whether a new node needs a join token. */
  readonly locked: boolean;
  readonly trustDomain: string | null;
  readonly hasLiveNodes: boolean;
}

/** Creates or upgrades the tables. The cluster's own tables must already exist. */
export function migrateSecurity(database: Database): Promise<void> {
  return migrate(database, 'security', MIGRATIONS);
}

/**
 * Runs `change` in a transaction that locks the fleet's row, so that admissions, revocations and
 * key changes happen one at a time. `change` must not wait for an outside service, such as a key
 * server, because PostgreSQL ends a transaction that stays idle.
 */
export async function changeSecurity<T>(
  database: Database,
  fleet: string,
  change: (transaction: Queryable, row: SecurityRow) => Promise<T>,
): Promise<T> {
  await migrateSecurity(database);
  return database.transaction(async (transaction) => {
    // The update changes nothing; it locks and returns the row that exists.
    const [row] = await transaction.query<SecurityRow>(
      `INSERT INTO skein.security_fleet (fleet) VALUES ($1) ON CONFLICT (fleet) DO UPDATE SET fleet = excluded.fleet
       RETURNING locked, trust_domain AS "trustDomain",
         EXISTS (SELECT 1 FROM skein.cluster_node WHERE fleet = $1 AND expires_at > clock_timestamp()) AS "hasLiveNodes"`,
      [fleet],
    );
    return change(transaction, row!);
  });
}

/**
 * Deletes the key that encrypts messages between nodes. The next node that needs the key creates a
 * new one, so the caller can force a replacement without having the fleet's master key.
 */
export async function dropMessageKey(database: Queryable, fleet: string): Promise<void> {
  await database.query('UPDATE skein.security_fleet SET message_key = NULL WHERE fleet = $1', [
    fleet,
  ]);
}
