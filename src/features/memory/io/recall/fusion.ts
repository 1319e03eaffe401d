/**
 * Merges the keyword ranking with the semantic ranking by weighted reciprocal rank fusion (Cormack, Clarke and Büttcher, 2009).
 * Their scores are not comparable, so only ranks are used.
 */

/**
 * The constant k in the score 1 / (k + rank). The usual value, 60, suits long lists. With ten results, it would rank any item
 * that is in both lists above the best item of either list.
 */
const RANK_OFFSET = 2;
const AGREEMENT_DEPTH = 5;
/**
 * The lowest weight of the semantic list. It applies when that list disagrees with keyword matches that cover the whole query.
 */
const DOUBTED_WEIGHT = 0.3;

/**
 * Returns the items of both lists, best first. `coverage` is the share of the query, from 0 to 1, that the best keyword match
 * contains.
 *
 * If the top semantic results include none of the top keyword matches, the semantic list is either poor or the only one that
 * understood the query. The higher the coverage, the more likely it is poor, so the less weight it gets.
 */
export function fuse<T>(byWords: readonly T[], byMeaning: readonly T[], coverage: number): readonly T[] {
  const best = new Set(byWords.slice(0, AGREEMENT_DEPTH));
  const agrees = byMeaning.slice(0, AGREEMENT_DEPTH).some((item) => best.has(item));
  const weight = agrees ? 1 : Math.max(DOUBTED_WEIGHT, 1.3 - 1.5 * coverage);
  const scores = new Map(byWords.map((item, i) => [item, 1 / (RANK_OFFSET + i + 1)]));
  for (const [i, item] of byMeaning.entries()) scores.set(item, (scores.get(item) ?? 0) + weight / (RANK_OFFSET + i + 1));
  return [...scores].toSorted((a, b) => b[1] - a[1]).map(([item]) => item);
}
