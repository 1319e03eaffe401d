/**
 * The SQLite tables of the memory's keyword index: a contentless FTS5 table of terms, and one small
 * row for each memory. A memory's row id is a serial number followed by four bits for its length
 * class, so a list of row ids is enough to compute BM25.
 */
import { existsSync, rmSync } from 'node:fs';
import { DatabaseSync, type StatementSync } from 'node:sqlite';
import type { memory } from '../../../../core/contracts/index.ts';
import { checkFileFormat, NewerFormatError } from '../../../../runtime/embedded/format-version.ts';
import { duplicateHash, toSearchDocument, indexFingerprint } from './document.ts';
import { LONG_TERM_PREFIX } from './terms.ts';

const LAYOUT = 5; // the file format version; an older file is rebuilt, and a newer one rejected
/**
 * Precedes the saved position. A release with other filter tokens thus finds the index out of date,
 * and indexes again the memories whose fingerprints differ. Unlike a new `LAYOUT`, this keeps the
 * rest of the index.
 */
const TOKENS_VERSION = '2 ';
/** A length class is a memory's number of terms, rounded on a logarithmic scale. */
export const LENGTH_CLASSES = 16;
const CLASSES_PER_DOUBLING = 1.4;
const SELECT_ENTRY = 'SELECT entry.row, entry.id, content, changed FROM';
const JSON_LIST = '(SELECT value FROM json_each(?))';

const SCHEMA = `
  BEGIN;
  CREATE TABLE progress (position TEXT) STRICT;
  INSERT INTO progress VALUES (NULL);
  CREATE TABLE scope (id INTEGER PRIMARY KEY, name TEXT NOT NULL UNIQUE, entries INTEGER NOT NULL, length REAL NOT NULL) STRICT;
  CREATE TABLE entry (
    row INTEGER PRIMARY KEY, id TEXT NOT NULL UNIQUE, scope INTEGER NOT NULL, changed INTEGER NOT NULL,
    content INTEGER NOT NULL, fingerprint INTEGER NOT NULL
  ) STRICT;
  CREATE INDEX newest ON entry (changed);
  CREATE VIRTUAL TABLE words USING fts5 (
    tokens, content = '', contentless_delete = 1, detail = none, tokenize = "ascii tokenchars '.-+#~=^@'"
  );
  CREATE VIRTUAL TABLE vocabulary USING fts5vocab (words, row);
  PRAGMA user_version = ${LAYOUT};
  COMMIT;
`;

export interface Entry {
  readonly row: number;
  readonly id: string;
  /** A hash of the content, which is equal for duplicates. */
  readonly content: number;
  /** When the memory was last changed, in milliseconds since the epoch. */
  readonly changed: number;
}

/** Statistics of the searched scopes, for BM25. `averageLength` is in terms. */
export interface Corpus {
  readonly entries: number;
  readonly averageLength: number;
  /** Whether no other scope has entries, so that a search needs no scope filter. */
  readonly isWhole: boolean;
}

/** The approximate number of terms of the memory with this row id. */
export function approximateTermCount(row: number): number {
  return 2 ** ((row % LENGTH_CLASSES) / CLASSES_PER_DOUBLING);
}

export function rowSerial(row: number): number {
  return Math.floor(row / LENGTH_CLASSES);
}

/**
 * An FTS5 expression that matches any of the tokens. Tokens contain no quotes, so no text is read
 * as an operator.
 */
export function matchAny(tokens: readonly string[]): string {
  return `(${tokens.map((token) => `"${token}"`).join(' OR ')})`;
}

export function matchAll(tokens: readonly string[]): string {
  return `(${tokens.map((token) => `"${token}"`).join(' AND ')})`;
}

export class IndexFile {
  readonly #database: DatabaseSync;
  readonly #statements = new Map<string, StatementSync>();
  /**
   * A cache for `longTerms`. `all` holds the terms that were appended to `text` after it was
   * loaded, so that none is appended twice.
   */
  #longTerms: { readonly all: Set<string>; text: string } | null = null;

  /**
   * Opens the index, replacing a file of an older layout. A null `path` keeps it in RAM.
   * @throws NewerFormatError
   */
  constructor(path: string | null) {
    this.#database = openDatabase(path);
  }

  get position(): string | null {
    const saved = this.#sql('SELECT position FROM progress').get()!['position'] as string | null;
    return saved?.startsWith(TOKENS_VERSION) === true ? saved.slice(TOKENS_VERSION.length) : null;
  }

