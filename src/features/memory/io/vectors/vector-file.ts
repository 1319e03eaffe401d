/**
 * The SQLite file with a memory's embedding vectors. Each memory's text is split into chunks. The
 * table `chunk` lists them, each as pending (queued for embedding), embedded, or rejected by the
 * model. The table `vector` holds the embeddings.
 *
 * The file has only ordinary tables and stores digests instead of text, so a process without the
 * sqlite-vec extension or a model can still erase from it. In an encrypted memory, vectors and
 * digests are encrypted, and searches use a decrypted copy in RAM (`decrypted.vector`).
 */
import { closeSync, existsSync, openSync, rmSync } from 'node:fs';
import {
  DatabaseSync,
  type SQLInputValue,
  type SQLOutputValue,
  type StatementSync,
} from 'node:sqlite';
import { checkFileFormat } from '../../../../runtime/embedded/format-version.ts';
import type { SegmentKeys } from '../../../../runtime/embedded/index.ts';
import type { Chunked } from './chunks.ts';
import type { Fingerprint } from './embedder.ts';
import { fromBytes, toBytes, type Vector } from './vector.ts';

/**
 * The name of the key that encrypts vectors. A memory's key file (`SegmentKeys`) divides its data
 * into *segments*, each with a key that can be rotated on its own. Only `purgeVectors` may rotate
 * this one.
 */
export const VECTOR_SEGMENT = 'vectors';

/** The version of the file format. */
const LAYOUT = 1;
const PAGE = 1024;
const PENDING = 0;
const EMBEDDED = 1;
const REJECTED = 2;
const SQLITE_CORRUPT = 11;
const SQLITE_NOTADB = 26;
const VECTOR_COLUMNS = 'id TEXT NOT NULL, scope TEXT NOT NULL, bytes BLOB NOT NULL';
const SCHEMA = `
  CREATE TABLE setting (name TEXT PRIMARY KEY, value TEXT NOT NULL) STRICT;
  CREATE TABLE chunk (
    n INTEGER PRIMARY KEY AUTOINCREMENT, id TEXT NOT NULL, scope TEXT NOT NULL, digest BLOB NOT NULL,
    state INTEGER NOT NULL, vector INTEGER
  ) STRICT;
  CREATE INDEX chunk_of_memory ON chunk (id);
  CREATE INDEX chunk_by_state ON chunk (state);
  CREATE TABLE vector (n INTEGER PRIMARY KEY AUTOINCREMENT, ${VECTOR_COLUMNS}) STRICT;
  PRAGMA user_version = ${LAYOUT};`;

type Row = Record<string, SQLOutputValue>;

export interface PendingChunk {
  /** Later chunks have higher numbers, and no number is used twice. */
  readonly n: number;
  readonly id: string;
  readonly digest: string;
}

class UndecryptableError extends Error {}

export class VectorFile {
  readonly database: DatabaseSync;
  readonly #keys: SegmentKeys | null;
  readonly #statements = new Map<string, StatementSync>();
  /** The vectors up to this row number have been copied to `decrypted.vector`. */
  #decryptedTo = 0;

  /**
   * Opens the file, creating it if it is missing or damaged.
   * @throws NewerFormatError
   */
  static open(path: string, keys: SegmentKeys | null): VectorFile {
    try {
      return new VectorFile(path, keys);
    } catch (error) {
      if (!isDamage(error)) throw error;
      removeVectors(path);
      return new VectorFile(path, keys);
    }
  }

