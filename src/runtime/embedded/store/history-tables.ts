/** The tables that store layout 4 adds for history: compressed blocks of the ledger and journal, their index, and the last pruning. */

/**
 * - `archive`: `kind` is 0 for the ledger, 1 for the journal and 2 for the journal's window (inputs kept only up to a size
 * limit). A ledger block has `count` entries from `first`, of which `live` are not pruned. The journal and window blocks of the
 * same commits share `first`. `bytes` is the uncompressed size. `data` is the last column, so the others can be read without it.
 * - `archive_index`: pairs of a key's hash and a block id. `last` is the highest id in `pairs`.
 * - `pruning`: the body of the newest ledger entry that records a pruning, the last block that it was applied to, and the latest
 * cutoff of any pruning.
 * - `ledger_name`: the name under which this ledger is registered with the witness.
 */
export const HISTORY_TABLES: string = `
CREATE TABLE archive (
  id INTEGER PRIMARY KEY, kind INTEGER NOT NULL, first INTEGER NOT NULL, count INTEGER NOT NULL, live INTEGER NOT NULL,
  first_at INTEGER NOT NULL, last_at INTEGER NOT NULL, bytes INTEGER NOT NULL, data BLOB NOT NULL
) STRICT;
CREATE INDEX archive_order ON archive (kind, first, id, live, first_at, last_at, bytes);
CREATE TABLE archive_index (bucket INTEGER NOT NULL, last INTEGER NOT NULL, pairs BLOB NOT NULL) STRICT;
CREATE INDEX archive_bucket ON archive_index (bucket, last);
CREATE TABLE pruning (
  one INTEGER PRIMARY KEY CHECK (one = 1), entry INTEGER NOT NULL, body TEXT NOT NULL, cutoff INTEGER NOT NULL,
  block INTEGER NOT NULL, done INTEGER NOT NULL
) STRICT;
CREATE TABLE ledger_name (one INTEGER PRIMARY KEY CHECK (one = 1), name TEXT NOT NULL) STRICT;
`;
