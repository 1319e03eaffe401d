/**
 * The message search index of a host in PostgreSQL. It is an inverted index, which a separate
 * indexer builds from the journal. Its tables are defined in `history-tables.ts`:
 *
 * - `search_message` has a row per message. `terms` are the hashes by which it can be found, and
 *   `letter` is the key of its dead letter, if any. `position` is a unique sort key: the message's
 *   time in ms, times `POSITIONS_PER_MS`. While a message is unfinished, `OPEN_POSITION` is added,
 *   so that it is listed before all finished ones.
 * - `search_term` has the postings: a row per term and message.
 * - `search_head` (the head) has the indexer's progress. `at` is the time of the last indexed
 *   commit. `revision` is for optimistic locking: a write succeeds only if it is still the one that
 *   the indexer read.
 */
import type {
  IndexHead,
  IndexQuery,
  IndexRow,
  SearchTables,
} from '../embedded/store/search/search-tables.ts';
import { OPEN_POSITION, POSITIONS_PER_MS } from '../embedded/store/search/search-tables.ts';
import type { Database, Queryable } from './database.ts';
import { journalBlock } from './history-index.ts';
import { inSnapshot, type Place, type StoredHost, WHOLE_LOG } from './history-rows.ts';

const ROW = 'm.position::float8 AS position, id, letter, value';
const DELETES_MAX = 5000; // rows per statement
const SAMPLE = 200; // postings sampled per term to choose the rarest

export function postgresSearch(database: Database, host: StoredHost): SearchTables {
  const { id, cipher } = host;
  // A cipher may be configured to encrypt only certain fields. The index encrypts the whole value
  // regardless, because a message's search attribute may have the same name as one of those fields.
  const encryptValue = (json: string): string =>
    cipher?.encryptBytes(Buffer.from(json)).toString('base64') ?? json;
  // A value that starts with `{` is unencrypted JSON. Any other is ciphertext in base64.
  const decryptValue = async (text: string): Promise<string> =>
    text.startsWith('{')
      ? text
      : (await cipher!.decryptBytes(Buffer.from(text, 'base64'))).toString();
  const select = async (query: string, ...values: unknown[]): Promise<IndexRow[]> => {
    const rows = await database.query<IndexRow>(`SELECT ${ROW} ${query}`, [id, ...values]);
    return Promise.all(
      rows.map(async (row) => Object.assign(row, { value: await decryptValue(row.value) })),
    );
  };
  return {
    name: `${database.name} ${host.name}`,
    /**
     * Returns the next block of journal rows for the indexer. `cursor` is the incarnation and
     * sequence of the last row read, as JSON.
     */
    async journal(cursor) {
      const after = cursor === null ? WHOLE_LOG.after : (JSON.parse(cursor) as Place);
      const [probe] = await database.query<{ cutoff: number | null; next: string | null }>(
        `SELECT (SELECT cutoff::float8 FROM skein.history_pruning WHERE host = $1) AS cutoff,
           (SELECT sequence FROM skein.journal WHERE host = $1 AND (incarnation, sequence) > ($2, $3)
            ORDER BY incarnation, sequence LIMIT 1) AS next`,
        [id, ...after],
      );
      const { rows, isFull } =
        probe!.next === null
          ? { rows: [], isFull: false }
          : await inSnapshot(database, (snapshot) =>
              journalBlock(snapshot, host, { ...WHOLE_LOG, after }),
            );
      const last = rows.at(-1);
      const end = last === undefined ? after : [last.incarnation, last.sequence];
      return {
        rows,
        cursor: JSON.stringify(end),
        isLast: !isFull,
        prunedBefore: probe!.cutoff ?? 0,
      };
    },
    async head() {
      const query =
        'SELECT revision::float8, at::float8, pruned::float8 AS "prunedBefore", state FROM skein.search_head WHERE host = $1';
      const [head = { revision: 0, at: 0, prunedBefore: 0, state: null }] =
        await database.query<IndexHead>(query, [id]);
      return { ...head, state: head.state && (await decryptValue(head.state)) };
    },
    async find(query) {
      const { terms, from, below, limit } = query;
      const range = (table: string): string =>
        `${table}.host = $1 AND ${table}.position >= $2 AND ${table}.position < $3 ORDER BY ${table}.position DESC LIMIT $4`;
      if (terms.length === 0) {
        return select(`FROM skein.search_message m WHERE ${range('m')}`, from, below, limit);
      }
      // Scans the postings of the rarest term (`$5`), and keeps the messages that have all terms
      // (`$6`). OFFSET 0 keeps the query planner from scanning the messages first.
      const matching = `FROM skein.search_term t,
        LATERAL (SELECT * FROM skein.search_message WHERE host = $1 AND position = t.position OFFSET 0) m
        WHERE t.term = $5 AND m.terms @> $6::bigint[] AND ${range('t')}`;
      return select(matching, from, below, limit, await rarestTerm(database, id, query), terms);
    },
    lookUp: (column, values) =>
      select(
        `FROM unnest($2::text[]) AS wanted, LATERAL (SELECT * FROM skein.search_message WHERE ${column} = wanted OFFSET 0) m WHERE host = $1`,
        values,
      ),
    write: ({ revision, at, state, removed, added }) =>
      database.transaction(async (transaction) => {
        const advanced = await transaction.query(
          `INSERT INTO skein.search_head AS old VALUES ($1, $2::bigint + 1, $3, 0, $4) ON CONFLICT (host)
           DO UPDATE SET revision = excluded.revision, at = $3, state = $4 WHERE old.revision = $2 RETURNING 1`,
          [id, revision, at, encryptValue(state)],
        );
        if (advanced.length === 0) return false;
        if (removed.length > 0) {
          await removeRows(transaction, id, 'position = ANY ($2::bigint[])', removed);
        }
        await transaction.query(
          `WITH added AS (
             INSERT INTO skein.search_message SELECT $1, * FROM json_to_recordset($2)
               AS given (position bigint, id text, letter text, terms bigint[], value text) RETURNING position, terms
           ) INSERT INTO skein.search_term SELECT unnest(terms), $1, position FROM added`,
          [id, JSON.stringify(added.map((row) => ({ ...row, value: encryptValue(row.value) })))],
        );
        return true;
      }),
    prune: (before) =>
      database.transaction(async (transaction) => {
        // Normally, only finished messages that are older than `before` and have no dead letter are
        // removed. But if the indexer has not reached `before`, the commits that it would read next
        // are about to be pruned. The whole index is then emptied, and starts again.
        const isBehind = (await lockHead(transaction, id)) < before;
        const expired = `position < $2 ${isBehind ? '' : 'AND letter IS NULL'} ORDER BY position LIMIT ${DELETES_MAX}`;
        const below = isBehind ? 2 * OPEN_POSITION - 1 : before * POSITIONS_PER_MS;
        while ((await removeRows(transaction, id, expired, below)) > 0);
        const reset = isBehind ? ', at = 0, state = NULL' : '';
        await transaction.query(
          `UPDATE skein.search_head SET pruned = greatest(pruned, $2)${reset} WHERE host = $1`,
          [id, before],
        );
      }),
    erase: (ids) =>
      database.transaction(async (transaction) => {
        await lockHead(transaction, id);
        await removeRows(transaction, id, 'id = ANY ($2::text[])', ids);
      }),
    close() {},
  };
}

