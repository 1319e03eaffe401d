/**
 * Implements the `Query` port, which searches one host's records, with an in-memory SQLite
 * database: a table of records and an FTS5 index over their strings. It is fed only by the host's
 * commits. Writes are buffered and indexed lazily by the next query, so a record that changed many
 * times is indexed once.
 */
import { DatabaseSync, type SQLInputValue, type StatementSync } from 'node:sqlite';
import type { Json } from '../../core/kernel/index.ts';
import type { RecordWrite } from '../../core/ports/index.ts';
import {
  QueryError,
  type Query,
  type QueryAnswer,
  type QueryFilter,
  type QueryRequest,
} from '../../core/ports/query.ts';

const LIMIT_MAX = 1000;
const FILTERS_MAX = 16; // each becomes a condition in one SQL statement
const WORDS_MAX = 64; // in the search text
// Buffered changes: about 20 MB of small records, or half a second of indexing.
const BUFFERED_MAX = 20_000;
const RANKED_MAX = 2000; // records ranked by relevance per query, which takes about 2 ms

const SCHEMA = `
  CREATE TABLE record (
    id INTEGER PRIMARY KEY, actor TEXT NOT NULL, "table" TEXT NOT NULL, key TEXT NOT NULL,
    version INTEGER NOT NULL, value TEXT NOT NULL, UNIQUE (actor, "table", key)
  ) STRICT;
  CREATE INDEX newest ON record (actor, "table");
  CREATE VIRTUAL TABLE words USING fts5 (
    texts, content = '', contentless_delete = 1, tokenize = "unicode61 remove_diacritics 0", prefix = '2 3'
  );
`;

export class SqliteQuery implements Query {
  readonly #database: DatabaseSync;
  readonly #selectByKey: StatementSync;
  readonly #selectById: StatementSync;
  readonly #remove: StatementSync;
  readonly #insert: StatementSync;
  readonly #insertWords: StatementSync;
  readonly #removeWords: StatementSync;
  #buffered = new Map<string, RecordWrite>();
  /**
   * True if the buffered writes are the complete state, so that indexed records missing from them
   * must be removed.
   */
  #isFullReload = false;
  #closed = false;

