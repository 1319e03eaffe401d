/**
 * The paging that is shared by the routes that search ledgers. A request scans a limited number of
 * entries, and its cursor records how far the scan has come in each ledger.
 */
import type { TSchema } from 'typebox';
import {
  type LedgerSource,
  type ReadEntry,
  searchLedgers,
} from '../../../operations/ledger/index.ts';
import { Type } from '../../../core/protocol/index.ts';
import { decodeCursor, encodeCursor, Page, PAGE_SIZE } from '../pagination.ts';

export const Text = Type.Union([Type.String(), Type.Null()]);
const Position = Type.Unsafe<Record<string, number>>(
  Type.Object({}, { additionalProperties: Type.Integer({ minimum: 0 }) }),
);

export function ScannedPage<T extends TSchema>(item: T) {
  const scanned = Type.Integer({
    description: 'The entries that were searched. A page may be empty and still have a `next`',
  });
  return Type.Object({ ...Page(item).properties, scanned });
}

/**
 * Scans the ledgers for one page of results. `select` converts an entry to a result, or returns
 * null to skip it.
 */
export async function scanPage<T>(
  sources: readonly LedgerSource[],
  { cursor, limit = PAGE_SIZE }: { readonly cursor?: string; readonly limit?: number },
  select: (entry: ReadEntry) => T | null,
): Promise<{ items: T[]; scanned: number; next: string | null }> {
  const page = await searchLedgers(sources, decodeCursor(cursor, Position), limit, select);
  return { ...page, next: page.next && encodeCursor(page.next) };
}
