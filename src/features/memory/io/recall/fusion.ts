/**
 * Merges the keyword matches with the result of the semantic search, and a ranking with the scores
 * of a reranker.
 */
import { standardDeviation } from '../vectors/calibration.ts';

/** Items with their scores. */
export type Scores<T> = ReadonlyMap<T, number>;

/**
 * What one point of BM25 is worth, in standard deviations of similarity, if the best keyword match
 * explains the whole query.
 */
const KEYWORD_WEIGHT = 0.7;
/**
 * The constant k in the score 1 / (k + rank). The usual value, 60, suits long lists. With ten
 * results, it would rank any item that is in both lists above the best item of either list.
 */
const RANK_OFFSET = 2;
const AGREEMENT_DEPTH = 5;
/**
 * The lowest weight of the semantic list. It applies when that list disagrees with keyword matches
 * that cover the whole query.
 */
const DOUBTED_WEIGHT = 0.3;
/**
 * The weight of a reranker's scores beside the first ranking, which knows what the model does not
 * see: authors and dates.
 */
const RERANKER_WEIGHT = 1.5;

/**
 * Adds up each item's BM25 score and its similarity. An item that the semantic search did not
 * return gets `lowest`.
 *
 * `queryWeight` is the BM25 score of a text that has every keyword of the query once. The smaller
 * the part of it that the best match reaches, the more likely the query uses other words than its
 * answer, so the less the keywords count.
 */
export function fuseScores<T>(
  byWords: Scores<T>,
  byMeaning: Scores<T>,
  lowest: number,
  queryWeight: number,
): Scores<T> {
  const weight = (KEYWORD_WEIGHT * Math.max(0, ...byWords.values())) / queryWeight;
  const items = new Set([...byWords.keys(), ...byMeaning.keys()]);
  return new Map(
    Array.from(items, (item) => [
      item,
      weight * (byWords.get(item) ?? 0) + (byMeaning.get(item) ?? lowest),
    ]),
  );
}

/**
 * Weighted reciprocal rank fusion (Cormack, Clarke and Büttcher, 2009), for a semantic search that
 * returns no scores. `coverage` is the share of the query, from 0 to 1, that the best keyword match
 * contains.
 *
 * If the top semantic results include none of the top keyword matches, the semantic list is either
 * poor or the only one that understood the query. The higher the coverage, the more likely it is
 * poor, so the less weight it gets.
 */
export function fuseRanks<T>(
  byWords: readonly T[],
  byMeaning: readonly T[],
  coverage: number,
): Scores<T> {
  const best = new Set(byWords.slice(0, AGREEMENT_DEPTH));
  const agrees = byMeaning.slice(0, AGREEMENT_DEPTH).some((item) => best.has(item));
  const weight = agrees ? 1 : Math.max(DOUBTED_WEIGHT, 1.3 - 1.5 * coverage);
  const scores = new Map(byWords.map((item, i) => [item, 1 / (RANK_OFFSET + i + 1)]));
  for (const [i, item] of byMeaning.entries()) {
    scores.set(item, (scores.get(item) ?? 0) + weight / (RANK_OFFSET + i + 1));
  }
  return scores;
}

/**
 * Adds a reranker's scores to the first ones. Each list is divided by its standard deviation, so
 * their ranges do not matter.
 */
export function fuseReranked(
  first: readonly number[],
  reranked: readonly number[],
): readonly number[] {
  const firstUnit = standardDeviation(first) || 1;
  const rerankedUnit = standardDeviation(reranked) || 1;
  return first.map(
    (score, i) => score / firstUnit + (RERANKER_WEIGHT * reranked[i]!) / rerankedUnit,
  );
}