  constructor() {
    this.#database = new DatabaseSync(':memory:');
    this.#database.exec(SCHEMA);
    const prepare = (sql: string): StatementSync => this.#database.prepare(sql);
    this.#selectByKey = prepare(
      'SELECT id, value FROM record WHERE actor = ? AND "table" = ? AND key = ?',
    );
    this.#selectById = prepare('SELECT key, version, value FROM record WHERE id = ?');
    this.#remove = prepare('DELETE FROM record WHERE id = ?');
    this.#removeWords = prepare('DELETE FROM words WHERE rowid = ?');
    this.#insert = prepare(
      'INSERT INTO record (actor, "table", key, version, value) VALUES (?, ?, ?, ?, ?) RETURNING id',
    );
    this.#insertWords = prepare('INSERT INTO words (rowid, texts) VALUES (?, ?)');
  }

  /**
   * Buffers committed writes in order. If `loaded` is true, they are the complete state and replace
   * everything indexed so far.
   */
  apply(writes: readonly RecordWrite[], loaded: boolean): void {
    if (loaded) {
      this.#buffered.clear();
      this.#isFullReload = true;
    }
    for (const write of writes) {
      this.#buffered.set(JSON.stringify([write.actor, write.table, write.key]), write);
    }
    if (this.#buffered.size > BUFFERED_MAX && !loaded) this.#index();
  }

  find(
    request: QueryRequest,
    done: (error: QueryError | null, answer: QueryAnswer | null) => void,
  ): void {
    setImmediate(() => {
      let error: QueryError | null = null;
      let answer: QueryAnswer | null = null;
      try {
        if (this.#closed) throw new QueryError('failed', 'the index was closed');
        answer = this.#runQuery(request);
      } catch (cause) {
        const detail = cause instanceof Error ? cause.message : String(cause);
        error =
          cause instanceof QueryError
            ? cause
            : new QueryError('failed', `the index failed: ${detail}`, { cause });
      }
      done(error, answer);
    });
  }

  close(): void {
    if (this.#closed) return;
    this.#closed = true;
    this.#database.close();
  }

  #runQuery(request: QueryRequest): QueryAnswer {
    const { room: actor, table, text = '', filters = [], limit, cursor, order = 'key' } = request;
    if (!Number.isInteger(limit) || limit < 1 || limit > LIMIT_MAX) {
      throw new QueryError('invalid', `limit must be 1 to ${LIMIT_MAX}, got ${limit}`);
    }
    if (filters.length > FILTERS_MAX) {
      throw new QueryError(
        'invalid',
        `the query has ${filters.length} filters, the limit is ${FILTERS_MAX}`,
      );
    }
    this.#index();
    const conditions = ['actor = ?', '"table" = ?'];
    const values: SQLInputValue[] = [actor, table];
    for (const filter of filters) conditions.push(filterToSql(filter, values));
    const words = toSearchTerms(text);
    if (order === 'best') {
      return { records: this.#findBestMatches(words, conditions, values, limit), cursor: null };
    }
    if (cursor !== undefined) {
      conditions.push('key > ?');
      values.push(cursor);
    }
    const match = words.map((word) => `texts : ${word}`).join(' AND ');
    if (match !== '') {
      conditions.push('id IN (SELECT rowid FROM words WHERE words MATCH ?)');
      values.push(match);
    }
    const sql = `SELECT key, version, value FROM record WHERE ${conditions.join(' AND ')} ORDER BY key LIMIT ?`;
    const rows = this.#rows(sql, [...values, limit + 1]);
    const records = rows.slice(0, limit);
    return { records, cursor: rows.length > limit ? records.at(-1)!.key : null };
  }

  /**
   * Returns the most relevant records. Ranking costs 1 to 2 us per record, so only the matches of
   * the rarest words are ranked, up to `RANKED_MAX` records in total. If those do not fill the
   * page, matches of the other words follow, newest first.
   */
  #findBestMatches(
    words: readonly string[],
    conditions: readonly string[],
    values: readonly SQLInputValue[],
    limit: number,
  ): QueryAnswer['records'] {
    const where = conditions.join(' AND ');
    if (words.length === 0) {
      return this.#rows(
        `SELECT key, version, value FROM record WHERE ${where} ORDER BY id DESC LIMIT ?`,
        [...values, limit],
      );
    }
    const count = this.#database.prepare(
      'SELECT count(*) AS n FROM (SELECT 1 FROM words WHERE words MATCH ? LIMIT ?)',
    );
    const rare: string[] = [];
    let rankBudget = RANKED_MAX;
    const matchCounts = words.map((word) => {
      const { n } = count.get(`texts : ${word}`, RANKED_MAX + 1) as { readonly n: number };
      return { word, n };
    });
    for (const { word, n } of matchCounts.toSorted((a, b) => a.n - b.n)) {
      if (n > 0 && (rankBudget -= n) >= 0) rare.push(word);
    }
    // Select ids first, so that values are read only for the records that are returned.
    const selectTopMatches = (
      order: string,
      matchWords: readonly string[],
    ): QueryAnswer['records'] =>
      this.#database
        .prepare(
          `SELECT record.id FROM words CROSS JOIN record ON record.id = words.rowid WHERE words MATCH ? AND ${where} ORDER BY ${order} LIMIT ?`,
        )
        .all(`texts : (${matchWords.join(' OR ')})`, ...values, limit)
        .map(({ id }) => toQueryRecord(this.#selectById.get(id!)));
    const found = rare.length > 0 ? selectTopMatches('rank', rare) : [];
    if (found.length === limit || rare.length === words.length) return found;
    const foundKeys = new Set(found.map(({ key }) => key));
    const common = selectTopMatches('words.rowid DESC', words);
    return [...found, ...common.filter(({ key }) => !foundKeys.has(key))].slice(0, limit);
  }

  #rows(sql: string, values: readonly SQLInputValue[]): QueryAnswer['records'] {
    return this.#database
      .prepare(sql)
      .all(...values)
      .map(toQueryRecord);
  }

  /** Moves the buffered writes into the SQLite tables. */
  #index(): void {
    if (!this.#isFullReload && this.#buffered.size === 0) return;
    const database = this.#database;
    database.exec('BEGIN');
    try {
      if (this.#isFullReload) this.#removeStaleRecords();
      for (const { actor, table, key, version, value } of this.#buffered.values()) {
        const old = this.#selectByKey.get(actor, table, key) as
          | { readonly id: number; readonly value: string }
          | undefined;
        if (old?.value === value) continue;
        if (old !== undefined) this.#removeRecord(old.id);
        const json = value === null ? null : (JSON.parse(value) as Json);
        if (json === null) continue;
        const { id } = this.#insert.get(actor, table, key, version, value) as { id: number };
        this.#insertWords.run(id, [...stringsIn(json)].join('\n'));
      }
      database.exec('COMMIT');
    } catch (error) {
      if (database.isTransaction) database.exec('ROLLBACK');
      throw error;
    }
    this.#buffered = new Map();
    this.#isFullReload = false;
  }

  #removeStaleRecords(): void {
    for (const row of this.#database.prepare('SELECT id, actor, "table", key FROM record').all()) {
      if (!this.#buffered.has(JSON.stringify([row['actor'], row['table'], row['key']]))) {
        this.#removeRecord(row['id'] as number);
      }
    }
  }

  #removeRecord(id: number): void {
    this.#remove.run(id);
    this.#removeWords.run(id);
  }
}

