/**
 * What a statement is worth to one reader now. Computed at reading and never stored: multiplied into what is stored, it would
 * shrink with every hand it passes. All in thousandths.
 */
/** Nobody is surer than the least sure of what he builds on. `own`: how far the author's word counts at most. */
export function authorityOf(own: number, sources: readonly number[]): number {
  return Math.min(own, ...sources);
}

export interface Word {
  readonly author: string;
  /** As the author asserted it. */
  readonly confidence: number;
  readonly authority: number;
  /** The reader's in the author. */
  readonly trust: number;
}

/** Of what several said alike: what is left of the doubt once each independent author took his part of it. One author counts
 *  once, with his best word; nobody counts above his authority. */
export function effectiveConfidence(words: readonly Word[]): number {
  const byAuthor = new Map<string, number>();
  for (const { author, confidence, authority, trust } of words) {
    const worth = (Math.min(confidence, authority) * trust) / 1_000_000;
    byAuthor.set(author, Math.max(worth, byAuthor.get(author) ?? 0));
  }
  let doubt = 1;
  for (const [, worth] of [...byAuthor].toSorted(([a], [b]) => (a < b ? -1 : 1))) doubt *= 1 - worth;
  return Math.round((1 - doubt) * 1000);
}