/**
 * Estimates which of the query's terms is rarest. It samples each term's newest postings, and picks
 * the term with the fewest, or else the one whose sample reaches furthest back. PostgreSQL's
 * statistics do not help, because terms are hashes.
 */
async function rarestTerm(from: Queryable, host: number, query: IndexQuery): Promise<number> {
  if (query.terms.length === 1) return query.terms[0]!;
  const [rarest] = await from.query<{ term: number }>(
    `SELECT wanted::float8 AS term FROM unnest($2::bigint[]) AS wanted, LATERAL (
       SELECT count(*) AS postings, min(position) AS oldest FROM (
         SELECT position FROM skein.search_term WHERE term = wanted AND host = $1 AND position >= $3 AND position < $4
         ORDER BY position DESC LIMIT ${SAMPLE}) newest
     ) sample ORDER BY postings, oldest LIMIT 1`,
    [host, query.terms, query.from, query.below],
  );
  return rarest!.term;
}

/**
 * Locks the head and increments its revision, which invalidates pending writes. Returns the time
 * that the index has reached.
 */
async function lockHead(transaction: Queryable, host: number): Promise<number> {
  const query = `INSERT INTO skein.search_head AS old VALUES ($1, 1, 0, 0, NULL)
    ON CONFLICT (host) DO UPDATE SET revision = old.revision + 1 RETURNING at::float8`;
  return (await transaction.query<{ at: number }>(query, [host]))[0]!.at;
}

/**
 * Deletes the messages that match `condition`, in which `$2` is `value`, and their postings.
 * Returns the number of messages.
 */
async function removeRows(
  transaction: Queryable,
  host: number,
  condition: string,
  value: unknown,
): Promise<number> {
  const [removed] = await transaction.query<{ count: number }>(
    `WITH gone AS (
       DELETE FROM skein.search_message
       WHERE ctid = ANY (ARRAY(SELECT ctid FROM skein.search_message WHERE host = $1 AND ${condition})) RETURNING position, terms
     ), postings AS (
       DELETE FROM skein.search_term WHERE ctid = ANY (ARRAY(
         SELECT (SELECT ctid FROM skein.search_term t WHERE term = one AND host = $1 AND t.position = gone.position)
         FROM gone, unnest(terms) AS one))
     ) SELECT count(*)::integer AS count FROM gone`,
    [host, value],
  );
  return removed!.count;
}
