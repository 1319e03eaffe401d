/**
 * Moves the large values of a commit into the table of `large-values.ts`. A large value is a
 * string, array or object of several kilobytes that contains no other. The search decides only how
 * much is shared: any bytes are restored exactly.
 */
import { hash } from 'node:crypto';
import type { DatabaseSync, StatementSync } from 'node:sqlite';
import { asBuffer } from '../crypto/stream-key.ts';
import { decryptFromStore, encryptForStore } from './encryption.ts';
import { type Reference, ReferenceCounts } from './large-values.ts';
import { LARGE_VALUE_BYTES } from './packing.ts';

/**
 * Not valid anywhere in JSON, so a reader that bypasses the views cannot mistake a column for a
 * whole one.
 */
const PLACEHOLDER = Uint8Array.of(1);
const DEPTH_MAX = 3;
const QUOTE = 0x22;
const BACKSLASH = 0x5c;
const OPEN_ARRAY = 0x5b;
const CLOSE_ARRAY = 0x5d;
const OPEN_OBJECT = 0x7b;
const CLOSE_OBJECT = 0x7d;
/** Up to this length, a loop finds the end of a string sooner than a native search. */
const SHORT_STRING_BYTES = 48;

/** `depth` is the number of JSON strings around the range. */
type Range = readonly [start: number, end: number, depth: number];

/** A range of the packet that is the stored value `id`. */
interface Match {
  readonly start: number;
  readonly end: number;
  readonly id: number;
  readonly depth: number;
}

/** The stored form of a column, and its `_refs` column. */
type Column = readonly [bytes: Uint8Array, references: string | null];

/** Every argument must be a view of the packet that the current transaction writes. */
export class LargeValueWriter {
  readonly counts: ReferenceCounts;
  readonly #database: DatabaseSync;
  readonly #isEnabled: boolean;
  readonly #select: StatementSync;
  readonly #insert: StatementSync;
  readonly #insertCount: StatementSync;
  readonly #retire: StatementSync;
  /** The ids of the values that this transaction has stored or found intact, by their hash. */
  readonly #intact = new Map<string, number>();
  /** The large values in the records that were written since the last journal row. */
  #written: Match[] = [];

  constructor(database: DatabaseSync, isEnabled: boolean) {
    this.counts = new ReferenceCounts(database);
    this.#database = database;
    this.#isEnabled = isEnabled;
    this.#select = database.prepare(
      'SELECT id, refs, value FROM large_value_count LEFT JOIN large_value USING (id) WHERE hash = ?',
    );
    // The id of a lost value is not used again, because rows still refer to it.
    const lastId = (table: string): string => `coalesce((SELECT max(id) FROM ${table}), 0)`;
    this.#insert = database.prepare(
      `INSERT INTO large_value VALUES (1 + max(${lastId('large_value')}, ${lastId('large_value_count')}), ?)`,
    );
    this.#retire = database.prepare(
      `UPDATE large_value_count SET hash = CAST('damaged ' || id AS BLOB) WHERE id = ?`,
    );
    this.#insertCount = database.prepare('INSERT INTO large_value_count VALUES (?, ?, 0)');
  }

  record(value: Uint8Array): Column {
    if (!this.#isEnabled || value.length < LARGE_VALUE_BYTES) return [value, null];
    const matches = this.#match(value, true);
    this.#written.push(...matches);
    return this.#replace(value, matches);
  }

  /**
   * Call it after `record` for the commit's writes. Inputs refer only to values that are stored
   * already, because a long list of small inputs would pass for a large value.
   */
  journalRow(inputs: Uint8Array, writes: Uint8Array): readonly [inputs: Column, writes: Column] {
    const written = this.#written.filter(({ start }) => start >= writes.byteOffset);
    this.#written = [];
    return [
      this.#replace(inputs, written.length === 0 ? [] : this.#match(inputs, false)),
      this.#replace(writes, written),
    ];
  }

  /** Call it last in each transaction. */
  flush(): void {
    this.#written = [];
    this.#intact.clear();
    this.counts.apply();
  }

  #match(column: Uint8Array, mayInsert: boolean): readonly Match[] {
    const bytes = asBuffer(column);
    return findLargeValues(bytes, 0).flatMap(([start, end, nesting]) => {
      const [value, depth] = unescaped(bytes.subarray(start, end), nesting);
      const digest = hash('sha256', value, 'buffer');
      const name = digest.toString('latin1');
      let id = this.#intact.get(name) ?? this.#findIntact(digest, value);
      if (id === undefined) {
        if (!mayInsert) return [];
        id = Number(this.#insert.run(encryptForStore(this.#database, value)).lastInsertRowid);
        this.#insertCount.run(id, digest);
      }
      this.#intact.set(name, id);
      return { start: column.byteOffset + start, end: column.byteOffset + end, id, depth };
    });
  }

  /**
   * A damaged copy loses its hash, so that nothing new refers to it. It stays as evidence while
   * older rows do.
   */
  #findIntact(digest: Buffer, value: Buffer): number | undefined {
    const row = this.#select.get(digest) as
      | { id: number; refs: number; value: Uint8Array | null }
      | undefined;
    if (row === undefined) return undefined;
    try {
      if (
        row.refs > 0 &&
        row.value !== null &&
        value.equals(decryptFromStore(this.#database, row.value))
      ) {
        return row.id;
      }
    } catch {
      // It cannot be decrypted, so it is damaged too.
    }
    this.#retire.run(row.id);
    return undefined;
  }

  #replace(column: Uint8Array, matches: readonly Match[]): Column {
    if (matches.length === 0) return [column, null];
    const parts: Uint8Array[] = [];
    const references: Reference[] = [];
    let copied = 0;
    let length = 0;
    for (const { start, end, id, depth } of matches) {
      const kept = column.subarray(copied, start - column.byteOffset);
      parts.push(kept, PLACEHOLDER);
      references.push([length + kept.length, id, depth]);
      length += kept.length + 1;
      copied = end - column.byteOffset;
      this.counts.add(id, 1);
    }
    return [Buffer.concat([...parts, column.subarray(copied)]), JSON.stringify(references)];
  }
}

