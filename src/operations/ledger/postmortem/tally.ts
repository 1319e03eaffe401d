/** Counts ledger entries for a post-mortem, and keeps references to the first and the last. */
import type { Citation, Counted } from './types.ts';

/** Returns the count with one more entry. Entries must be added in chronological order. */
export function plusOne(counted: Counted | null | undefined, cited: Citation): Counted {
  return { count: (counted?.count ?? 0) + 1, first: counted?.first ?? cited, last: cited };
}
