/**
 * Moves the oldest rows of the `segment` (ledger) and `journal` tables into compressed, indexed
 * blocks in the `archive` table. Call every function inside a transaction.
 *
 * There are three kinds of block:
 * - A ledger block has ledger entries.
 * - A journal block has the journal rows of class 0, which are kept until they are pruned.
 * - A window block has the other journal rows. They form the "window", which is kept only up to a
 *   size limit. They have blocks of their own so that the oldest can be dropped.
 */
import type { DatabaseSync } from 'node:sqlite';
import { LEDGER_HEADER_BYTES } from '../../../../core/protocol/ledger.ts';
import { readStoreLayout, SHARED_BLOCKS_LAYOUT } from '../database.ts';
import { encryptForStore } from '../encryption.ts';
import { addEntryUsers, addErasureKeys, COMPLETE_MARKS } from './erasure-keys.ts';
import {
  asBuffer,
  JOURNAL_BLOCK,
  LEDGER_BLOCK,
  type PackedBlock,
  WINDOW_BLOCK,
} from './history-blocks.ts';
import { addEntryKeys, addInputKeys, indexBlock } from './history-index.ts';
import {
  comparePositions,
  type JournalRow,
  packJournalBlock,
  parseInputs,
  readJournalBlock,
  referencedBytes,
  type StoredRow,
  storedRows,
  wholeInputs,
} from './journal-rows.ts';
import { DIGESTED_REALM } from './journal.ts';
import { expanded, releaseJournalRows } from '../large-values.ts';
import { hasLargeValues } from '../packing.ts';
import { packSegments, type SegmentRow } from '../ledger/segment-blocks.ts';

/**
 * A block ends with the first row that takes it beyond these sizes. They are small because a block
 * is always decompressed whole, and a ledger proof reads about twenty blocks.
 */
export const JOURNAL_BYTES_MAX: number = 2 * 1024 * 1024;
const LEDGER_BYTES_MAX = 1024 * 1024;
/**
 * A payload recurs in the commits of its message's input, steps and result, and is stored once only
 * if they are in one block. With many messages in flight, megabytes lie between them. Such a block
 * is still quick to read, because it has few inputs.
 */
const LARGE_VALUES_DIVISOR = 8;

/** What a row counts towards the size of a journal block, in bytes. */
export function rowWeight({ inputs, writes }: Pick<JournalRow, 'inputs' | 'writes'>): number {
  return (
    (inputs.length + writes.length) / (hasLargeValues(inputs, writes) ? LARGE_VALUES_DIVISOR : 1)
  );
}

/** Like `rowWeight` of the whole row. */
function storedWeight(row: StoredRow): number {
  if (row.shared === undefined) return rowWeight(row);
  const largeBytes = referencedBytes(row, 'writes');
  const bytes = row.inputs.length + row.writes.length + referencedBytes(row, 'inputs') + largeBytes;
  return largeBytes * 3 > bytes ? bytes / LARGE_VALUES_DIVISOR : bytes;
}

export interface Owner {
  readonly realm: string;
  readonly host: string;
}

export interface Archived {
  /** The bytes removed from the two tables, with journal rows counted by `rowWeight`. */
  readonly bytes: number;
  /** The uncompressed size of the new window block, or 0 if there is none. */
  readonly windowBytes: number;
  /** True if more rows may be waiting. */
  readonly more: boolean;
}

/**
 * Archives one block's worth of rows from each table. Does nothing if they total fewer than
 * `bytesMin` bytes.
 */
export function archiveRows(
  database: DatabaseSync,
  { realm, host }: Owner,
  bytesMin: number,
): Archived {
  const journal: StoredRow[] = [];
  let journalBytes = 0;
  for (const row of storedRows(database)) {
    // Stop only between two commits, so that the rows of one commit stay together.
    if (journalBytes >= JOURNAL_BYTES_MAX && comparePositions(row, journal.at(-1)!) > 0) break;
    journal.push(row);
    journalBytes += storedWeight(row);
  }
  const segments: SegmentRow[] = [];
  let ledgerBytes = 0;
  const rows = database
    .prepare('SELECT * FROM segment WHERE realm = ? AND host = ? ORDER BY first')
    .iterate(realm, host);
  for (const row of rows as unknown as Iterable<SegmentRow>) {
    segments.push(row);
    ledgerBytes += row.headers.length + row.bodies.length + row.leaves.length * 3;
    if (ledgerBytes >= LEDGER_BYTES_MAX) break;
  }
  const bytes = journalBytes + ledgerBytes;
  if (bytes < bytesMin) return { bytes: 0, windowBytes: 0, more: false };
  const more = journalBytes >= JOURNAL_BYTES_MAX || ledgerBytes >= LEDGER_BYTES_MAX;
  if (segments.length > 0) {
    addLedgerBlock(database, segments);
    database
      .prepare('DELETE FROM main.segment WHERE realm = ? AND host = ? AND first <= ?')
      .run(realm, host, segments.at(-1)!.first);
  }
  const last = journal.at(-1);
  if (last === undefined) return { bytes, windowBytes: 0, more };
  // The journal block and the window block of the same commits share this number, which is stored
  // in `archive.first`.
  const group = Number(
    database.prepare('SELECT coalesce(max(id), 0) + 1 AS id FROM archive').get()!['id'],
  );
  addJournalBlock(
    database,
    { kind: JOURNAL_BLOCK, first: group, realm },
    journal.filter((row) => row.class === 0),
  );
  const windowBytes = addJournalBlock(
    database,
    { kind: WINDOW_BLOCK, first: group, realm },
    journal.filter((row) => row.class !== 0),
  );
  const archived = 'realm = ? AND host = ? AND (incarnation, sequence) <= (?, ?)';
  const key = [realm, host, last.incarnation, last.sequence];
  releaseJournalRows(database, archived, [key]);
  database.prepare(`DELETE FROM main.journal WHERE ${archived}`).run(...key);
  return { bytes, windowBytes, more };
}

