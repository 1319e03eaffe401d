/**
 * Reads one host's records through the primary key, so that the cost depends on the size of the
 * result and not of the table.
 */
import type { DatabaseSync, StatementSync } from 'node:sqlite';
import type { StoredWrite, StoreQuery, TableName } from '../../../core/ports/index.ts';
import type { RecordPage } from './messages.ts';

const OF_HOST = 'FROM record WHERE realm = ? AND host = ?';
const OF_TABLE = `${OF_HOST} AND room = ? AND "table" = ?`;
/**
 * No UTF-8 text contains this byte, so a prefix followed by it sorts after every key with that
 * prefix.
 */
const ABOVE_TEXT = Buffer.of(0xff);
const PAGE_ROWS = 1000;

interface Row {
  readonly key: string;
  readonly version: number;
  readonly value: string;
}

export class RecordReader {
  readonly #database: DatabaseSync;
  readonly #realm: string;
  readonly #host: string;
  readonly #byKey: StatementSync;
  readonly #byRange: StatementSync;

  constructor(
    database: DatabaseSync,
    { realm, host }: { readonly realm: string; readonly host: string },
  ) {
    this.#database = database;
    this.#realm = realm;
    this.#host = host;
    this.#byKey = database.prepare(`SELECT version, value ${OF_TABLE} AND key = ?`);
    this.#byRange = database.prepare(
      `SELECT key, version, value ${OF_TABLE} AND key >= CAST(? AS TEXT) AND key < CAST(? AS TEXT) ORDER BY key LIMIT ?`,
    );
  }

  read(query: StoreQuery): readonly StoredWrite[] {
    const { actor, table } = query;
    if ('keys' in query) {
      return query.keys.flatMap((key) => {
        const row = this.#byKey.get(this.#realm, this.#host, actor, table, key) as unknown as
          | Row
          | undefined;
        return row === undefined
          ? []
          : { actor, table, key, version: row.version, value: row.value };
      });
    }
    const prefix = Buffer.from(query.prefix);
    const next = query.after === undefined ? prefix : Buffer.from(`${query.after}\0`);
    const from = Buffer.compare(next, prefix) > 0 ? next : prefix;
    const to = Buffer.concat([prefix, ABOVE_TEXT]);
    // An empty buffer may be bound as NULL.
    const rows = this.#byRange.all(
      this.#realm,
      this.#host,
      actor,
      table,
      from.length === 0 ? '' : from,
      to,
      query.limit,
    );
    return (rows as unknown as readonly Row[]).map(({ key, version, value }) => ({
      actor,
      table,
      key,
      version,
      value,
    }));
  }

  /**
   * Yields all records except those of the `cold` tables, in pages, so that this thread's heap
   * stays small.
   */
  *pagesExcept(cold: readonly TableName[]): Iterable<RecordPage> {
    const all = this.#database.prepare(`SELECT key, version, value ${OF_TABLE}`);
    for (const [actor, table] of this.tables()) {
      if (cold.some((name) => name[0] === actor && name[1] === table)) continue;
      let rows: [string, number, string][] = [];
      for (const { key, version, value } of all.iterate(
        this.#realm,
        this.#host,
        actor,
        table,
      ) as unknown as Iterable<Row>) {
        if (rows.push([key, version, value]) < PAGE_ROWS) continue;
        yield { actor, table, rows };
        rows = [];
      }
      if (rows.length > 0) yield { actor, table, rows };
    }
  }

  /** Lists the tables, with one index seek for each. */
  tables(): readonly TableName[] {
    const first = (where: string): StatementSync =>
      this.#database.prepare(
        `SELECT room AS actor, "table" ${OF_HOST} ${where} ORDER BY room, "table" LIMIT 1`,
      );
    const nextTable = first('AND room = ? AND "table" > ?');
    const nextActor = first('AND room > ?');
    const tables: TableName[] = [];
    for (let row = first('').get(this.#realm, this.#host); row !== undefined;) {
      const actor = String(row['actor']);
      const table = String(row['table']);
      tables.push([actor, table]);
      row =
        nextTable.get(this.#realm, this.#host, actor, table) ??
        nextActor.get(this.#realm, this.#host, actor);
    }
    return tables;
  }
}
