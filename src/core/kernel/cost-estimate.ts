/** Propagates the `isEstimate` flag, which marks a cost that was estimated instead of reported. */

/** The flag to spread into a record whose cost is the sum of `parts`. A sum is an estimate if any part is. */
export function estimateFlag(parts: readonly ({ readonly isEstimate?: true } | null | undefined)[]): { isEstimate?: true } {
  return parts.some((part) => part?.isEstimate === true) ? { isEstimate: true } : {};
}