function toQueryRecord(row: unknown): QueryAnswer['records'][number] {
  const { key, version, value } = row as {
    readonly key: string;
    readonly version: number;
    readonly value: string;
  };
  return { key, version, value: JSON.parse(value) as Json };
}

/**
 * Splits a user's text into FTS5 terms. Each is quoted, so that no input is interpreted as an
 * operator.
 */
function toSearchTerms(text: string): readonly string[] {
  const words = new Set(
    [...text.matchAll(/([\p{L}\p{N}\p{Co}]+)(\*?)/gu)].map(
      ([, word, prefixStar]) => `"${word}"${prefixStar}`,
    ),
  );
  if (words.size > WORDS_MAX) {
    throw new QueryError('invalid', `the query has ${words.size} words, the limit is ${WORDS_MAX}`);
  }
  return [...words];
}

/**
 * Returns the SQL condition for a filter, and appends its parameters to `values`. `field` is a path
 * such as `items/0/name`.
 */
function filterToSql({ field, is, value }: QueryFilter, values: SQLInputValue[]): string {
  const path = `$${field
    .split('/')
    .map((step) => (/^(0|[1-9][0-9]*)$/.test(step) ? `[${step}]` : `.${JSON.stringify(step)}`))
    .join('')}`;
  if (/["\\]/.test(field)) {
    throw new QueryError(
      'invalid',
      `cannot filter on ${field}: a field name must not contain a quote or backslash`,
    );
  }
  const operator = { equal: '=', 'at-least': '>=', 'at-most': '<=' }[is];
  if (value === null || typeof value === 'boolean') {
    // Null and booleans have no order, so a range filter on them matches nothing.
    if (is !== 'equal') return '0';
    values.push(path, String(value));
    return `json_type(value, ?) = ?`;
  }
  const types = typeof value === 'number' ? "('integer', 'real')" : "('text')";
  values.push(path, path, value);
  return `(json_type(value, ?) IN ${types} AND json_extract(value, ?) ${operator} ?)`;
}

function* stringsIn(value: Json): Iterable<string> {
  if (typeof value === 'string') {
    yield value;
  } else if (typeof value === 'object' && value !== null) {
    for (const part of Object.values(value)) yield* stringsIn(part);
  }
}
