/**
 * Reads the rows of a store's journal in order: first the older rows, from compressed blocks in the `archive` table, and then the
 * recent rows from the `journal` table.
 */
import { hash } from 'node:crypto';
import type { DatabaseSync } from 'node:sqlite';
import type { JournalInput } from '../../../core/ports/index.ts';
import { asBuffer, hasArchive, packBlock, type PackedBlock, readBlock } from './history-blocks.ts';
import { decryptTextFromStore } from './encryption.ts';

/**
 * A row of the journal. `sequence` numbers the commits of an incarnation from 1. A row with sequence 0 is not a commit, but
 * describes the opening of the store. `class` says how long the row is kept:
 * - 0: until it is pruned.
 * - 1: only up to a size limit, beyond which the oldest rows are dropped. These rows are called the window.
 * - 2: like 1, but only for a row with sequence 0 that has the initial records.
 */
export interface JournalRow {
  readonly incarnation: number;
  readonly sequence: number;
  readonly class: number;
  /** JSON of the type `Inputs`, as UTF-8. */
  readonly inputs: Uint8Array;
  readonly writes: Uint8Array;
}

/**
 * The parsed `inputs` column of a row. A commit's inputs are split over up to two rows by how long they are kept, and `n`
 * restores their order.
 */
export interface Inputs {
  readonly inputs: readonly (JournalInput & { readonly n: number })[];
  /** How many inputs of each kind were not journaled since the previous commit. */
  readonly skipped?: Readonly<Record<string, number>> | undefined;
  /** Set if the ledger has a digest of this row: the time of that ledger entry. */
  readonly at?: number;
  /**
   * The row's digest covers a separate salted hash of each input and write (the row's parts), so that one part can be erased
   * without changing the digest. The salts are derived from this seed.
   */
  readonly seed?: string;
  /**
   * These replace `seed` after an erasure: the salts of the remaining parts, and the positions and hashes of the erased parts.
   */
  readonly salts?: readonly string[];
  readonly erased?: readonly (readonly [position: number, leaf: string])[];
}

export type Position = Pick<JournalRow, 'incarnation' | 'sequence'>;

export const START: Position = { incarnation: 0, sequence: 0 };

export function comparePositions(a: Position, b: Position): number {
  return a.incarnation - b.incarnation || a.sequence - b.sequence;
}

export function parseInputs({ sequence, inputs }: JournalRow): Inputs {
  return sequence === 0 ? { inputs: [] } : (JSON.parse(asBuffer(inputs).toString()) as Inputs);
}

export function* journalRows(database: DatabaseSync): Generator<JournalRow> {
  const groups = hasArchive(database)
    ? database.prepare('SELECT DISTINCT first FROM archive WHERE kind > 0 ORDER BY first').all()
    : [];
  for (const { first } of groups) yield* groupRows(database, Number(first));
  yield* recentRows(database, START);
}

/** Yields the rows after a position. It reads at most one archived group that has earlier rows. */
export function* journalRowsAfter(database: DatabaseSync, after: Position): Generator<JournalRow> {
  const isLater = (row: Position): boolean => comparePositions(row, after) > 0;
  const groups: number[] = [];
  const newestFirst = 'SELECT DISTINCT first FROM archive WHERE kind > 0 ORDER BY first DESC';
  for (const { first } of hasArchive(database) ? database.prepare(newestFirst).all() : []) {
    groups.push(Number(first));
    if (!groupRows(database, Number(first)).every(isLater)) break;
  }
  for (const group of groups.toReversed()) yield* groupRows(database, group).filter(isLater);
  yield* recentRows(database, after);
}

/**
 * Returns the rows of one archived group: a block of class 0 rows (`kind` 1) and the block of window rows (`kind` 2) for the same
 * commits. The `first` column of both has the group's number.
 */
export function groupRows(database: DatabaseSync, group: number): readonly JournalRow[] {
  return database
    .prepare('SELECT id FROM archive WHERE kind IN (1, 2) AND first = ? ORDER BY kind')
    .all(group)
    .flatMap(({ id }) => readJournalBlock(database, Number(id)))
    .toSorted(comparePositions);
}

/** Yields the rows after a position that are not archived yet. */
export function* recentRows(database: DatabaseSync, after: Position): Generator<JournalRow> {
  const owner = database.prepare('SELECT realm, host FROM host').get();
  if (owner === undefined) return;
  const results = hasResults(database) ? database.prepare('SELECT value FROM result WHERE hash = ?') : null;
  const rows = database
    .prepare(
      'SELECT incarnation, sequence, class, CAST(inputs AS BLOB) AS inputs, writes FROM journal ' +
        'WHERE realm = ? AND host = ? AND (incarnation, sequence) > (?, ?) ORDER BY incarnation, sequence, class',
    )
    .iterate(owner['realm']!, owner['host']!, after.incarnation, after.sequence) as unknown as Iterable<JournalRow>;
  if (results === null) return yield* rows;
  const inline = (reference: string, digest: string): string => {
    const stored = results.get(Buffer.from(digest, 'hex'))?.['value'];
    const value = typeof stored === 'string' ? decryptTextFromStore(database, stored) : null;
    return typeof value === 'string' && hash('sha256', value) === digest
      ? `"outcome":{"status":"done","value":${value}}`
      : reference;
  };
  for (const row of rows)
    yield { ...row, inputs: Buffer.from(asBuffer(row.inputs).toString().replaceAll(RESULT_REFERENCE, inline)) };
}

/**
 * Version 3 of the schema kept long activity results in the `result` table, and referred to them by hash in this form.
 * `recentRows` replaces each such reference with the result.
 */
const RESULT_REFERENCE = /"outcome":\{"status":"done","value":null,"result":"([0-9a-f]{64})"\}/g;

export function hasResults(database: DatabaseSync): boolean {
  const hasTable = database.prepare(`SELECT 1 FROM sqlite_schema WHERE name = 'result'`).get() !== undefined;
  return hasTable && database.prepare('SELECT 1 FROM result LIMIT 1').get() !== undefined;
}

export function packJournalBlock(rows: readonly JournalRow[]): PackedBlock {
  return packBlock(rows.map((row) => ({ numbers: [row.incarnation, row.sequence, row.class], cells: [row.inputs, row.writes] })));
}

export function readJournalBlock(database: DatabaseSync, block: number): readonly JournalRow[] {
  return readBlock(database, block).map(({ numbers: [incarnation, sequence, kind], cells: [inputs, writes] }) => ({
    incarnation,
    sequence,
    class: kind,
    inputs: inputs!,
    writes: writes!,
  }));
}
