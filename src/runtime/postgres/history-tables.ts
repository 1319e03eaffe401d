/**
 * The PostgreSQL schema for history: checkpoints, public keys, the history index, pruning progress
 * and the message search index.
 */
import { KEEP_EXISTING_HASHES } from '../../migrations/runtime/postgres/backfills.ts';
import type { Database } from './database.ts';
import { migrate } from './migrate.ts';
import { migrateStore } from './store-tables.ts';
import { GUARDED_VIEWS, VIEWS } from './views.ts';

/**
 * The SQL condition for ledger entries of kind `erasure`, which is the header's second byte.
 * Prunings are recorded under this kind too. Queries must use this exact text to match the partial
 * index.
 */
export const IS_ERASURE: string = String.raw`substring(header FROM 2 FOR 1) = '\x0c'::bytea`;

/**
 * The migration steps of the history tables.
 *
 * - `history_block`: an index for finding the rows that mention a key, such as a message id. Each
 *   block covers a range of ledger or journal rows, and `keys` has the hashes of the keys in them.
 *   `log` is 0 for the ledger and 1 for the journal. The range starts after the position `after`
 *   and includes `last`. A journal position is an incarnation and a commit sequence, and a ledger
 *   position is 0 and an entry's index.
 * - `history_pruning`: the last pruning that was applied, which the ledger records at index
 *   `entry`. Nothing remains to be pruned below the ledger index `settled`.
 * - `history_import`: for a host that was copied from an embedded store, a fingerprint of that
 *   store.
 */
const STEPS = [
  `CREATE TABLE skein.ledger_key (host integer NOT NULL, key text NOT NULL, PRIMARY KEY (host, key));
  CREATE TABLE skein.ledger_checkpoint (host integer NOT NULL, size bigint NOT NULL, note text NOT NULL, PRIMARY KEY (host, size));
  CREATE TABLE skein.history_block (
    host integer NOT NULL, log smallint NOT NULL, after bigint[] NOT NULL, last bigint[] NOT NULL,
    first_at bigint, last_at bigint, window_bytes bigint NOT NULL, keys integer[] NOT NULL,
    PRIMARY KEY (host, log, last)
  );
  CREATE INDEX history_block_keys ON skein.history_block USING gin (keys);
  CREATE INDEX history_block_window ON skein.history_block (host, last) WHERE window_bytes > 0;
  CREATE TABLE skein.history_pruning (
    host integer PRIMARY KEY, entry bigint NOT NULL, cutoff bigint NOT NULL, settled bigint NOT NULL
  );
  CREATE TABLE skein.history_import (host integer PRIMARY KEY, source text NOT NULL);
  CREATE INDEX ledger_erasure ON skein.ledger_entry (host, index) WHERE ${IS_ERASURE};
  ${VIEWS}`,
];

/** The message search index. */
const SEARCH_STEPS = [
  `CREATE TABLE skein.search_head (
    host integer PRIMARY KEY, revision bigint NOT NULL, at bigint NOT NULL, pruned bigint NOT NULL, state text
  );
  CREATE TABLE skein.search_message (
    host integer NOT NULL, position bigint NOT NULL, id text COLLATE "C" NOT NULL, letter text COLLATE "C",
    terms bigint[] NOT NULL, value text NOT NULL, PRIMARY KEY (host, position)
  );
  CREATE INDEX search_message_id ON skein.search_message (id);
  CREATE INDEX search_message_letter ON skein.search_message (letter) WHERE letter IS NOT NULL;
  CREATE TABLE skein.search_term (
    term bigint NOT NULL, host integer NOT NULL, position bigint NOT NULL, PRIMARY KEY (term, host, position)
  )`,
];

/**
 * The sizes of the checkpoints whose hashes a retention must keep. `saved_by` is `user`, a node's
 * witness, or `upgrade`, which stands for all sizes up to its own.
 */
const SAVED_STEPS = [
  `CREATE TABLE skein.ledger_saved (
    host integer NOT NULL, saved_by text NOT NULL, size bigint NOT NULL, at timestamptz NOT NULL DEFAULT now(),
    PRIMARY KEY (host, saved_by, size)
  );
  ${KEEP_EXISTING_HASHES}`,
];

/**
 * The versions 2 and 3 of the component `history` change no table. A new entry in `STEPS` must come
 * after two empty ones.
 */
export const HISTORY_VERSION_MAX = 3;

export async function migrateHistory(database: Database): Promise<void> {
  await migrateStore(database);
  await migrate(database, 'history', STEPS, undefined, HISTORY_VERSION_MAX);
  await migrate(database, 'views', [GUARDED_VIEWS]);
  await migrate(database, 'search', SEARCH_STEPS);
  await migrate(database, 'saved-checkpoints', SAVED_STEPS);
}