  private constructor(path: string, keys: SegmentKeys | null) {
    this.#keys = keys;
    if (!existsSync(path)) closeSync(openSync(path, 'a', 0o600));
    this.database = new DatabaseSync(path, { timeout: 5000, allowExtension: true });
    try {
      const layout = checkFileFormat(this.database, `the vector index ${path}`, LAYOUT);
      this.database.exec(
        'PRAGMA page_size = 16384; PRAGMA journal_mode = WAL; PRAGMA synchronous = NORMAL; PRAGMA secure_delete = ON',
      );
      if (layout === 0) this.transaction(() => this.database.exec(SCHEMA));
      if (keys !== null) {
        this.database.exec(
          `ATTACH ':memory:' AS decrypted; CREATE TABLE decrypted.vector (n INTEGER PRIMARY KEY, ${VECTOR_COLUMNS})`,
        );
      }
      // `key-check` is an encrypted empty value that shows whether the keys fit. A file without it
      // is not encrypted yet.
      const check = this.#setting('key-check');
      if (check !== null && (keys?.open(VECTOR_SEGMENT, '', check) ?? null) === null) {
        throw new UndecryptableError();
      }
      if (check === null && keys !== null) {
        this.#encryptAll(keys, (_, stored) => stored);
        this.vacuum();
      }
    } catch (error) {
      this.database.close();
      throw error;
    }
  }