  get lastRow(): number {
    return Number(this.#sql('SELECT max(row) AS row FROM entry').get()!['row']);
  }

  /**
   * The indexed terms that are long enough to be compound words, as one string with a space before
   * and after each term. It can include terms that no memory has any more.
   */
  get longTerms(): string {
    if (this.#longTerms === null) {
      const sql = `SELECT group_concat(substr(term, 2), ' ') AS terms FROM vocabulary WHERE term >= ? AND term <= ?`;
      const terms = String(
        this.#sql(sql).get(LONG_TERM_PREFIX, `${LONG_TERM_PREFIX}\u{10ffff}`)!['terms'] ?? '',
      );
      this.#longTerms = { all: new Set(), text: ` ${terms} ` };
    }
    return this.#longTerms.text;
  }

  /**
   * Stores or removes (null) memories in one transaction. `position` identifies the last commit of
   * the memory's store that the index reflects, and is null while the index is incomplete.
   */
  update(
    changes: Iterable<readonly [string, memory.EngramRecord | null]>,
    position: string | null,
  ): void {
    this.#database.exec('BEGIN');
    try {
      // FTS5 flushes a new segment to disk, which is slow, whenever row ids stop ascending.
      // Removals are therefore sorted and come first.
      const stale: { readonly row: number; readonly scope: number }[] = [];
      const fresh: (readonly [memory.EngramRecord, number])[] = [];
      for (const [id, record] of changes) {
        const old = this.#sql('SELECT row, scope, fingerprint FROM entry WHERE id = ?').get(id);
        const fingerprint = record === null ? null : indexFingerprint(record);
        if (old?.['fingerprint'] === fingerprint) continue;
        if (old !== undefined) stale.push({ row: Number(old['row']), scope: Number(old['scope']) });
        if (record !== null) fresh.push([record, fingerprint!]);
      }
      const first = rowSerial(this.lastRow) + 1;
      for (const { row, scope } of stale.toSorted((a, b) => a.row - b.row)) {
        this.#remove(row, scope);
      }
      for (const [i, [record, fingerprint]] of fresh.entries()) {
        this.#insert(first + i, record, fingerprint);
      }
      this.#sql('UPDATE progress SET position = ?').run(
        position === null ? null : TOKENS_VERSION + position,
      );
      this.#database.exec('COMMIT');
    } catch (error) {
      if (this.#database.isTransaction) this.#database.exec('ROLLBACK');
      throw error;
    }
  }

  /** The indexed memory ids that sort after `after`, up to and including `last` if it is given. */
  idsBetween(after: string, last: string | null): readonly string[] {
    const rows = this.#sql('SELECT id FROM entry WHERE id > ? AND id <= ?').all(
      after,
      last ?? '\u{10ffff}',
    );
    return rows.map(({ id }) => String(id));
  }

