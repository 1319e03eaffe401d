/**
 * Backs up a SQLite database as a set of rows, so that a backup can hold only the rows that differ
 * from an earlier one. Rows are identified by the hash of their content. Those of a store's
 * compressed history are identified by the hash of their stamp (see `history-stamps.ts`), so that
 * an unchanged one is not read. Pages would not do: VACUUM moves them all, and they keep deleted
 * data.
 *
 *   entry  u32 length of the rest, little endian, then the row's hash and the row
 *   row    cells: the table's name, the rowid if the table has one, and each column
 *   cell   the first letter of its SQLite type, its length in decimal, a colon, and its bytes; numbers are text
 */
import { closeSync, mkdirSync, openSync, writeFileSync } from 'node:fs';
import { dirname } from 'node:path';
import { DatabaseSync, type SQLInputValue, type StatementSync } from 'node:sqlite';
import { readStamps, storeError } from '../../../runtime/embedded/index.ts';
import { ArchiveError } from './archive.ts';
import { hashRow, ROW_HASH_BYTES, RowSet } from './row-set.ts';

const PRAGMAS = ['page_size', 'auto_vacuum', 'application_id', 'user_version'] as const;
const BUFFER_BYTES = 2 ** 20;
/** SQLite's own table of AUTOINCREMENT counters. */
const COUNTERS = 'sqlite_sequence';

interface Schema {
  readonly pragmas: Readonly<Record<string, number>>;
  readonly statements: readonly string[];
}

export interface DatabaseChanges {
  /** The path of a file with the hashes of the rows that were added or removed. */
  readonly index: string;
  /** The path of a file with the rows that were added. */
  readonly rows: string;
  readonly schema: Uint8Array;
  /** About the size of all the database's rows. */
  readonly bytes: number;
}

/**
 * Compares a snapshot with the rows in `indexes` (see `RowSet`), and writes the difference to files
 * whose paths start with `to`.
 */
export function diffDatabase(
  database: DatabaseSync,
  indexes: readonly Buffer[],
  to: string,
): DatabaseChanges {
  const known = new RowSet(indexes);
  const schema: Schema = {
    pragmas: Object.fromEntries(
      PRAGMAS.map((name) => [name, Number(database.prepare(`PRAGMA main.${name}`).get()![name])]),
    ),
    statements: database
      .prepare("SELECT sql FROM main.sqlite_schema WHERE name NOT GLOB 'sqlite_*' ORDER BY name")
      .all()
      .map(({ sql }) => String(sql)),
  };
  // A backup that cannot be restored must fail now.
  const unsupported = schema.statements.find((sql) => !CREATE.test(sql));
  if (unsupported !== undefined) {
    throw new Error(`an incremental backup cannot hold ${unsupported.slice(0, 80)}`);
  }
  mkdirSync(dirname(to), { recursive: true, mode: 0o700 });
  const index = new BufferedFile(`${to}.index`);
  const rows = new BufferedFile(`${to}.rows`);
  let bytes = 0;
  const add = (rowHash: Buffer, row: Uint8Array): void => {
    const length = Buffer.allocUnsafe(4);
    length.writeUInt32LE(ROW_HASH_BYTES + row.length);
    index.write(rowHash);
    for (const piece of [length, rowHash, row]) rows.write(piece);
  };
  const compare = (row: Uint8Array): void => {
    const rowHash = hashRow(row);
    bytes += row.length;
    if (!known.take(rowHash)) add(rowHash, row);
  };
  try {
    for (const [table, columns] of listTables(database)) {
      const cells = ['?1', ...columns].map((column) => {
        const value = `iif(typeof(${column}) = 'real', quote(${column}), ${column})`;
        return `substr(typeof(${column}), 1, 1), octet_length(${value}), ':', ${value}`;
      });
      const select = `SELECT CAST(concat(${cells.join(', ')}) AS BLOB) AS row FROM main.${quoted(table)}`;
      const stamped = readStamps(database, table);
      if (stamped === null) {
        for (const { row } of database.prepare(select).iterate(table)) compare(row as Uint8Array);
        continue;
      }
      const byRowid = database.prepare(`${select} WHERE _rowid_ = ?2`);
      const read = (rowid: number): Uint8Array => byRowid.get(table, rowid)!['row'] as Uint8Array;
      for (const { rowid, stamp, bytes: size } of stamped) {
        if (stamp === null) {
          compare(read(rowid));
          continue;
        }
        // No trigger sees a new column, or a VACUUM that changes the rowid.
        const rowHash = hashRow(Buffer.from(`stamp ${stamp} ${rowid} ${size} ${columns.join()}`));
        bytes += size;
        if (!known.take(rowHash)) add(rowHash, read(rowid));
      }
    }
    for (const removed of known.remaining()) index.write(removed);
    for (const file of [index, rows]) file.flush();
  } finally {
    for (const file of [index, rows]) file.close();
  }
  return {
    index: `${to}.index`,
    rows: `${to}.rows`,
    schema: Buffer.from(JSON.stringify(schema)),
    bytes,
  };
}

/** A schema comes from an untrusted file, and other statements could write outside the database. */
const CREATE = /^CREATE (?:TABLE|INDEX|UNIQUE INDEX|TRIGGER) /;

/**
 * Creates a database with exactly the rows that `indexes` leave in the set. `rowFiles` has the
 * content of the files in which the rows were added. Throws `ArchiveError` or `StoreError`.
 */
