/** Keeps a cost that was estimated, or is unknown, apart from one that was reported. */

/**
 * The flag to spread into a record whose cost is the sum of `parts`. A sum is an estimate if any
 * part is.
 */
export function estimateFlag(
  parts: readonly ({ readonly isEstimate?: true } | null | undefined)[],
): { isEstimate?: true } {
  return parts.some((part) => part?.isEstimate === true) ? { isEstimate: true } : {};
}

/** What to append to a formatted cost. */
export function estimateSuffix({ isEstimate }: { readonly isEstimate?: unknown }): string {
  return isEstimate === true ? ' (estimated)' : '';
}

/**
 * Formats a sum of which a part may be estimated or unknown, such as `$1.20 (estimated) + unknown`.
 * Unknown is never `$0.00`.
 */
export function formatSpending(
  amount: Readonly<Record<'usd' | 'estimatedUsd' | 'unpricedTokens' | 'unknownAttempts', number>>,
  formatUsd: (usd: number) => string,
): string {
  const known = formatUsd(amount.usd) + (amount.estimatedUsd > 0 ? ' (estimated)' : '');
  if (amount.unpricedTokens + amount.unknownAttempts === 0) return known;
  return amount.usd === 0 ? 'unknown' : `${known} + unknown`;
}
