/**
 * Builds an in-memory `RecordSource`. The memory actor normally reads its large (cold) tables from
 * the store on demand, and uses this instead when `load` was given all the records.
 */
import type { KeyedValue, RecordSource, StoredRecord } from '../../../../core/ports/index.ts';

export function inMemoryRecordSource(records: Iterable<StoredRecord>): RecordSource {
  const tables = new Map<string, KeyedValue[]>();
  for (const record of records) {
    const rows = tables.get(record.table) ?? [];
    tables.set(record.table, rows);
    rows.push(record);
  }
  for (const rows of tables.values()) rows.sort(byKey);
  return {
    get(table, key) {
      const rows = tables.get(table) ?? [];
      const row = rows[firstWhere(rows, (each) => each >= key)];
      return row?.key === key ? row.value : null;
    },
    scan(table, { prefix = '', after, limit }) {
      const rows = tables.get(table) ?? [];
      const from = firstWhere(rows, (key) => key >= prefix && (after === undefined || key > after));
      return rows.slice(from, from + limit).filter(({ key }) => key.startsWith(prefix));
    },
  };
}

export function byKey(a: KeyedValue, b: KeyedValue): number {
  return a.key < b.key ? -1 : 1;
}

/**
 * Binary search for the first row whose key satisfies the predicate. Returns `rows.length` if none
 * does.
 */
function firstWhere(rows: readonly KeyedValue[], predicate: (key: string) => boolean): number {
  let from = 0;
  let to = rows.length;
  while (from < to) {
    const middle = (from + to) >>> 1;
    if (predicate(rows[middle]!.key)) to = middle;
    else from = middle + 1;
  }
  return from;
}