export async function rebuildDatabase(
  path: string,
  schema: Buffer,
  indexes: readonly Buffer[],
  rowFiles: readonly AsyncIterable<Buffer>[],
): Promise<void> {
  const { pragmas, statements } = JSON.parse(schema.toString()) as Schema;
  if (!statements.every((sql) => CREATE.test(sql))) {
    throw new ArchiveError('it has a schema that is not allowed');
  }
  const wanted = new RowSet(indexes);
  mkdirSync(dirname(path), { recursive: true, mode: 0o700 });
  writeFileSync(path, '', { mode: 0o600, flag: 'wx' });
  const database = new DatabaseSync(path, { enableForeignKeyConstraints: false });
  try {
    for (const name of PRAGMAS) database.exec(`PRAGMA ${name} = ${Math.trunc(pragmas[name] ?? 0)}`);
    // The caller discards the file after any failure, and flushes it otherwise.
    database.exec('PRAGMA journal_mode = OFF; PRAGMA synchronous = OFF; BEGIN');
    const isTable = (sql: string): boolean => sql.startsWith('CREATE TABLE');
    for (const sql of statements.filter(isTable)) database.prepare(sql).run();
    const insert = rowInserter(database);
    const counters: Buffer[] = [];
    for (const file of rowFiles) {
      for await (const entries of splitEntries(file)) {
        for (const entry of entries) {
          if (entry.length < ROW_HASH_BYTES) {
            throw new ArchiveError('a row of a database is malformed');
          }
          if (!wanted.take(entry)) continue;
          const row = entry.subarray(ROW_HASH_BYTES);
          if (row.subarray(0, 19).toString() === `t15:${COUNTERS}`) counters.push(row);
          else insert(row);
        }
      }
    }
    if (wanted.remaining().next().done !== true) {
      throw new ArchiveError('rows of a database are missing');
    }
    // The inserts have changed the counters.
    if (counters.length > 0) database.exec(`DELETE FROM ${COUNTERS}`);
    for (const row of counters) insert(row);
    for (const sql of statements.filter((one) => !isTable(one))) database.prepare(sql).run();
    database.exec('COMMIT');
  } catch (error) {
    throw (error as NodeJS.ErrnoException).code === 'ERR_SQLITE_ERROR'
      ? storeError(path, error)
      : error;
  } finally {
    database.close();
  }
}

function rowInserter(database: DatabaseSync): (row: Buffer) => void {
  const tables = listTables(database);
  const statements = new Map<string, StatementSync>();
  return (row) => {
    const values: SQLInputValue[] = [];
    let types = '';
    for (let at = 0; at < row.length;) {
      const type = String.fromCodePoint(row[at]!);
      const colon = row.indexOf(':', at);
      const length = Number(row.toString('latin1', at + 1, colon));
      if (colon < 0 || !Number.isSafeInteger(length) || length < 0) {
        throw new ArchiveError('a row of a database is malformed');
      }
      at = colon + 1 + length;
      const bytes = row.subarray(colon + 1, at);
      values.push(
        type === 'n'
          ? null
          : type === 'i'
            ? BigInt(bytes.toString())
            : type === 'r'
              ? Number(bytes.toString())
              : bytes,
      );
      types += type;
    }
    const table = (values.shift() as Buffer).toString();
    const key = `${types} ${table}`;
    if (!statements.has(key)) {
      // Text is bound as bytes, because it need not be valid UTF-8.
      const parameters = Array.from(types.slice(1), (type) =>
        type === 't' ? 'CAST(? AS TEXT)' : '?',
      );
      statements.set(
        key,
        database.prepare(
          `INSERT INTO ${quoted(table)} (${tables.get(table)?.join()}) VALUES (${parameters.join()})`,
        ),
      );
    }
    statements.get(key)!.run(...values);
  };
}

/** Yields the complete entries that each chunk adds, without their lengths. */
async function* splitEntries(chunks: AsyncIterable<Buffer>): AsyncGenerator<readonly Buffer[]> {
  let pending: Buffer[] = [];
  let available = 0;
  let needed = 4;
  for await (const chunk of chunks) {
    pending.push(chunk);
    if ((available += chunk.length) < needed) continue;
    const rows: Buffer[] = [];
    let rest = Buffer.concat(pending);
    while (rest.length >= (needed = rest.length < 4 ? 4 : 4 + rest.readUInt32LE(0))) {
      rows.push(rest.subarray(4, needed));
      rest = rest.subarray(needed);
    }
    pending = [rest];
    available = rest.length;
    yield rows;
  }
}

/** Maps the name of each table to its quoted columns. */
function listTables(database: DatabaseSync): ReadonlyMap<string, readonly string[]> {
  const tables = database.prepare(
    `SELECT name, wr FROM pragma_table_list WHERE schema = 'main' AND (name NOT GLOB 'sqlite_*' OR name = '${COUNTERS}') ORDER BY name`,
  );
  const columns = database.prepare("SELECT name FROM pragma_table_info(?, 'main')");
  return new Map(
    tables
      .all()
      .map(({ name: table, wr: isWithoutRowid }) => [
        String(table),
        [
          ...(isWithoutRowid === 1 ? [] : ['_rowid_']),
          ...columns.all(String(table)).map(({ name }) => quoted(String(name))),
        ],
      ]),
  );
}

function quoted(name: string): string {
  return `"${name.replaceAll('"', '""')}"`;
}

class BufferedFile {
  readonly #descriptor: number;
  #pending: Uint8Array[] = [];
  #bytes = 0;

  constructor(path: string) {
    this.#descriptor = openSync(path, 'w', 0o600);
  }

  write(bytes: Uint8Array): void {
    this.#pending.push(bytes);
    if ((this.#bytes += bytes.length) >= BUFFER_BYTES) this.flush();
  }

  flush(): void {
    writeFileSync(this.#descriptor, Buffer.concat(this.#pending));
    this.#pending = [];
    this.#bytes = 0;
  }

  close(): void {
    closeSync(this.#descriptor);
  }
}

export type DiffDatabase = (database: DatabaseSync) => DatabaseChanges;
