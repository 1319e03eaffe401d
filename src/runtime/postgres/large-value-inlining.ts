/**
 * Copies a fleet's large values back into the rows that refer to them, so that those rows can be
 * encrypted.
 */
import { StoreError } from '../../core/ports/index.ts';
import type { Database, Queryable } from './database.ts';
import { FLEET_REALM, inSnapshot, OF_FLEET, streamRows } from './history-rows.ts';
import { compressRow } from './journal-compression.ts';
import { journalRefersSql, MARK, recordRefersSql, wholeValueSql } from './large-value-tables.ts';
import { expandRow, type JournalColumns } from './large-values.ts';
import { lostValueError } from './records.ts';
import { migrateStore } from './store-tables.ts';

const TABLES = [
  {
    keys: `SELECT room, "table", key FROM skein.record r WHERE host = $1 AND ${recordRefersSql('r')}`,
    inline: inlineRecord,
  },
  {
    keys: `SELECT incarnation, sequence, class FROM skein.journal j WHERE host = $1 AND ${journalRefersSql('j')}`,
    inline: inlineJournalRow,
  },
];

/**
 * It can be interrupted, and can run beside nodes that have a key, because they add no references.
 */
export async function inlineLargeValues(
  database: Database,
  fleet: string,
  signal: AbortSignal,
): Promise<void> {
  await migrateStore(database);
  const hosts = `SELECT id FROM skein.host h WHERE ${OF_FLEET} AND EXISTS (SELECT FROM skein.large_value v WHERE v.host = h.id)`;
  for (const { id } of await database.query<{ id: number }>(hosts, [FLEET_REALM, fleet])) {
    for (const { keys, inline } of TABLES) {
      await inSnapshot(database, async (snapshot) => {
        for await (const key of streamRows(snapshot, keys, [id])) {
          signal.throwIfAborted();
          await database.transaction((transaction) => inline(transaction, id, Object.values(key)));
        }
      });
    }
  }
}

async function inlineRecord(
  transaction: Queryable,
  host: number,
  key: readonly unknown[],
): Promise<void> {
  // A commit also locks the host before the record.
  await transaction.query('SELECT FROM skein.host WHERE id = $1 FOR NO KEY UPDATE', [host]);
  const [record] = await transaction.query<{ table: string; key: Buffer; isLost: boolean }>(
    `UPDATE skein.record r SET value = ${wholeValueSql('r')} WHERE (host, room, "table", key) = ($1, $2, $3, $4)
     RETURNING "table", key, strpos(value, $5) > 0 AS "isLost"`,
    [host, ...key, MARK],
  );
  if (record?.isLost === true) throw lostValueError(record.table, record.key);
}

async function inlineJournalRow(
  transaction: Queryable,
  host: number,
  key: readonly unknown[],
): Promise<void> {
  const where = '(host, incarnation, sequence, class) = ($1, $2, $3, $4)';
  const select = `SELECT inputs, writes FROM skein.journal WHERE ${where} FOR UPDATE`;
  const [stored] = await transaction.query<JournalColumns>(select, [host, ...key]);
  if (stored === undefined) return; // pruned meanwhile
  const whole = await expandRow(transaction, host, stored);
  if (whole === null) {
    throw new StoreError(
      'corrupt',
      `the journal row ${key.join('/')} is damaged: run skein verify`,
    );
  }
  await transaction.query(`UPDATE skein.journal SET inputs = $5, writes = '' WHERE ${where}`, [
    host,
    ...key,
    compressRow(whole),
  ]);
}
