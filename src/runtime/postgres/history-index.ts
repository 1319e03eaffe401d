/**
 * Indexes the ledger and the journal by the keys that they mention, such as message ids. It runs in
 * the background, so that commits pay nothing for it. Each log is divided into blocks of
 * consecutive rows, and one row of `history_block` has the hashes of all keys in a block. Readers
 * scan the unindexed rows after the last block.
 *
 * It also trims the journal's window: the rows of a class above 0, which are kept only up to a size
 * limit.
 *
 * A `Place` is a position in a log: [incarnation, commit] in the journal, and [0, index] in the
 * ledger. A `Span` is the rows after the place `after`, up to and including `last`.
 */
import {
  addEntryUsers,
  addErasureKeys,
  COMPLETE_MARKS,
} from '../embedded/store/history/erasure-keys.ts';
import {
  addEntryKeys,
  addInputKeys,
  hashIndexKey,
} from '../embedded/store/history/history-index.ts';
import { WINDOW_BYTES_MAX } from '../embedded/store/history/history-keeper.ts';
import { type JournalRow, parseInputs } from '../embedded/store/history/journal-rows.ts';
import type { StoredEntry } from '../embedded/store/ledger/segment.ts';
import type { Database, Queryable } from './database.ts';
import {
  entriesIn,
  inSnapshot,
  journalIn,
  type Place,
  readableEntry,
  type Span,
  type StoredHost,
  WHOLE_LOG,
} from './history-rows.ts';

export const LEDGER = 0 as const;
export const JOURNAL = 1 as const;
export type Log = typeof LEDGER | typeof JOURNAL;

// A block and one row of lookahead fill exactly three fetches of `streamRows` (16 + 64 + 256).
const BLOCK_ROWS = 335;
const BLOCK_BYTES = 2 ** 20;
const SPAN = 'after::float8[] AS after, last::float8[] AS last';

/** Consecutive rows. The rows of one commit are never split across blocks. */
export interface Block<Row> {
  readonly rows: readonly Row[];
  readonly last: Place;
  /** False if the span ended before the block was full. */
  readonly isFull: boolean;
}

/** Reads one block of ledger entries, with their bodies decrypted. */
export async function ledgerBlock(
  snapshot: Queryable,
  host: StoredHost,
  span: Span,
  rowsMax: number = BLOCK_ROWS,
): Promise<Block<StoredEntry>> {
  const block = await collectBlock(
    entriesIn(snapshot, host, span),
    span,
    rowsMax,
    ({ index, body }) => [[0, index], body?.length ?? 0],
  );
  return { ...block, rows: block.rows.map((entry) => readableEntry(host, entry)) };
}

export function journalBlock(
  snapshot: Queryable,
  host: StoredHost,
  span: Span,
  rowsMax: number = BLOCK_ROWS,
): Promise<Block<JournalRow>> {
  return collectBlock(journalIn(snapshot, host, span), span, rowsMax, (row) => [
    [row.incarnation, row.sequence],
    journalRowBytes(row),
  ]);
}

export function journalRowBytes({ inputs, writes }: JournalRow): number {
  return inputs.length + writes.length;
}

async function collectBlock<Row>(
  all: AsyncIterable<Row>,
  span: Span,
  rowsMax: number,
  measure: (row: Row) => [Place, number],
): Promise<Block<Row>> {
  const rows: Row[] = [];
  let last = span.after;
  let bytes = 0;
  for await (const row of all) {
    const [place, size] = measure(row);
    const isNewPosition = place[0] !== last[0] || place[1] !== last[1];
    if (isNewPosition && (rows.length >= rowsMax || bytes >= BLOCK_BYTES)) {
      return { rows, last, isFull: true };
    }
    rows.push(row);
    last = place;
    bytes = bytes + size;
  }
  return { rows, last: span.last, isFull: false };
}

/**
 * Returns the span that a search should read next. That is the first block beyond `after` that may
 * contain the wanted keys or times, or else the unindexed rows. The span never starts before
 * `after`.
 */
export async function nextSpan(
  snapshot: Queryable,
  { id }: StoredHost,
  log: Log,
  after: Place,
  wanted: { readonly keys: readonly string[] } | { readonly from: number; readonly to: number },
): Promise<Span> {
  // MATERIALIZED makes the planner use the index on `keys`, instead of scanning the blocks in
  // order.
  const [matching, ...values] =
    'keys' in wanted
      ? [
          'MATERIALIZED (SELECT host, log, after, last FROM skein.history_block WHERE keys && $4::integer[])',
          hashKeys(wanted.keys),
        ]
      : [
          '(SELECT * FROM skein.history_block WHERE last_at >= $4 AND first_at <= $5)',
          wanted.from,
          wanted.to,
        ];
  const [found] = await snapshot.query<Span>(
    `WITH matching AS ${matching} SELECT ${SPAN} FROM matching b
     WHERE host = $1 AND log = $2 AND b.last > $3::bigint[] ORDER BY b.last LIMIT 1`,
    [id, log, after, ...values],
  );
  const span = found ?? { after: await lastIndexedPlace(snapshot, id, log), last: WHOLE_LOG.last };
  return (after[0] - span.after[0] || after[1] - span.after[1]) > 0 ? { ...span, after } : span;
}

/**
 * Returns the spans beyond `after` that may have one of these erasure keys: everything but the
 * blocks that are indexed under all of theirs and under none of these. The last span reaches the
 * end of the log.
 */