/**
 * Returns disjoint ranges in order; that of a string excludes its quotes. Records keep messages and
 * step results as JSON text in a string, so such strings are searched too.
 */
export function findLargeValues(json: Buffer, depth: number): readonly Range[] {
  const found: Range[] = [];
  const open: number[] = [];
  const quoteEscapes = (1 << depth) - 1;
  for (let at = 0, size = json.length; at < size; at++) {
    const byte = json[at];
    if (byte === QUOTE) {
      const start = at + 1;
      at = closingQuote(json, start, quoteEscapes);
      if (at < 0) break;
      const end = at - quoteEscapes;
      if (end - start < LARGE_VALUE_BYTES) continue;
      const mayBeJson =
        json[start] === OPEN_OBJECT || json[start] === OPEN_ARRAY || json[start] === BACKSLASH;
      const inner =
        mayBeJson && depth < DEPTH_MAX ? findLargeValues(json.subarray(start, end), depth + 1) : [];
      if (inner.length === 0) found.push([start, end, depth]);
      for (const [from, to, nesting] of inner) found.push([start + from, start + to, nesting]);
    } else if (byte === OPEN_OBJECT || byte === OPEN_ARRAY) {
      open.push(at);
    } else if (byte === CLOSE_OBJECT || byte === CLOSE_ARRAY) {
      const start = open.pop() ?? at;
      // A column is never moved as a whole, because the indexes of dead letters read its first
      // fields.
      if (depth === 0 && start === 0) continue;
      if (at + 1 - start >= LARGE_VALUE_BYTES && (found.at(-1)?.[1] ?? 0) <= start) {
        found.push([start, at + 1, depth]);
      }
    }
  }
  return found;
}

/**
 * Returns the offset of the quote that ends a string, or -1 if there is none. `escapes` backslashes
 * belong to that quote.
 */
function closingQuote(json: Buffer, from: number, escapes: number): number {
  for (let at = from, searchAt = from + SHORT_STRING_BYTES, size = json.length; at < size; at++) {
    if (at === searchAt) at = json.indexOf(QUOTE, at);
    if (at < 0) break;
    if (json[at] !== QUOTE) continue;
    let backslashes = 0;
    while (json[at - backslashes - 1] === BACKSLASH) backslashes += 1;
    if ((backslashes & (2 * escapes + 1)) === escapes) return at;
    searchAt = at + SHORT_STRING_BYTES;
  }
  return -1;
}

/**
 * Removes up to `depth` levels of escapes from JSON text, as far as a reader would restore them
 * exactly. Returns how many.
 */
export function unescaped(bytes: Buffer, depth: number): readonly [value: Buffer, depth: number] {
  if (depth === 0 || !bytes.includes(BACKSLASH)) return [bytes, 0];
  const result = Buffer.allocUnsafe(bytes.length);
  let length = 0;
  for (let at = 0, end = bytes.length; at < end; at++) {
    let byte = bytes[at]!;
    if (byte === QUOTE) return [bytes, 0];
    if (byte === BACKSLASH) {
      byte = bytes[++at] ?? 0;
      if (byte !== QUOTE && byte !== BACKSLASH) return [bytes, 0];
    }
    result[length++] = byte;
  }
  const [value, removed] = unescaped(result.subarray(0, length), depth - 1);
  return [value, removed + 1];
}