  corpus(scopes: readonly string[]): Corpus {
    const { entries, length, others } = this.#sql(
      `SELECT total(entries) AS entries, total(length) AS length, (SELECT count(*) FROM (SELECT 1 FROM scope LIMIT ?)) - count(*) AS others
       FROM scope WHERE name IN ${JSON_LIST}`,
    ).get(scopes.length + 1, JSON.stringify(scopes)) as {
      entries: number;
      length: number;
      others: number;
    };
    return {
      entries,
      averageLength: Math.max(1, length / Math.max(1, entries)),
      isWhole: others === 0,
    };
  }

  /** The row ids that match an FTS5 expression, ascending. */
  rows(match: string): readonly number[] {
    // Return one JSON string, which SQLite passes to JavaScript several times faster than an object
    // for each row.
    const sql = 'SELECT json_group_array(rowid) AS rows FROM words WHERE words MATCH ?';
    return JSON.parse(String(this.#sql(sql).get(match)!['rows'])) as number[];
  }

  /** Returns the entries with these row ids, in the order given. */
  entriesAt(rows: readonly number[]): readonly Entry[] {
    return this.#entries(
      `${SELECT_ENTRY} json_each(?) CROSS JOIN entry ON row = value`,
      JSON.stringify(rows),
    );
  }

  entriesByIds(ids: readonly string[]): readonly Entry[] {
    return this.#entries(
      `${SELECT_ENTRY} json_each(?) CROSS JOIN entry ON entry.id = value`,
      JSON.stringify(ids),
    );
  }

  /** One page of the entries of these scopes, most recently changed first. */
  newest(
    scopes: readonly string[],
    match: string | null,
    after: Entry | null,
    limit: number,
  ): readonly Entry[] {
    // The unary `+` keeps SQLite from looking rows up by id, so that it walks the index `newest` in
    // order.
    const matching =
      match === null ? '' : 'AND +row IN (SELECT rowid FROM words WHERE words MATCH ?)';
    return this.#entries(
      `${SELECT_ENTRY} entry INDEXED BY newest WHERE (changed, row) < (?, ?) AND scope IN (SELECT id FROM scope WHERE name IN ${JSON_LIST})
       ${matching} ORDER BY changed DESC, row DESC LIMIT ?`,
      after?.changed ?? Number.MAX_SAFE_INTEGER,
      after?.row ?? 0,
      JSON.stringify(scopes),
      ...(match === null ? [] : [match]),
      limit,
    );
  }

  /**
   * Rewrites the index so that no terms of removed memories remain. Returns false if another
   * connection kept the old pages in the write-ahead log.
   */
  scrub(): boolean {
    this.#longTerms = null;
    this.#database.exec("INSERT INTO words (words) VALUES ('optimize'); VACUUM");
    return this.#database.prepare('PRAGMA wal_checkpoint(TRUNCATE)').get()!['busy'] === 0;
  }

  close(): void {
    this.#database.close();
  }

  #insert(serial: number, record: memory.EngramRecord, fingerprint: number): void {
    const { tokens, length } = toSearchDocument(record);
    const lengthClass = Math.min(
      LENGTH_CLASSES - 1,
      Math.round(Math.log2(Math.max(1, length)) * CLASSES_PER_DOUBLING),
    );
    const row = serial * LENGTH_CLASSES + lengthClass;
    // Insert and select separately, because RETURNING would open a savepoint, at which FTS5 writes
    // a segment.
    this.#sql('INSERT OR IGNORE INTO scope (name, entries, length) VALUES (?, 0, 0)').run(
      record.scope,
    );
    const scope = Number(this.#sql('SELECT id FROM scope WHERE name = ?').get(record.scope)!['id']);
    this.#updateScopeTotals(scope, 1, row);
    const values = [
      row,
      record.id,
      scope,
      Math.floor(record.changed),
      duplicateHash(record),
      fingerprint,
    ];
    this.#sql('INSERT INTO entry VALUES (?, ?, ?, ?, ?, ?)').run(...values);
    this.#sql('INSERT INTO words (rowid, tokens) VALUES (?, ?)').run(
      BigInt(row),
      [...tokens].join(' '),
    );
    const known = this.#longTerms;
    if (known === null) return;
    for (const token of tokens) {
      if (!token.startsWith(LONG_TERM_PREFIX) || known.all.has(token)) continue;
      known.all.add(token);
      known.text += `${token.slice(1)} `;
    }
  }

  #remove(row: number, scope: number): void {
    this.#sql('DELETE FROM entry WHERE row = ?').run(row);
    this.#sql('DELETE FROM words WHERE rowid = ?').run(BigInt(row));
    this.#updateScopeTotals(scope, -1, row);
    this.#sql('DELETE FROM scope WHERE id = ? AND entries = 0').run(scope);
  }

  #updateScopeTotals(scope: number, change: number, row: number): void {
    this.#sql('UPDATE scope SET entries = entries + ?, length = length + ? WHERE id = ?').run(
      change,
      change * approximateTermCount(row),
      scope,
    );
  }

  #entries(sql: string, ...values: readonly (string | number)[]): readonly Entry[] {
    return this.#sql(sql).all(...values) as unknown as readonly Entry[];
  }

  #sql(sql: string): StatementSync {
    let statement = this.#statements.get(sql);
    if (statement === undefined) {
      this.#statements.set(sql, (statement = this.#database.prepare(sql)));
    }
    return statement;
  }
}

/**
 * Throws `NewerFormatError` for an index that a later version wrote. A damaged one passes, because
 * it is rebuilt.
 */
export function checkIndexFormat(path: string): void {
  let database: DatabaseSync | null = null;
  try {
    database = new DatabaseSync(path, { readOnly: true, timeout: 5000 });
    checkFileFormat(database, `the search index ${path}`, LAYOUT);
  } catch (error) {
    if (error instanceof NewerFormatError) throw error;
  } finally {
    database?.close();
  }
}

/**
 * Leaves no term of a removed memory in an index that nothing has open. It keeps an index that is
 * current with the store's `position`, because rebuilding a large one is slow, and deletes any
 * other.
 */
export function scrubIndexFile(path: string, position: string | null): void {
  let file: IndexFile | null = null;
  try {
    if (position !== null && existsSync(path)) file = new IndexFile(path);
    if (file?.position === position && file.scrub()) return;
  } catch {
    // A damaged index is deleted too.
  } finally {
    file?.close();
  }
  deleteIndexFile(path);
}

export function deleteIndexFile(path: string): void {
  for (const suffix of ['', '-wal', '-shm']) rmSync(path + suffix, { force: true });
}

function openDatabase(path: string | null): DatabaseSync {
  const database = new DatabaseSync(path ?? ':memory:', { timeout: 5000 });
  try {
    const layout = checkFileFormat(database, `the search index ${path}`, LAYOUT);
    if (layout === LAYOUT || database.prepare('SELECT 1 FROM sqlite_schema').get() === undefined) {
      database.exec(
        'PRAGMA journal_mode = WAL; PRAGMA synchronous = NORMAL; PRAGMA secure_delete = ON; PRAGMA temp_store = MEMORY',
      );
      if (layout !== LAYOUT) database.exec(SCHEMA);
      return database;
    }
  } catch (error) {
    database.close();
    throw error;
  }
  database.close();
  deleteIndexFile(path!);
  return openDatabase(path);
}
