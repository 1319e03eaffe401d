/** Reads one host's records and ledger entries from PostgreSQL through their primary keys. */
import {
  type LedgerEntry,
  type StoredWrite,
  StoreError,
  type StoreQuery,
  type TableName,
} from '../../core/ports/index.ts';
import { compareRecords } from '../embedded/store/database.ts';
import type { Queryable } from './database.ts';
import { MARK, wholeValueSql } from './large-value-tables.ts';

const OF_TABLE = 'FROM skein.record r WHERE host = $1 AND room = $2 AND "table" = $3';
const ENTRIES =
  'SELECT index, header, body_hash, body, leaf, nodes FROM skein.ledger_entry WHERE host = $1';
/** Lists a host's tables, with one index seek for each. */
const TABLES = `WITH RECURSIVE found AS (
    (SELECT room, "table" FROM skein.record WHERE host = $1 ORDER BY room, "table" LIMIT 1)
    UNION ALL SELECT next.* FROM found, LATERAL (
      SELECT room, "table" FROM skein.record WHERE host = $1 AND (room, "table") > (found.room, found."table")
      ORDER BY room, "table" LIMIT 1) next
  ) SELECT room AS actor, "table" FROM found`;
/**
 * No UTF-8 text contains this byte, so a prefix followed by it sorts after every key with that
 * prefix.
 */
const ABOVE_TEXT = Buffer.of(0xff);
const PAGE = 2000;

interface RecordRow {
  readonly key: Buffer;
  readonly version: number;
  readonly value: string;
}

interface EntryRow extends Omit<LedgerEntry, 'index' | 'bodyHash'> {
  readonly index: string;
  readonly body_hash: Buffer;
}

/** `host` is the id of the host's row in `skein.host`. */
export async function readRecords(
  from: Queryable,
  host: number,
  query: StoreQuery,
): Promise<StoredWrite[]> {
  const { actor, table } = query;
  const select = async (condition: string, ...values: unknown[]): Promise<StoredWrite[]> => {
    const read = (value: string): Promise<RecordRow[]> =>
      from.query(`SELECT key, version, ${value} AS value ${OF_TABLE} AND ${condition}`, [
        host,
        actor,
        table,
        ...values,
      ]);
    // The plain query is quicker to plan. The second reads records and values in one snapshot.
    let rows = await read('value');
    if (rows.some(({ value }) => value.startsWith(MARK))) {
      rows = await read(wholeValueSql('r'));
      const damaged = rows.find(({ value }) => value.includes(MARK));
      if (damaged !== undefined) throw lostValueError(table, damaged.key);
    }
    return rows.map(({ key, version, value }) => ({
      actor,
      table,
      key: key.toString(),
      version,
      value,
    }));
  };
  if ('keys' in query) {
    const keys = query.keys.map((key) => Buffer.from(key));
    const found = new Map(
      (await select('key = ANY($4::bytea[])', keys)).map((record) => [record.key, record]),
    );
    return query.keys.flatMap((key) => found.get(key) ?? []);
  }
  return select('key >= $4 AND key < $5 ORDER BY key LIMIT $6', ...keyRange(query), query.limit);
}

export type RangeQuery = Extract<StoreQuery, { readonly prefix: string }>;

/** The lowest key that a query can return, and a bound above all of them. */
export function keyRange(query: RangeQuery): readonly [start: Buffer, stop: Buffer] {
  const prefix = Buffer.from(query.prefix);
  const next = query.after === undefined ? prefix : Buffer.from(`${query.after}\0`);
  return [Buffer.compare(next, prefix) > 0 ? next : prefix, Buffer.concat([prefix, ABOVE_TEXT])];
}

export function lostValueError(table: string, key: Buffer): StoreError {
  const record = `${table}/${key.toString()}`;
  return new StoreError(
    'corrupt',
    `the record ${record} has lost a large value: keep the database as evidence and run skein verify`,
  );
}

/** Returns all records except those of the `cold` tables, sorted by actor, table and key. */
export async function readActiveRecords(
  from: Queryable,
  host: number,
  cold: readonly TableName[],
): Promise<StoredWrite[]> {
  const records: StoredWrite[] = [];
  for (const { actor, table } of await from.query<{ actor: string; table: string }>(TABLES, [
    host,
  ])) {
    if (cold.some((name) => name[0] === actor && name[1] === table)) continue;
    for (let position = {}; ; position = { after: records.at(-1)!.key }) {
      const page = await readRecords(from, host, {
        actor,
        table,
        prefix: '',
        limit: PAGE,
        ...position,
      });
      records.push(...page);
      if (page.length < PAGE) break;
    }
  }
  return records.toSorted(compareRecords);
}

/**
 * Returns, in order, at most `count` entries starting at `index`, or the entries with the given
 * indexes.
 */
export async function readLedger(
  from: Queryable,
  host: number,
  which: { readonly index: number; readonly count: number } | readonly number[],
): Promise<LedgerEntry[]> {
  const [condition, ...values] =
    'count' in which
      ? ['index >= $2 AND index < $3', which.index, which.index + which.count]
      : ['index = ANY($2)', which];
  const rows = await from.query<EntryRow>(`${ENTRIES} AND ${condition} ORDER BY index`, [
    host,
    ...values,
  ]);
  return rows.map(({ index, body_hash: bodyHash, body, ...row }) => ({
    ...row,
    index: Number(index),
    bodyHash,
    body: body && new Uint8Array(body),
  }));
}
