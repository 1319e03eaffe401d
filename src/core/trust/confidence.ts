/**
 * Computes how much confidence one reader should have in a statement. It is computed on each read
 * and never stored, because trust multiplied into a stored value would compound with every copy.
 * All values are in thousandths.
 */
/**
 * Returns a statement's *authority*, the upper limit on its confidence. It is the minimum of the
 * limit for its author (`own`) and the authorities of the statements that it derives from
 * (`sources`).
 */
export function cappedAuthority(own: number, sources: readonly number[]): number {
  return Math.min(own, ...sources);
}

/** One author's assertion of a statement. */
export interface Assertion {
  readonly author: string;
  /** The confidence that the author stated. */
  readonly confidence: number;
  readonly authority: number;
  /** The reader's trust in the author. */
  readonly trust: number;
}

/**
 * Combines several assertions of the same statement by noisy-OR: 1 minus the product of (1 -
 * confidence x trust) over the authors. Each author counts once, with its strongest assertion, and
 * confidence is capped by authority.
 */
export function effectiveConfidence(assertions: readonly Assertion[]): number {
  const byAuthor = new Map<string, number>();
  for (const { author, confidence, authority, trust } of assertions) {
    const probability = (Math.min(confidence, authority) * trust) / 1_000_000;
    byAuthor.set(author, Math.max(probability, byAuthor.get(author) ?? 0));
  }
  let doubt = 1;
  for (const [, probability] of [...byAuthor].toSorted(([a], [b]) => (a < b ? -1 : 1))) {
    doubt *= 1 - probability;
  }
  return Math.round((1 - doubt) * 1000);
}
