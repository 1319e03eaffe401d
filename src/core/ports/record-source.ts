/**
 * Synchronous reads of one actor's committed records, for data that is too large to keep in memory.
 */
import type { Json } from '../kernel/index.ts';
import type { RecordOf, TableValue } from './tables.ts';

const PAGE = 256;

export interface KeyedValue {
  readonly key: string;
  readonly value: Json;
}

/**
 * Every call returns fresh values, which the caller may keep or change. It reflects every
 * acknowledged commit.
 */
export interface RecordSource {
  /** Null if there is no such record. */
  get(table: string, key: string): Json | null;
  /**
   * One page of the keys that start with `prefix` and come after `after`, in key order. A page
   * below `limit` is the last one.
   */
  scan(
    table: string,
    range: { readonly prefix?: string; readonly after?: string; readonly limit: number },
  ): readonly KeyedValue[];
}

export function getRecord<Table extends string>(
  source: RecordSource,
  table: Table,
  key: string,
): TableValue<Table> | null {
  return source.get(table, key) as TableValue<Table> | null;
}

/**
 * All records of a table whose keys start with `prefix`, in key order, with one page in memory at a
 * time.
 */
export function* eachRecord<Table extends string>(
  source: RecordSource,
  table: Table,
  prefix = '',
): Generator<RecordOf<Table>, void> {
  const scan = (range: { after?: string }) =>
    source.scan(table, { prefix, limit: PAGE, ...range }) as readonly RecordOf<Table>[];
  let page = scan({});
  for (; page.length === PAGE; page = scan({ after: page.at(-1)!.key })) yield* page;
  yield* page;
}
