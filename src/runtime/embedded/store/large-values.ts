/**
 * Stores a large value once, however many records and recent journal rows contain it. A column has
 * one placeholder byte instead of the value, and its row lists the references in another column.
 * Readers see whole columns through views (see `decodeReads`), so digests and proofs never have a
 * reference. An archive block has its own copy of each value that its rows refer to.
 *
 * References are counted in the transaction that adds or removes them, and a value is deleted with
 * its last one. So code that deletes or overwrites a row must release its references.
 */
import type { DatabaseSync, SQLOutputValue, StatementSync } from 'node:sqlite';
import { StoreError } from '../../../core/ports/store.ts';
import { hasLargeValueTable } from '../../../migrations/runtime/embedded/store-layouts.ts';
import { asBuffer } from '../crypto/stream-key.ts';

/** The count has its own table, because SQLite rewrites a whole row to change one column. */
const TABLES = `
CREATE TABLE large_value (id INTEGER PRIMARY KEY, value BLOB NOT NULL) STRICT;
CREATE TABLE large_value_count (id INTEGER PRIMARY KEY, hash BLOB NOT NULL UNIQUE, refs INTEGER NOT NULL) STRICT;
ALTER TABLE record ADD COLUMN value_refs TEXT;
ALTER TABLE journal ADD COLUMN inputs_refs TEXT;
ALTER TABLE journal ADD COLUMN writes_refs TEXT;
`;
const QUOTE = 0x22;
const BACKSLASH = 0x5c;

/**
 * The byte at the offset `at` stands for the value `id`, escaped `depth` times because it is inside
 * that many JSON strings.
 */
export type Reference = readonly [at: number, id: number, depth: number];

/**
 * Creates the tables and columns if they are missing. Call it in the transaction that opens the
 * store.
 */
export function prepareLargeValues(database: DatabaseSync): void {
  if (!hasLargeValueTable(database)) database.exec(TABLES);
}

/**
 * Defines the SQL function `expanded(bytes, references)`, which throws `StoreError` if a value is
 * missing.
 */
export function defineExpanded(
  database: DatabaseSync,
  path: string,
  decrypt: (stored: Uint8Array) => Uint8Array,
): void {
  const load = largeValueLoader(database, path, decrypt);
  database.function('expanded', (stored, references) =>
    expanded(stored as Uint8Array, parseReferences(references), load),
  );
}

export function largeValueLoader(
  database: DatabaseSync,
  path: string,
  decrypt: (stored: Uint8Array) => Uint8Array,
): (id: number) => Buffer {
  let select: StatementSync | null = null;
  return (id) => {
    const row = (select ??= database.prepare('SELECT value FROM large_value WHERE id = ?')).get(id);
    if (row !== undefined) return asBuffer(decrypt(row['value'] as Uint8Array));
    throw new StoreError(
      'corrupt',
      `${path} has lost its large value ${id}: keep it as evidence, and restore it from a backup`,
    );
  };
}

export function expanded(
  bytes: Uint8Array,
  references: readonly Reference[],
  load: (id: number) => Buffer,
): Uint8Array {
  if (references.length === 0) return bytes;
  const parts: Uint8Array[] = [];
  let copied = 0;
  for (const [at, id, depth] of references) {
    parts.push(bytes.subarray(copied, at), escaped(load(id), depth));
    copied = at + 1;
  }
  return Buffer.concat([...parts, bytes.subarray(copied)]);
}

/** Escapes JSON text as the content of `depth` nested strings. */
export function escaped(value: Buffer, depth: number): Buffer {
  if (depth === 0) return value;
  const result = Buffer.allocUnsafe(value.length * 2);
  let length = 0;
  for (let at = 0, end = value.length; at < end; at++) {
    const byte = value[at]!;
    if (byte === QUOTE || byte === BACKSLASH) result[length++] = BACKSLASH;
    result[length++] = byte;
  }
  return escaped(result.subarray(0, length), depth - 1);
}

/** Collects the references that one transaction adds and removes. */
export class ReferenceCounts {
  readonly #changes = new Map<number, number>();
  readonly #update: StatementSync;
  readonly #deletes: readonly StatementSync[];

  constructor(database: DatabaseSync) {
    this.#update = database.prepare(
      'UPDATE large_value_count SET refs = refs + ? WHERE id = ? RETURNING refs',
    );
    this.#deletes = ['large_value', 'large_value_count'].map((table) =>
      database.prepare(`DELETE FROM ${table} WHERE id = ?`),
    );
  }

  add(id: number, change: number): void {
    this.#changes.set(id, (this.#changes.get(id) ?? 0) + change);
  }

  /** Removes the references of a row, which has only its `_refs` columns. */
  release(row: Readonly<Record<string, SQLOutputValue>>): void {
    for (const column of Object.values(row)) {
      for (const [, id] of parseReferences(column)) this.add(id, -1);
    }
  }

  /**
   * Stores the counts and deletes the values that have no reference. Call it after the
   * transaction's other writes.
   */
  apply(): void {
    for (const [id, change] of this.#changes) {
      if (this.#update.get(change, id)?.['refs'] === 0) {
        for (const statement of this.#deletes) statement.run(id);
      }
    }
    this.#changes.clear();
  }
}

/**
 * Releases the references of the journal rows that match `where`. Their transaction must then
 * delete or overwrite them.
 */
export function releaseJournalRows(
  database: DatabaseSync,
  where: string,
  keys: readonly (readonly (string | number)[])[],
): void {
  const counts = new ReferenceCounts(database);
  const select = database.prepare(
    `SELECT inputs_refs, writes_refs FROM main.journal WHERE ${where} AND coalesce(inputs_refs, writes_refs) IS NOT NULL`,
  );
  for (const key of keys) for (const row of select.all(...key)) counts.release(row);
  counts.apply();
}

export function parseReferences(column: SQLOutputValue): readonly Reference[] {
  return typeof column === 'string' ? (JSON.parse(column) as Reference[]) : [];
}
