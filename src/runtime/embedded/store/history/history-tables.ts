/**
 * The tables that version 4 of the store's schema adds for history: compressed blocks of the ledger
 * and journal, their index, and the last pruning.
 */

/**
 * - `archive` has one row per compressed block.
 *   - `kind` is 0 for the ledger, 1 for the journal, and 2 for the journal's window (inputs kept
 *     only up to a size limit).
 *   - A ledger block has `count` entries starting at index `first`, of which `live` are not pruned.
 *   - For the other kinds, `first` is a group number that the journal and window blocks of the same
 *     commits share.
 *   - `first_at` and `last_at` are the time range of the content, and `bytes` is its uncompressed
 *     size.
 *   - `data` is the last column, so that the others can be read without loading it.
 * - `archive_index` maps keys, such as message ids, to blocks. `pairs` has (key hash, block id)
 *   pairs, and `last` is the highest block id among them.
 * - `pruning` has one row, for the newest ledger entry that records a pruning. `entry` and `body`
 *   are that entry's index and body, `block` is the last block processed, and `cutoff` is the
 *   latest cutoff time of any pruning.
 * - `ledger_name` has one row, with the name under which this ledger is registered with the
 *   witness.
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