export async function spansWith(
  snapshot: Queryable,
  { id }: StoredHost,
  log: Log,
  after: Place,
  keys: ReadonlySet<string>,
): Promise<Span[]> {
  // The planner takes the table for small, because `keys` is stored out of line, and would compare
  // every array with every key.
  await snapshot.query('SET LOCAL enable_seqscan = off');
  return snapshot.query<Span>(
    `WITH complete AS MATERIALIZED (SELECT host, log, after, last FROM skein.history_block WHERE keys @> $4::integer[]),
     matching AS MATERIALIZED (SELECT host, log, after, last FROM skein.history_block WHERE keys && $5::integer[]),
     skipped AS (
       SELECT after, last FROM (TABLE complete EXCEPT TABLE matching) b WHERE host = $1 AND log = $2 AND last > $3::bigint[]
       UNION ALL SELECT $6::bigint[], $6::bigint[]
     )
     SELECT ${SPAN} FROM (SELECT lag(s.last, 1, $3::bigint[]) OVER (ORDER BY s.last) AS after, s.after AS last FROM skipped s) b
     WHERE b.after < b.last ORDER BY b.last`,
    [id, log, after, hashKeys(COMPLETE_MARKS), hashKeys(keys), WHOLE_LOG.last],
  );
}

export interface IndexOptions {
  readonly signal?: AbortSignal;
  readonly blockRows?: number;
  readonly windowBytesMax?: number;
}

/**
 * Indexes all full blocks. It is safe to run concurrently, because every process computes the same
 * blocks.
 */
export async function indexHistory(
  database: Database,
  host: StoredHost,
  options: IndexOptions = {},
): Promise<void> {
  const { signal, blockRows = BLOCK_ROWS, windowBytesMax = WINDOW_BYTES_MAX } = options;
  for (const log of [LEDGER, JOURNAL]) {
    while (await indexBlock(database, host, log, blockRows)) signal?.throwIfAborted();
  }
  await trimWindow(database, host, windowBytesMax);
}

/**
 * Indexes the next block of a log. Returns false if there are not enough rows for a full block yet.
 */
async function indexBlock(
  database: Database,
  host: StoredHost,
  log: Log,
  rowsMax: number,
): Promise<boolean> {
  const span = { ...WHOLE_LOG, after: await lastIndexedPlace(database, host.id, log) };
  const keys = new Set(COMPLETE_MARKS);
  let firstAt: number | null = null;
  let lastAt: number | null = null;
  let windowBytes: number = 0;
  const block = await inSnapshot(database, async (snapshot) => {
    if (log === LEDGER) {
      const entries = await ledgerBlock(snapshot, host, span, rowsMax);
      for (const { header, body } of entries.isFull ? entries.rows : []) {
        addEntryKeys(header, body, keys);
        addEntryUsers(body, keys);
      }
      return entries;
    }
    const commits = await journalBlock(snapshot, host, span, rowsMax);
    for (const row of commits.isFull ? commits.rows : []) {
      if (row.class > 0 && row.sequence > 0) windowBytes += journalRowBytes(row);
      const { inputs } = parseInputs(row);
      try {
        addErasureKeys(row, keys, host.cipher, { inputs });
      } catch {
        // A damaged write is reported when it is read.
        for (const mark of COMPLETE_MARKS) keys.delete(mark);
      }
      for (const input of inputs) {
        addInputKeys(input, keys);
        firstAt = Math.min(firstAt ?? input.at, input.at);
        lastAt = Math.max(lastAt ?? input.at, input.at);
      }
    }
    return commits;
  });
  if (!block.isFull) return false;
  const insert =
    'INSERT INTO skein.history_block VALUES ($1, $2, $3, $4, $5, $6, $7, $8) ON CONFLICT DO NOTHING';
  await database.query(insert, [
    host.id,
    log,
    span.after,
    block.last,
    firstAt,
    lastAt,
    windowBytes,
    hashKeys(keys),
  ]);
  return true;
}

/**
 * Deletes the window's rows from the oldest blocks until the rest fits in `bytesMax`. For each
 * incarnation, a marker row (sequence 0, class 1) records the last commit that was dropped.
 */
async function trimWindow(database: Database, { id }: StoredHost, bytesMax: number): Promise<void> {
  const excess = await database.query<Span>(
    `SELECT ${SPAN} FROM (
       SELECT after, last, sum(window_bytes) OVER (ORDER BY last DESC) AS total FROM skein.history_block
       WHERE host = $1 AND window_bytes > 0
     ) b WHERE total > $2 ORDER BY b.last`,
    [id, bytesMax],
  );
  for (const { after, last } of excess) {
    await database.query(
      `WITH dropped AS (
         DELETE FROM skein.journal WHERE host = $1 AND class > 0 AND sequence > 0
           AND (incarnation, sequence) > ($2, $3) AND (incarnation, sequence) <= ($4, $5) RETURNING incarnation, sequence
       ), emptied AS (UPDATE skein.history_block SET window_bytes = 0 WHERE host = $1 AND log = ${JOURNAL} AND last = $6)
       INSERT INTO skein.journal
       SELECT $1, incarnation, 0, 1, convert_to('{"droppedTo":' || max(sequence) || '}', 'UTF8'), '' FROM dropped GROUP BY incarnation
       ON CONFLICT (host, incarnation, sequence, class) DO UPDATE SET inputs = excluded.inputs`,
      [id, ...after, ...last, last],
    );
  }
}

async function lastIndexedPlace(from: Queryable, id: number, log: Log): Promise<Place> {
  const query = `SELECT ${SPAN} FROM skein.history_block b WHERE host = $1 AND log = $2 ORDER BY b.last DESC LIMIT 1`;
  return (await from.query<Span>(query, [id, log]))[0]?.last ?? WHOLE_LOG.after;
}

/** Hashes can collide, so readers must check their results. */
function hashKeys(keys: Iterable<string>): number[] {
  return Array.from(keys, (key) => hashIndexKey(key) | 0);
}
