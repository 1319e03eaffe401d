/**
 * Reads the rows of a store's journal in order: first the older rows, from compressed blocks in the
 * `archive` table, and then the recent rows from the `journal` table.
 */
import { hash } from 'node:crypto';
import type { DatabaseSync } from 'node:sqlite';
import type { JournalInput } from '../../../../core/ports/index.ts';
import { hasArchive } from '../../../../migrations/runtime/embedded/store-layouts.ts';
import {
  asBuffer,
  type BlockRow,
  DamagedBlockError,
  packBlock,
  type PackedBlock,
  readBlock,
} from './history-blocks.ts';
import { decryptFromStore, decryptTextFromStore } from '../encryption.ts';
import { expanded, largeValueLoader, parseReferences, type Reference } from '../large-values.ts';

/**
 * A row of the journal. `sequence` numbers the commits of an incarnation from 1. A row with
 * sequence 0 is not a commit, but describes the opening of the store. `class` says how long the row
 * is kept:
 * - 0: until it is pruned.
 * - 1: only up to a size limit, beyond which the oldest rows are dropped. These rows are called the
 *   window.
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
 * The parsed `inputs` column of a row. A commit's inputs are split over up to two rows by how long
 * they are kept, and `n` restores their order.
 */
export interface Inputs {
  readonly inputs: readonly (JournalInput & { readonly n: number })[];
  /** How many inputs of each kind were not journaled since the previous commit. */
  readonly skipped?: Readonly<Record<string, number>> | undefined;
  /** Set if the ledger has a digest of this row: the time of that ledger entry. */
  readonly at?: number;
  /**
   * The row's digest covers a separate salted hash of each input and write (the row's parts), so
   * that one part can be erased without changing the digest. The salts are derived from this seed.
   */
  readonly seed?: string;
  /**
   * These replace `seed` after an erasure: the salts of the remaining parts, and the positions and
   * hashes of the erased parts.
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
 * Returns the rows of one archived group: a block of class 0 rows (`kind` 1) and the block of
 * window rows (`kind` 2) for the same commits. The `first` column of both has the group's number.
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
  const results = hasResults(database)
    ? database.prepare('SELECT value FROM result WHERE hash = ?')
    : null;
  const rows = database
    .prepare(
      'SELECT incarnation, sequence, class, CAST(inputs AS BLOB) AS inputs, writes FROM journal ' +
        'WHERE realm = ? AND host = ? AND (incarnation, sequence) > (?, ?) ORDER BY incarnation, sequence, class',
    )
    .iterate(
      owner['realm']!,
      owner['host']!,
      after.incarnation,
      after.sequence,
    ) as unknown as Iterable<JournalRow>;
  if (results === null) return yield* rows;
  const inline = (reference: string, digest: string): string => {
    const stored = results.get(Buffer.from(digest, 'hex'))?.['value'];
    const value = typeof stored === 'string' ? decryptTextFromStore(database, stored) : null;
    return typeof value === 'string' && hash('sha256', value) === digest
      ? `"outcome":{"status":"done","value":${value}}`
      : reference;
  };
  for (const row of rows) {
    yield {
      ...row,
      inputs: Buffer.from(asBuffer(row.inputs).toString().replaceAll(RESULT_REFERENCE, inline)),
    };
  }
}

/**
 * Version 3 of the schema kept long activity results in the `result` table, and referred to them by
 * hash in this form. `recentRows` replaces each such reference with the result.
 */
const RESULT_REFERENCE = /"outcome":\{"status":"done","value":null,"result":"([0-9a-f]{64})"\}/g;

export function hasResults(database: DatabaseSync): boolean {
  const hasTable =
    database.prepare(`SELECT 1 FROM sqlite_schema WHERE name = 'result'`).get() !== undefined;
  return hasTable && database.prepare('SELECT 1 FROM result LIMIT 1').get() !== undefined;
}

/** A row whose columns may have references to large values. */
export interface StoredRow extends JournalRow {
  readonly shared?: {
    readonly inputs: readonly Reference[];
    readonly writes: readonly Reference[];
    readonly load: (id: number) => Buffer;
  };
}

/**
 * Yields all recent rows with their references, which is several times less data than `recentRows`
 * yields for large payloads.
 */
export function* storedRows(database: DatabaseSync): Generator<StoredRow> {
  if (
    hasResults(database) ||
    database.prepare('SELECT 1 FROM large_value LIMIT 1').get() === undefined
  ) {
    return yield* recentRows(database, START);
  }
  const read = largeValueLoader(database, 'the store', (stored) =>
    decryptFromStore(database, stored),
  );
  const values = new Map<number, Buffer>();
  const load = (id: number): Buffer => values.get(id) ?? values.set(id, read(id)).get(id)!;
  const rows = database
    .prepare('SELECT * FROM main.journal ORDER BY realm, host, incarnation, sequence, class')
    .iterate();
  for (const {
    incarnation,
    sequence,
    class: kind,
    inputs,
    writes,
    inputs_refs: inputsRefs,
    writes_refs: writesRefs,
  } of rows) {
    const packed = writes as Uint8Array;
    const row = {
      incarnation: Number(incarnation),
      sequence: Number(sequence),
      class: Number(kind),
      inputs: Buffer.from(decryptTextFromStore(database, inputs as string)),
      writes: packed.length === 0 ? packed : decryptFromStore(database, packed),
    };
    if (inputsRefs === null && writesRefs === null) {
      yield row;
    } else {
      yield {
        ...row,
        shared: {
          inputs: parseReferences(inputsRefs!),
          writes: parseReferences(writesRefs!),
          load,
        },
      };
    }
  }
}

/** The size of the values that a column refers to, without their escapes. */
export function referencedBytes({ shared }: StoredRow, column: 'inputs' | 'writes'): number {
  return shared?.[column].reduce((sum, [, id]) => sum + shared.load(id).length, 0) ?? 0;
}

export function wholeInputs({ inputs, shared }: StoredRow): Uint8Array {
  return shared === undefined ? inputs : expanded(inputs, shared.inputs, shared.load);
}

/**
 * A row with references has them in a third cell. Each value precedes its first use, as a row with
 * its id and one cell. The block's size counts a value once for each reference.
 */
export function packJournalBlock(rows: readonly StoredRow[]): PackedBlock {
  const packed: BlockRow[] = [];
  const ids = new Set<number>();
  let repeatedBytes = 0;
  for (const { incarnation, sequence, class: kind, inputs, writes, shared } of rows) {
    const cells = [inputs, writes];
    if (shared !== undefined) {
      cells.push(Buffer.from(JSON.stringify([shared.inputs, shared.writes])));
      for (const [, id] of [...shared.inputs, ...shared.writes]) {
        if (ids.has(id)) repeatedBytes += shared.load(id).length;
        else packed.push({ numbers: [id, 0, 0], cells: [shared.load(id)] });
        ids.add(id);
      }
    }
    packed.push({ numbers: [incarnation, sequence, kind], cells });
  }
  const { data, bytes } = packBlock(packed);
  return { data, bytes: bytes + repeatedBytes };
}

/** Returns whole rows. Throws `DamagedBlockError`. */
export function readJournalBlock(database: DatabaseSync, block: number): readonly JournalRow[] {
  const packed = readBlock(database, block);
  const values = new Map(
    packed.flatMap(({ numbers, cells }) => (cells.length === 1 ? [[numbers[0], cells[0]!]] : [])),
  );
  const load = (id: number): Buffer => {
    if (!values.has(id)) throw new RangeError(`it lacks the large value ${id}`);
    return asBuffer(values.get(id)!);
  };
  try {
    return packed.flatMap(
      ({ numbers: [incarnation, sequence, kind], cells: [inputs, writes, references] }) => {
        if (writes === undefined) return [];
        const row = { incarnation, sequence, class: kind, inputs: inputs!, writes };
        if (references === undefined) return row;
        const [inInputs, inWrites] = JSON.parse(asBuffer(references).toString()) as [
          Reference[],
          Reference[],
        ];
        return {
          ...row,
          inputs: expanded(row.inputs, inInputs, load),
          writes: expanded(writes, inWrites, load),
        };
      },
    );
  } catch (cause) {
    throw new DamagedBlockError(block, cause);
  }
}