/**
 * Returns the uncompressed size of all window blocks that were not dropped. A dropped block has
 * `live = 0`.
 */
export function archivedWindowBytes(database: DatabaseSync): number {
  const sql = 'SELECT coalesce(sum(bytes), 0) AS bytes FROM archive WHERE kind = ? AND live > 0';
  return Number(database.prepare(sql).get(WINDOW_BLOCK)!['bytes']);
}

/**
 * Drops the rows of the oldest window block. Returns the block's former size, or 0 if there is no
 * such block.
 *
 * The block keeps one marker row per incarnation (sequence 0, class 1), so that readers can report
 * the gap. The marker's `droppedTo` is the last commit that was dropped.
 */
export function dropOldestWindow(database: DatabaseSync): number {
  const oldest = database
    .prepare('SELECT id, bytes FROM archive WHERE kind = ? AND live > 0 ORDER BY first LIMIT 1')
    .get(WINDOW_BLOCK);
  if (oldest === undefined) return 0;
  const markers = new Map<number, JournalRow>();
  for (const row of readJournalBlock(database, Number(oldest['id']))) {
    const marker = {
      ...row,
      sequence: 0,
      class: 1,
      inputs: Buffer.from(JSON.stringify({ droppedTo: row.sequence })),
      writes: Buffer.alloc(0),
    };
    const isMarker = row.sequence === 0 && row.class === 1;
    if (row.sequence > 0 || !markers.has(row.incarnation)) {
      markers.set(row.incarnation, isMarker ? row : marker);
    }
  }
  const { data, bytes } = packJournalBlock([...markers.values()]);
  database
    .prepare('UPDATE archive SET live = 0, bytes = ?, data = ? WHERE id = ?')
    .run(bytes, encryptForStore(database, data), oldest['id']!);
  return Number(oldest['bytes']);
}

function addLedgerBlock(database: DatabaseSync, rows: readonly SegmentRow[]): void {
  const keys = new Set(COMPLETE_MARKS);
  const times = new TimeRange();
  for (const { headers, bodies } of rows) {
    addEntryKeys(headers, bodies, keys);
    addEntryUsers(bodies, keys);
    const bytes = asBuffer(headers);
    // An entry's time is in bytes 18 to 23 of its header.
    for (let at = 0; at + LEDGER_HEADER_BYTES <= bytes.length; at += LEDGER_HEADER_BYTES) {
      times.add(bytes.readUIntBE(at + 18, 6));
    }
  }
  const count = rows.reduce((sum, row) => sum + row.count, 0);
  addBlock(
    database,
    { kind: LEDGER_BLOCK, first: rows[0]!.first, count, times, keys },
    packSegments(rows),
  );
}

/** Adds a journal or window block, and returns its uncompressed size. */
function addJournalBlock(
  database: DatabaseSync,
  { kind, first, realm }: Pick<BlockMetadata, 'kind' | 'first'> & Pick<Owner, 'realm'>,
  rows: readonly StoredRow[],
): number {
  if (rows.length === 0) return 0;
  const isFleet = realm === DIGESTED_REALM;
  const keys = new Set(isFleet ? COMPLETE_MARKS : []);
  const times = new TimeRange();
  for (const row of rows) {
    try {
      const { shared } = row;
      const writes =
        shared === undefined ? row.writes : expanded(row.writes, shared.writes, shared.load);
      const whole = { ...row, inputs: wholeInputs(row), writes };
      const { inputs, at } = parseInputs(whole);
      if (at !== undefined) times.add(at);
      for (const input of inputs) {
        addInputKeys(input, keys);
        times.add(input.at);
      }
      if (isFleet) addErasureKeys(whole, keys, null, { inputs });
    } catch {
      // A damaged row is archived unchanged and unindexed. It is reported when it is read.
      for (const mark of COMPLETE_MARKS) keys.delete(mark);
    }
  }
  const packed = packJournalBlock(rows);
  if (
    rows.some(({ shared }) => shared !== undefined) &&
    readStoreLayout(database, 'the store') < SHARED_BLOCKS_LAYOUT
  ) {
    database.exec(`PRAGMA user_version = ${SHARED_BLOCKS_LAYOUT}`);
  }
  addBlock(database, { kind, first, count: rows.length, times, keys }, packed);
  return packed.bytes;
}

/**
 * `first` is the index of a ledger block's first entry, or a journal block's group number. `keys`
 * are the ids that the block mentions, under which it is indexed.
 */
interface BlockMetadata {
  readonly kind: number;
  readonly first: number;
  readonly count: number;
  readonly times: TimeRange;
  readonly keys: ReadonlySet<string>;
}

function addBlock(
  database: DatabaseSync,
  { kind, first, count, times, keys }: BlockMetadata,
  { data, bytes }: PackedBlock,
): void {
  const [from, to] =
    times.first <= times.last ? [times.first, times.last] : [Date.now(), Date.now()];
  const { lastInsertRowid } = database
    .prepare('INSERT INTO archive VALUES (NULL, ?, ?, ?, ?, ?, ?, ?, ?)')
    .run(kind, first, count, count, from, to, bytes, encryptForStore(database, data));
  indexBlock(database, Number(lastInsertRowid), keys);
}

class TimeRange {
  first = Infinity;
  last = -Infinity;

  add(time: number): void {
    if (time < this.first) this.first = Math.floor(time);
    if (time > this.last) this.last = Math.ceil(time);
  }
}