  /** Identifies the last commit of the memory's store when this file was closed, or is null. */
  get position(): string | null {
    return JSON.parse(this.#setting('position') ?? 'null') as string | null;
  }

  set position(value: string | null) {
    this.#saveSetting('position', JSON.stringify(value));
  }

  /**
   * The model that made the stored vectors: its name, and its vector for a fixed text (`probe`).
   */
  get model(): Fingerprint | null {
    const name = this.#setting('model');
    const probe = this.#setting('probe');
    return name === null || probe === null
      ? null
      : { name, probe: fromBytes(Buffer.from(probe, 'base64')) };
  }

  /** Records a new model, deletes all vectors and queues every chunk again. */
  replaceModel({ name, probe }: Fingerprint): void {
    this.transaction(() => {
      for (const table of this.#vectorTables) this.#run(`DELETE FROM ${table}`);
      this.#run(`UPDATE chunk SET state = ${PENDING}, vector = NULL WHERE state != ${PENDING}`);
      this.#saveSetting('model', name);
      this.#saveSetting('probe', toBytes(probe).toString('base64'));
    });
  }

  /**
   * Queues the new chunks of a memory and deletes those that it no longer has. Call it in a
   * transaction.
   */
  update(id: string, memory: Chunked | null): void {
    const missing = new Set(memory?.chunks.keys());
    for (const { n, scope, digest, vector } of this.all(
      'SELECT n, scope, digest, vector FROM chunk WHERE id = ?',
      id,
    )) {
      if (scope === memory?.scope && missing.delete(this.#decrypt(id, digest).toString())) continue;
      this.#run('DELETE FROM chunk WHERE n = ?', n!);
      for (const table of this.#vectorTables) {
        this.#run(`DELETE FROM ${table} WHERE n = ?`, vector!);
      }
    }
    for (const digest of missing) {
      const stored = this.#encrypt(id, Buffer.from(digest));
      this.#run(
        `INSERT INTO chunk (id, scope, digest, state) VALUES (?, ?, ?, ${PENDING})`,
        id,
        memory!.scope,
        stored,
      );
    }
  }

  /** The ids above `after`, up to `last` if that is not null. */
  idsBetween(after: string, last: string | null): readonly string[] {
    const rows =
      last === null
        ? this.all('SELECT DISTINCT id FROM chunk WHERE id > ?', after)
        : this.all('SELECT DISTINCT id FROM chunk WHERE id > ? AND id <= ?', after, last);
    return rows.map(({ id }) => id as string);
  }

  /** Returns the queued chunks numbered up to `upTo`, newest first. */
  pending(limit: number, upTo: number = Number.MAX_SAFE_INTEGER): readonly PendingChunk[] {
    const rows = this.all(
      `SELECT n, id, digest FROM chunk WHERE state = ${PENDING} AND n <= ? ORDER BY n DESC LIMIT ?`,
      upTo,
      limit,
    );
    return rows.map(({ n, id, digest }) => ({
      n: n as number,
      id: id as string,
      digest: this.#decrypt(id as string, digest).toString(),
    }));
  }

  /**
   * Stores the chunks' vectors. A null vector marks its chunk as rejected. A chunk that was deleted
   * in the meantime is skipped.
   */
  store(chunks: readonly PendingChunk[], vectors: readonly (Vector | null)[]): void {
    this.transaction(() => {
      for (const [i, { n, id }] of chunks.entries()) {
        const vector = vectors[i] ?? null;
        const insert = `INSERT INTO vector (id, scope, bytes) SELECT id, scope, ? FROM chunk WHERE n = ? RETURNING n`;
        const [added] =
          vector === null ? [] : this.all(insert, this.#encrypt(id, toBytes(vector)), n);
        this.#run(
          'UPDATE chunk SET state = ?, vector = ? WHERE n = ?',
          vector === null ? REJECTED : EMBEDDED,
          added?.['n'] ?? null,
          n,
        );
      }
    });
  }

  requeueRejected(): void {
    this.#run(`UPDATE chunk SET state = ${PENDING} WHERE state = ${REJECTED}`);
  }

  /** The number of memories with a chunk in this state, in `scopes` or anywhere. */
  count(state: 'pending' | 'rejected', scopes?: readonly string[]): number {
    const sql = `SELECT count(DISTINCT id) AS n FROM chunk WHERE state = ${state === 'pending' ? PENDING : REJECTED}`;
    const [row] =
      scopes === undefined
        ? this.all(sql)
        : this.all(`${sql} AND scope IN (SELECT value FROM json_each(?))`, JSON.stringify(scopes));
    return row!['n'] as number;
  }

  /** The number of memories that have a vector for every chunk. */
  countEmbedded(): number {
    const incomplete = `SELECT id FROM chunk WHERE state IN (${PENDING}, ${REJECTED})`;
    return this.all(
      `SELECT count(DISTINCT id) AS n FROM chunk WHERE id NOT IN (${incomplete})`,
    )[0]!['n'] as number;
  }

  /**
   * Returns the name of a table with the unencrypted vectors up to the number `last`. For an
   * encrypted memory, that table is in RAM.
   */
  plainTable(last: number): string {
    if (this.#keys === null) return 'main.vector';
    const rows = this.all(
      'SELECT n, id, scope, bytes FROM main.vector WHERE n > ? AND n <= ?',
      this.#decryptedTo,
      last,
    );
    for (const { n, id, scope, bytes } of rows) {
      this.#run(
        'INSERT INTO decrypted.vector VALUES (?, ?, ?, ?)',
        n!,
        id!,
        scope!,
        this.#decrypt(id as string, bytes),
      );
      this.#decryptedTo = n as number;
    }
    return 'decrypted.vector';
  }

  /**
   * Encrypts everything under a new key and drops the old one, so that older copies of the file
   * become unreadable.
   */
  rotateKey(): void {
    const keys = this.#keys;
    if (keys === null) return;
    keys.rotate(VECTOR_SEGMENT);
    this.#encryptAll(keys, (id, stored) => this.#decrypt(id, stored));
    this.checkpoint();
    keys.retire(VECTOR_SEGMENT);
  }

  /**
   * Removes deleted rows from the write-ahead log. `secure_delete` has already overwritten them in
   * their pages.
   */
  checkpoint(): void {
    if (this.all('PRAGMA main.wal_checkpoint(TRUNCATE)')[0]!['busy'] !== 0) {
      throw new Error('another process is reading the vector index');
    }
  }

  /**
   * Rewrites the file, because moving rows between pages can leave copies in their unused space.
   */
  vacuum(): void {
    this.database.exec('VACUUM');
    this.checkpoint();
  }

  transaction(work: () => void): void {
    this.database.exec('BEGIN IMMEDIATE');
    try {
      work();
      this.database.exec('COMMIT');
    } finally {
      if (this.database.isTransaction) this.database.exec('ROLLBACK');
    }
  }

  all(sql: string, ...values: readonly SQLInputValue[]): Row[] {
    return this.#prepared(sql).all(...values);
  }

  close(): void {
    if (this.database.isOpen) this.database.close();
  }

  get #vectorTables(): readonly string[] {
    return this.#keys === null ? ['main.vector'] : ['main.vector', 'decrypted.vector'];
  }

  /**
   * Rewrites every digest and vector under the current key. `read` returns the plain bytes of a
   * stored value.
   */
  #encryptAll(keys: SegmentKeys, read: (id: string, stored: Uint8Array) => Uint8Array): void {
    this.transaction(() => {
      for (const [table, column] of [
        ['chunk', 'digest'],
        ['main.vector', 'bytes'],
      ]) {
        const select = `SELECT n, id, ${column} AS stored FROM ${table} WHERE n > ? ORDER BY n LIMIT ${PAGE}`;
        for (
          let rows = this.all(select, 0);
          rows.length > 0;
          rows = this.all(select, rows.at(-1)!['n']!)
        ) {
          for (const { n, id, stored } of rows) {
            const encrypted = this.#encrypt(id as string, read(id as string, stored as Uint8Array));
            this.#run(`UPDATE ${table} SET ${column} = ? WHERE n = ?`, encrypted, n!);
          }
        }
      }
      this.#saveSetting('key-check', keys.seal(VECTOR_SEGMENT, '', ''));
    });
  }

  #encrypt(id: string, bytes: Uint8Array): Uint8Array {
    return this.#keys === null
      ? bytes
      : Buffer.from(this.#keys.seal(VECTOR_SEGMENT, id, Buffer.from(bytes).toString('base64')));
  }

  #decrypt(id: string, stored: unknown): Buffer {
    const bytes = Buffer.from(stored as Uint8Array);
    if (this.#keys === null) return bytes;
    const text = this.#keys.open(VECTOR_SEGMENT, id, bytes.toString());
    if (text === null) throw new UndecryptableError('the vector index cannot be decrypted');
    return Buffer.from(text, 'base64');
  }

  #setting(name: string): string | null {
    return (this.all('SELECT value FROM setting WHERE name = ?', name)[0]?.['value'] ?? null) as
      | string
      | null;
  }

