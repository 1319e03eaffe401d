/**
 * Encrypts the rows that a fleet stored in PostgreSQL before it was given a key, while its nodes
 * work.
 *
 * Readers accept plain and encrypted values alike. Each value is replaced by one statement, and
 * only if it has not changed since it was read, so the work can be killed at any point and never
 * undoes a commit or an erasure. Each database lists its finished columns in `security_encrypted`.
 */
import type { StoreCipher } from '../../../../runtime/embedded/crypto/store-cipher.ts';
import {
  type Database,
  inlineLargeValues,
  migrate,
  type Queryable,
} from '../../../../runtime/postgres/index.ts';
import { clusterMemoryCipher } from '../../../memory/shared/cipher.ts';
import type { FleetSettings } from '../types.ts';
import { type Ciphers, PLAIN_COLUMNS, type PlainColumn } from './plain-rows.ts';

const MIGRATIONS = [
  'CREATE TABLE skein.security_encrypted (fleet text, name text, PRIMARY KEY (fleet, name))',
];
const PAGE_ROWS = 200;
const PAGE_BLOBS = 8;

/** Resolves when the database has no plain rows left. */
export async function encryptStoredRows(
  database: Database,
  fleet: Pick<FleetSettings, 'name' | 'id'>,
  cipher: StoreCipher,
  signal: AbortSignal,
): Promise<void> {
  await migrate(database, 'encrypted', MIGRATIONS);
  await inlineLargeValues(database, fleet.name, signal);
  const ciphers = { store: cipher, memory: clusterMemoryCipher(fleet.id, cipher)! };
  for (const column of await unfinishedColumns(database, fleet.name)) {
    while (!(await encryptColumn(database, fleet.name, column, ciphers, signal)));
    const finish = 'INSERT INTO skein.security_encrypted VALUES ($1, $2) ON CONFLICT DO NOTHING';
    await database.query(finish, [fleet.name, columnName(column)]);
  }
}

/**
 * Counts the values that are still to be encrypted, by table. The counts include values that will
 * need no change.
 */
export async function countPlainValues(
  database: Queryable,
  fleet: string,
): Promise<Map<string, number>> {
  const counts = new Map<string, number>();
  for (const { table, ofFleet, mayBePlain } of await unfinishedColumns(database, fleet)) {
    const query = `SELECT count(*)::float8 AS count FROM skein.${table} WHERE ${ofFleet} AND ${mayBePlain}`;
    const [row] = await database.query<{ count: number }>(query, [fleet]);
    if (row!.count > 0) counts.set(table, (counts.get(table) ?? 0) + row!.count);
  }
  return counts;
}

async function unfinishedColumns(database: Queryable, fleet: string): Promise<PlainColumn[]> {
  const names = async (query: string, ...values: string[]): Promise<Set<string>> =>
    new Set((await database.query<{ name: string }>(query, values)).map(({ name }) => name));
  const tables = await names("SELECT tablename AS name FROM pg_tables WHERE schemaname = 'skein'");
  const finished = tables.has('security_encrypted')
    ? await names('SELECT name FROM skein.security_encrypted WHERE fleet = $1', fleet)
    : new Set();
  return PLAIN_COLUMNS.filter((one) => tables.has(one.table) && !finished.has(columnName(one)));
}

/**
 * Makes one pass over a column. Returns false if a value changed in the meantime, so that another
 * pass is needed.
 */
async function encryptColumn(
  database: Database,
  fleet: string,
  plain: PlainColumn,
  ciphers: Ciphers,
  signal: AbortSignal,
): Promise<boolean> {
  const { table, column, ofFleet, key, mayBePlain, isText } = plain;
  const keys = key.join();
  const parameters = key.map((_, i) => `$${i + 2}`).join();
  const limit = table === 'blob' ? PAGE_BLOBS : PAGE_ROWS;
  const before = key.length + 2;
  const after = key.length + 3;
  const update = `UPDATE skein.${table} SET ${column} = $${after}
    WHERE ${ofFleet} AND (${keys}) = (${parameters}) AND ${column} = $${before} RETURNING 1`;
  let isComplete = true;
  for (let last: unknown[] = []; ;) {
    // A page includes the encrypted rows, without their values, so that no statement has to scan a
    // whole table.
    const rows = await database.query(
      `SELECT ${key.map((name, i) => `${name} AS k${i}`).join()}, CASE WHEN ${mayBePlain} THEN ${column} END AS stored
       FROM skein.${table} WHERE ${ofFleet} ${last.length === 0 ? '' : `AND (${keys}) > (${parameters})`}
       ORDER BY ${keys} LIMIT ${limit}`,
      [fleet, ...last],
    );
    await ciphers.store.refresh(); // a value under a newer data key must be recognized as encrypted
    for (const row of rows) {
      signal.throwIfAborted();
      last = key.map((_, i) => row[`k${i}`]);
      const stored = row['stored'] as Buffer | string | null;
      if (stored === null) continue;
      const value = Buffer.from(stored);
      const encrypted = Buffer.from(await plain.encrypt(value, ciphers, last[0]));
      if (encrypted.equals(value)) continue;
      const updated = await database.query(update, [
        fleet,
        ...last,
        stored,
        isText ? encrypted.toString() : encrypted,
      ]);
      isComplete &&= updated.length > 0;
    }
    if (rows.length < limit) return isComplete;
  }
}

function columnName({ table, column }: PlainColumn): string {
  return `${table}.${column}`;
}
