/**
 * The PostgreSQL tables that store hosts, records, ledgers, journals and blobs. They are internal:
 * the documented SQL interface is the views.
 */
import type { Database, Queryable } from './database.ts';
import { LARGE_VALUE_STEPS } from './large-value-tables.ts';
import { migrateLetterOrder } from './letter-order.ts';
import { migrate } from './migrate.ts';

// There are no foreign keys, because each would cost a lookup per row. Keys are bytes, because
// `text` cannot contain U+0000.
const STEPS = [
  `CREATE TABLE skein.host (
    id integer GENERATED ALWAYS AS IDENTITY PRIMARY KEY,
    realm text NOT NULL, host text NOT NULL, name text NOT NULL,
    incarnation bigint NOT NULL DEFAULT 0, holder text,
    commit_sequence bigint NOT NULL DEFAULT 0, committed_at bigint NOT NULL DEFAULT 0,
    ledger_length bigint NOT NULL DEFAULT 0, ledger_root bytea NOT NULL,
    UNIQUE (realm, host)
  ) WITH (fillfactor = 20);
  CREATE TABLE skein.record (
    host integer NOT NULL, room text COLLATE "C" NOT NULL, "table" text COLLATE "C" NOT NULL, key bytea NOT NULL,
    version integer NOT NULL, value text NOT NULL,
    PRIMARY KEY (host, room, "table", key)
  ) WITH (fillfactor = 80);
  CREATE TABLE skein.ledger_entry (
    host integer NOT NULL, index bigint NOT NULL,
    header bytea NOT NULL, body_hash bytea NOT NULL, body bytea, leaf bytea NOT NULL, nodes bytea NOT NULL,
    PRIMARY KEY (host, index)
  );
  CREATE TABLE skein.journal (
    host integer NOT NULL, incarnation bigint NOT NULL, sequence bigint NOT NULL, class smallint NOT NULL,
    inputs bytea NOT NULL, writes bytea NOT NULL,
    PRIMARY KEY (host, incarnation, sequence, class)
  );
  CREATE TABLE skein.blob (
    owner text NOT NULL, sha256 text NOT NULL, content bytea NOT NULL, used_at timestamptz NOT NULL DEFAULT now(),
    PRIMARY KEY (owner, sha256)
  )`,
];

/**
 * Links a blob to each end user for whom it was stored, by the hash of their id. An empty hash
 * means that it was stored for no user, and no link that its origin is unknown. The foreign key
 * removes the links of a deleted blob.
 */
const BLOB_USER_STEPS = [
  `CREATE TABLE skein.blob_user (
    owner text NOT NULL, sha256 text NOT NULL, user_hash text NOT NULL, used_at timestamptz NOT NULL DEFAULT now(),
    PRIMARY KEY (owner, sha256, user_hash),
    FOREIGN KEY (owner, sha256) REFERENCES skein.blob ON DELETE CASCADE
  );
  CREATE INDEX ON skein.blob_user (owner, user_hash)`,
];

export async function migrateStore(database: Database, within?: Queryable): Promise<void> {
  await migrate(database, 'store', STEPS, within);
  await migrateLetterOrder(database, within);
  await migrate(database, 'blob-users', BLOB_USER_STEPS, within);
  await migrate(database, 'large-values', LARGE_VALUE_STEPS, within);
}