  #saveSetting(name: string, value: string): void {
    this.#run('INSERT OR REPLACE INTO setting VALUES (?, ?)', name, value);
  }

  #run(sql: string, ...values: readonly SQLInputValue[]): void {
    this.#prepared(sql).run(...values);
  }

  #prepared(sql: string): StatementSync {
    const statement = this.#statements.get(sql) ?? this.database.prepare(sql);
    this.#statements.set(sql, statement);
    return statement;
  }
}

export function isDamage(error: unknown): boolean {
  const { errcode = 0 } = Object(error) as { readonly errcode?: number };
  return (
    error instanceof UndecryptableError || [SQLITE_CORRUPT, SQLITE_NOTADB].includes(errcode & 0xff)
  );
}

export function removeVectors(path: string): void {
  for (const suffix of ['', '-wal', '-shm']) rmSync(path + suffix, { force: true });
}

/**
 * Deletes the vectors of `ids`, rewrites the file, and rotates its key. The caller must hold the
 * lock on the memory's store. On a failure the file is deleted, since the remaining vectors can be
 * computed again.
 */
export function purgeVectors(
  path: string,
  keys: SegmentKeys | null,
  ids: Iterable<string> = [],
): void {
  if (!existsSync(path)) return;
  const file = VectorFile.open(path, keys);
  try {
    file.transaction(() => {
      for (const id of ids) file.update(id, null);
    });
    file.rotateKey();
    file.vacuum();
    file.close();
  } catch {
    file.close();
    removeVectors(path);
    keys?.erase(VECTOR_SEGMENT);
  }
}
