/** The mark on a cost that was estimated instead of reported. */

/** The mark to spread into a record whose cost is the sum of `parts`: a sum is an estimate when any part is. */
export function estimateIn(parts: readonly ({ readonly isEstimate?: true } | null | undefined)[]): { isEstimate?: true } {
  return parts.some((part) => part?.isEstimate === true) ? { isEstimate: true } : {};
}
