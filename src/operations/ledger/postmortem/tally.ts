/** Counts ledger entries and remembers the first and the last. */
import type { Citation, Counted } from './types.ts';

/** Entries must be added in order of time. */
export function plusOne(counted: Counted | null | undefined, cited: Citation): Counted {
  return { count: (counted?.count ?? 0) + 1, first: counted?.first ?? cited, last: cited };
}
